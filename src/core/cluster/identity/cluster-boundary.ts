/**
 * Decides which other clusters this node ignores, publishes the status that lets them make the same decision, and
 * reports them. See "Two clusters with the same name" in duplicates.md.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterClaim } from '../../../model/cluster-claim.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import { type ClusterId, isClusterId, isNodeId, type MemberId } from '../../../model/ids.ts';
import {
  areRelated,
  areStrangers,
  formatMergeStatus,
  type MergeMode,
  type MergeStatus,
  mergeStatusOf,
} from '../../../model/merge-status.ts';
import type { NameClaim } from '../../../model/name-claim.ts';
import { TAG_CLUSTER_ID, TAG_EP_RAFT, TAG_MERGE, TAG_SERVICE_NAME } from '../../../model/tags.ts';
import { isKvCommand } from '../../../wire/command/command.ts';
import type { ClusterRelations, Relation } from '../../serf/serf.ts';
import type { BaseContext } from '../base-context.ts';
import { notify } from '../effects.ts';
import type { NodeStateTracker } from '../health/node-state-tracker.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Peer, Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import { findCreationRecord } from '../replica/replicated-state.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { ClusterSize } from '../voters/cluster-size.ts';
import { type ClusterIdentity, type Conflict, isOnlyVoter } from './cluster-identity.ts';
import type { ClusterJoin } from './cluster-join.ts';
import { strangerAdvice } from './conflict-advice.ts';
import { losesToRelated, type OwnCluster } from './other-clusters.ts';
import type { StartCheck } from './start-check.ts';

type Tags = ReadonlyMap<string, string>;

/** How long a new node waits for its `--join` addresses before it accepts a cluster that contacts it. */
const JOIN_TIMEOUT_MS = 5_000;
const REPORT_INTERVAL_MS = 60_000;
const INTRODUCED_MAX = 16;
/** In every version, a restored or forced cluster starts above this log index. */
const RESTORED_INDEX_MIN = 1_000_000;
/**
 * How long a cluster without data counts as new, and yields to a smaller one with data. Machines that start before the
 * one with the data create such a cluster. Later, applications may depend on its shards, and an old laptop must not
 * take it over. Three machines are unlikely to be a cluster by accident, so their time is shorter.
 */
const NEW_WITH_ONE_VOTER_MS = 24 * 3_600_000;
const NEW_WITH_MORE_VOTERS_MS = 300_000;

interface ClusterBoundaryContext extends Pick<BaseContext, 'config' | 'recovered' | 'wallMs'> {
  readonly clusterIdentity: Pick<ClusterIdentity, 'clusterId' | 'hasLeft' | 'isBound' | 'mayCreate' | 'onReplaced'>;
  readonly clusterJoin: Pick<ClusterJoin, 'isCreating'>;
  readonly gossip: Pick<Gossip, 'changeTags' | 'publishUrgently' | 'step'>;
  readonly nodeState: Pick<NodeStateTracker, 'leader' | 'state'>;
  readonly ownMember: {
    claim(now: MonotonicMs): ClusterClaim | undefined;
    readonly replica: Pick<Replica, 'clusterId' | 'configuration' | 'raft' | 'state' | 'yieldsTo'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
    readonly size: Pick<ClusterSize, 'votersMin'>;
  };
  readonly peers: Pick<
    Peers,
    'hasOtherCluster' | 'isFirstJoinPending' | 'isJoinAddress' | 'peer' | 'synchronizeSoon' | 'withVoterRole'
  >;
  readonly startCheck: Pick<StartCheck, 'isOver' | 'isReplaying'>;
}

