/** Manages gossip's TCP connections, one per exchange. The core handles their content. */
import { connect, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { plainBytes } from '../../base/bytes.ts';
import { type Endpoint, isLoopback } from '../../model/endpoint.ts';
import type { StreamId } from '../../model/ids.ts';
import { peekFirstBytes, isHandshake } from '../tls/secure-accept.ts';
import { TcpListener } from './tcp-listener.ts';
import { gossipKind, isRejectedProbe, PORT_NAMES, portKindAt } from './port-kind.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** memberlist's TCP timeout (LAN profile). An exchange that makes no progress for this long is aborted. */
const IDLE_MS = 10_000;
const OPENED_MAX = 256;
/** The maximum number of addresses that are diagnosed concurrently. */
const PORT_PROBES_MAX = 8;
/** The messages for the error codes of failed connections. */
const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network is unreachable',
  ETIMEDOUT: 'timed out',
};

export interface StreamEvents {
  accepted(stream: StreamId, from: Endpoint): void;
  opened(stream: StreamId): void;
  bytes(stream: StreamId, bytes: Uint8Array): void;
  /** Called once per stream, unless this node closed the stream itself. */
  closed(stream: StreamId, error: string | undefined): void;
}

export interface StreamOptions {
  /** Limits the number of connections. By default, all are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** Returns the advertised host. Default: the listen address. */
  readonly getAdvertisedHost?: (() => string) | undefined;
  /**
   * Handles connections that start with a TLS handshake. A secured node also accepts requests from joining nodes on
   * this port.
   */
  readonly onSecured?: ((socket: Socket) => void) | undefined;
  /**
   * Returns true if gossip needs a key or a label. Port probes have neither, and a correctly configured peer sends them
   * when this node was still starting, so they are closed without being reported as dropped gossip.
   */
  readonly ignoresProbes?: (() => boolean) | undefined;
}

export class TcpStreams implements AsyncDisposable {
  readonly #listener: TcpListener;
  readonly #events: StreamEvents;
  readonly #sockets: Map<StreamId, Socket> = new Map();
  /** Accepted connections that have not sent anything yet. The gossip core does not know about them. */
  readonly #undecided: Set<Socket> = new Set();
  readonly #held: WeakSet<Socket> = new WeakSet();
  #accepted = 0;
  #nextAccepted = 1;
  #activeProbes = 0;
  readonly #advertisedHost: () => string;
  readonly #onSecured: StreamOptions['onSecured'];
  readonly #ignoresProbes: StreamOptions['ignoresProbes'];

