/** One HTTP/2 connection to an owner, and the number of calls that it can take safely. */
import { type ClientHttp2Session, connect, type SecureClientSessionOptions } from 'node:http2';
import { CONNECT_MS, type OwnerTls, REDIAL_MS, tlsSettings } from './owner-connections.ts';
import { OwnerUnreachableError } from './shard-router.ts';

/** Interval of pings on a connection, and the time limit of their answers. */
const PING_MS = 5_000;
/** Flow-control window of a stream. */
const WINDOW_BYTES = 1024 * 1024;
/** Flow-control window of a connection. */
const SESSION_WINDOW_BYTES = 16 * 1024 * 1024;
/**
 * A server of Node.js closes a connection, with all of its calls, after more than 1,000 stream resets, and forgives 33 a second (`streamResetBurst`,
 * `streamResetRate`). Any call may be cancelled, so open calls and recent resets together stay below that.
 */
const RESETS_MAX = 800;
const RESETS_FORGIVEN_PER_MS = 25 / 1_000;

const OPTIONS: SecureClientSessionOptions = {
  settings: { enablePush: false, initialWindowSize: WINDOW_BYTES },
  // As in grpc-js. At these limits Node.js would fail other callers' calls; windows and the number of calls bound the memory.
  maxSessionMemory: Number.MAX_SAFE_INTEGER,
  maxSendHeaderBlockLength: Number.MAX_SAFE_INTEGER,
};

export class OwnerSession {
  readonly session: ClientHttp2Session;
  /** Resolves when the owner's settings have arrived; rejects with {@link OwnerUnreachableError}. */
  readonly dialling: Promise<void>;
  readonly #now: () => number;
  #isReady = false;
  #streamsMax = 0;
  #calls = 0;
  #resets = 0;
  #resetsAt = 0;

  /** `now` returns monotonic milliseconds. */
  constructor(address: string, tls: OwnerTls | undefined, now: () => number) {
    const session =
      tls === undefined
        ? connect(`http://${address}`, { ...OPTIONS })
        : connect(`https://${address}`, { ...OPTIONS, ...tlsSettings(tls) });
    this.session = session;
    this.#now = now;
    this.dialling = new Promise((resolve, reject) => {
      const limit = setTimeout(() => session.destroy(), CONNECT_MS);
      let cause: Error | undefined;
      session.once('connect', () => {
        clearTimeout(limit);
        // The time limit may have ended at the same moment; `close` follows.
        if (session.destroyed) return;
        session.setLocalWindowSize(SESSION_WINDOW_BYTES);
        this.#watch();
      });
      session.on('remoteSettings', ({ maxConcurrentStreams = Number.POSITIVE_INFINITY }) => {
        this.#streamsMax = maxConcurrentStreams;
        this.#isReady = true;
        resolve();
      });
      // The event `close` follows.
      session.on('error', (error) => {
        cause = error;
      });
      session.once('close', () => {
        clearTimeout(limit);
        reject(new OwnerUnreachableError(`${address} is not responding`, REDIAL_MS, { cause }));
      });
    });
    // Callers handle the rejection of their own promise.
    this.dialling.catch(() => undefined);
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  get calls(): number {
    return this.#calls;
  }

  /** Beyond the owner's `maxConcurrentStreams`, a call would wait inside Node.js until another one ends. */
  get hasCapacity(): boolean {
    if (this.session.closed || this.session.destroyed) return false;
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
    return Math.max(0, this.#resets - (this.#now() - this.#resetsAt) * RESETS_FORGIVEN_PER_MS);
  }

  /** A host that has vanished leaves its connections open; pings detect that. */
  #watch(): void {
    const { session } = this;
    let isAnswered = true;
    const timer = setInterval(() => {
      if (!isAnswered) session.destroy();
      if (session.destroyed) return;
      isAnswered = !session.ping(() => {
        isAnswered = true;
      });
    }, PING_MS);
    timer.unref();
    session.once('close', () => clearInterval(timer));
  }
}
