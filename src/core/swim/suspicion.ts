/**
 * Lifeguard's suspicion timer, which starts long and gets shorter with each independent confirmation. See
 * serf-wire.md 9.4 and Lifeguard §3 (Dadgar, Phillips, Currey: "Lifeguard: Local Health Awareness for More Accurate
 * Failure Detection").
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';

export interface SuspicionTiming {
  readonly suspicionMult: number;
  readonly suspicionMaxTimeoutMult: number;
  readonly probeIntervalMs: number;
}

export interface SuspicionSpan {
  /** The number of confirmations at which the timeout reaches its minimum. */
  readonly confirmationsWanted: number;
  readonly minMs: number;
  readonly maxMs: number;
}

/** Returns how long a member has to refute a suspicion in a cluster of `memberCount` members. */
export function suspicionSpan(timing: SuspicionTiming, memberCount: number): SuspicionSpan {
  const wanted = timing.suspicionMult - 2;
  const minMs = suspicionMinMs(timing, memberCount);
  // A small cluster has too few members to confirm a suspicion, so the minimum timeout applies from the start.
  const confirmationsWanted = memberCount - 2 < wanted ? 0 : wanted;
  return { confirmationsWanted, minMs, maxMs: minMs * timing.suspicionMaxTimeoutMult };
}

export function suspicionMinMs(timing: SuspicionTiming, memberCount: number): number {
  const scale = Math.floor(1_000 * Math.max(1, Math.log10(Math.max(1, memberCount))));
  return (timing.suspicionMult * scale * timing.probeIntervalMs) / 1_000;
}

/** Returns the timeout, measured from the start of the suspicion, after the given number of `confirmations`. */
export function suspicionTimeoutMs(span: SuspicionSpan, confirmations: number): number {
  const { confirmationsWanted, minMs, maxMs } = span;
  if (confirmationsWanted < 1) return minMs;
  const share = Math.log(confirmations + 1) / Math.log(confirmationsWanted + 1);
  // memberlist calculates in seconds and truncates to milliseconds.
  const totalMs = Math.floor((1_000 * (maxMs - share * (maxMs - minMs))) / 1_000);
  return Math.max(minMs, totalMs);
}

/** The suspicion timer for one member. The caller is responsible for scheduling its deadline. */
export class Suspicion {
  readonly #span: SuspicionSpan;
  readonly #accusers: Set<string>;
  #startedAt: MonotonicMs;
  #confirmations = 0;

  constructor(firstAccuser: string, span: SuspicionSpan, now: MonotonicMs) {
    this.#span = span;
    this.#accusers = new Set([firstAccuser]);
    this.#startedAt = now;
  }

  get deadline(): MonotonicMs {
    return this.#startedAt + suspicionTimeoutMs(this.#span, this.#confirmations);
  }

  /** Counts a confirmation. Returns false if it does not shorten the timeout. The first accuser never counts. */
  confirm(accuser: string): boolean {
    if (this.#confirmations >= this.#span.confirmationsWanted || this.#accusers.has(accuser)) return false;
    this.#accusers.add(accuser);
    this.#confirmations += 1;
    return true;
  }

  /** Extends the suspicion by the length of time that this process was paused. */
  postpone(byMs: number): void {
    assert(byMs >= 0, 'a suspicion timeout must not be extended by a negative duration');
    this.#startedAt += byMs;
  }
}
