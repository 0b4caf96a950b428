/**
 * Applies merge-rules.ts to gossip: it publishes this cluster's status, decides which members belong to a cluster that
 * this node ignores, and reports those clusters.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterClaim } from '../../../model/cluster/cluster-claim.ts';
import { type Endpoint, formatEndpoint } from '../../../model/endpoint.ts';
import { type ClusterId, isClusterId, isNodeId } from '../../../model/ids.ts';
import {
  areRelated,
  ESTABLISHED_VOTERS,
  formatMergeStatus,
  mergeStatusOf,
  parseMergeStatus,
} from '../../../model/cluster/merge-status.ts';
import type { NameClaim } from '../../../model/gossip/name-claim.ts';
import type { IgnoredCluster } from '../../../model/node/node-view.ts';
import {
  TAG_CLUSTER_ID,
  TAG_EP_RAFT,
  TAG_MERGE,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_YIELDS,
} from '../../../model/gossip/tags.ts';
import type { ClusterRelations, Relation } from '../../serf/serf.ts';
import { notify, warn } from '../effects.ts';
import type { NodeStateTracker } from '../health/node-state-tracker.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import { holdsLog, type Peers } from '../peers/peers.ts';
import type { ClusterIdentity, Conflict } from './cluster-identity.ts';
import { avoidedCopyAdvice, strangerAdvice } from './conflict-advice.ts';
import { isCopyOf, mustYield, verdictFor } from './merge-rules.ts';
import { OwnStatus, type OwnStatusContext } from './own-status.ts';

type Tags = ReadonlyMap<string, string>;

/** How long a new node waits for its `--join` addresses before it accepts a cluster that contacts it. */
const JOIN_TIMEOUT_MS = 5_000;
const REPORT_INTERVAL_MS = 60_000;
const INTRODUCED_MAX = 16;
const SIGHTINGS_MAX = 256;
/** This outlasts two retries of a join. */
const SIGHTING_MS = 35_000;
/** How long a copy assumes that its original is only restarting, and warns new nodes and clients away. */
const BESIDE_ORIGINAL_MS = 600_000;

/** A node with the `voter` role in an ignored cluster. */
interface Sighting {
  readonly theirs: ClusterId;
  readonly isBesideOriginal: boolean;
  readonly at: MonotonicMs;
}

type ClusterBoundaryContext = OwnStatusContext & {
  readonly clusterIdentity: Pick<ClusterIdentity, 'clusterId' | 'evaluateSoon' | 'hasLeft' | 'onReplaced'>;
  readonly gossip: Pick<Gossip, 'changeTags' | 'publishUrgently' | 'step'>;
  readonly nodeState: Pick<NodeStateTracker, 'leader' | 'state'>;
  readonly ownMember: { claim(now: MonotonicMs): ClusterClaim | undefined };
  readonly peers: Pick<Peers, 'gossipOf' | 'isFirstJoinPending' | 'joinAddresses' | 'onDiscovered' | 'synchronizeSoon'>;
};

export class ClusterBoundary implements ClusterRelations {
  readonly own: OwnStatus;
  /** The last other cluster in which a node with this node's ID was found. */
  duplicateIdCluster: ClusterId | undefined;
  readonly #context: ClusterBoundaryContext;
  /** The clusters that were found at a `--join` address, each with those addresses. */
  readonly #introduced: Map<string, readonly string[]> = new Map();
  /** The keys are gossip addresses. */
  readonly #sightings: Map<string, Sighting> = new Map();
  #published: string;
  #clusterId: ClusterId | undefined;
  #startedAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #now: MonotonicMs = 0;
  #originalSeenAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #unreported: Pick<Conflict, 'theirs' | 'node' | 'gossip'> | undefined;
  /** Whether members may have refused this node's name because a process outside the cluster responds to it. */
  #hasDuplicateName = false;
  /** Whether any address that this node dialed has responded with a member list. */
  #hasResponse = false;
  #reportAt: MonotonicMs = 0;

  constructor(context: ClusterBoundaryContext) {
    this.#context = context;
    this.own = new OwnStatus(context);
    this.#published = formatMergeStatus(this.own.status);
  }

