/** Hides the new set of a resize from the events of an application that has not asked for it. */
import type { NodeEvent } from '../../model/node/node-event.ts';

/** Returns undefined if the event concerns only the new set. */
export function withoutNextSet(event: NodeEvent): NodeEvent | undefined {
  if (event.kind !== 'shardsStarted' && event.kind !== 'shardsReleasing') return event;
  const { shardCount, nextShardCount } = event.layout;
  if (nextShardCount === undefined) return event;
  const keep = <Value>(column: readonly Value[]): Value[] =>
    column.filter((_, at) => (event.shards[at] as number) < shardCount);
  const shards = keep(event.shards);
  if (shards.length === 0) return undefined;
  return event.kind === 'shardsStarted'
    ? { ...event, shards, from: keep(event.from) }
    : { ...event, shards, epochs: keep(event.epochs), to: keep(event.to) };
}
