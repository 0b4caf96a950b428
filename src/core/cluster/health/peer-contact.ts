/** Reports how well this node's own protocols work with a peer. Reading it changes nothing. */
import type { PeerContact } from '../../../model/health-report.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterContext } from '../context.ts';

export function contactWith(context: ClusterContext, node: NodeId): PeerContact {
  const { replica, shardingDriver } = context.ownMember;
  const member = context.peers.peer(node)?.member;
  return {
    answersRaft: member !== undefined && replica.raft?.hears?.(member) === true,
    renewsLease: shardingDriver.sharding.holderBoot(node) !== undefined,
    missesGossipPings: context.serf.missesPings(node),
    missesLivenessPings: member !== undefined && context.livenessWatch.liveness.isAlive(member) === false,
  };
}