  private constructor(events: StreamEvents, options: StreamOptions) {
    this.#advertisedHost = options.getAdvertisedHost ?? (() => this.#listener.local.host);
    this.#onSecured = options.onSecured;
    this.#ignoresProbes = options.ignoresProbes;
    this.#events = events;
    this.#listener = new TcpListener({
      admit: options.admit,
      isForPeers: true,
      accept: (socket) => this.#onConnection(socket),
    });
  }

  /** Starts listening. Rejects with a system error such as `EADDRINUSE`. */
  static async listen(at: Endpoint, events: StreamEvents, options: StreamOptions = {}): Promise<TcpStreams> {
    const streams = new TcpStreams(events, options);
    await streams.#listener.listen(at);
    return streams;
  }

  get local(): Endpoint {
    return this.#listener.local;
  }

  /**
   * Starts listening on another address. Open streams continue if possible. If it rejects with a system error, the
   * server is no longer listening on any address.
   */
  async moveTo(at: Endpoint): Promise<void> {
    await this.#listener.moveTo(at);
  }

  open(stream: StreamId, to: Endpoint): void {
    if (this.#sockets.size - this.#accepted >= OPENED_MAX || to.port === 0) {
      setImmediate(() => this.#events.closed(stream, 'too many streams are open'));
      return;
    }
    const own = this.#advertisedHost();
    if (isLoopback(own) && !isOwnAddress(to.host)) {
      // The remote node would gossip an unreachable address for this node, and then declare it failed.
      const reason = `this node advertises ${own}, which other machines cannot reach: set a different --interface`;
      setImmediate(() => this.#events.closed(stream, reason));
      return;
    }
    const socket = connect({ host: to.host, port: to.port, noDelay: true });
    this.#adopt(stream, socket, to);
    socket.once('connect', () => {
      if (this.#sockets.get(stream) === socket) this.#events.opened(stream);
    });
  }

  send(stream: StreamId, bytes: Uint8Array): void {
    this.#sockets.get(stream)?.write(bytes);
  }

  /** Keeps a stream open without an idle timeout, because no more data is expected on it. */
  hold(stream: StreamId): void {
    const socket = this.#sockets.get(stream);
    if (socket === undefined) return;
    this.#held.add(socket);
    socket.setTimeout(0);
  }

  close(stream: StreamId): void {
    const socket = this.#sockets.get(stream);
    if (socket === undefined) return;
    this.#sockets.delete(stream);
    socket.end();
    socket.setTimeout(1_000, () => socket.destroy());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = this.#listener.close();
    for (const socket of this.#sockets.values()) socket.destroy();
    for (const socket of this.#undecided) socket.destroy();
    this.#sockets.clear();
    await closed;
  }

  #onConnection(socket: Socket): void {
    this.#accepted += 1;
    const leave = (): void => {
      this.#accepted -= 1;
    };
    socket.once('close', leave);
    const onSecured = this.#onSecured;
    if (onSecured === undefined) {
      this.#accept(socket);
      return;
    }
    const destroySocket = (): void => void socket.destroy();
    socket.setTimeout(IDLE_MS, destroySocket).on('error', destroySocket);
    this.#undecided.add(socket);
    socket.once('close', () => this.#undecided.delete(socket));
    peekFirstBytes(socket, (bytes) => {
      this.#undecided.delete(socket);
      socket.setTimeout(0).off('timeout', destroySocket).off('error', destroySocket);
      if (!isHandshake(bytes)) {
        this.#accept(socket);
        return;
      }
      socket.off('close', leave);
      leave();
      onSecured(socket);
    });
  }

  #accept(socket: Socket): void {
    const stream = this.#nextAccepted as StreamId;
    this.#nextAccepted += 2;
    this.#adopt(stream, socket);
    this.#events.accepted(stream, { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 });
  }

  /**
   * Registers a socket as a stream. `to` is the remote address for an outgoing connection, and undefined for an
   * incoming one.
   */
  #adopt(stream: StreamId, socket: Socket, to?: Endpoint): void {
    this.#sockets.set(stream, socket);
    let failure: string | undefined;
    let isHttp = false;
    let isOver = false;
    const onClosed = (): void => {
      if (isOver) return;
      isOver = true;
      const isNotGossip =
        isHttp || (socket.bytesWritten > 0 && socket.bytesRead === 0 && failure !== CAUSES['ETIMEDOUT']);
      const needsDiagnosis = to !== undefined && isNotGossip && !this.#held.has(socket);
      if (needsDiagnosis && this.#activeProbes < PORT_PROBES_MAX)
        void this.#diagnosePort(stream, socket, { to, failure });
      else this.#onClosed(stream, socket, failure);
    };
    socket.setTimeout(IDLE_MS, () => {
      failure = CAUSES['ETIMEDOUT'];
      socket.destroy();
    });
    socket.on('data', (bytes: Buffer) => {
      const isFirst = socket.bytesRead === bytes.length;
      const isIncomingProbe = to === undefined && isFirst && isRejectedProbe(bytes, this.#ignoresProbes?.() === true);
      if (isIncomingProbe) this.#onClosed(stream, socket, undefined);
      isHttp ||= to !== undefined && isFirst && bytes.toString('latin1', 0, 5) === 'HTTP/';
      if (!isHttp && this.#sockets.get(stream) === socket) this.#events.bytes(stream, plainBytes(bytes));
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      failure = CAUSES[error.code ?? ''] ?? errorMessage(error);
    });
    socket.once('end', onClosed);
    socket.once('close', onClosed);
  }

  /**
   * Diagnoses a peer that accepted the connection and closed it without responding. The address is probably one of a
   * node's other ports.
   */
  async #diagnosePort(
    stream: StreamId,
    socket: Socket,
    { to, failure }: { readonly to: Endpoint; readonly failure: string | undefined },
  ): Promise<void> {
    this.#activeProbes += 1;
    // A node that is still starting also closes connections. The other probes would make it log a warning.
    const kind = (await gossipKind(to)) ?? (await portKindAt(to));
    this.#activeProbes -= 1;
    const isOther = kind !== undefined && kind !== 'gossip';
    this.#onClosed(stream, socket, isOther ? `that is ${PORT_NAMES[kind]}; the default gossip port is 7946` : failure);
  }

  #onClosed(stream: StreamId, socket: Socket, failure: string | undefined): void {
    if (this.#sockets.get(stream) !== socket) return;
    this.#sockets.delete(stream);
    this.#events.closed(stream, failure);
    socket.end();
  }
}

/** Returns true if the host is an address of this machine. */
function isOwnAddress(host: string): boolean {
  if (isLoopback(host)) return true;
  const own = Object.values(networkInterfaces()).flatMap((list) => list ?? []);
  return own.some(({ address }) => address === host);
}
