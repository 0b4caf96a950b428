/** Reports how well this node's own protocols work with a peer. Reading it changes nothing. */
import type { PeerContact } from '../../../model/health/health-report.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { BaseContext } from '../base-context.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { LivenessWatch } from './liveness-watch.ts';

interface PeerContactContext extends Pick<BaseContext, 'serf'> {
  readonly livenessWatch: Pick<LivenessWatch, 'liveness'>;
  readonly ownMember: {
    readonly replica: Pick<Replica, 'raft'>;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
  };
  readonly peers: Pick<Peers, 'peer'>;
}

export function contactWith(context: PeerContactContext, node: NodeId): PeerContact {
  const { replica, shardingDriver } = context.ownMember;
  const member = context.peers.peer(node)?.member;
  return {
    respondsToRaft: member !== undefined && replica.raft?.hears?.(member) === true,
    renewsLease: shardingDriver.sharding.holderBoot(node) !== undefined,
    missesGossipPings: context.serf.missesPings(node),
    missesLivenessPings: member !== undefined && context.livenessWatch.liveness.isAlive(member) === false,
  };
}
