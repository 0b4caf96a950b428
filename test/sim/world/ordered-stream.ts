/** One direction of a connection. Data arrives in order or not at all, and a cut delays it until the next retry. */
import type { NetworkHost } from './network.ts';

/** The retry interval of a stalled connection. */
const RETRY_MS = 200;

export interface StreamEnds {
  isCut(): boolean;
  /** Called when the connection has stalled beyond its timeout. All data in flight is lost. */
  onStuck(): void;
  readonly patienceMs: number;
}

export class OrderedStream {
  readonly #host: NetworkHost;
  readonly #ends: StreamEnds;
  readonly #waiting: { readonly at: number; readonly act: () => void }[] = [];
  #lastArrival = 0;
  #stalledUntil = 0;
  #stalledSince: number | undefined;

  constructor(host: NetworkHost, ends: StreamEnds, readyAt = 0) {
    this.#host = host;
    this.#ends = ends;
    this.#lastArrival = readyAt;
  }

  carry(delayMs: number, act: () => void): void {
    this.#lastArrival = Math.max(this.#lastArrival, this.#host.now + delayMs);
    this.#waiting.push({ at: this.#lastArrival, act });
    this.#host.at(this.#lastArrival, () => this.#pump());
  }

  #pump(): void {
    for (;;) {
      const { now } = this.#host;
      const first = this.#waiting[0];
      if (first === undefined || first.at > now || now < this.#stalledUntil) return;
      if (this.#ends.isCut()) {
        this.#stall(now);
        return;
      }
      this.#stalledSince = undefined;
      this.#waiting.shift();
      first.act();
    }
  }

  #stall(now: number): void {
    this.#stalledSince ??= now;
    if (now - this.#stalledSince > this.#ends.patienceMs) {
      this.#waiting.length = 0;
      this.#ends.onStuck();
      return;
    }
    this.#stalledUntil = now + RETRY_MS;
    this.#host.at(this.#stalledUntil, () => this.#pump());
  }
}
