/**
 * Spreads the starts of a process's jobs over the event loop. Jobs that use the CPU would otherwise run back to back,
 * and keep the process from renewing its lease and from recording the jobs that have finished.
 */
import type { Context } from '../context.ts';

/** No further job starts in an event loop iteration in which jobs have run for this long. */
const SLICE_MS = 50;
/** The pause after such an iteration, as a fraction of its length. A request needs several iterations to complete. */
const PAUSE_SHARE = 1 / 20;
const PAUSE_MS_MAX = 50;

const PACERS: WeakMap<Context, JobPacer> = new WeakMap();

export function pacerOf(context: Context): JobPacer {
  const pacer = PACERS.get(context) ?? new JobPacer(context);
  PACERS.set(context, pacer);
  return pacer;
}

export class JobPacer {
  readonly #context: Context;
  /** The time of the first start in this iteration. */
  #sliceStart: number | undefined;
  /** The starts that are waiting for the end of a pause. */
  #paused: (() => void)[] | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Resolves when a job may start. Each turn is a separate task, so the job before it has had its microtasks. */
  turn(): Promise<void> {
    return new Promise((resolve) => this.#schedule(resolve));
  }

  #schedule(start: () => void): void {
    if (this.#paused === undefined) this.#context.timers.soon(() => this.#begin(start));
    else this.#paused.push(start);
  }

  #begin(start: () => void): void {
    const { clocks, timers } = this.#context;
    if (this.#sliceStart === undefined) {
      this.#sliceStart = clocks.monotonic();
      timers.soon(() => {
        this.#sliceStart = undefined;
      });
    }
    const usedMs = clocks.monotonic() - this.#sliceStart;
    if (this.#paused === undefined && usedMs >= SLICE_MS) this.#pause(Math.min(usedMs * PAUSE_SHARE, PAUSE_MS_MAX));
    if (this.#paused === undefined) start();
    else this.#paused.push(start);
  }

  #pause(ms: number): void {
    const paused: (() => void)[] = [];
    this.#paused = paused;
    this.#context.timers.after(ms, () => {
      this.#paused = undefined;
      for (const start of paused) this.#schedule(start);
    });
  }
}
