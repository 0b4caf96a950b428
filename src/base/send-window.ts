/**
 * Limits the bytes in flight by the delay that they cause. The target is the shortest round trip plus a margin, or two
 * round trips if that is more. In each round trip, the window is multiplied by the ratio of the target to the actual
 * delay. It therefore fills a long link about as quickly as TCP does, but unlike TCP, it does not fill a long queue.
 */
import type { MonotonicMs } from './machine.ts';

/** While TCP is increasing its own window, data waits in the kernel for up to one more round trip. */
const ROUND_TRIP_FACTOR = 2;
const GAIN_MAX = 3;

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
  #bytes: number;

  constructor(settings: WindowSettings) {
    this.#settings = settings;
    this.#bytes = settings.initialBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The rate that the window allows at the target delay. It is 0 until the path has been measured. */
  get bytesPerMs(): number {
    return this.#bytes / this.#targetMs();
  }

  /** Called when the sender has data again. After a pause, it may have to share the path with other senders. */
  onResumed(now: MonotonicMs): void {
    if (now - this.#deliveredAt > this.#targetMs()) this.#bytes = this.#settings.initialBytes;
  }

  onDelivered({ size, inFlightBytes, sentAt }: Flight, now: MonotonicMs): void {
    const tookMs = now - sentAt;
    this.#shortestMs = Math.min(this.#shortestMs, tookMs);
    this.#deliveredAt = now;
    const targetMs = this.#targetMs();
    const { bytesMin, bytesMax } = this.#settings;
    if (tookMs > targetMs) {
      this.#bytes = Math.max(bytesMin, this.#bytes - size * (1 - targetMs / tookMs));
      return;
    }
    const gain = Math.min(GAIN_MAX, targetMs / tookMs);
    // A window that was not used has not been tested.
    const limit = Math.min(bytesMax, gain * inFlightBytes);
    this.#bytes = Math.max(this.#bytes, Math.min(limit, this.#bytes + size * (gain - 1)));
  }

  #targetMs(): number {
    return Math.max(ROUND_TRIP_FACTOR * this.#shortestMs, this.#shortestMs + this.#settings.marginMs);
  }
}
