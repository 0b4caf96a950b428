/** Moves a stopping node's shards while its jobs finish, because a supervisor may kill the process before they have. */
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import type { NodeView } from '../../model/node/node-view.ts';

const CHECK_MS = 200;

/**
 * Resolves with `work`. If all nodes stop, the last owners leave without a successor. This node then takes shards
 * again, because its jobs may call entities.
 */
export async function handOverDuring(work: Promise<void>, node: NodeHandle): Promise<void> {
  const hasFinished = (): Promise<boolean> => settledWithin(work, CHECK_MS, timersOf(node));
  if ((await hasFinished()) || node.view().state === 'Draining') return await work;
  // If a request is refused, as when the node is alone, the stop's own steps still follow.
  node.ask('drainToStop', {}).catch(() => undefined);
  // It takes two checks, because gossip can report that a node has left before the map without it arrives.
  for (let checks = 0; checks < 2; checks = hasOwnerLeft(node.view()) ? checks + 1 : 0) if (await hasFinished()) return;
  node.ask('undrain', {}).catch(() => undefined);
  await work;
}

function hasOwnerLeft({ shardMap, members }: NodeView): boolean {
  const owners = new Set<string>(shardMap?.owners.map(({ node }) => node));
  return members.some(({ name, status }) => (status === 'leaving' || status === 'left') && owners.has(name));
}
