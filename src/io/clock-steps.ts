/** Notices when the wall clock is set, forward or back. Timers do not, because they follow the monotonic clock. */

/** Smaller steps make no difference to certificates. */
const STEP_MS_MIN = 60_000;

export class ClockSteps {
  readonly #wall: () => number;
  #offsetMs: number;

  /** `wall` returns the current time in Unix milliseconds. */
  constructor(wall: () => number) {
    this.#wall = wall;
    this.#offsetMs = wall() - performance.now();
  }

  /** Returns true if the clock has been set since the last call. */
  take(): boolean {
    const previousMs = this.#offsetMs;
    this.#offsetMs = this.#wall() - performance.now();
    return Math.abs(this.#offsetMs - previousMs) >= STEP_MS_MIN;
  }
}
