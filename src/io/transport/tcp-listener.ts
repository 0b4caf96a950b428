/**
 * A server's listening socket. It limits and counts connections, performs the TLS handshake on a secured node, and then
 * passes each connection to the server. It is not involved in reading or writing requests.
 */
import { errorMonitor, once } from 'node:events';
import { type AddressInfo, createServer, type Server, type ServerOpts, type Socket } from 'node:net';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { matchesPreface } from '../grpc/http2/protocol.ts';
import { ReadThrottle } from '../pacing/read-throttle.ts';
import { noteInput } from '../pacing/time-budget.ts';
import { SecureAccept, type SecureAcceptOptions } from '../tls/secure-accept.ts';
import { type BindErrorCode, EndpointUnusableError } from './bind-error.ts';

/** The number of connections that may wait to be accepted. The system may have a lower limit. */
const ACCEPT_BACKLOG = 4_096;

export interface TcpListenerOptions {
  /** Called for each new connection. */
  readonly accept: (socket: Socket) => void;
  /** Limits the number of connections. By default, all are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** The TLS options. If they are omitted or do not include an identity, the port does not use TLS. */
  readonly tls?: Pick<SecureAcceptOptions, 'identity' | 'protocols' | 'clientPort' | 'mayStaySilent'>;
  readonly keepAlive?: Pick<ServerOpts, 'keepAlive' | 'keepAliveInitialDelay'>;
  /**
   * If true, a connection is handed over only after the HTTP/2 preface has been received, and the socket is paused at
   * that point. This lets the listener count malformed connections, which gRPC does not report if the client has
   * already closed them.
   */
  readonly requiresHttp2?: boolean;
  /** If true, the port carries the cluster's own traffic, and is never throttled. */
  readonly isForPeers?: boolean;
  /** If set, a bind failure is reported as an {@link EndpointUnusableError} instead of the underlying system error. */
  readonly bindError?: { readonly name: string; readonly code: BindErrorCode };
  /** Called for each admitted connection, before anything is read from it. */
  readonly onAdmitted?: (socket: Socket) => void;
  /** Called when `admit` has closed a connection. */
  readonly onRefused?: () => void;
  /** Called when a client has violated the TLS or HTTP/2 protocol. `from` is the client's `host:port`. */
  readonly onMalformed?: (from: string, reason: string) => void;
  /** Called when the system fails to accept a connection, for example with EMFILE. The listener keeps running. */
  readonly onAcceptError?: (error: Error) => void;
}

export class TcpListener {
  readonly #options: TcpListenerOptions;
  readonly #server: Server;
  readonly #secure: SecureAccept;
  readonly #throttle: ReadThrottle;
  readonly #sockets: Set<Socket> = new Set();
  /** The connections that have not sent anything yet. gRPC does not know about them, so it does not close them. */
  readonly #silent: Set<Socket> = new Set();
  #local: Endpoint = { host: '', port: 0 };
  #accepted = 0;
  #refused = 0;

  constructor(options: TcpListenerOptions) {
    this.#options = options;
    this.#throttle = new ReadThrottle(options.requiresHttp2 === true);
    this.#secure = new SecureAccept({
      ...(options.tls ?? { identity: undefined, protocols: [] }),
      accept: (socket) => this.#onConnection(socket),
      onRefused: (from, reason) => options.onMalformed?.(from, reason),
    });
    this.#server = createServer({ noDelay: true, ...options.keepAlive }, (socket) => this.take(socket));
    this.#server.on('error', (error) => {
      // If the server is not listening, the error is a bind failure, which `moveTo` reports.
      if (this.#server.listening) options.onAcceptError?.(error);
    });
  }

  /** The listen address, with the actual port. */
  get local(): Endpoint {
    return this.#local;
  }

  /** The number of open connections, not counting those that are still in their TLS handshake. */
  get connections(): number {
    return this.#sockets.size;
  }

  /** The number of connections accepted since startup. */
  get accepted(): number {
    return this.#accepted;
  }

  /** The number of connections refused because the limit was reached. */
  get refused(): number {
    return this.#refused;
  }

  /** Starts listening. If that fails, the listener is closed and cannot be used again. */
  async listen(at: Endpoint): Promise<void> {
    try {
      await this.moveTo(at);
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /**
   * Starts listening on another address without closing existing connections. After a failure, the listener is not
   * bound to any address, but can be moved again.
   */
  async moveTo({ host, port }: Endpoint): Promise<void> {
    const server = this.#server;
    // The port is released immediately. Do not wait for the `close` event, which waits for open connections.
    if (server.listening) server.close();
    try {
      await once(server.listen({ host, port, exclusive: true, backlog: ACCEPT_BACKLOG }), 'listening');
    } catch (error) {
      const { bindError } = this.#options;
      if (bindError === undefined) throw error;
      throw new EndpointUnusableError(bindError.name, { host, port }, error, bindError.code);
    }
    this.#local = { host, port: (server.address() as AddressInfo | null)?.port ?? port };
  }

  /**
   * Accepts a connection that arrived on this port, or one that arrived on another port but is intended for this
   * server.
   */
  take(socket: Socket): void {
    noteInput();
    if (this.#options.admit?.(socket) === false) {
      this.#refused += 1;
      this.#options.onRefused?.();
      return;
    }
    this.#accepted += 1;
    this.#options.onAdmitted?.(socket);
    if (this.#options.isForPeers !== true) this.#throttle.add(socket);
    this.#secure.take(socket);
  }

  /** Stops accepting connections. Resolves when the open ones have closed and `connections` is 0. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#secure[Symbol.dispose]();
      for (const socket of this.#silent) socket.destroy();
    });
    // The server closes when the last socket is destroyed, but the socket's own `close` event is emitted later.
    await Promise.all([...this.#sockets].map(waitForClose));
  }

  /** Closes every connection immediately. */
  destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #onConnection(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#silent.delete(socket);
    });
    socket.on('end', noteInput).on(errorMonitor as never, noteInput);
    if (this.#options.requiresHttp2 === true) this.#awaitPreface(socket);
    else this.#options.accept(socket);
  }

  #awaitPreface(socket: Socket): void {
    const { accept, onMalformed } = this.#options;
    const from = formatEndpoint({ host: socket.remoteAddress ?? '?', port: socket.remotePort ?? 0 });
    // Connection resets are ignored. HTTP/2 reports protocol errors as socket errors.
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code?.startsWith('ERR_HTTP2') === true) onMalformed?.(from, error.message);
    });
    this.#silent.add(socket);
    socket.once('data', (bytes: Buffer) => {
      noteInput();
      this.#silent.delete(socket);
      if (!matchesPreface(bytes)) {
        socket.destroy();
        onMalformed?.(from, 'the connection does not start with the HTTP/2 preface');
        return;
      }
      socket.pause();
      socket.unshift(bytes);
      accept(socket);
    });
  }
}

function waitForClose(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
  });
}
