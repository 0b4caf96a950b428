/** Determines what the header, the banner and the shard map show during an outage. */
import type { Finding } from '../../../model/health/finding.ts';
import { isRunning } from '../../../model/health/member-facts.ts';
import { diagnoseCluster } from '../../../model/health/verdict.ts';
import { toClusterFacts, type ClusterState } from './cluster-state.ts';

/** Returns the most severe finding if it indicates an outage. */
export function findOutage(clusterState: ClusterState): Finding | undefined {
  const [worst] = diagnoseCluster(toClusterFacts(clusterState));
  return worst.severity === 'fault' ? worst : undefined;
}

/**
 * Returns true if the node only takes part in gossip. Such a node does not track the leader, so it cannot determine
 * whether the cluster is healthy.
 */
export function isGossipOnly({ node: { role, leader } }: ClusterState): boolean {
  return role === 'NonMember' && leader === '';
}

/**
 * Returns true if the cluster has no working leader. All leases then expire, so the shard map shows only the last known
 * owners.
 */
export function isLeaderless(clusterState: ClusterState): boolean {
  if (isGossipOnly(clusterState)) return false;
  const { leader, waiting } = clusterState.node;
  return leader === '' || waiting?.reason === 'quorum' || waiting?.reason === 'leader';
}

/** Returns, for each owner in the shard map, whether it is unable to serve its shards. */
export function findUnservingOwners(clusterState: ClusterState): readonly boolean[] {
  const owners = clusterState.map?.owners ?? [];
  if (isLeaderless(clusterState)) return owners.map(() => true);
  const running = new Set(clusterState.members.filter(isRunning).map(({ name }) => name));
  return owners.map(({ node }) => !running.has(node));
}
