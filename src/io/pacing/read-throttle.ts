/**
 * Spreads the reading of many connections over several iterations of the event loop. Node.js reads every readable
 * socket before it runs a timer, and decrypts and parses the data before any of our code could defer it. Thousands of
 * clients that send or disconnect together would therefore stall the thread.
 *
 * `socket.pause()` does not affect TLS and HTTP/2, which read from the socket's handle, so the handle itself is stopped.
 * On other runtimes than Node.js, nothing is held.
 */
import type { Socket } from 'node:net';
import { backoffMs } from '../../base/backoff.ts';
import { runtimeName } from '../runtime.ts';

/** A port with at most this many connections is never held, and at least this many resume in each iteration. */
const BATCH_MIN = 8;
/** Reading more connections than this in one iteration could take longer than a heartbeat interval. */
const BATCH_MAX = 128;
/** The number of iterations within which every held connection of a port resumes, unless that exceeds `BATCH_MAX`. */
const ROTATION = 16;
/** The number of connections that are not held because they were the last ones to carry a health probe. */
const PROBES_MAX = 8;
const UNSENT_RETRY_MS = 20;
const IS_SUPPORTED: boolean = runtimeName() === 'Node.js';

/** The part of Node.js's internal TCP handle that is used here. */
interface Handle {
  /** The TCP handle under a TLS handle. */
  readonly _parent?: Handle;
  /** Whether the socket's stream wants data. The two methods do not change it. */
  readonly reading?: boolean;
  readonly writeQueueSize?: number;
  readStart(): void;
  readStop(): void;
}

/** The throttles that have connections. */
const throttles: Set<ReadThrottle> = new Set();
const probes: Set<Handle> = new Set();

function handleOf(socket: Socket | undefined): Handle | undefined {
  const handle = (socket as { readonly _handle?: Handle | null } | undefined)?._handle;
  return IS_SUPPORTED && typeof handle?.readStop === 'function' ? (handle._parent ?? handle) : undefined;
}

/**
 * Stops reading from clients, and returns true if that affects any. Each port resumes some of its connections in every
 * following iteration.
 */
export function holdReads(): boolean {
  return [...throttles].map((throttle) => throttle.hold()).includes(true);
}

/** Never holds this connection again, because the cluster or an application's lease depends on it. */
export function exemptFromThrottle(socket: Socket | undefined): void {
  const handle = handleOf(socket);
  if (handle !== undefined) for (const throttle of throttles) throttle.exempt(handle);
}

/** Records whether the latest request on a connection was a health probe. */
export function markProbing(socket: Socket | undefined, isProbing: boolean): void {
  const handle = handleOf(socket);
  if (handle === undefined) return;
  probes.delete(handle);
  if (isProbing) probes.add(handle);
  const [oldest] = probes;
  if (probes.size > PROBES_MAX) probes.delete(oldest as Handle);
}

/** The connections of one port. */
export class ReadThrottle {
  readonly #isNodeHttp2: boolean;
  readonly #reading: Set<Handle> = new Set();
  /** The stopped connections, in the order in which they resume. */
  readonly #held: Set<Handle> = new Set();
  #wasHeld = false;
  #isScheduled = false;

  /**
   * With `isNodeHttp2`, a connection resumes only once its output has been sent. `node:http2` stops reading while it
   * has unsent output, without changing `reading`, and that back-pressure must stay in effect.
   */
  constructor(isNodeHttp2: boolean) {
    this.#isNodeHttp2 = isNodeHttp2;
  }

  add(socket: Socket): void {
    const handle = handleOf(socket);
    if (handle === undefined) return;
    this.#reading.add(handle);
    throttles.add(this);
    socket.once('close', () => this.#delete(handle));
  }

  exempt(handle: Handle): void {
    const isOurs = this.#held.has(handle) || this.#reading.has(handle);
    if (isOurs && handle.reading !== false) handle.readStart();
    this.#delete(handle);
  }

  hold(): boolean {
    if (this.#wasHeld || this.#reading.size + this.#held.size <= BATCH_MIN) return false;
    this.#wasHeld = true;
    // `node:http2` starts a held connection again after a write.
    if (this.#isNodeHttp2) for (const handle of this.#held) handle.readStop();
    // The order is reversed, because the connections that resumed last are the ones that have not been read.
    for (const handle of [...this.#reading].reverse()) {
      if (probes.has(handle)) continue;
      this.#reading.delete(handle);
      this.#held.add(handle);
      handle.readStop();
    }
    this.#schedule();
    return true;
  }

  #delete(handle: Handle): void {
    this.#reading.delete(handle);
    this.#held.delete(handle);
    probes.delete(handle);
    if (this.#reading.size + this.#held.size === 0) throttles.delete(this);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#resumeBatch());
  }

  #resumeBatch(): void {
    this.#wasHeld = false;
    this.#isScheduled = false;
    const share = Math.ceil((this.#reading.size + this.#held.size) / ROTATION);
    let left = Math.min(BATCH_MAX, Math.max(BATCH_MIN, share));
    for (const handle of this.#held) {
      if (left === 0) return this.#schedule();
      left -= 1;
      this.#held.delete(handle);
      this.#reading.add(handle);
      this.#start(handle);
    }
  }

  #start(handle: Handle, retries = 0): void {
    // A stream that does not want data starts its handle itself when it does.
    if (handle.reading === false) return;
    if (!this.#isNodeHttp2 || !handle.writeQueueSize) return handle.readStart();
    const retry = (): void => {
      if (this.#reading.has(handle)) this.#start(handle, retries + 1);
    };
    setTimeout(retry, backoffMs(retries, UNSENT_RETRY_MS, 1_000)).unref();
  }
}
