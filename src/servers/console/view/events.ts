/** The node's event history, as returned by `funk.v1.Operations/ReadEvents`. */
import { type ListPage, PAGE_ROWS } from './lists.ts';

export interface ReportedEvent {
  /** The time of the event, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly text: string;
  /** The user who issued the command, or an empty string if the viewer is not allowed to see this. */
  readonly by: string;
}

const BAD: readonly string[] = ['failed', 'lost', 'death', 'leaseLost'];

export function isBad({ kind, what }: ReportedEvent): boolean {
  return kind === 'refusal' || kind === 'warning' || BAD.includes(what);
}

/** Returns a page of the events, newest first. `from` is a page's `next`, or empty. */
export function pageOfEvents(recorded: readonly ReportedEvent[], from: string): ListPage<ReportedEvent> {
  const events = recorded.toSorted((a, b) => a.atMs - b.atMs);
  const end = from === '' ? events.length : events.findLastIndex(({ atMs }) => atMs <= Number(from)) + 1;
  // A page is selected by a time, so it must include all events of its oldest millisecond.
  const oldestMs = events[Math.max(0, end - PAGE_ROWS)]?.atMs;
  const start = events.findIndex(({ atMs }) => atMs === oldestMs);
  const rows = events.slice(start, end).reverse();
  const next = String(events[start - 1]?.atMs ?? '');
  return { rows, shown: rows.length, before: events.length - end, count: events.length, isCountExact: true, next };
}

export interface StateSpan {
  /** The time of the node's message that brought the state. */
  readonly wall: number;
  /** The time of the message before it, which may have been a heartbeat. The change happened between the two. */
  readonly previousWall: number;
}

/**
 * Returns the earliest time at which the recorded states show the effect of an event. The node sends a change a little
 * after its event, so the state at the time of the event is still the old one.
 */
export function timeAfterEvent(spans: readonly StateSpan[], atMs: number): number {
  return Math.max(atMs, spans.findLast(({ previousWall }) => previousWall < atMs)?.wall ?? atMs);
}
