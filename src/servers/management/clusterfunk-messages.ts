/** Pure functions that build clusterfunk's gRPC messages from a view. */
import type { ShardInfo } from '../../gen/managepb/ShardInfo.ts';
import type { NodeInfo } from '../../gen/managepb/NodeInfo.ts';
import { memberEntries, raftStates } from '../../model/node/member-list.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { shardCounts, type ShardMap } from '../../model/shards/shard-map.ts';
import { TAG_DRAINED } from '../../model/gossip/tags.ts';
import { NotOperationalError } from '../../api/management/errors.ts';

/** clusterfunk's error message for a cluster that is not Operational. */
export const NOT_OPERATIONAL = 'Cluster is not in operational state';

export function requireOperational(view: NodeView): void {
  // A drained node can stay in the Draining state for days, and may even be the leader, so treat it as operational.
  const own = view.state === 'Draining' ? view.members.find(({ name }) => name === view.id) : undefined;
  const isDrained = own?.tags.has(TAG_DRAINED) === true && view.leader !== undefined;
  if (view.state !== 'Operational' && !isDrained) throw new NotOperationalError(NOT_OPERATIONAL);
}

/** Returns all gossip and Raft members, sorted by ID. */
export function nodeInfos(view: NodeView): readonly NodeInfo[] {
  const raft = raftStates(view.configuration);
  return memberEntries(view).map((member) => ({
    nodeId: member.name,
    raftState: raft.get(member.name) ?? member.raft,
    serfState: member.status,
    leader: member.name === view.leader,
  }));
}

/** Returns the number of members that gossip considers alive. */
export function aliveCount(view: NodeView): number {
  return view.members.filter((member) => member.status === 'alive').length;
}

/** Returns each owner's shard count and weight. Every shard has a weight of 1, because funknode balances by count. */
export function shardInfos(map: ShardMap): readonly ShardInfo[] {
  const counts = shardCounts(map);
  return map.owners.map((owner, at) => ({
    nodeId: owner.node,
    shardCount: counts[at] ?? 0,
    shardWeight: counts[at] ?? 0,
  }));
}
