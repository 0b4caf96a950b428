/**
 * The record of a schedule's latest run: `2030-01-01T03:00:00.000Z done {"attempt":1,…}`. Release 0.2.0 writes and reads the first two words only, and
 * treats every state but `done` as unfinished.
 */
import { isObject } from '../base/arguments.ts';

/** Spans that a record remembers. Each clock that disagrees needs one, and so does each time when no process was running. */
const SPANS_MAX = 8;
const STATES = ['begun', 'done', 'failed', 'aborted'] as const;

/** The first and last of consecutive planned times that were started. All times are milliseconds since 1970. */
export type Span = readonly [from: number, to: number];

export interface RunRecord {
  readonly at: number;
  /** `begun`: it is running, or its process died and nobody has noticed yet. */
  readonly state: (typeof STATES)[number];
  /** Counts from 1. */
  readonly attempt: number;
  /** Attempts that threw, died or lost their lease. An attempt that `stop()` interrupted is not a failure. */
  readonly failures: number;
  /** No planned time after this one and before `at` has run to its end. */
  readonly missedAfter: number;
  /** The process that started the attempt, and its lease. Both are empty in a record of 0.2.0. */
  readonly by: string;
  readonly lease: string;
  /** Lets processes on the same machine see that this one has ended (`LocalProcesses`). Empty if unknown. */
  readonly process: string;
  /** The span that was extended most recently is last. */
  readonly history: readonly Span[];
}

export function formatRecord({ at, state, ...details }: RunRecord): string {
  return `${new Date(at).toISOString()} ${state} ${JSON.stringify(details)}`;
}

/** Undefined for a text that no release has written. */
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

/** The fields of a JSON object from the store; none if somebody has stored anything else there. */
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

/** The span that ends last, but not after `at`. */
export function spanBefore(history: readonly Span[], at: number): Span | undefined {
  return history.filter(([, to]) => to <= at).sort((a, b) => b[1] - a[1])[0];
}

/** Adds a planned time to the span before it, if that ends at `joinsFrom` or later, and otherwise as a new span. */
export function addToHistory(history: readonly Span[], at: number, joinsFrom: number): Span[] {
  const before = spanBefore(history, at);
  const joined = spanAround(history, at) ?? (before !== undefined && before[1] >= joinsFrom ? before : undefined);
  const span: Span = joined === undefined ? [at, at] : [joined[0], Math.max(joined[1], at)];
  return [...history.filter((one) => one !== joined), span].slice(-SPANS_MAX);
}
