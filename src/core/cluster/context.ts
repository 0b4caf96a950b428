/**
 * The context shared by a node's components. It holds the settings and the components themselves. Each component
 * receives the context when it is created, and uses it to call the other components synchronously. It sees only the
 * members that it declares (base-context.ts).
 */
import { BytePool } from '../../base/byte-pool.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { memberId, type NodeId, type RequestId } from '../../model/ids.ts';
import type { RecoveredLog } from '../../model/cluster/log.ts';
import type { Timing } from '../../model/cluster/timing.ts';
import { Serf } from '../serf/serf.ts';
import type { BaseContext } from './base-context.ts';
import type { ClusterConfig } from './config.ts';
import { DiskSpaceWatch } from './health/disk-space.ts';
import { LeaderHealth } from './health/leader-health.ts';
import { LivenessWatch } from './health/liveness-watch.ts';
import { NodeStateTracker } from './health/node-state-tracker.ts';
import { ClusterBoundary } from './identity/cluster-boundary.ts';
import { ClusterCreation, mintBoot } from './identity/cluster-creation.ts';
import { ClusterIdentity } from './identity/cluster-identity.ts';
import { ClusterJoin } from './identity/cluster-join.ts';
import { Outsiders } from './identity/outsiders.ts';
import { StartCheck } from './identity/start-check.ts';
import { OwnMember } from './own-member.ts';
import { EarlyBroadcasts } from './peers/early-broadcasts.ts';
import { Gossip } from './peers/gossip.ts';
import { NodeLocations } from './peers/node-locations.ts';
import { PeerRouter } from './peers/peer-router.ts';
import { mergeFilterFor, Peers } from './peers/peers.ts';
import { Requests } from './requests.ts';
import { ShardHolds } from './shards/shard-holds.ts';
import { GracefulLeave } from './voters/graceful-leave.ts';

export class ClusterContext implements BaseContext {
  readonly config: ClusterConfig;
  readonly random: Random;
  /** The log that was found at startup. Once the log has been opened, only its outline is kept. */
  recovered: RecoveredLog;
  /** The gossip protocol and its member list, which can include programs other than funknode. */
  readonly serf: Serf;
  /** Passes inputs to `serf`, and performs its effects. */
  readonly gossip: Gossip;
  readonly earlyBroadcasts: EarlyBroadcasts;
  /**
   * The members of `serf` whose tags identify them as nodes with this cluster name, and the addresses to contact to
   * discover more.
   */
  readonly peers: Peers;
  readonly locations: NodeLocations;
  readonly router: PeerRouter;
  readonly startCheck: StartCheck;
  readonly boundary: ClusterBoundary;
  readonly outsiders: Outsiders;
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
  /** This node's state as a member of its cluster. The object is replaced when the node leaves the cluster. */
  ownMember: OwnMember;
  /** The memory pool for in-flight messages and requests. Data that is kept for longer must be allocated separately. */
  readonly pool: BytePool = new BytePool();
  /**
   * Set when the current turn has involved anything other than heartbeats, leases and key-value requests. At the end of
   * such a turn, each component checks for changes in the other components.
   */
  hasChanged = true;
  /** Whether the current turn has involved nothing but reads and writes of the store, and no deadline has passed. */
  hasOnlyStoreTraffic = false;
  #lastRequestId = 0;

  constructor(config: ClusterConfig, recovered: RecoveredLog, random: Random) {
    this.config = config;
    this.random = random;
    this.recovered = recovered;
    const mergeFilter = mergeFilterFor(config.clusterName);
    this.boundary = new ClusterBoundary(this);
    this.serf = new Serf({
      config: config.serf,
      random,
      mergeFilter,
      relations: this.boundary,
      ownClaim: () => this.startCheck.ownClaim(),
      hasFoundCluster: () => this.hasFoundCluster,
      leaseMsOf: (name) => this.#leaseMsOf(name),
    });
    this.peers = new Peers(this);
    this.locations = new NodeLocations(this);
    this.gossip = new Gossip(this);
    this.earlyBroadcasts = new EarlyBroadcasts(this);
    this.router = new PeerRouter(this);
    this.startCheck = new StartCheck(this);
    this.outsiders = new Outsiders(this);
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

  /** The cluster's timing. It can change in any turn, so components must not keep it. */
  get timing(): Timing {
    return this.ownMember.timing.current;
  }

  /** Whether this node knows of a leader or, as a non-member, sees a node of a cluster. */
  get hasFoundCluster(): boolean {
    return this.nodeState.leader !== undefined || this.nodeState.state === 'Operational';
  }

  /** Returns 0 for a member that holds no lease, and while there is no leader to grant one. */
  #leaseMsOf(name: string): number {
    const kind = this.peers.peer(name as NodeId)?.kind ?? 'non-member';
    return kind === 'non-member' || this.nodeState.leader === undefined ? 0 : this.timing.leaseMs;
  }

  /** Throws if the state of any component is inconsistent. */
  check(): void {
    this.serf.check();
    this.livenessWatch.liveness.check();
    this.ownMember.replica.check();
    this.ownMember.shardingDriver.sharding.check();
  }

  /**
   * Returns an ID for one of the node's internal requests. These IDs count down while callers' IDs count up, so they
   * never collide.
   */
  nextRequestId(): RequestId {
    this.#lastRequestId -= 1;
    return this.#lastRequestId as RequestId;
  }

  /** Converts `now` to Unix milliseconds, based on the wall clock at the time the node started. */
  wallMs(now: MonotonicMs): number {
    return this.config.startedWallMs + (now - this.config.startedAt);
  }
}
