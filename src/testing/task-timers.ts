/** The timers for the sleeps and restart delays of tasks in a test cluster. Unlike a node's own, they count time jumps. */
import type { Timer, Timers } from '../model/ports/timers.ts';
import type { ClusterClock } from './cluster-clock.ts';

/** A task that has woken counts as busy for at most this long, because it may never sleep again. */
const BUSY_MS_MAX = 500;

interface Waiter {
  /** It is on the clock that counts the jumps. */
  readonly dueAt: number;
  /** Sets the process's timer to the time that is left. */
  arm(): void;
}

export class TaskTimers {
  readonly #cluster: ClusterClock;
  readonly #process: Timers;
  readonly #waiters: Set<Waiter> = new Set();
  /** The times at which timers have fired. Each new timer removes one, because its task has finished a step. */
  #wakeUps: number[] = [];

  constructor(cluster: ClusterClock, process: Timers) {
    this.#cluster = cluster;
    this.#process = process;
  }

  /** The time until the next timer is due. */
  get nextInMs(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const { dueAt } of this.#waiters) next = Math.min(next, dueAt);
    return Math.max(0, next - this.#now);
  }

  /** Whether a task has woken, and has neither slept again nor failed. */
  isBusy(): boolean {
    this.#wakeUps = this.#wakeUps.filter((at) => at > this.#cluster.now - BUSY_MS_MAX);
    return this.#wakeUps.length > 0;
  }

  get #now(): number {
    return this.#cluster.now + this.#cluster.jumpedMs;
  }

  after(ms: number, callback: () => void): Timer {
    let timer: Timer | undefined;
    const fire = (): void => {
      this.#waiters.delete(waiter);
      this.#wakeUps.push(this.#cluster.now);
      callback();
    };
    const waiter: Waiter = {
      dueAt: this.#now + ms,
      arm: () => {
        timer?.cancel();
        timer = this.#process.after(waiter.dueAt - this.#now, fire);
        timer.keepAlive(false);
      },
    };
    this.#wakeUps.shift();
    this.#waiters.add(waiter);
    waiter.arm();
    const cancel = (): void => {
      this.#waiters.delete(waiter);
      timer?.cancel();
    };
    return { cancel, keepAlive: () => undefined };
  }

  onJump(): void {
    for (const waiter of this.#waiters) waiter.arm();
  }
}
