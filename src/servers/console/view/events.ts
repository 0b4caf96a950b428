/** The history of the node, as `funk.v1.Operations/ReadEvents` tells it. */

export interface ToldEvent {
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly text: string;
  /** Who gave the command; empty for readers who may not know. */
  readonly by: string;
}

const EVENTS_MAX = 1_000;
const BAD: readonly string[] = ['failed', 'lost', 'death', 'leaseLost'];

export function isBad({ kind, what }: ToldEvent): boolean {
  return kind === 'refusal' || kind === 'warning' || BAD.includes(what);
}

/** Adds what is new. The newest come last; answers overlap. */
export function withEvents(known: readonly ToldEvent[], told: readonly ToldEvent[]): readonly ToldEvent[] {
  const keys = new Set(known.map(keyOf));
  // A shard move is recorded once its cause is known, so it can be older than events that are already listed.
  const added = told.filter((event) => !keys.has(keyOf(event)));
  return added.length === 0 ? known : [...known, ...added].sort((a, b) => a.atMs - b.atMs).slice(-EVENTS_MAX);
}

function keyOf({ atMs, text }: ToldEvent): string {
  return `${atMs} ${text}`;
}
