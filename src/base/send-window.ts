/**
 * Limits the bytes in flight by the delay that they cause. The target is the shortest round trip plus a margin, or two
 * round trips if that is more. In each round trip, the window is multiplied by the ratio of the target to the actual
 * delay. It therefore fills a long link about as quickly as TCP does, but unlike TCP, it does not fill a long queue.
 *
 * After a pause, the window starts small again. If that first flight hardly queues, it returns to its former size.
 */
import type { MonotonicMs } from './machine.ts';

/** While TCP is increasing its own window, data waits in the kernel for up to one more round trip. */
const ROUND_TRIP_FACTOR = 2;
const GAIN_MAX = 3;
/** Smaller flights and shorter delays say too little about the rate of the bottleneck. */
const PROBE_BYTES_MIN: number = 16 * 1_024;
const QUEUED_MS_MIN = 1;

export interface WindowSettings {
  readonly bytesMin: number;
  readonly initialBytes: number;
  readonly bytesMax: number;
  readonly marginMs: number;
}

/** A piece of data that was sent. `inFlightBytes` includes the piece itself. */
export interface Flight {
  readonly size: number;
  readonly inFlightBytes: number;
  readonly sentAt: MonotonicMs;
}

export class SendWindow {
  readonly #settings: WindowSettings;
  #shortestMs: number = Number.POSITIVE_INFINITY;
  #deliveredAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The bytes whose delivery was reported at `#deliveredAt`. */
  #burstBytes = 0;
  /** The highest rate that the path has achieved over a whole round trip. */
  #provenBytesPerMs = 0;
  /** The rate that was proven before the last pause, or 0 if the path has been congested since. */
  #formerBytesPerMs: number;
  /** The delivered bytes that were sent at the same time as the last flight. */
  #sentTogether = { sentAt: Number.NEGATIVE_INFINITY, bytes: 0 };
  #lastTookMs = 0;
  #bytes: number;

  /** `former` is the window of the same path before a long pause. */
  constructor(settings: WindowSettings, former?: SendWindow) {
    this.#settings = settings;
    this.#formerBytesPerMs = former === undefined ? 0 : former.#formerBytesPerMs;
    this.#bytes = settings.initialBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The rate that the window allows at the target delay. It is 0 until the path has been measured. */
  get bytesPerMs(): number {
    return this.#bytes / this.#targetMs();
  }

  /**
   * Called when the sender has data again. Returns true if that ends a pause, after which it may have to share the path
   * with other senders. It must then measure the round trip with an empty flight before it sends the data.
   */
  onResumed(now: MonotonicMs): boolean {
    if (now - this.#deliveredAt <= Math.max(this.#targetMs(), 2 * this.#lastTookMs)) return false;
    this.#bytes = this.#settings.initialBytes;
    this.#formerBytesPerMs = Math.max(this.#formerBytesPerMs, this.#provenBytesPerMs);
    return true;
  }

  onDelivered({ size, inFlightBytes, sentAt }: Flight, now: MonotonicMs): void {
    const tookMs = now - sentAt;
    this.#shortestMs = Math.min(this.#shortestMs, tookMs);
    this.#burstBytes = size + (now === this.#deliveredAt ? this.#burstBytes : 0);
    this.#deliveredAt = now;
    this.#lastTookMs = tookMs;
    this.#sentTogether = {
      sentAt,
      bytes: size + (sentAt === this.#sentTogether.sentAt ? this.#sentTogether.bytes : 0),
    };
    const gain = Math.min(GAIN_MAX, this.#targetMs() / tookMs);
    // A window that was not used has not been tested, and does not grow.
    const wanted = Math.min(this.#bytes + size * (gain - 1), Math.max(this.#bytes, gain * inFlightBytes));
    // A bottleneck spaces deliveries out. A burst was delayed by a busy process, and a smaller window would not help.
    // A queue in the opposite direction also causes bursts, so the path must have shown that it is fast enough.
    if (size > 0) this.#provenBytesPerMs = Math.max(this.#provenBytesPerMs, inFlightBytes / tookMs);
    const floor = Math.min(2 * this.#burstBytes, this.#provenBytesPerMs * this.#targetMs());
    const { bytesMin, bytesMax } = this.#settings;
    this.#bytes = Math.min(bytesMax, Math.max(bytesMin, floor, wanted, this.#resumedBytes(tookMs)));
  }

  /**
   * Returns the part of the former window that the last flight justifies. Bytes that are sent at once queue at the
   * bottleneck, so their delay gives a lower bound for its rate. Only half of that rate is used, because other links
   * may be resuming too.
   */
  #resumedBytes(tookMs: number): number {
    if (tookMs > this.#targetMs()) this.#formerBytesPerMs = 0;
    const { bytes } = this.#sentTogether;
    if (bytes < PROBE_BYTES_MIN) return 0;
    const bytesPerMs = bytes / Math.max(QUEUED_MS_MIN, tookMs - this.#shortestMs);
    return Math.min(this.#formerBytesPerMs, bytesPerMs / 2) * this.#targetMs();
  }

  #targetMs(): number {
    return Math.max(ROUND_TRIP_FACTOR * this.#shortestMs, this.#shortestMs + this.#settings.marginMs);
  }
}
