/**
 * The clock and timers for one simulated process. While the process is paused, time passes but its callbacks are
 * deferred.
 */
import type { MonotonicMs } from '../base/machine.ts';
import { SystemClock } from '../io/system-clock.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import type { ClusterClock } from './cluster-clock.ts';

/**
 * The simulated duration of each callback. It is not zero, so that a busy application cannot keep the clock from
 * advancing.
 */
const STEP_MS = 0.02;

export class ProcessClock extends SystemClock implements Timers {
  readonly #cluster: ClusterClock;
  /** The deferred callbacks. This is defined only while the process is paused. */
  #deferred: (() => void)[] | undefined;
  #wakeUp: { readonly at: MonotonicMs; readonly timer: Timer } | undefined;
  #lateMs = 0;
  /** The pending timers that would not keep a real process alive. */
  readonly #background: Set<Timer> = new Set();

  constructor(cluster: ClusterClock) {
    super();
    this.#cluster = cluster;
  }

  get isPaused(): boolean {
    return this.#deferred !== undefined;
  }

  pause(): void {
    this.#deferred ??= [];
  }

  resume(): void {
    const deferred = this.#deferred ?? [];
    this.#deferred = undefined;
    for (const callback of deferred) this.soon(callback);
  }

  /** Cancels the timers that must not keep the test's process alive once the cluster has stopped. */
  cancelBackground(): void {
    for (const timer of this.#background) timer.cancel();
  }

  /** Calls `callback` now, or when the process resumes. */
  run(callback: () => void): void {
    if (this.#deferred === undefined) callback();
    else this.#deferred.push(callback);
  }

  now(): MonotonicMs {
    return this.#cluster.now;
  }

  after(ms: number, callback: () => void): Timer {
    return this.#createTimer((fire) => this.#cluster.after(Math.max(1, ms), fire), callback);
  }

  override soon(callback: () => void): Timer {
    return this.#createTimer((fire) => this.#cluster.urgently(STEP_MS, fire), callback);
  }

  override monotonic(): MonotonicMs {
    return this.#cluster.now;
  }

  override wall(): number {
    return this.#cluster.wall;
  }

  override wakeAt(at: MonotonicMs, turn: () => void): void {
    if (this.#wakeUp?.at === at) return;
    this.#wakeUp?.timer.cancel();
    this.#wakeUp = undefined;
    if (at === Number.POSITIVE_INFINITY) return;
    // Without the extra step, rounding could wake the node just before its deadline.
    const timer = this.after(at - this.now() + STEP_MS, () => {
      this.#wakeUp = undefined;
      this.#lateMs = this.now() - at;
      turn();
    });
    this.#wakeUp = { at, timer };
  }

  override lateness(): number {
    return this.#lateMs;
  }

  #createTimer(schedule: (fire: () => void) => () => void, callback: () => void): Timer {
    let isOver = false;
    const fire = (): void => {
      if (isOver) return;
      isOver = true;
      this.#background.delete(timer);
      callback();
    };
    const unschedule = schedule(() => this.run(fire));
    const timer: Timer = {
      cancel: () => {
        isOver = true;
        this.#background.delete(timer);
        unschedule();
      },
      keepAlive: (isKept) => {
        if (isKept || isOver) this.#background.delete(timer);
        else this.#background.add(timer);
      },
    };
    return timer;
  }
}