export class ClusterBoundary implements ClusterRelations, OwnCluster {
  /** The last other cluster in which a node with this node's ID was found. */
  namesakeCluster: ClusterId | undefined;
  readonly #context: ClusterBoundaryContext;
  /** What the log on disk shows before it has been applied, which requires a leader. */
  #recovered: { readonly createdMs: number | undefined; readonly hasKeys: boolean } | undefined;
  /** The clusters that were found at a `--join` address. */
  readonly #introduced: Set<string> = new Set();
  #status: MergeStatus = { mode: 'ranked', origin: '' };
  #clusterId: ClusterId | undefined;
  #startedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #now: MonotonicMs = 0;
  /** The last time without a rival. A cluster does not age while it waits for its rival to elect a leader. */
  #unrivaledAt: MonotonicMs = 0;
  #unreported: Pick<Conflict, 'theirs' | 'node' | 'gossip'> | undefined;
  /** Whether members may have refused this node's name because a process outside the cluster responds to it. */
  #hasNamesake = false;
  #reportAt: MonotonicMs = 0;

  constructor(context: ClusterBoundaryContext) {
    this.#context = context;
    const hasKeys = context.recovered.entries.some(({ kind, data }) => kind === 'command' && isKvCommand(data));
    this.#recovered = { createdMs: findCreationRecord(context.recovered)?.createdMs, hasKeys };
  }

  get status(): MergeStatus {
    return this.#status;
  }

  get lastIndex(): number {
    const { ownMember, recovered, startCheck } = this.#context;
    const { raft, state } = ownMember.replica;
    const onDisk = startCheck.isReplaying ? (recovered.entries.at(-1) ?? recovered.snapshot?.meta.lastLog) : undefined;
    return Math.max(raft?.lastIndex ?? 0, state.appliedIndex, onDisk?.index ?? 0);
  }

