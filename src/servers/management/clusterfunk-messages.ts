/** Pure functions that build clusterfunk's gRPC messages from a view. */
import type { ShardInfo } from '../../gen/managepb/ShardInfo.ts';
import type { NodeInfo } from '../../gen/managepb/NodeInfo.ts';
import { nodeIdOf } from '../../model/ids.ts';
import type { Configuration } from '../../model/cluster/log.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import { TAG_DRAINED } from '../../model/gossip/tags.ts';
import { NotOperationalError } from '../../api/management/errors.ts';

export type RaftState = 'Voter' | 'Nonvoter' | 'Staging' | '';

/** clusterfunk's error message for a cluster that is not Operational. */
export const NOT_OPERATIONAL = 'Cluster is not in operational state';

export function requireOperational(view: NodeView): void {
  // A drained node can stay in the Draining state for days, and may even be the leader, so treat it as operational.
  const own = view.state === 'Draining' ? view.members.find(({ name }) => name === view.id) : undefined;
  const isDrained = own?.tags.has(TAG_DRAINED) === true && view.leader !== undefined;
  if (view.state !== 'Operational' && !isDrained) throw new NotOperationalError(NOT_OPERATIONAL);
}

/** Returns the state of every Raft member, by node ID. In a joint configuration, a node in either half is a voter. */
export function raftStates(configuration: Configuration): ReadonlyMap<string, RaftState> {
  const states = new Map<string, RaftState>();
  for (const learner of [...configuration.learnersNext, ...configuration.learners])
    states.set(nodeIdOf(learner), 'Staging');
  for (const voter of [...configuration.votersOutgoing, ...configuration.voters]) states.set(nodeIdOf(voter), 'Voter');
  return states;
}

/** Returns all gossip and Raft members, sorted by ID. */
export function nodeInfos(view: NodeView): readonly NodeInfo[] {
  const raft = raftStates(view.configuration);
  const known = new Set<string>(view.members.map((member) => member.name));
  const gossiped = view.members.map((member) => ({
    nodeId: member.name,
    raftState: raft.get(member.name) ?? member.raft,
    serfState: member.status as string,
    leader: member.name === view.leader,
  }));
  const forgotten = [...raft]
    .filter(([node]) => !known.has(node))
    .map(([node, raftState]) => ({ nodeId: node, raftState, serfState: '', leader: node === view.leader }));
  return [...gossiped, ...forgotten].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/** Returns the number of members that gossip considers alive. */
export function aliveCount(view: NodeView): number {
  return view.members.filter((member) => member.status === 'alive').length;
}

const SHARD_COUNTS: WeakMap<ShardMap, readonly number[]> = new WeakMap();

/** Returns the number of shards per owner, in the order of the map's owners, including owners that have no shards. */
export function shardCounts(map: ShardMap): readonly number[] {
  const known = SHARD_COUNTS.get(map);
  if (known !== undefined) return known;
  const counts = new Array<number>(map.owners.length).fill(0);
  for (const owner of map.ownerOf) counts[owner] = (counts[owner] ?? 0) + 1;
  SHARD_COUNTS.set(map, counts);
  return counts;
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
