/**
 * A gRPC server for connections that the caller accepts. It has its own HTTP/2 implementation, because `node:http2`
 * resets requests from an unmodified `etcdctl` and uses several times as much CPU time per call. Connections that start
 * with HTTP/1.1 are handed to a `node:http` server.
 *
 * ```ts
 * const methods = new Map([['/pkg.Echo/Say', { kind: 'unary', handle: (call, text) => call.reply(text) }]]);
 * const grpc = new GrpcServer({ methods, reportFailure });
 * createServer({ noDelay: true, keepAlive: true }, (socket) => grpc.accept(socket)).listen(2379);
 * ```
 *
 * `tls.createServer` works the same way. It needs `ALPNProtocols: ['http/1.1', 'h2']`, so that gRPC clients, which
 * offer only `h2`, get HTTP/2 and other clients get HTTP/1.1.
 */
import type { Peer } from '../../model/security/access.ts';
import type { Server } from 'node:http';
import type { Duplex } from 'node:stream';
import { JobQueues } from '../pacing/job-queues.ts';
import { PacedScan } from '../pacing/paced-scan.ts';
import { WorkLane } from '../pacing/time-budget.ts';
import type { GrpcMethods } from './grpc-call.ts';
import { DEFAULT_LIMITS, type GrpcLimits } from './limits.ts';
import { STATUS } from './status.ts';
import { type Traffic, Transport, type TransportHost } from './transport.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import { matchesPreface } from './http2/protocol.ts';

export interface GrpcServerOptions {
  readonly methods: GrpcMethods;
  /**
   * The server for HTTP/1.1 connections, which does not need to be listening. Without one, such connections are closed.
   */
  readonly http?: Server;
  readonly limits?: Partial<GrpcLimits>;
  /** Whether reading and writing share the time budget for clients. */
  readonly isPaced?: boolean;
  /** Called when a connection is closed because its client violated the protocol or exceeded a limit. */
  readonly onFault?: () => void;
  /** Called when an unexpected error has terminated a call or a connection. */
  readonly reportFailure: ReportFailure;
}

const UNKNOWN_PEER: Peer = { address: '', identity: undefined };
/** The additional time after the grace period for clients to read the status of their calls and disconnect. */
const LAST_REPLIES_MS = 1_000;
/** A paced server writes to, or checks, this many connections at once. The others wait for the time budget. */
const DIRECT_CONNECTIONS_MAX = 128;
/** With more connections, output buffers are not kept, because they would cause frequent full garbage collections. */
const BUFFERED_CONNECTIONS_MAX = 1_024;
/** Finding the expired deadlines takes a scan of all connections, so the time between scans grows with their number. */
const SCANNED_PER_MS = 100;

export class GrpcServer implements TransportHost {
  readonly methods: GrpcMethods;
  readonly limits: GrpcLimits;
  readonly onFault: (() => void) | undefined;
  readonly reportFailure: ReportFailure;
  readonly traffic: Traffic = { received: 0, sent: 0 };
  readonly inputLane: WorkLane | undefined;
  readonly #writes: JobQueues = new JobQueues();
  readonly #http: Server | undefined;
  readonly #transports: Set<Transport> = new Set();
  readonly #scan: PacedScan<Transport>;
  /** A close function for each connection whose protocol is not known yet. */
  readonly #undecided: Set<() => void> = new Set();
  #withOutput: Transport[] = [];
  #flushing: NodeJS.Immediate | undefined;
  #timer: NodeJS.Timeout | undefined;
  #wakeAt = Number.POSITIVE_INFINITY;
  #tickedAt = 0;
  #onEmpty: (() => void) | undefined;
  #isClosing = false;

  constructor({ methods, http, limits, isPaced, onFault, reportFailure }: GrpcServerOptions) {
    this.inputLane = isPaced === true ? new WorkLane() : undefined;
    const perStep = isPaced === true ? DIRECT_CONNECTIONS_MAX : Number.POSITIVE_INFINITY;
    this.#scan = new PacedScan(this.#transports, perStep, (transport) => this.#tickIfDue(transport));
    this.reportFailure = reportFailure;
    this.onFault = onFault;
    this.methods = methods;
    this.limits = { ...DEFAULT_LIMITS, ...limits };
    this.#http = http;
    // A `node:http` server enforces `headersTimeout` and `requestTimeout` only after this event.
    if (http?.listening === false) http.emit('listening');
  }

  /** The number of HTTP/2 connections. */
  get connectionCount(): number {
    return this.#transports.size;
  }

