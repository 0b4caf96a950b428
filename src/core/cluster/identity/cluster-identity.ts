/**
 * Tracks which cluster this node belongs to. The node either has no cluster yet, follows one that it learned about
 * through gossip, or has a data directory that is bound to one. This class decides when to create, join and leave a
 * cluster, and what happens when two clusters with the same name discover each other. See raft.md 9.5
 * and 9.8.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type AbandonedCluster, ABANDONED_MAX } from '../../../model/cluster/abandoned-cluster.ts';
import type { ClusterClaim, IssuedTokens } from '../../../model/cluster/cluster-claim.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/cluster/log.ts';
import type { Yielded } from '../../../model/cluster/yielded-cluster.ts';
import type { BaseContext } from '../base-context.ts';
import type { Peer } from '../peers/peer-table.ts';
import { holdsLog, type Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ClusterCreation } from './cluster-creation.ts';
import { isCopyOf, type OwnCluster } from './merge-rules.ts';
import { OtherClusters } from './other-clusters.ts';
import type { Outsiders } from './outsiders.ts';

/**
 * How long a second cluster must be visible before any decision is made. When a node switches clusters, its updated
 * tags take a while to arrive.
 */
const CONFLICT_DELAY_MS = 1_000;
/** A newly added member receives its first entries within this time if its leader is alive. */
const EMPTY_LOG_TIMEOUT_MS = 5_000;
/**
 * How long a follower waits before resolving a conflict. It waits longer than a leader, because its log may be
 * outdated. It cannot leave the decision to the leader, because the leader may not be able to see the other cluster.
 */
const FOLLOWER_DELAY_MS = 3_000;
/**
 * How long each voter in a multi-voter cluster waits before it independently abandons the cluster. By then, all of them
 * have stopped writing.
 */
const ABANDON_DELAY_MS = 4_000;
/** The time allowed for the other cluster to raise its fencing tokens above this cluster's. */
const EPOCH_TIMEOUT_MS = 15_000;
const FORMER_VOTER_QUERY_INTERVAL_MS = 500;
const UNREACHABLE_QUERY_INTERVAL_MS = 5_000;
/** The time needed to decide which of two clusters prevails, provided that both run a version that supports this. */
const DECISION_MS = 5_000;
/** An empty cluster that has not joined the other one this long after yielding needs an operator. */
const MERGE_TIMEOUT_MS = 2 * EPOCH_TIMEOUT_MS;
const CONFLICT_REPORT_INTERVAL_MS = 60_000;
const EVALUATE_MS = 100;

/** A decision for {@link ClusterJoin} to carry out. */
export type ClusterIdentityStep =
  | { readonly kind: 'create' }
  | { readonly kind: 'follow'; readonly clusterId: ClusterId }
  /** Stop following a cluster. */
  | { readonly kind: 'forget' }
  | { readonly kind: 'requestClaim'; readonly member: MemberId }
  /** Quarantine this node's data and join the other cluster. */
  | { readonly kind: 'abandon'; readonly into: ClusterId; readonly hasHigherTokens?: true }
  /** Ask a former voter, which has become a member of another cluster, whether it has abandoned this one. */
  | { readonly kind: 'queryFormer'; readonly member: MemberId }
  | { readonly kind: 'conflict'; readonly conflict: Conflict }
  /** Stop this cluster, but keep its data. */
  | { readonly kind: 'yield'; readonly yielded: Yielded }
  /** Resume this cluster, because the other one has stopped. */
  | { readonly kind: 'resume' };

/** A conflict with another cluster that has the same name. */
export interface Conflict {
  readonly theirs: ClusterId;
  readonly node: NodeId;
  /** The gossip address of that node, if it is known. */
  readonly gossip: Endpoint | undefined;
  readonly since: MonotonicMs;
  /** Which of the two clusters prevails, or undefined while that is undecided. */
  readonly survivor: 'ours' | 'theirs' | undefined;
  /** Whether the cluster that has yielded has no data, and is expected to join the other one without an operator. */
  readonly isMerging?: boolean;
  /** Whether the cluster that prevails has a node with this node's ID. */
  readonly isIdInUse?: boolean;
  /** A cluster that has no leader, which can keep the conflict from being decided. */
  readonly leaderless?: ClusterId | undefined;
}

