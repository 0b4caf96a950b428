/** Explains to a caller why a node has no shard map. */
import type { NodeView } from '../node/node-view.ts';

export const NO_MAP_YET = 'this node has no shard map yet';

/** Returns undefined unless the node's cluster has yielded. */
export function yieldedText({ waiting, shardMap }: NodeView): string | undefined {
  // Routers send this text to their clients, so it omits the advice, which contains addresses and paths.
  return waiting?.reason === 'conflict' && shardMap === undefined
    ? 'this cluster has stopped, because it has yielded to another cluster with the same name: see funkctl status'
    : undefined;
}

export function explainNoMap(view: NodeView): string {
  if (view.kind === 'non-member')
    return 'this node is a non-member, which does not track the shard map: use another node';
  return yieldedText(view) ?? NO_MAP_YET;
}
