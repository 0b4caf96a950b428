/**
 * The two clocks of a machine (ownership.md 1, and the fault model in testing.md 3). The monotonic clock drifts
 * slightly and stops while the virtual machine is suspended. The wall clock runs at the same rate, keeps running during
 * a suspension, and can jump.
 */
import type { Clock } from '../../../src/model/ports/clock.ts';

export class SimulatedClock implements Clock {
  readonly #trueNow: () => number;
  readonly #rate: number;
  readonly #origin: number;
  #wallOffset: number;
  #lost = 0;
  #suspendedAt: number | undefined;

  constructor(trueNow: () => number, settings: { rate: number; origin: number; wallMs: number }) {
    this.#trueNow = trueNow;
    this.#rate = settings.rate;
    this.#origin = settings.origin;
    this.#wallOffset = settings.wallMs - settings.origin;
  }

  monotonic(): number {
    return this.#origin + ((this.#suspendedAt ?? this.#trueNow()) - this.#lost) * this.#rate;
  }

  wall(): number {
    return this.#origin + (this.#trueNow() - this.#lost) * this.#rate + this.#wallOffset;
  }

  /** Returns the true time at which the monotonic clock will read `at`, assuming no suspension before then. */
  trueAt(at: number): number {
    return (at - this.#origin) / this.#rate + this.#lost;
  }

  step(byMs: number): void {
    this.#wallOffset += byMs;
  }

  suspend(): void {
    this.#suspendedAt ??= this.#trueNow();
  }

  resume(): void {
    if (this.#suspendedAt === undefined) return;
    const byMs = this.#trueNow() - this.#suspendedAt;
    this.#lost += byMs;
    this.#wallOffset += byMs * this.#rate;
    this.#suspendedAt = undefined;
  }

  wakeAt(): void {
    throw new Error('only the simulator may wake its nodes');
  }
}