  /** The description of this cluster for a process that has the same node name. */
  get ownClaim(): NameClaim['cluster'] {
    const claim = this.#context.ownMember.claim(this.#now);
    return claim && { claim, status: this.#published };
  }

  /** The clusters with this name that were recently seen running, and that this node ignores. */
  get ignored(): IgnoredCluster[] {
    const addresses = new Map([...this.#sightings].map(([address, { theirs }]) => [theirs, address]));
    return [...addresses].map(([clusterId, address]) => ({ clusterId, address }));
  }

  /**
   * Whether this node's voters are gone, and an ignored cluster has most of their addresses or of the `--join`
   * addresses. A restore without `--replace` has then been made on the same machines, or under the same DNS name.
   */
  get isDisplaced(): boolean {
    if (this.#sightings.size === 0 || this.own.status.profile?.voters) return false;
    const { peers, config } = this.#context;
    const voters = peers
      .withVoterRole()
      .filter(({ clusterId, node }) => clusterId === this.#clusterId && node !== config.nodeId);
    if (voters.some((peer) => peer.isAlive && holdsLog(peer))) return false;
    const former = voters.flatMap(({ node }) => peers.gossipOf(node) ?? []).map(formatEndpoint);
    return [...this.#sightings.values()].some(
      ({ theirs, isBesideOriginal }) =>
        !isBesideOriginal && (this.#isJoinTarget(theirs) || hasMost(this.#addressesOf(theirs), former)),
    );
  }

  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, ownMember, nodeState, peers } = this.#context;
    const ours = ownMember.replica.clusterId;
    this.#now = now;
    this.#startedAt = Math.min(this.#startedAt, now);
    if (ours !== this.#clusterId) this.#sightings.clear();
    for (const [address, { at }] of this.#sightings) if (now - at > SIGHTING_MS) this.#sightings.delete(address);
    if (ours !== (this.#clusterId ?? ours)) {
      this.own.forget();
      this.#originalSeenAt = Number.NEGATIVE_INFINITY;
    }
    this.own.update(now, now - this.#originalSeenAt < BESIDE_ORIGINAL_MS);
    const text = formatMergeStatus(this.own.status);
    const mustReview = text !== this.#published || ours !== this.#clusterId;
    this.#clusterId = ours;
    if (text !== this.#published) {
      const tags = new Map([[TAG_MERGE, text]]);
      this.#published = text;
      if (this.own.status.mode === 'creating') gossip.publishUrgently(tags, now, effects);
      else gossip.changeTags(tags, now, effects);
    }
    this.#hasDuplicateName &&= nodeState.leader === undefined && nodeState.state !== 'Operational';
    if (this.#hasDuplicateName) peers.synchronizeSoon(now);
    if (mustReview && ours !== undefined) gossip.step({ kind: 'reviewMembers' }, now, effects);
    const stranger = this.#unreported;
    this.#unreported = undefined;
    if (stranger === undefined || now < this.#reportAt) return;
    this.#reportAt = now + REPORT_INTERVAL_MS;
    if (ours === undefined) return warn(avoidedCopyAdvice(stranger), effects);
    const { theirs, node } = stranger;
    const advice = strangerAdvice(stranger);
    notify({ kind: 'clusterConflict', ours, theirs, node, goesOn: undefined, advice }, effects);
  }

  relationTo(tags: Tags): Relation {
    const { config, ownMember } = this.#context;
    const theirs = tags.get(TAG_CLUSTER_ID);
    const { clusterId: ours, yieldsTo } = ownMember.replica;
    if (theirs === undefined) return 'none';
    if (theirs === ours) return 'own';
    // A service node does not publish its cluster's name, so it can be judged only once this node has a cluster ID.
    if (tags.get(TAG_SERVICE_NAME) !== config.clusterName)
      return ours === undefined && !tags.has(TAG_EP_RAFT) ? 'none' : 'stranger';
    const they = { ...mergeStatusOf(tags), clusterId: theirs, hasYielded: tags.has(TAG_YIELDS) };
    // A new node cannot go by the mode, because a restarting voter publishes `closed` only after opening its log.
    const needsInvitation = this.#isNew || (they.mode === 'closed' && !areRelated(this.own.status, they));
    if (needsInvitation && this.#isUninvited(theirs)) return 'stranger';
    // A non-voter of the original has no record of it after a restart, and may start before the original's voters.
    const isAvoided = (): boolean =>
      they.profile?.isBesideOriginal === true && theirs !== config.followed && !this.#isJoinTarget(theirs);
    const isIgnored =
      ours === undefined
        ? isAvoided()
        : verdictFor({ ...this.own.status, clusterId: ours, hasYielded: yieldsTo !== undefined }, they) === 'ignore';
    return isIgnored ? 'stranger' : 'rival';
  }

  onListed(tags: Tags, dialed: Endpoint): void {
    this.#hasResponse = true;
    const clusterId = tags.get(TAG_CLUSTER_ID);
    const address = formatEndpoint(dialed);
    const known = this.#introduced.get(clusterId ?? '') ?? [];
    if (clusterId === undefined || known.includes(address)) return;
    const listed = this.#context.peers.joinAddresses();
    if (!listed.includes(address)) return;
    if (this.#introduced.size >= INTRODUCED_MAX) this.#introduced.clear();
    this.#introduced.set(clusterId, [...known.filter((one) => listed.includes(one)), address]);
  }

  onAccepted(address: Endpoint): void {
    this.#sightings.delete(formatEndpoint(address));
  }

  onStranger(tags: Tags, node: string, gossip: Endpoint): void {
    const { config, clusterIdentity, peers } = this.#context;
    const theirs = tags.get(TAG_CLUSTER_ID) ?? '';
    if (tags.get(TAG_SERVICE_NAME) !== config.clusterName || !isClusterId(theirs) || !isNodeId(node)) return;
    const status = mergeStatusOf(tags);
    const isBesideOriginal = status.profile?.isBesideOriginal === true;
    // Gossip about a cluster that has merged into this one can circulate for a while.
    if (this.#clusterId === undefined ? !isBesideOriginal : clusterIdentity.hasLeft(theirs)) return;
    // The verdict can still change while a starting voter has not opened its log.
    if (status.profile?.voters !== 0 && this.#context.startCheck.isOver) this.#unreported = { theirs, node, gossip };
    if (tags.get(TAG_ROLE) !== 'voter') return;
    if (this.#sightings.size >= SIGHTINGS_MAX) this.#sightings.clear();
    this.#sightings.set(formatEndpoint(gossip), { theirs, isBesideOriginal, at: this.#now });
    const hasQuorum = 2 * this.#addressesOf(theirs).length > (status.profile?.voters || ESTABLISHED_VOTERS);
    if (hasQuorum && isCopyOf(this.own.status, status)) this.#originalSeenAt = this.#now;
    // mDNS does not announce a former member again, and only further joins show that its cluster is still there.
    if (config.creation.isZeroconf && clusterIdentity.isBound)
      peers.onDiscovered({ gossip: [gossip], searched: false }, this.#now);
    clusterIdentity.evaluateSoon(this.#now);
  }

  onNameClaim(claim: NameClaim): boolean {
    const isRival = this.#isRival(claim);
    this.#hasDuplicateName ||= !isRival;
    return isRival;
  }

  #isRival({ cluster, stage, address: gossip }: NameClaim): boolean {
    const { config, clusterIdentity } = this.#context;
    // Two new nodes may be joining different clusters. If they are not, they meet again after they have joined.
    if (cluster === undefined) return stage > 0 || !this.#isUninvited('');
    const { claim } = cluster;
    const theirs = claim.clusterId;
    const ours = this.ownClaim?.claim;
    if (ours === undefined)
      return this.#introduced.size > 0 ? this.#introduced.has(theirs) : !this.#isUninvited(theirs);
    if (ours.clusterId === theirs) return true;
    this.duplicateIdCluster = theirs;
    // Nodes with the same name cannot be in each other's member list, so this may be the only contact.
    const status = parseMergeStatus(cluster.status);
    const isRelated = areRelated(this.own.status, status);
    if (isRelated && ours.voters > 0 && mustYield(this.own, ours, status, claim))
      clusterIdentity.onReplaced({ ours: ours.clusterId, to: theirs, node: config.nodeId, gossip }, this.#now);
    else if (ours.yieldsTo === undefined && claim.yieldsTo === undefined && !(isRelated && status.profile))
      this.#unreported = { theirs, node: config.nodeId, gossip };
    return false;
  }

  /** Whether this node has no response yet, and looks for its cluster neither by mDNS nor among former members. */
  get #isNew(): boolean {
    const { zeroconf, remembersPeers } = this.#context.config.discovery ?? {};
    return !this.#hasResponse && !zeroconf && !remembersPeers;
  }

  /**
   * Returns true if this node, which has no data, expects its cluster at the `--join` addresses and has not found this
   * one there. A cluster keeps contacting the address of a failed member, which this node may have been given.
   */
  #isUninvited(clusterId: string): boolean {
    const { config, peers, clusterIdentity } = this.#context;
    if (clusterIdentity.isBound || config.creation.isZeroconf || config.discovery?.join !== true) return false;
    if (this.#introduced.has(clusterId) || clusterId === config.followed) return false;
    if (clusterIdentity.clusterId !== undefined) return this.#introduced.size > 0;
    return this.#now < this.#startedAt + JOIN_TIMEOUT_MS && (this.#introduced.size > 0 || peers.isFirstJoinPending);
  }

  /** One of several `--join` addresses is not enough, because it may have been reused. */
  #isJoinTarget(clusterId: string): boolean {
    return hasMost(this.#introduced.get(clusterId) ?? [], this.#context.peers.joinAddresses());
  }

  #addressesOf(clusterId: ClusterId): string[] {
    return [...this.#sightings].flatMap(([address, { theirs }]) => (theirs === clusterId ? [address] : []));
  }
}

function hasMost(found: readonly string[], addresses: readonly string[]): boolean {
  return 2 * addresses.filter((address) => found.includes(address)).length > addresses.length;
}
