/** A logical clock (Lamport 1978; serf-wire.md 14.1). */

export class LamportClock {
  /** The clock starts at 1, because 0 means "never seen". */
  #time = 1;

  get time(): number {
    return this.#time;
  }

  increment(): void {
    this.#time += 1;
  }

  /** Advances the clock past `time`. */
  witness(time: number): void {
    if (time >= this.#time) this.#time = time + 1;
  }
}
