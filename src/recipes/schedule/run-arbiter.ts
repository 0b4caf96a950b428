/**
 * Decides whether this process starts a scheduled run, even when the processes' clocks disagree. There is no way to
 * tell which clock is wrong, so each process trusts its own, and the history in the run record prevents a scheduled
 * time from running twice. If a whole period passes without a run, a process starts one regardless.
 */
import type { Revision } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { ClockSkewError } from '../errors.ts';
import type { ErrorListener } from '../failure-reports.ts';
import { type RunRecord, type Span, spanAround, spanBefore } from './run-record.ts';
import { formatDuration } from '../../model/text/durations.ts';

/** Clocks that differ by less than this are considered equal. */
const SKEW_MS_MAX = 5_000;
/**
 * If a run started more than this long before its scheduled time, it is repeated at the scheduled time, unless the
 * process that ran it is still alive. Vixie cron uses the same limit for clock changes.
 */
const EARLY_MS_MAX = 3 * 3_600_000;
const REPORT_EVERY_MS = 3_600_000;

export interface Candidate {
  readonly at: number;
  /** The current time according to this process. */
  readonly now: number;
  /**
   * Whether `at` was reached while this process was waiting, and is the next scheduled time after the one in the
   * record.
   */
  readonly isSuccessor: boolean;
  /** The interval from the record's time to the next scheduled time. */
  readonly periodMs: number;
}

export class RunArbiter {
  readonly #context: Context;
  readonly #report: ErrorListener;
  #revision: Revision = 0;
  /** The last time that a change to the record was observed. Like `#reportedAt`, it uses the monotonic clock. */
  #changedAt = 0;
  #reportedAt = Number.NEGATIVE_INFINITY;
  /** The wall clock minus the monotonic clock. */
  #offset: number;

  constructor(context: Context, report: ErrorListener) {
    this.#context = context;
    this.#report = report;
    this.#offset = context.clocks.wall() - context.clocks.monotonic();
  }

  /** How long the record has been unchanged, as observed by this process. */
  get unchangedMs(): number {
    return this.#context.clocks.monotonic() - this.#changedAt;
  }

  /** Returns true if this process's clock has jumped since the last call, and reports the jump. */
  detectClockJump(): boolean {
    const { clocks, me } = this.#context;
    const offset = clocks.wall() - clocks.monotonic();
    const stepMs = offset - this.#offset;
    this.#offset = offset;
    if (Math.abs(stepMs) <= SKEW_MS_MAX) return false;
    const jump = `${formatDuration(Math.round(Math.abs(stepMs) / 1_000) * 1_000)} ${stepMs > 0 ? 'forward' : 'back'}`;
    this.#report(new ClockSkewError(`the clock on ${me} jumped ${jump}, to ${formatTime(clocks.wall())}`));
    return true;
  }

  /**
   * Called after each read of the record, with the revision of its last change. Reports a clock skew error if the
   * recorded run's scheduled time is in the future.
   */
  observe(record: RunRecord | undefined, revision: Revision, now: number): void {
    const monotonic = this.#context.clocks.monotonic();
    if (revision !== this.#revision) this.#changedAt = monotonic;
    this.#revision = revision;
    if (record === undefined || record.at <= now + SKEW_MS_MAX || monotonic - this.#reportedAt < REPORT_EVERY_MS)
      return;
    this.#reportedAt = monotonic;
    const started = `${record.by || 'another process'} has started the run scheduled for ${formatTime(record.at)}`;
    const here = `the clock on ${this.#context.me} shows only ${formatTime(now)}`;
    this.#report(new ClockSkewError(`${started}, but ${here}: one of the two clocks is or was wrong`));
  }

  /**
   * Returns the time until the record is considered abandoned, because the next run is overdue according to every
   * clock.
   */
  untilAbandonedMs(periodMs: number): number {
    return periodMs + SKEW_MS_MAX - this.unchangedMs;
  }

  async mayStart(record: RunRecord | undefined, { at, now, isSuccessor, periodMs }: Candidate): Promise<boolean> {
    if (record === undefined || isSuccessor) return true;
    if (this.untilAbandonedMs(periodMs) <= 0 && now - at <= 2 * SKEW_MS_MAX) return true;
    if (record.at === at && at - (now - this.unchangedMs) > EARLY_MS_MAX)
      return !(await this.#context.isOtherSessionAlive(record.lease));
    if (spanAround(record.history, at) !== undefined) return false;
    if (record.at < at) return true;
    if (record.at <= now + SKEW_MS_MAX) return false;
    // The recorded run is in the future, and no process has run `at`. Defer to the other process only if it is alive
    // and its clock has a longer history of runs than this one's.
    if (lengthOf(spanAround(record.history, record.at)) <= lengthOf(spanBefore(record.history, at))) return true;
    return !(await this.#context.isOtherSessionAlive(record.lease));
  }
}

export function formatTime(at: number): string {
  return new Date(at).toISOString();
}

function lengthOf([from, to]: Span = [0, 0]): number {
  return to - from;
}
