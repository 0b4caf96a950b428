/** One HTTP/2 connection to an owner, which tracks how many calls it can safely carry. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type SecureClientSessionOptions } from 'node:http2';
import type { Socket } from 'node:net';
import type { HandshakeTimeouts } from '../../io/handshake-timeouts.ts';
import { type OwnerTls, REDIAL_MS, tlsSettings } from './owner-connections.ts';
import { OwnerUnreachableError } from './shard-router.ts';

/** The interval between pings on a connection, which is also how long it may stay silent after a ping. */
const PING_MS = 5_000;
/** The flow-control window for each stream. */
const WINDOW_BYTES = 1024 * 1024;
/** The flow-control window for the whole connection. */
const SESSION_WINDOW_BYTES = 16 * 1024 * 1024;
/**
 * A Node.js server closes a connection, along with all its calls, after more than 1,000 stream resets. That budget
 * refills at 33 per second (`streamResetBurst`, `streamResetRate`). Because any open call may be canceled and cause a
 * reset, the sum of open calls and recent resets is kept below the limit.
 */
const RESETS_MAX = 800;
const RESET_REFILL_PER_MS = 25 / 1_000;
/** Stream IDs end at 2^31 - 1. The margin is for the calls that already have a slot. */
const STREAM_ID_MAX = 2 ** 31 - 4 * RESETS_MAX;

const OPTIONS: SecureClientSessionOptions = {
  settings: { enablePush: false, initialWindowSize: WINDOW_BYTES },
  // Disable these limits, as grpc-js does, because one call that reached them would make Node.js fail unrelated calls.
  // Memory use is already bounded by the flow-control windows and the number of calls.
  maxSessionMemory: Number.MAX_SAFE_INTEGER,
  maxSendHeaderBlockLength: Number.MAX_SAFE_INTEGER,
};

export interface StreamActivity {
  readonly isResponseStream: boolean;
  bytesSent: number;
  bytesReceived: number;
}

export class OwnerSession {
  /** The connected socket. `session.socket` is a proxy that hides some of its methods. */
  socket: Socket | undefined;
  readonly session: ClientHttp2Session;
  /** Resolves when the owner's settings have arrived, or rejects with {@link OwnerUnreachableError}. */
  readonly dialing: Promise<void>;
  readonly #now: () => number;
  /** Whether the connection is running out of stream IDs, and must be replaced. */
  isExhausted = false;
  #isReady = false;
  #streamsMax = 0;
  #lastStreamId: number = Number.POSITIVE_INFINITY;
  #calls = 0;
  /** The open streams. */
  readonly streams: Map<ClientHttp2Stream, StreamActivity> = new Map();
  #resets = 0;
  #resetsAt = 0;

  /** `now` returns monotonic milliseconds. */
  constructor(address: string, tls: OwnerTls | undefined, handshakes: HandshakeTimeouts, now: () => number) {
    const session =
      tls === undefined
        ? connect(`http://${address}`, { ...OPTIONS })
        : connect(`https://${address}`, { ...OPTIONS, ...tlsSettings(tls) });
    this.session = session;
    this.#now = now;
    session.on('goaway', (_code, lastStreamId) => {
      this.#lastStreamId = lastStreamId;
    });
    this.dialing = new Promise((resolve, reject) => {
      handshakes.watch(session.socket, address, tls !== undefined, () => session.destroy());
      let cause: Error | undefined;
      session.once('connect', (_session, socket) => {
        this.socket = socket;
        // The timeout may have fired at the same moment, in which case `close` follows.
        if (session.destroyed) return;
        session.setLocalWindowSize(SESSION_WINDOW_BYTES);
        this.#startPings();
      });
      session.on('remoteSettings', ({ maxConcurrentStreams = Number.POSITIVE_INFINITY }) => {
        this.#streamsMax = maxConcurrentStreams;
        this.#isReady = true;
        resolve();
      });
      // A `close` event follows.
      session.on('error', (error) => {
        cause = error;
      });
      session.once('close', () => {
        reject(new OwnerUnreachableError(`${address} is not responding`, REDIAL_MS, { cause }));
      });
    });
    // Avoid an unhandled rejection. Callers that await the promise handle the error themselves.
    this.dialing.catch(() => undefined);
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /**
   * The last stream that the owner may have processed. Node.js reports the later ones as refused only if the GOAWAY has
   * no error code.
   */
  get lastStreamId(): number {
    return this.#lastStreamId;
  }

  onStream(stream: ClientHttp2Stream, activity: StreamActivity): void {
    this.isExhausted ||= stream.id === undefined || stream.id >= STREAM_ID_MAX;
    this.streams.set(stream, activity);
    stream.once('close', () => this.streams.delete(stream));
  }

  get calls(): number {
    return this.#calls;
  }

  /**
   * Whether the connection can accept another call. Beyond the owner's `maxConcurrentStreams`, Node.js would queue the
   * call until another one ends.
   */
  get hasCapacity(): boolean {
    if (this.isExhausted || this.session.closed || this.session.destroyed) return false;
    return this.#calls < this.#streamsMax && this.#calls + this.#recentResets() < RESETS_MAX;
  }

  onCallStarted(): void {
    this.#calls += 1;
  }

  onCallEnded(how: 'closed' | 'reset'): void {
    this.#calls -= 1;
    if (how === 'closed') return;
    this.#resets = this.#recentResets() + 1;
    this.#resetsAt = this.#now();
  }

  #recentResets(): number {
    if (this.#resets === 0) return 0;
    return Math.max(0, this.#resets - (this.#now() - this.#resetsAt) * RESET_REFILL_PER_MS);
  }

  /** Sends pings to detect a host that has disappeared without closing its connections. */
  #startPings(): void {
    const { session } = this;
    let hasResponded = true;
    let bytesReadBefore = 0;
    const check = (): void => {
      if (session.destroyed) return;
      const { bytesRead } = session.socket;
      // On a slow link, a ping or its response can be queued behind messages, so any data counts as a sign of life.
      const isSilent = bytesRead === bytesReadBefore;
      bytesReadBefore = bytesRead;
      if (hasResponded) {
        hasResponded = !session.ping(() => {
          hasResponded = true;
        });
      } else if (isSilent) session.destroy();
    };
    // After a stall of this process, timers fire before the data that has arrived is read.
    const timer = setInterval(() => setImmediate(check), PING_MS);
    timer.unref();
    session.once('close', () => clearInterval(timer));
  }
}