interface ClusterIdentityContext extends Pick<BaseContext, 'config'> {
  readonly boundary: {
    readonly own: OwnCluster;
    readonly ignored: readonly unknown[];
    readonly isDisplaced: boolean;
    readonly duplicateIdCluster: ClusterId | undefined;
  };
  readonly clusterCreation: Pick<ClusterCreation, 'evaluate' | 'isBootstrap' | 'mayCreate'>;
  readonly outsiders: Pick<Outsiders, 'isEmpty'>;
  readonly ownMember: {
    claim(now: MonotonicMs): ClusterClaim | undefined;
    readonly replica: Pick<Replica, 'configuration' | 'isLeader' | 'raft'>;
    readonly self: MemberId;
  };
  readonly peers: Pick<
    Peers,
    'alive' | 'all' | 'gossipOf' | 'hasLeft' | 'hasOtherCluster' | 'hasSearchResponse' | 'peer' | 'withVoterRole'
  >;
}

export class ClusterIdentity {
  readonly #context: ClusterIdentityContext;
  /** Whether the data directory is bound to `clusterId`. */
  #isBound = false;
  #clusterId: ClusterId | undefined;
  #conflictSince: MonotonicMs | undefined;
  #reportConflictAt: MonotonicMs = 0;
  readonly #others: OtherClusters;
  /** This cluster's claim, as of the last time that it was compared with another cluster's. */
  #claim: ClusterClaim | undefined;
  #conflict: Conflict | undefined;
  /** The cluster to which the voters say that they have yielded. Only a node that is not bound uses it. */
  #reportedSuccessor: ClusterId | undefined;
  /**
   * The cluster that this node left most recently. Other nodes may still advertise it for a while, but this node does
   * not return to it.
   */
  #left: ClusterId | undefined;
  /** The clusters that this node abandoned while it was their only voter. */
  readonly #abandoned: AbandonedCluster[];
  /** This cluster's sole voter, once it has reported that it abandoned the cluster. */
  #abandonedBy: MemberId | undefined;
  #queryFormerAt: MonotonicMs = 0;
  #queryUnreachableAt: MonotonicMs = 0;
  #queriedFormer: MemberId | undefined;
  #nextAt: MonotonicMs = 0;

  constructor(context: ClusterIdentityContext) {
    this.#context = context;
    this.#abandoned = [...(context.config.abandoned ?? [])];
    this.#others = new OtherClusters(context.config.yielded);
  }

  get clusterId(): ClusterId | undefined {
    return this.#clusterId;
  }

  get conflict(): Conflict | undefined {
    return this.#conflict;
  }

  /** The cluster in whose favor this node's cluster has stopped. */
  get supersededBy(): ClusterId | undefined {
    return this.#isBound ? this.#others.successorOf(this.#clusterId) : this.#reportedSuccessor;
  }

  /** The highest fencing tokens of the clusters that have yielded to this one. This cluster's must be higher. */
  get yieldedTokens(): IssuedTokens {
    return this.#others.tokensOfYielded(this.#clusterId);
  }

  get isBound(): boolean {
    return this.#isBound;
  }

  /**
   * The cluster that this node followed before it restarted. Its voters may just be slow to start, so the node does not
   * create another cluster.
   */
  get awaited(): ClusterId | undefined {
    const { followed } = this.#context.config;
    const isIrrelevant = this.#clusterId !== undefined || this.#context.clusterCreation.isBootstrap;
    return isIrrelevant || followed === undefined || this.hasLeft(followed) ? undefined : followed;
  }

  get mayCreate(): boolean {
    const { config, clusterCreation } = this.#context;
    return config.kind === 'voter' && clusterCreation.mayCreate && this.awaited === undefined;
  }

  nextDeadline(): MonotonicMs {
    return this.#nextAt;
  }

  evaluateSoon(now: MonotonicMs): void {
    this.#nextAt = now;
  }

