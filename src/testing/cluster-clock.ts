/**
 * A test cluster's virtual clock and its queue of scheduled tasks. Time advances only from one task to the next, so a
 * blocked event loop or a breakpoint never causes a lease to expire. The clock normally keeps pace with real time, and
 * skips ahead while a test is waiting for the cluster.
 */
import { DeadlineHeap } from '../base/deadline-heap.ts';
import { applicationTime } from '../io/system-clock.ts';
import { MessageChannel } from 'node:worker_threads';

/** After a stall, the clock catches up with real time by at most this much. */
const LAG_MS_MAX = 50;

interface Task {
  readonly run: () => void;
  /** Whether the task runs without waiting for real time. */
  readonly isUrgent: boolean;
}

export class ClusterClock {
  /** The time that has passed for alarms, schedules and queue delays without being simulated. */
  jumpedMs = 0;
  readonly #tasks: DeadlineHeap<Task> = new DeadlineHeap();
  readonly #alarm: Alarm = new Alarm(() => this.#step());
  #now = 0;
  readonly #startedWallMs: number = applicationTime();
  /** The cluster time minus the real time. */
  #offset: number = -realNow();
  #urgentCount = 0;
  #skipCount = 0;
  #holdCount = 0;

  /** The number of milliseconds since the cluster was created. */
  get now(): number {
    return this.#now;
  }

  /** The Unix time in milliseconds, which starts from the value of `Date` when the cluster was created. */
  get wall(): number {
    return this.#startedWallMs + Math.floor(this.#now);
  }

  /** Like `wall`, including the jumps. */
  get applicationWall(): number {
    return this.wall + this.jumpedMs;
  }

  /** Schedules a timer. Returns a function that cancels it. */
  after(ms: number, run: () => void): () => void {
    return this.#add(ms, { run, isUrgent: false });
  }

  /**
   * Schedules a task that takes cluster time but no real time, such as the delivery of a message. Returns a function
   * that cancels it.
   */
  urgently(ms: number, run: () => void): () => void {
    this.#urgentCount += 1;
    return this.#add(ms, { run, isUrgent: true });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.after(ms, resolve);
    });
  }

  /** Runs the cluster as fast as possible until `work` settles. */
  async skip<T>(work: Promise<T>): Promise<T> {
    this.#skipCount += 1;
    this.#alarm.soon();
    try {
      return await work;
    } finally {
      this.#skipCount -= 1;
    }
  }

  /**
   * Keeps the clock at real-time speed until `work` settles, even during `skip`. The application's hooks run in real
   * time, and would otherwise miss their deadlines.
   */
  async hold<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
    let isHeld = !signal.aborted;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      this.#holdCount -= 1;
      this.#alarm.soon();
    };
    if (isHeld) this.#holdCount += 1;
    signal.addEventListener('abort', release);
    try {
      return await work;
    } finally {
      signal.removeEventListener('abort', release);
      release();
    }
  }

  #add(ms: number, task: Task): () => void {
    this.#tasks.set(task, this.#now + ms);
    this.#alarm.soon();
    return () => {
      if (!this.#tasks.delete(task)) return;
      if (task.isUrgent) this.#urgentCount -= 1;
      if (this.#tasks.size === 0) this.#alarm.release();
    };
  }

  /** Runs at most one task, so that the promise callbacks that it triggers run before time advances. */
  #step(): void {
    const at = this.#tasks.next();
    if (at === Number.POSITIVE_INFINITY) return this.#alarm.release();
    const isHurried = this.#urgentCount > 0 || (this.#skipCount > 0 && this.#holdCount === 0);
    const waitMs = isHurried ? 0 : at - this.#pace();
    if (waitMs > 0) return this.#alarm.after(waitMs);
    const task = this.#tasks.popDue(at);
    if (task?.isUrgent === true) this.#urgentCount -= 1;
    this.#now = at;
    this.#alarm.soon();
    task?.run();
  }

  /** Returns the cluster time that corresponds to the current real time. */
  #pace(): number {
    const real = realNow();
    const paced = real + this.#offset;
    const isStalled = paced > this.#tasks.next() + LAG_MS_MAX;
    if (isStalled) this.#offset = this.#tasks.next() - real;
    else if (paced < this.#now) this.#offset = this.#now - real;
    return real + this.#offset;
  }
}

const BATCH = 16;

/** Returns the monotonic time in milliseconds. */
function realNow(): number {
  return process.uptime() * 1_000;
}

/**
 * Provides real time for a test cluster. A test may have replaced the timer functions, `Date`, `performance` and
 * `process.hrtime`, even before this module was loaded, so none of them is used. Fake timers do not affect
 * `process.uptime`, message ports or `Atomics.waitAsync`. Schedules calls to a function on the event loop. It keeps the
 * process alive from the first scheduled call until `release`.
 */
class Alarm {
  readonly #onDue: () => void;
  /** This cell is never notified, so a wait on it always times out. */
  readonly #cell: Int32Array = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  #channel: MessageChannel | undefined;
  #isPosted = false;
  #postCount = 0;
  #dueAt = Number.POSITIVE_INFINITY;

  /** `onDue` may also be called early or more often than requested. */
  constructor(onDue: () => void) {
    this.#onDue = onDue;
  }

  /** Fires the alarm after all pending promise callbacks have run. */
  soon(): void {
    if (this.#isPosted) return;
    this.#isPosted = true;
    // A port delivers up to 1,000 messages in one event loop turn. Alternating between the two ports lets the test's
    // own I/O run in between.
    this.#postCount += 1;
    this.#open()[Math.floor(this.#postCount / BATCH) % 2 === 0 ? 'port1' : 'port2'].postMessage(undefined);
  }

  after(ms: number): void {
    const dueAt = realNow() + ms;
    this.#open();
    if (this.#dueAt <= dueAt + 1) return;
    this.#dueAt = dueAt;
    void Promise.resolve(Atomics.waitAsync(this.#cell, 0, 0, Math.ceil(ms)).value).then(() => {
      if (this.#dueAt !== dueAt) return;
      this.#dueAt = Number.POSITIVE_INFINITY;
      if (this.#channel !== undefined) this.soon();
    });
  }

  release(): void {
    this.#channel?.port1.close();
    this.#channel = undefined;
    this.#isPosted = false;
  }

  #open(): MessageChannel {
    if (this.#channel !== undefined) return this.#channel;
    this.#channel = new MessageChannel();
    const onMessage = (): void => {
      this.#isPosted = false;
      this.#onDue();
    };
    this.#channel.port1.on('message', onMessage);
    this.#channel.port2.on('message', onMessage);
    return this.#channel;
  }
}
