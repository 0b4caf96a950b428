/**
 * The system clocks. In Node.js, `process.hrtime` has the same origin in all threads of a process, whereas
 * `performance.now` does not.
 */
import type { MonotonicMs } from '../base/machine.ts';
import type { Clock } from '../model/ports/clock.ts';

export type ReadableClock = Pick<Clock, 'monotonic' | 'wall'>;

const TIMER_MS_MAX = 60_000;
const LATENESSES_MAX = 2_000;

export class SystemClock implements Clock {
  #timer: NodeJS.Timeout | undefined;
  #armedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #wantedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #turn: () => void = () => {};
  /** Called whenever the timer fires, with how late it is. */
  onFired: ((latenessMs: number) => void) | undefined;

  monotonic(): MonotonicMs {
    const time = process.hrtime();
    return time[0] * 1_000 + time[1] / 1e6;
  }

  wall(): number {
    // The build replaces this expression with a clock that ignores fake timers.
    return globalThis.Date.now();
  }

  wakeAt(at: MonotonicMs, turn: () => void): void {
    this.#turn = turn;
    this.#wantedAt = at;
    if (at === Number.POSITIVE_INFINITY) {
      this.#disarm();
      return;
    }
    // If an earlier timer is already set, keep it and let it arm the next one when it fires. Node.js would wake up at
    // that time even if the timer were cleared.
    if (this.#timer !== undefined && this.#armedAt <= at) return;
    this.#disarm();
    const delay = Math.min(TIMER_MS_MAX, Math.max(0, at - this.monotonic()));
    this.#armedAt = at;
    // Node.js measures the delay in whole milliseconds from the start of the current event loop turn. Without the extra
    // millisecond, the timer would fire early.
    this.#timer = setTimeout(this.#fire, delay === 0 ? 0 : Math.ceil(delay) + 1);
  }

  /** Runs a turn after the pending I/O events have been handled. */
  soon(turn: () => void): void {
    setImmediate(turn);
  }

  /** Returns how late the current timer fired. If it is very late, the loop reads the sockets first (raft.md 12.3). */
  lateness(): number {
    return this.#lateness;
  }

  /**
   * Returns the timer delays since the last call, in milliseconds. If there are too many, only the most recent ones are
   * kept.
   */
  takeLateness(): number[] {
    return this.#latenesses.splice(0);
  }

  #lateness = 0;
  readonly #latenesses: number[] = [];

  readonly #fire = (): void => {
    this.#timer = undefined;
    const now = this.monotonic();
    this.#lateness = Math.max(0, now - this.#armedAt);
    this.onFired?.(this.#lateness);
    this.#latenesses.push(this.#lateness);
    if (this.#latenesses.length > LATENESSES_MAX) this.#latenesses.shift();
    this.#armedAt = Number.POSITIVE_INFINITY;
    if (now < this.#wantedAt) this.wakeAt(this.#wantedAt, this.#turn);
    else this.#turn();
  };

  #disarm(): void {
    if (this.#timer === undefined) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#armedAt = Number.POSITIVE_INFINITY;
  }
}

/** Returns the Unix time as the application sees it, which a test may have faked. */
export function applicationTime(): number {
  return Date.now();
}

/**
 * Measures how far the wall clock is ahead of the monotonic clock. A forward jump means that time has passed that the
 * monotonic clock did not count, as in a suspended virtual machine. Leases and deadlines then expire earlier by that
 * amount (ownership.md 1).
 */
export class ClockWatch {
  readonly #clock: Clock;
  #ahead: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#ahead = clock.wall() - clock.monotonic();
  }

  /**
   * The baseline offset between the wall clock and the monotonic clock. Jumps are measured relative to it. Another
   * thread that receives this value with a lease can use it to perform the same check as `peek`.
   */
  get ahead(): number {
    return this.#ahead;
  }

  /**
   * Returns the size of the clock jump since the last call if it is at least 5 ms, and 0 otherwise. Backward jumps are
   * ignored.
   */
  take(): number {
    const ahead = this.#clock.wall() - this.#clock.monotonic();
    const jump = ahead - this.#ahead;
    if (jump < 0) this.#ahead = ahead;
    if (jump < JUMP_MS) return 0;
    this.#ahead = ahead;
    return jump;
  }

  /** Returns the pending clock jump. Unlike `take`, it does not reset the baseline. `owns()` uses it between turns. */
  peek(): number {
    return jumpBeyond(this.#clock, this.#ahead);
  }
}

/** Returns how far the wall clock's offset exceeds `ahead` plus the noise threshold, or 0 if it does not exceed it. */
export function jumpBeyond(clock: ReadableClock, ahead: number): number {
  return Math.max(0, clock.wall() - clock.monotonic() - ahead - JUMP_MS);
}

/**
 * The noise threshold. Smaller jumps are ignored, because the two clocks are not read at the same instant. Leases
 * expire 5 ms early to compensate.
 */
const JUMP_MS = 5;
