/** The clocks of this machine. In Node.js, `process.hrtime` has the same origin in all threads of a process; `performance.now` does not. */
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

  monotonic(): MonotonicMs {
    const time = process.hrtime();
    return time[0] * 1_000 + time[1] / 1e6;
  }

  wall(): number {
    return Date.now();
  }

  wakeAt(at: MonotonicMs, turn: () => void): void {
    this.#turn = turn;
    this.#wantedAt = at;
    if (at === Number.POSITIVE_INFINITY) {
      this.#disarm();
      return;
    }
    // An earlier timer stays, and sets the next: Node.js would wake up for it also if it were cleared.
    if (this.#timer !== undefined && this.#armedAt <= at) return;
    this.#disarm();
    const delay = Math.min(TIMER_MS_MAX, Math.max(0, at - this.monotonic()));
    this.#armedAt = at;
    // Node.js counts from the start of this turn of the event loop, in whole milliseconds: without the additional one, the timer would fire early.
    this.#timer = setTimeout(this.#fire, delay === 0 ? 0 : Math.ceil(delay) + 1);
  }

  /** Runs a turn after the I/O that is ready now. */
  soon(turn: () => void): void {
    setImmediate(turn);
  }

  /** How late the current timer is. If it is very late, the loop reads the sockets first (raft.md 12.3). */
  lateness(): number {
    return this.#lateness;
  }

  /** Delays of the timers since the last call, in milliseconds; only the newest if there are very many. */
  takeLateness(): number[] {
    return this.#latenesses.splice(0);
  }

  #lateness = 0;
  readonly #latenesses: number[] = [];

  readonly #fire = (): void => {
    this.#timer = undefined;
    const now = this.monotonic();
    this.#lateness = Math.max(0, now - this.#armedAt);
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

/**
 * Measures how far the wall clock runs ahead of the monotonic clock. After a forward jump, time has passed that the monotonic clock did not count,
 * as in a suspended virtual machine: leases and deadlines end earlier by that time (raft.md 7.4 rule 4).
 */
export class ClockWatch {
  readonly #clock: Clock;
  #ahead: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#ahead = clock.wall() - clock.monotonic();
  }

  /** The lead of the wall clock that counts as zero. Together with a lease, another thread can use it as `peek` does. */
  get ahead(): number {
    return this.#ahead;
  }

  /** The jump since the last call, if it is at least 5 ms; else 0. Backward jumps are ignored. */
  take(): number {
    const ahead = this.#clock.wall() - this.#clock.monotonic();
    const jump = ahead - this.#ahead;
    if (jump < 0) this.#ahead = ahead;
    if (jump < JUMP_MS) return 0;
    this.#ahead = ahead;
    return jump;
  }

  /** The result of `take`, without resetting it: for `owns()` between two turns. */
  peek(): number {
    return jumpBeyond(this.#clock, this.#ahead);
  }
}

/** How far the wall clock is ahead, beyond `ahead` and the threshold; else 0. */
export function jumpBeyond(clock: ReadableClock, ahead: number): number {
  return Math.max(0, clock.wall() - clock.monotonic() - ahead - JUMP_MS);
}

/** Smaller jumps are noise, since the clocks are read one after the other. Leases end 5 ms early to compensate. */
const JUMP_MS = 5;
