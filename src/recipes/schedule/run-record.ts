/**
 * The record of a schedule's latest run, such as `2030-01-01T03:00:00.000Z done {"attempt":1,…}`. A record that
 * version 0.2.0 has written has only the first two fields.
 */
import { isObject } from '../../base/arguments.ts';

/**
 * The maximum number of spans in a record. One span is needed for each clock that disagrees with the others, and one
 * for each period when no process was running.
 */
const SPANS_MAX = 8;
const STATES = ['begun', 'done', 'failed', 'aborted'] as const;

/**
 * A range of consecutive scheduled times whose runs were started, given by its first and last time. All times are in
 * Unix milliseconds.
 */
export type Span = readonly [from: number, to: number];

export interface RunRecord {
  readonly at: number;
  /** `begun` means that the run is in progress, or that its process died and no other process has noticed yet. */
  readonly state: (typeof STATES)[number];
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * The number of attempts that threw, died or lost their lease. An attempt that `stop()` interrupted is not a failure.
   */
  readonly failures: number;
  /** The start of the missed runs. None of the runs scheduled after this time and before `at` has completed. */
  readonly missedAfter: number;
  /** The process that started the attempt, and its lease. Both are empty in a record written by version 0.2.0. */
  readonly by: string;
  readonly lease: string;
  /**
   * An ID that lets other processes on the same machine detect that this one has exited (`LocalProcesses`). It is empty
   * if unknown.
   */
  readonly process: string;
  /** The spans of scheduled times whose runs were started, with the most recently extended span last. */
  readonly history: readonly Span[];
}

export function formatRecord({ at, state, ...details }: RunRecord): string {
  return `${new Date(at).toISOString()} ${state} ${JSON.stringify(details)}`;
}

/** Parses a run record. Returns undefined if the text is not in a known format. */
export function parseRecord(text: string): RunRecord | undefined {
  const [time = '', word, ...rest] = text.split(' ');
  const at = Date.parse(time);
  if (Number.isNaN(at)) return undefined;
  const { attempt, failures, missedAfter, by, lease, process, history } = parseDetails(rest.join(' '));
  return {
    at,
    state: STATES.find((state) => state === word) ?? 'begun',
    attempt: isInteger(attempt) ? attempt : 1,
    failures: isInteger(failures) ? failures : 0,
    missedAfter: isInteger(missedAfter) ? missedAfter : at - 1,
    by: typeof by === 'string' ? by : '',
    lease: typeof lease === 'string' ? lease : '',
    process: typeof process === 'string' ? process : '',
    history: Array.isArray(history) && history.every(isSpan) ? history : [[at, at]],
  };
}

/** Returns the fields of a JSON object from the store, or an empty object if the key holds anything else. */
export function parseDetails(text: string): Readonly<Record<string, unknown>> {
  try {
    const parsed: unknown = JSON.parse(text);
    return isObject(parsed) ? parsed : {};
  } catch {
    return {};
  }
}

export function isInteger(value: unknown): value is number {
  return Number.isSafeInteger(value);
}

function isSpan(value: unknown): value is Span {
  return Array.isArray(value) && value.length === 2 && value.every(isInteger);
}

export function spanAround(history: readonly Span[], at: number): Span | undefined {
  return history.find(([from, to]) => from <= at && at <= to);
}

/** Returns the span with the latest end that is not after `at`. */
export function spanBefore(history: readonly Span[], at: number): Span | undefined {
  return history.filter(([, to]) => to <= at).sort((a, b) => b[1] - a[1])[0];
}

/**
 * Adds a scheduled time to the preceding span if that span ends at or after `joinsFrom`. Otherwise, the time starts a
 * new span.
 */
export function addToHistory(history: readonly Span[], at: number, joinsFrom: number): Span[] {
  const before = spanBefore(history, at);
  const joined = spanAround(history, at) ?? (before !== undefined && before[1] >= joinsFrom ? before : undefined);
  const span: Span = joined === undefined ? [at, at] : [joined[0], Math.max(joined[1], at)];
  return [...history.filter((one) => one !== joined), span].slice(-SPANS_MAX);
}