  /** Takes over a connection. `peer` identifies the caller to methods that need it. */
  accept(socket: Duplex, peer: Peer = UNKNOWN_PEER): void {
    if (this.#isClosing || this.#transports.size + this.#undecided.size >= this.limits.connections) {
      socket.destroy();
      return;
    }
    const guarded = <Args extends readonly unknown[]>(act: (...args: Args) => void): ((...args: Args) => void) =>
      contained(this.reportFailure, 'accepting a connection', act, () => socket.destroy());
    const forget = (): void => {
      this.#undecided.delete(close);
      socket.off('close', forget);
    };
    const close: () => void = readFirstBytes(socket, this.limits.headersMs, {
      onHttp2: guarded((bytes: Buffer) => {
        forget();
        const transport = new Transport(this, socket, peer);
        this.#transports.add(transport);
        transport.receive(bytes);
      }),
      onOther: guarded(() => {
        forget();
        if (this.#http === undefined) socket.destroy();
        else this.#http.emit('connection', socket);
      }),
    });
    this.#undecided.add(close);
    socket.on('close', forget);
  }

  /**
   * Writes all pending replies. The server does this once per turn of the event loop. Call it after a batch of replies
   * to send them sooner.
   */
  flush(): void {
    clearImmediate(this.#flushing);
    this.#flushing = undefined;
    const transports = this.#withOutput;
    this.#withOutput = [];
    const later = this.inputLane === undefined ? [] : transports.splice(DIRECT_CONNECTIONS_MAX);
    for (const transport of transports) this.#write(transport);
    for (const transport of later)
      if (!this.#writes.isWaiting(transport)) this.#writes.run(transport, () => this.#write(transport));
  }

  #write(transport: Transport): void {
    transport.flush();
    if (this.#transports.size > BUFFERED_CONNECTIONS_MAX) transport.connection.sender.output.release();
  }

  /**
   * Stops accepting connections, gives clients `graceMs` to finish their calls, and fails the remaining calls with
   * UNAVAILABLE. Resolves when all HTTP/2 connections are closed.
   */
  async close(graceMs: number): Promise<void> {
    this.#isClosing = true;
    for (const close of this.#undecided) close();
    for (const { connection } of this.#transports) connection.leave(performance.now());
    if (await this.#isEmptyWithin(graceMs)) return;
    for (const { connection } of this.#transports)
      connection.cancelCalls({ code: STATUS.unavailable, message: 'etcdserver: server stopped' });
    if (await this.#isEmptyWithin(LAST_REPLIES_MS)) return;
    for (const transport of this.#transports) transport.destroy();
    await this.#isEmptyWithin(LAST_REPLIES_MS);
  }

  onOutput(transport: Transport): void {
    if (this.#withOutput.length === 0) this.#flushing = setImmediate(() => this.flush());
    this.#withOutput.push(transport);
  }

  onClosed(transport: Transport): void {
    this.#transports.delete(transport);
    if (this.#transports.size === 0) this.#onEmpty?.();
  }

  wakeAt(wantedAt: number): void {
    const at = Math.max(wantedAt, this.#tickedAt + this.#transports.size / SCANNED_PER_MS);
    if (at >= this.#wakeAt) return;
    this.#wakeAt = at;
    clearTimeout(this.#timer);
    // The `setImmediate` callback runs after pending socket reads. If the process has stalled, a client whose data has
    // already arrived therefore does not time out.
    const tick = (): void => void setImmediate(() => this.#tick());
    this.#timer = setTimeout(tick, Math.max(1, Math.ceil(at - performance.now()))).unref();
  }

  #tick(): void {
    this.#wakeAt = Number.POSITIVE_INFINITY;
    this.#tickedAt = performance.now();
    this.#scan.start();
  }

  #tickIfDue(transport: Transport): void {
    if (transport.connection.nextTick <= this.#tickedAt) transport.tick(performance.now());
    this.wakeAt(transport.connection.nextTick);
  }

  #isEmptyWithin(limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), limitMs);
      this.#onEmpty = () => {
        clearTimeout(timer);
        resolve(true);
      };
      if (this.#transports.size === 0) this.#onEmpty();
    });
  }
}

/** No HTTP/1.1 method starts like the HTTP/2 preface, `PRI * HTTP/2.0`. */
const DECIDING_BYTES = 'PRI'.length;

interface FirstBytes {
  /** Called for HTTP/2 with the data received so far, which is at least three bytes. */
  readonly onHttp2: (bytes: Buffer) => void;
  /** Called for any other protocol, after the data has been pushed back into the socket. */
  readonly onOther: () => void;
}

/**
 * Distinguishes HTTP/2 from HTTP/1.1 on a port that serves both. Detects the protocol, and closes a connection that
 * sends nothing for `limitMs`. Returns a function that closes it earlier.
 */
export function readFirstBytes(socket: Duplex, limitMs: number, { onHttp2, onOther }: FirstBytes): () => void {
  let partial: Buffer | undefined;
  let late: NodeJS.Immediate | undefined;
  // The `setImmediate` callback runs after pending socket reads. If the process has stalled, a client whose data has
  // already arrived therefore does not time out.
  const timer = setTimeout(() => {
    late = setImmediate(() => socket.destroy());
  }, limitMs);
  const onError = (): void => void socket.destroy();
  const stop = (): void => {
    clearTimeout(timer);
    clearImmediate(late);
    socket.off('data', onData).off('error', onError).off('close', stop);
  };
  const onData = (bytes: Buffer): void => {
    const first = partial === undefined ? bytes : Buffer.concat([partial, bytes]);
    const isHttp2 = matchesPreface(first.subarray(0, DECIDING_BYTES));
    partial = isHttp2 && first.length < DECIDING_BYTES ? first : undefined;
    if (partial !== undefined) return;
    stop();
    if (isHttp2) return onHttp2(first);
    socket.unshift(first);
    onOther();
  };
  socket.on('data', onData).on('error', onError).on('close', stop);
  return () => {
    stop();
    socket.destroy();
  };
}
