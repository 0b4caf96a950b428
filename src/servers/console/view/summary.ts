/** The notes below the overview's numbers. */
import { type ClusterFacts, toleratedFailures } from '../../../model/health/cluster-facts.ts';
import { slotCount } from '../../../model/shards/shard-map.ts';
import type { ClusterState, ShardMapState } from './cluster-state.ts';
import { nodeLabels } from './node-labels.ts';
import { isLeaderless } from './outage.ts';
import { countText } from './times.ts';

const NAMES_MAX = 3;

export function toleranceNote(facts: ClusterFacts): string {
  const spare = toleratedFailures(facts);
  if (spare === undefined) return 'fault tolerance unknown';
  if (spare < 0) return 'no quorum';
  return spare === 0 ? 'no fault tolerance' : `tolerates ${spare} ${spare === 1 ? 'failure' : 'failures'}`;
}

/** Names the members that are down, including those that the cluster does not need, and that no finding mentions. */
export function downMembersNote({ members }: ClusterState): string {
  const down = members.filter(({ status }) => status === 'failed' || status === '');
  if (down.length === 0) return 'none failed';
  const names = down.slice(0, NAMES_MAX).map(({ name }) => nodeLabels(members).of(name));
  return `${countText(down.length)} down: ${names.join(', ')}${down.length > NAMES_MAX ? ', …' : ''}`;
}

export function shardsNote(clusterState: ClusterState, { unserved, pauses = [], isMoving }: ClusterFacts): string {
  const next = clusterState.map?.nextShardCount ?? 0;
  if (isLeaderless(clusterState)) return 'last known, may be stale';
  if (unserved > 0) return `${countText(unserved)} without a live owner`;
  if (pauses.length > 0) return 'moves are paused';
  if (next > 0) return `resizing to ${countText(next)}`;
  return isMoving ? 'moves in progress' : 'none moving';
}

/** Returns the number that the members' shards add up to. */
export function shardTotalText(map: ShardMapState): string {
  return `${countText(slotCount(map))}${map.nextShardCount > 0 ? ' old and new shards' : ''}`;
}