  bind(clusterId: ClusterId): void {
    this.#clusterId = clusterId;
    this.#isBound = true;
  }

  follow(clusterId: ClusterId): void {
    this.#clusterId = clusterId;
  }

  /**
   * Called when the cluster's data has been quarantined. `abandoned` is set if this node was the cluster's only voter.
   */
  onReset(abandoned?: AbandonedCluster): void {
    this.#left = this.#clusterId;
    if (abandoned !== undefined) this.#abandoned.push(abandoned);
    if (this.#abandoned.length > ABANDONED_MAX) this.#abandoned.shift();
    this.forget();
  }

  forget(): void {
    this.#clusterId = undefined;
    this.#isBound = false;
    this.#conflictSince = undefined;
    this.#conflict = undefined;
    this.#claim = undefined;
    this.#others.setYielded(undefined);
    this.#reportedSuccessor = undefined;
    this.#abandonedBy = undefined;
  }

  /** Records that this cluster has yielded, or that it has resumed if `yielded` is undefined. */
  setYielded(yielded: Yielded | undefined, now: MonotonicMs): void {
    this.#others.setYielded(yielded);
    this.#conflict = yielded && {
      theirs: yielded.to,
      node: yielded.node,
      gossip: yielded.gossip,
      since: now,
      survivor: 'theirs',
      isIdInUse:
        yielded.node === this.#context.config.nodeId || this.#context.boundary.duplicateIdCluster === yielded.to,
      isMerging: isEmpty(this.#context.ownMember.claim(now)),
    };
    this.#reportConflictAt = now;
    this.evaluateSoon(now);
  }

  /** Returns the record of a cluster that this node abandoned while it was the only voter. */
  abandonedCluster(clusterId: ClusterId): AbandonedCluster | undefined {
    return this.#abandoned.findLast((abandoned) => abandoned.clusterId === clusterId);
  }

  /**
   * Handles a node's report that it abandoned this cluster while it was the only voter. The report is trusted only if
   * it comes from the node that was queried, and refers to that same node.
   */
  onAbandoned(from: MemberId, { clusterId, member }: AbandonedCluster, now: MonotonicMs): void {
    if (from !== this.#queriedFormer || clusterId !== this.#clusterId || nodeIdOf(member) !== nodeIdOf(from)) return;
    this.#abandonedBy = member;
    this.evaluateSoon(now);
  }

  onClaim(claim: ClusterClaim, now: MonotonicMs): void {
    if (claim.clusterId === this.#clusterId) return;
    this.#others.onClaim(claim, now);
    this.evaluateSoon(now);
  }

  /** Called when this node has met its namesake in a related cluster that prevails over this one. */
  onReplaced(yielded: Yielded, now: MonotonicMs): void {
    this.#others.onReplaced(yielded);
    this.evaluateSoon(now);
  }

  /** Returns the next step to perform, if there is one. */
  evaluate(now: MonotonicMs): ClusterIdentityStep | undefined {
    if (now < this.#nextAt) return undefined;
    this.#nextAt = now + EVALUATE_MS;
    const { boundary, peers, ownMember, config } = this.#context;
    // This runs after every member change, so a non-voter must not pass over all members unless it has to.
    const others = (): Peer[] => peers.alive().filter((peer) => peer.member !== ownMember.self);
    if (this.#clusterId === undefined) return this.#decide(others(), now);
    if (!this.#isBound) this.#noteSuccessor(this.#clusterId);
    const foreignPeers = peers.hasOtherCluster(this.#clusterId) ? this.#findForeignPeers(now) : [];
    const yieldStep = this.#isBound ? this.#checkYielded(this.#clusterId, others()) : undefined;
    if (yieldStep !== undefined) return yieldStep;
    const { voters } = ownMember.replica.configuration;
    const haveVotersMoved = !this.#isBound && (haveAllMoved(voters, peers, this.#clusterId) || boundary.isDisplaced);
    if (foreignPeers.length === 0 && !haveVotersMoved) {
      this.#conflictSince = undefined;
      if (this.#others.yielded === undefined) this.#conflict = undefined;
      else this.#conflict &&= { ...this.#conflict, isMerging: false };
      // There is nothing to monitor. The next membership change triggers an earlier evaluation.
      this.#nextAt = this.#isBound || config.kind === 'non-member' ? Number.POSITIVE_INFINITY : now + 1_000;
      return this.#isBound ? this.#queryUnreachable(now) : undefined;
    }
    if (haveVotersMoved) this.#left = this.#clusterId;
    if (!this.#isBound) return this.#reconsider(others(), haveVotersMoved);
    return this.#onConflict(foreignPeers, now);
  }

  /** The cluster remains stopped after the operator has shut down its voters. */
  #noteSuccessor(ours: ClusterId): void {
    const voters = this.#context.peers.withVoterRole().filter((peer) => peer.isAlive && holdsLog(peer));
    if (hasVoter(ours, voters)) this.#reportedSuccessor = reportedSuccessor(ours, voters);
  }

  /**
   * Returns the live nodes in other clusters. A node is considered alive if gossip reports it as alive, or if its
   * cluster has responded recently despite a gossip partition.
   */
  #findForeignPeers(now: MonotonicMs): Peer[] {
    return this.#context.peers
      .all()
      .filter((peer) => isInOtherCluster(peer, this.#clusterId))
      .filter(({ isAlive, clusterId }) => isAlive || this.#others.hasRespondedRecently(clusterId, now));
  }

  /**
   * Queries the unreachable nodes in other clusters, one at a time. They may still respond even though gossip is
   * partitioned, possibly in only one direction.
   */
  #queryUnreachable(now: MonotonicMs): ClusterIdentityStep | undefined {
    const { peers } = this.#context;
    const silent = peers.all().filter((peer) => isInOtherCluster(peer, this.#clusterId) && !peers.hasLeft(peer.member));
    if (silent.length === 0) return undefined;
    this.#nextAt = now + UNREACHABLE_QUERY_INTERVAL_MS;
    if (now < this.#queryUnreachableAt) return undefined;
    this.#queryUnreachableAt = now + UNREACHABLE_QUERY_INTERVAL_MS;
    const { member } = silent[Math.floor(now / UNREACHABLE_QUERY_INTERVAL_MS) % silent.length] as Peer;
    return { kind: 'requestClaim', member };
  }

  #checkYielded(ours: ClusterId, others: readonly Peer[]): ClusterIdentityStep | undefined {
    if (this.#others.mayResume(ours, others)) return { kind: 'resume' };
    const yielded = this.#others.knownYield(ours, others);
    return yielded && { kind: 'yield', yielded };
  }

  /** Decides whether a node without a cluster should follow one or create one. */
  #decide(others: readonly Peer[], now: MonotonicMs): ClusterIdentityStep | undefined {
    const { boundary, clusterCreation, outsiders, ownMember, peers } = this.#context;
    const members = inActiveClusters(others).filter((peer) => !this.hasLeft(peer.clusterId));
    // Prefer clusters that have a voter. Non-voters keep their cluster ID after all its voters are gone, and may
    // outnumber the voters of the cluster that replaces it.
    const voters = members.filter(holdsLog);
    const served = members.filter(({ clusterId }) => hasVoter(clusterId, voters));
    const largest = largestCluster(served.length > 0 ? served : members);
    if (largest !== undefined) return { kind: 'follow', clusterId: largest };
    if (boundary.ignored.length > 0 || others.some(({ clusterId }) => clusterId !== undefined)) return undefined;
    if (!this.mayCreate || others.some(({ merge }) => merge?.mode === 'creating')) return undefined;
    if (!clusterCreation.isBootstrap && !outsiders.isEmpty) return undefined;
    const self = nodeIdOf(ownMember.self);
    const undecided = others.filter((peer) => peer.kind === 'voter').map((peer) => peer.node);
    const eligible = others.filter(({ merge }) => merge?.mode === 'eligible').map((peer) => peer.node);
    const input = { self, undecided: [...undecided, self], eligible, hasSearchResponse: peers.hasSearchResponse };
    return clusterCreation.evaluate(input, now) ? { kind: 'create' } : undefined;
  }

  /**
   * Returns true for a cluster that this node has left, or abandoned in an earlier run. It never returns to such a
   * cluster.
   */
  hasLeft(clusterId: ClusterId | undefined): boolean {
    if (clusterId === undefined) return false;
    return clusterId === this.#left || this.abandonedCluster(clusterId) !== undefined;
  }

  /**
   * Decides whether a node that follows a cluster without being bound to it should look for another cluster, because
   * its own has no voters left.
   */
  #reconsider(others: readonly Peer[], haveVotersMoved: boolean): ClusterIdentityStep | undefined {
    // Ignore nodes without the log. Otherwise, two of them would each stay in the cluster because of the other.
    const isServed = hasVoter(this.#clusterId, others);
    const { status } = this.#context.boundary.own;
    const hasChoice = inActiveClusters(others)
      .filter((peer) => holdsLog(peer) && isInOtherCluster(peer, this.#clusterId))
      .some(({ merge }) => merge === undefined || !isCopyOf(merge, status));
    const isOver = hasYielded(this.#clusterId, others) && inActiveClusters(others).length > 0;
    const hasBetterCluster = !isServed && hasChoice;
    return hasBetterCluster || haveVotersMoved || isOver ? { kind: 'forget' } : undefined;
  }

  #onConflict(foreignPeers: readonly Peer[], now: MonotonicMs): ClusterIdentityStep | undefined {
    this.#conflictSince ??= now;
    const seenMs = now - this.#conflictSince;
    const { peers, ownMember } = this.#context;
    const { self, replica } = ownMember;
    const { voters, votersOutgoing } = replica.configuration;
    // A newly added member that has not received a configuration yet cannot make a claim on behalf of its cluster.
    this.#claim = voters.length === 0 ? undefined : ownMember.claim(now);
    const winner = this.#claim && this.#others.winnerOver(this.#claim, this.#context.boundary.own, foreignPeers, now);
    const isReplaced = winner !== undefined && this.#claim !== undefined && replaces(winner, this.#claim);
    if (seenMs < CONFLICT_DELAY_MS && !isReplaced) return this.#requestClaim(foreignPeers, now);
    const foreignPeer =
      foreignPeers.find(({ clusterId }) => clusterId === winner?.clusterId) ?? (foreignPeers[0] as Peer);
    const theirs = foreignPeer.clusterId as ClusterId;
    const named = [...voters, ...votersOutgoing];
    // The cluster may have had only one voter even if other nodes are listed, because the configuration may be
    // uncommitted.
    if (this.#abandonedBy !== undefined && named.includes(this.#abandonedBy)) return { kind: 'abandon', into: theirs };
    if (!voters.includes(self) && haveAllMoved(voters, peers, this.#clusterId))
      return { kind: 'abandon', into: theirs };
    // This member was added but never received an entry, so it has not acknowledged anything, and its leader may have
    // abandoned the cluster since then.
    const isLogEmpty = replica.raft?.lastIndex === 0;
    if (isLogEmpty && seenMs >= EMPTY_LOG_TIMEOUT_MS) return { kind: 'abandon', into: theirs };
    const isAlone = isOnlyVoter(replica.configuration, self);
    const mayDecide = isReplaced || isAlone || replica.isLeader || seenMs >= FOLLOWER_DELAY_MS;
    const step =
      winner !== undefined && mayDecide ? this.#yieldCluster(winner, { isAlone, seenMs, voters }) : undefined;
    if (step !== undefined) return step;
    const request = this.#requestClaim(foreignPeers, now) ?? (isAlone ? undefined : this.#queryFormer(named, now));
    return request ?? this.#reportConflict(theirs, foreignPeer.node, now);
  }

  /**
   * Yields to the cluster that prevails. This cluster is abandoned if no data would be lost. Otherwise, it stops and
   * keeps its data.
   */
  #yieldCluster(
    winner: ClusterClaim,
    { isAlone, seenMs, voters }: { isAlone: boolean; seenMs: number; voters: readonly MemberId[] },
  ): ClusterIdentityStep | undefined {
    const { peers } = this.#context;
    const ours = this.#claim as ClusterClaim;
    // Without a leader, this node may be unaware of keys that other nodes hold. However, there is no point in waiting
    // for a leader if one can no longer be elected.
    const isCertain = ours.isLed || replaces(winner, ours) || hasLostQuorum(voters, peers, ours.clusterId);
    // After this delay, the other voters have applied all entries, and also know that there are no keys.
    const isSafeToAbandon = isAlone || (isCertain && seenMs >= ABANDON_DELAY_MS);
    // Wait until the other cluster's fencing tokens are higher, because a store that has seen this cluster's tokens
    // would reject lower ones.
    const isAbove = winner.lowestEpoch > ours.highestEpoch;
    if (isSafeToAbandon && !ours.hasKeys && (isAbove || seenMs >= EPOCH_TIMEOUT_MS))
      return { kind: 'abandon', into: winner.clusterId, ...(!isAbove && { hasHigherTokens: true }) };
    if (this.#others.yielded?.to === winner.clusterId) return undefined;
    const node = peers.all().find((peer) => peer.clusterId === winner.clusterId)?.node;
    if (node === undefined) return undefined;
    const yielded = { ours: ours.clusterId, to: winner.clusterId, node, gossip: peers.gossipOf(node) };
    return { kind: 'yield', yielded };
  }

  #requestClaim(foreignPeers: readonly Peer[], now: MonotonicMs): ClusterIdentityStep | undefined {
    // Once this cluster has yielded, it needs prompt responses only if it may still be abandoned.
    const isWaiting = this.#others.yielded !== undefined && this.#claim?.hasKeys === false;
    const member = this.#others.nextClaimRequest(foreignPeers, isWaiting, now);
    return member && { kind: 'requestClaim', member };
  }

  /** Queries this cluster's voters that have become members of another cluster, one at a time. */
  #queryFormer(voters: readonly MemberId[], now: MonotonicMs): ClusterIdentityStep | undefined {
    if (now < this.#queryFormerAt) return undefined;
    const moved = voters.flatMap((voter) => {
      const peer = this.#context.peers.peer(nodeIdOf(voter));
      return peer?.isAlive === true && hasMoved(peer, voter, this.#clusterId) ? [peer.member] : [];
    });
    const last = this.#queriedFormer === undefined ? -1 : moved.indexOf(this.#queriedFormer);
    const member = moved[(last + 1) % moved.length];
    if (member === undefined) return undefined;
    this.#queryFormerAt = now + FORMER_VOTER_QUERY_INTERVAL_MS;
    this.#queriedFormer = member;
    return { kind: 'queryFormer', member };
  }

  /** Reports the conflict, and repeats the report every minute. */
  #reportConflict(theirs: ClusterId, node: NodeId, now: MonotonicMs): ClusterIdentityStep | undefined {
    const { peers } = this.#context;
    const gossip = peers.gossipOf(node);
    const claim = this.#others.claimOf(theirs);
    if (this.#others.yielded === undefined) {
      // No claim arrives if that cluster has a node with this node's ID, because the responses go to that node.
      const hasStopped = (claim?.yieldsTo ?? reportedSuccessor(theirs, peers.withVoterRole())) !== undefined;
      // Do not report the conflict yet, because the other cluster may still stop or be abandoned.
      if (!hasStopped && now - (this.#conflictSince ?? now) < DECISION_MS) return undefined;
      const survivor = hasStopped ? 'ours' : undefined;
      const before = survivor === this.#conflict?.survivor ? this.#conflict : undefined;
      if (survivor !== this.#conflict?.survivor) this.#reportConflictAt = now;
      const leaderless = [this.#claim, claim].find((one) => one?.isLed === false)?.clusterId;
      this.#conflict = { theirs, node, gossip, since: before?.since ?? now, survivor, leaderless };
    }
    if (this.#conflict === undefined) return undefined;
    const { survivor, since } = this.#conflict;
    const loser = survivor && (survivor === 'ours' ? claim : this.#claim);
    const isMerging = isEmpty(loser) && now - since < MERGE_TIMEOUT_MS;
    this.#conflict = { ...this.#conflict, isMerging, ...(this.#others.yielded?.to === theirs && { node, gossip }) };
    if (now < this.#reportConflictAt || isMerging) return undefined;
    this.#reportConflictAt = now + CONFLICT_REPORT_INTERVAL_MS;
    return { kind: 'conflict', conflict: this.#conflict };
  }
}

function isEmpty(claim: ClusterClaim | undefined): boolean {
  return claim !== undefined && (claim.contents === undefined ? !claim.hasKeys : claim.contents !== 'data');
}

function hasVoter(clusterId: ClusterId | undefined, peers: readonly Peer[]): boolean {
  return peers.some((peer) => peer.clusterId === clusterId && holdsLog(peer));
}

/** Returns the cluster that has the most of these nodes. Ties are broken by the smallest ID. */
function largestCluster(peers: readonly Peer[]): ClusterId | undefined {
  const counts = new Map<ClusterId, number>();
  for (const { clusterId } of peers)
    if (clusterId !== undefined) counts.set(clusterId, (counts.get(clusterId) ?? 0) + 1);
  let found: ClusterId | undefined;
  for (const [clusterId, count] of counts) {
    const best = found === undefined ? 0 : (counts.get(found) ?? 0);
    const winsTie = found !== undefined && count === best && clusterId < found;
    if (found === undefined || count > best || winsTie) found = clusterId;
  }
  return found;
}

/**
 * Returns true if every voter in the known configuration is alive and is a member of another cluster, which means that
 * this cluster has ceased to exist.
 */
function haveAllMoved(voters: readonly MemberId[], peers: Pick<Peers, 'peer'>, ours: ClusterId | undefined): boolean {
  if (voters.length === 0) return false;
  return voters.every((voter) => {
    const peer = peers.peer(nodeIdOf(voter));
    return peer?.isAlive === true && hasMoved(peer, voter, ours);
  });
}

/** Returns true if so many voters have moved to other clusters that the rest are not a majority. */
function hasLostQuorum(voters: readonly MemberId[], peers: Pick<Peers, 'peer'>, ours: ClusterId | undefined): boolean {
  const moved = voters.filter((voter) => {
    const peer = peers.peer(nodeIdOf(voter));
    return peer !== undefined && hasMoved(peer, voter, ours);
  });
  return moved.length * 2 >= voters.length;
}

function hasMoved(peer: Peer, voter: MemberId, ours: ClusterId | undefined): boolean {
  return peer.member !== voter && peer.clusterId !== ours;
}

function isInOtherCluster({ clusterId }: Peer, ours: ClusterId | undefined): boolean {
  return clusterId !== undefined && clusterId !== ours;
}

function replaces(one: ClusterClaim, other: ClusterClaim): boolean {
  return one.replaces.includes(other.clusterId);
}

/** Returns true if any node of the cluster reports that it has yielded. */
function hasYielded(clusterId: ClusterId | undefined, others: readonly Peer[]): boolean {
  return others.some((peer) => peer.clusterId === clusterId && peer.yieldsTo !== undefined);
}

function reportedSuccessor(clusterId: ClusterId, voters: readonly Peer[]): ClusterId | undefined {
  return voters.find((peer) => peer.isAlive && peer.clusterId === clusterId && peer.yieldsTo !== undefined)?.yieldsTo;
}

/** Returns the peers that belong to a cluster that has not yielded. */
function inActiveClusters(peers: readonly Peer[]): Peer[] {
  const yielded = new Set(peers.filter((peer) => peer.yieldsTo !== undefined).map((peer) => peer.clusterId));
  return peers.filter(({ clusterId }) => clusterId !== undefined && !yielded.has(clusterId));
}

/**
 * Returns true if this member is the only voter, so that it can commit entries on its own. A joint configuration would
 * also require other voters.
 */
export function isOnlyVoter({ voters, votersOutgoing }: Configuration, self: MemberId): boolean {
  return voters.length === 1 && voters[0] === self && votersOutgoing.length === 0;
}
