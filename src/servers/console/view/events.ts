/** The node's event history, as returned by `funk.v1.Operations/ReadEvents`. */

export interface ReportedEvent {
  /** The time of the event, in milliseconds since the Unix epoch. */
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly text: string;
  /** The user who issued the command, or an empty string if the viewer is not allowed to see this. */
  readonly by: string;
}

const EVENTS_MAX = 1_000;
const BAD: readonly string[] = ['failed', 'lost', 'death', 'leaseLost'];

export function isBad({ kind, what }: ReportedEvent): boolean {
  return kind === 'refusal' || kind === 'warning' || BAD.includes(what);
}

/** Appends the new events, newest last. Consecutive responses overlap, so duplicates are skipped. */
export function withEvents(
  known: readonly ReportedEvent[],
  reported: readonly ReportedEvent[],
): readonly ReportedEvent[] {
  const keys = new Set(known.map(keyOf));
  // A shard move is recorded once its cause is known, so it can be older than events that are already listed.
  const added = reported.filter((event) => !keys.has(keyOf(event)));
  return added.length === 0 ? known : [...known, ...added].sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX);
}

function keyOf({ atMs, text }: ReportedEvent): string {
  return `${atMs} ${text}`;
}
