/**
 * The listening socket of the management server, in place of gRPC's own: a failed bind gives the reason, connections are limited, and connections that
 * send no HTTP/2 are counted and logged.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { SecureAccept } from '../../io/tls/secure-accept.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { atHttp2Opening } from '../../io/transport/http2-preface.ts';
import { listenAt } from '../../io/transport/listen-at.ts';
import { BindFailedError } from '../../api/management/errors.ts';
import type { AdmitConnection } from '../../model/connection-budget.ts';

/** Shortest time between two log lines about malformed connections. */
const LOG_EVERY_MS = 10_000;

export interface ListenerOptions {
  readonly endpoint: Endpoint;
  /** Passes a connection to gRPC. */
  readonly accept: (socket: Socket) => void;
  readonly logger: Logger | undefined;
  /** Of a secured node. */
  readonly identity: TlsIdentity | undefined;
  /** Limits connections; without it all are accepted. */
  readonly admit?: AdmitConnection | undefined;
}

export class Listener {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  /** Connections that have sent nothing yet: gRPC does not know them and does not end them. */
  readonly #silent = new Set<Socket>();
  readonly #secure: SecureAccept;
  readonly #logger: Logger | undefined;
  readonly #admit: AdmitConnection | undefined;
  #accepted = 0;
  #refused = 0;
  #malformed = 0;
  #unlogged = 0;
  #loggedAt = Number.NEGATIVE_INFINITY;

  private constructor(server: Server, { accept, admit, identity, logger }: ListenerOptions) {
    this.#admit = admit;
    this.#server = server;
    this.#logger = logger;
    this.#secure = new SecureAccept({
      identity,
      protocols: ['h2'],
      accept: (socket) => this.#onConnection(socket, accept),
      onRefused: (from, reason) => this.#onMalformed(from, reason),
    });
  }

  /** Binds and listens. Rejects with {@link BindFailedError}: nothing was opened. */
  static async open(options: ListenerOptions): Promise<Listener> {
    const { endpoint, logger } = options;
    const server = createServer({ noDelay: true });
    const listener = new Listener(server, options);
    server.on('connection', (socket) => listener.take(socket));
    await listener.moveTo(endpoint);
    // Errors after binding concern single connections, such as too many open files. The server goes on.
    server.on('error', (error) => logger?.log('warn', 'acceptFailed', { error: error.message }));
    return listener;
  }

  /** Moves the listening socket; open connections stay. After a rejection with {@link BindFailedError} it listens nowhere. */
  async moveTo(endpoint: Endpoint): Promise<void> {
    await listenAt(this.#server, endpoint).catch((error: NodeJS.ErrnoException) => {
      throw new BindFailedError(endpoint, error.code ?? error.message, { cause: error });
    });
  }

  /** A connection to this port, or one of another port that is meant for this server. */
  take(socket: Socket): void {
    if (this.#admit?.(socket) === false) {
      this.#refused += 1;
      return;
    }
    this.#accepted += 1;
    this.#secure.take(socket);
  }

  /** The port that was bound. */
  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  get connections(): number {
    return this.#sockets.size;
  }

  /** Connections taken since the start. */
  get accepted(): number {
    return this.#accepted;
  }

  /** Connections refused because there were too many. */
  get refused(): number {
    return this.#refused;
  }

  /** Connections that ended because of bytes that are not HTTP/2. */
  get malformed(): number {
    return this.#malformed;
  }

  /** Accepts no more connections; resolves when the open ones have ended and `connections` is 0. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#secure[Symbol.dispose]();
      for (const socket of this.#silent) socket.destroy();
    });
    // The server closes when the last socket is destroyed; the socket's own `close` event comes later.
    await Promise.all([...this.#sockets].map(closeOf));
  }

  /** Ends every connection now. */
  destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #onConnection(socket: Socket, accept: (socket: Socket) => void): void {
    this.#sockets.add(socket);
    const from = formatEndpoint({ host: socket.remoteAddress ?? '?', port: socket.remotePort ?? 0 });
    // Resets by the peer are ignored. HTTP/2 reports protocol errors as errors of the socket.
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code?.startsWith('ERR_HTTP2') === true) this.#onMalformed(from, error.message);
    });
    this.#silent.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#silent.delete(socket);
    });
    atHttp2Opening(socket, {
      accept: () => {
        this.#silent.delete(socket);
        accept(socket);
      },
      onGarbage: () => this.#onMalformed(from, 'the connection does not start with the HTTP/2 preface'),
    });
  }

  #onMalformed(from: string, reason: string): void {
    this.#malformed += 1;
    const now = performance.now();
    if (now - this.#loggedAt < LOG_EVERY_MS) {
      this.#unlogged += 1;
      return;
    }
    this.#logger?.log('warn', 'malformedConnection', { from, reason, notLogged: this.#unlogged });
    this.#loggedAt = now;
    this.#unlogged = 0;
  }
}

function closeOf(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
  });
}