  /** See {@link ClusterClaim.contents}. */
  get contents(): ClusterClaim['contents'] {
    const { ownMember, peers, startCheck } = this.#context;
    const { clusterId, configuration } = ownMember.replica;
    const members = peers.withVoterRole().filter((peer) => peer.isAlive && peer.clusterId === clusterId);
    if (members.some(({ merge }) => merge?.comparesAge !== true)) return undefined;
    if (this.#hasAppliedData() || (startCheck.isReplaying && this.#recovered?.hasKeys === true)) return 'data';
    const { origin } = this.#status;
    const ageMs = origin === '' ? 0 : this.#context.wallMs(this.#unrivaledAt) - Number.parseInt(origin, 36);
    // A clock that was reset to 1970 must not make the cluster new forever.
    const newForMs = configuration.voters.length > 1 ? NEW_WITH_MORE_VOTERS_MS : NEW_WITH_ONE_VOTER_MS;
    return Math.abs(ageMs) < newForMs ? 'new' : 'shards';
  }

  /** The description of this cluster for a process that has the same node name. */
  get ownClaim(): NameClaim['cluster'] {
    const claim = this.#context.ownMember.claim(this.#now);
    return claim && { claim, origin: this.#status.origin };
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, ownMember, nodeState, peers } = this.#context;
    const ours = ownMember.replica.clusterId;
    this.#now = now;
    this.#startedAt = Math.min(this.#startedAt, now);
    if (!this.#hasRival(ours)) this.#unrivaledAt = now;
    const status = this.#currentStatus();
    const hasChanged = status.mode !== this.#status.mode || status.origin !== this.#status.origin;
    const mustReview = hasChanged || ours !== this.#clusterId;
    this.#status = status;
    this.#clusterId = ours;
    if (hasChanged) {
      const tags = new Map([[TAG_MERGE, formatMergeStatus(status)]]);
      if (status.mode === 'creating') gossip.publishUrgently(tags, now, effects);
      else gossip.changeTags(tags, now, effects);
    }
    this.#hasNamesake &&= nodeState.leader === undefined && nodeState.state !== 'Operational';
    if (this.#hasNamesake) peers.synchronizeSoon(now);
    if (ours === undefined) return;
    if (mustReview) gossip.step({ kind: 'reviewMembers' }, now, effects);
    const stranger = this.#unreported;
    this.#unreported = undefined;
    if (stranger === undefined || now < this.#reportAt) return;
    this.#reportAt = now + REPORT_INTERVAL_MS;
    const { theirs, node } = stranger;
    notify(
      { kind: 'clusterConflict', ours, theirs, node, goesOn: undefined, advice: strangerAdvice(stranger) },
      effects,
    );
  }

  relationTo(tags: Tags): Relation {
    const { config, ownMember } = this.#context;
    const theirs = tags.get(TAG_CLUSTER_ID);
    const ours = ownMember.replica.clusterId;
    if (theirs === undefined) return 'none';
    if (theirs === ours) return 'own';
    // A service node does not publish its cluster's name, so it can be judged only once this node has a cluster ID.
    if (tags.get(TAG_SERVICE_NAME) !== config.clusterName)
      return ours === undefined && !tags.has(TAG_EP_RAFT) ? 'none' : 'stranger';
    const status = mergeStatusOf(tags);
    if (status.mode === 'closed' && !areRelated(this.#status, status) && this.#isUninvited(theirs)) return 'stranger';
    return ours !== undefined && areStrangers(this.#status, status) ? 'stranger' : 'rival';
  }

  onListed(tags: Tags, dialed: Endpoint): void {
    const clusterId = tags.get(TAG_CLUSTER_ID);
    if (clusterId === undefined || this.#introduced.has(clusterId) || !this.#context.peers.isJoinAddress(dialed))
      return;
    if (this.#introduced.size >= INTRODUCED_MAX) this.#introduced.clear();
    this.#introduced.add(clusterId);
  }

  onStranger(tags: Tags, node: string, gossip: Endpoint): void {
    const theirs = tags.get(TAG_CLUSTER_ID) ?? '';
    if (this.#clusterId === undefined || tags.get(TAG_SERVICE_NAME) !== this.#context.config.clusterName) return;
    // Gossip about a cluster that has merged into this one can circulate for a while.
    if (isClusterId(theirs) && isNodeId(node) && !this.#context.clusterIdentity.hasLeft(theirs))
      this.#unreported = { theirs, node, gossip };
  }

  onNameClaim(claim: NameClaim): boolean {
    const isRival = this.#isRival(claim);
    this.#hasNamesake ||= !isRival;
    return isRival;
  }

  #isRival({ cluster, stage, address: gossip }: NameClaim): boolean {
    const { config, clusterIdentity, ownMember } = this.#context;
    // Two new nodes may be joining different clusters. If they are not, they meet again after they have joined.
    if (cluster === undefined) return stage > 0 || !this.#isUninvited('');
    const { claim } = cluster;
    const theirs = claim.clusterId;
    const ours = this.ownClaim?.claim;
    if (ours === undefined)
      return this.#introduced.size > 0 ? this.#introduced.has(theirs) : !this.#isUninvited(theirs);
    if (ours.clusterId === theirs) return true;
    this.namesakeCluster = theirs;
    // Nodes with the same name cannot be in each other's member list, so this may be the only contact.
    const hasLost = areRelated(this.#status, cluster) && losesToRelated(this, ours, claim);
    // A lagging member of a restored cluster may not know how many voters it has by now.
    const isSuccessor = claim.replaces.includes(ours.clusterId) || claim.lowestEpoch > this.lastIndex;
    const mayDecide = isSuccessor || isOnlyVoter(ownMember.replica.configuration, ownMember.self);
    const mustYield = hasLost && mayDecide && claim.isLed && claim.yieldsTo === undefined;
    // An older version, whose claims lack `contents`, yields only to a successor.
    const willDecide = areRelated(this.#status, cluster) && claim.contents !== undefined && ours.contents !== undefined;
    if (mustYield && ours.voters > 0)
      clusterIdentity.onReplaced({ ours: ours.clusterId, to: theirs, node: config.nodeId, gossip }, this.#now);
    else if (ours.yieldsTo === undefined && claim.yieldsTo === undefined && !willDecide)
      this.#unreported = { theirs, node: config.nodeId, gossip };
    return false;
  }

  /**
   * Returns true if this node, which has no data, expects its cluster at the `--join` addresses and has not found this
   * one there. A cluster keeps contacting the address of a failed member, which this node may have been given.
   */
  #isUninvited(clusterId: string): boolean {
    const { config, peers, clusterIdentity } = this.#context;
    if (clusterIdentity.isBound || config.creation.isZeroconf || config.seekers?.join !== true) return false;
    if (this.#introduced.has(clusterId) || clusterId === config.followed) return false;
    if (clusterIdentity.clusterId !== undefined) return this.#introduced.size > 0;
    return this.#now < this.#startedAt + JOIN_TIMEOUT_MS && (this.#introduced.size > 0 || peers.isFirstJoinPending);
  }

  #currentStatus(): MergeStatus {
    const { clusterIdentity, clusterJoin, ownMember, peers } = this.#context;
    const { clusterId, configuration, state, yieldsTo } = ownMember.replica;
    if (clusterId === undefined) {
      this.#recovered = undefined;
      if (clusterJoin.isCreating) return { mode: 'creating', origin: '' };
      return { mode: clusterIdentity.mayCreate ? 'eligible' : 'ranked', origin: '' };
    }
    // A node that is catching up, or does not follow the log, relies on the voters.
    const isOtherVoter = (peer: Peer | undefined): peer is Peer =>
      peer?.isAlive === true && peer.clusterId === clusterId && peer.member !== ownMember.self;
    const known = configuration.voters.map((voter) => peers.peer(voter)).filter(isOtherVoter);
    const isCurrent = configuration.voters.length > 0 && (known.length > 0 || !clusterIdentity.isBound);
    const voters = isCurrent ? known : peers.withVoterRole().filter(isOtherVoter);
    const published = (voters.find(({ merge }) => merge?.mode === 'closed') ?? voters[0])?.merge;
    const createdMs = state.creation?.createdMs ?? this.#recovered?.createdMs;
    const origin = createdMs?.toString(36) ?? published?.origin ?? '';
    if (yieldsTo !== undefined) return { mode: 'open', origin };
    if (published?.mode === 'closed' || !clusterIdentity.isBound) return { mode: published?.mode ?? 'open', origin };
    return { mode: this.#modeFromLog(), origin };
  }

  #hasRival(ours: ClusterId | undefined): boolean {
    const { peers } = this.#context;
    if (ours === undefined || !peers.hasOtherCluster(ours)) return false;
    return peers
      .withVoterRole()
      .some(({ isAlive, clusterId = ours, yieldsTo }) => isAlive && clusterId !== ours && yieldsTo === undefined);
  }

  #hasAppliedData(): boolean {
    const { replica, shardingDriver } = this.#context.ownMember;
    return !replica.state.isStoreUnused || shardingDriver.sharding.settings.version > 0;
  }

  #modeFromLog(): MergeMode {
    const { config, ownMember, startCheck } = this.#context;
    const { replica, size } = ownMember;
    if (!startCheck.isOver) return 'ranked';
    const hasData = this.#recovered?.hasKeys === true || this.#hasAppliedData();
    const { votersMin } = size;
    // A first start can split. With mDNS, all nodes on the network that share a name are meant to be one cluster.
    const mayBeSplit = config.creation.isZeroconf || replica.configuration.voters.length < Math.max(2, votersMin);
    if (!hasData && mayBeSplit) return 'open';
    // A node with an empty disk that could not reach its peers has created this cluster. It must not serve beside them.
    const isAlone = replica.configuration.voters.length === 1 && votersMin > 1;
    if (isAlone && config.creation.isZeroconf && replica.state.appliedIndex < RESTORED_INDEX_MIN) return 'open';
    return votersMin > 0 ? 'closed' : 'ranked';
  }
}
