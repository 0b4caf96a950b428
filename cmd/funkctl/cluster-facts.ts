/** Builds the input of the health rules from a node's responses, in the same way for `status`, `check` and `top`. */
import type { ClusterMember, NodeStatus } from '../../src/client.ts';
import {
  buildMemberFacts,
  countUnserved,
  type ListedMember,
  markDispensable,
  type MemberFacts,
} from '../../src/model/health/member-facts.ts';
import type { ClusterFacts } from '../../src/model/health/cluster-facts.ts';
import type { MemberStatus } from '../../src/model/gossip/member.ts';

export function listedMember(
  { name, serfState, raftState, tags, isRemoved }: ClusterMember,
  known?: Partial<MemberFacts>,
): ListedMember {
  return {
    name,
    status: serfState as MemberStatus | '',
    isVoter: raftState === 'Voter',
    tag: (tag) => tags[tag],
    known: { ...(isRemoved && { isRemoved }), ...known },
  };
}

/** `owned` has the number of shards for each owner, and `ageMs` is the time since the status was received. */
export function clusterFacts(
  status: NodeStatus,
  listed: readonly ListedMember[],
  owned: ReadonlyMap<string, number>,
  ageMs = 0,
): ClusterFacts {
  const { nodeId: node, leaderId: leader, clusterId, waiting } = status;
  const members = markDispensable(buildMemberFacts(listed, { node, leader, clusterId }), owned, leader);
  return {
    node,
    state: status.state,
    isNonMember: status.role === 'NonMember',
    stateForMs: status.stateForMs + ageMs,
    leader,
    members,
    // The status does not count the new shards of a resize.
    shardCount: Math.max(
      status.shardCount,
      owned.values().reduce((sum, shards) => sum + shards, 0),
    ),
    unserved: countUnserved(members, owned),
    isMoving: status.pendingVersion !== 0,
    waiting: waiting ? { ...waiting, forMs: waiting.forMs + ageMs } : undefined,
    certificate: certificateOf(status),
    pauses: status.pauses.filter(({ endsInMs }) => endsInMs > ageMs),
    restarting: status.restartPermit?.nodeId,
  };
}

export function certificateOf(status: NodeStatus): ClusterFacts['certificate'] {
  const { certificateEndsInMs: leftMs, certificateIsOverdue: isOverdue, expiringCa } = status;
  return leftMs === 0 ? undefined : { leftMs, isOverdue, expiringCa, lifetimeMs: status.certificateLifetimeMs };
}
