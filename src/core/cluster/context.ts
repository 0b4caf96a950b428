/**
 * What the parts of a node share: its settings, and each other. A part takes the context when it is made and calls the other parts through
 * it, synchronously, within one step.
 */
import { BytePool } from '../../base/byte-pool.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { memberId, type RequestId } from '../../model/ids.ts';
import type { RecoveredLog } from '../../model/log.ts';
import { Serf } from '../serf/serf.ts';
import type { ClusterConfig } from './config.ts';
import { DiskSpaceWatch } from './health/disk-space.ts';
import { LeaderHealth } from './health/leader-health.ts';
import { LivenessWatch } from './health/liveness-watch.ts';
import { NodeStateTracker } from './health/node-state-tracker.ts';
import { ClusterCreation, mintBoot } from './identity/cluster-creation.ts';
import { ClusterIdentity } from './identity/cluster-identity.ts';
import { ClusterJoin } from './identity/cluster-join.ts';
import { StartCheck } from './identity/start-check.ts';
import { OwnMember } from './own-member.ts';
import { Gossip } from './peers/gossip.ts';
import { PeerRouter } from './peers/peer-router.ts';
import { mergeFilterFor, Peers } from './peers/peers.ts';
import { Requests } from './requests.ts';
import { ShardHolds } from './shards/shard-holds.ts';
import { GracefulLeave } from './voters/graceful-leave.ts';

export class ClusterContext {
  readonly config: ClusterConfig;
  readonly random: Random;
  /** What the disk held when the node started. */
  readonly recovered: RecoveredLog;
  /** The gossip protocol and its list of members, other programs included. */
  readonly serf: Serf;
  /** Passes inputs to `serf`, and performs its effects. */
  readonly gossip: Gossip;
  /** The members of `serf` that are nodes of this cluster's name, as their tags describe them, and the addresses at which to find more. */
  readonly peers: Peers;
  readonly router: PeerRouter;
  readonly startCheck: StartCheck;
  readonly clusterCreation: ClusterCreation;
  readonly clusterIdentity: ClusterIdentity;
  readonly clusterJoin: ClusterJoin;
  readonly gracefulLeave: GracefulLeave;
  readonly requests: Requests;
  readonly nodeState: NodeStateTracker;
  readonly diskSpace: DiskSpaceWatch;
  readonly leaderHealth: LeaderHealth;
  readonly livenessWatch: LivenessWatch;
  readonly shardHolds: ShardHolds;
  /** This node as a member of its cluster. Another object after it has left the cluster. */
  ownMember: OwnMember;
  /** For messages and requests on their way; what is kept has memory of its own. */
  readonly pool: BytePool = new BytePool();
  /** More than heartbeats, leases and keys has happened in this turn: at its end each part looks at what has changed in the others. */
  hasChanged = true;
  #lastRequestId = 0;

  constructor(config: ClusterConfig, recovered: RecoveredLog, random: Random) {
    this.config = config;
    this.random = random;
    this.recovered = recovered;
    const mergeFilter = mergeFilterFor(config.clusterName);
    this.serf = new Serf({ config: config.serf, random, mergeFilter, ownClaim: () => this.startCheck.ownClaim() });
    this.peers = new Peers(this);
    this.gossip = new Gossip(this);
    this.router = new PeerRouter(this);
    this.startCheck = new StartCheck(this);
    this.clusterCreation = new ClusterCreation(config.creation);
    this.clusterIdentity = new ClusterIdentity(this);
    this.clusterJoin = new ClusterJoin(this);
    this.gracefulLeave = new GracefulLeave(this);
    this.requests = new Requests(this);
    this.nodeState = new NodeStateTracker(config.startedAt);
    this.diskSpace = new DiskSpaceWatch(this);
    this.leaderHealth = new LeaderHealth(this);
    this.livenessWatch = new LivenessWatch(this);
    this.shardHolds = new ShardHolds(this);
    this.ownMember = new OwnMember(this, memberId(config.nodeId, config.dataId), mintBoot(random), config.startedAt);
  }

  /** Throws when the state of a part is broken. */
  check(): void {
    this.serf.check();
    this.livenessWatch.liveness.check();
    this.ownMember.replica.check();
    this.ownMember.shardingDriver.sharding.check();
  }

  /** For requests of the node itself. They count downwards, those of callers upwards: no two are equal. */
  nextRequestId(): RequestId {
    this.#lastRequestId -= 1;
    return this.#lastRequestId as RequestId;
  }

  /** Unix milliseconds at `now`, by the wall clock as it stood when the node started. */
  wallMs(now: MonotonicMs): number {
    return this.config.startedWallMs + (now - this.config.startedAt);
  }
}
