/**
 * Tracks other clusters with the same name. Each cluster summarizes its state in a claim, and both sides apply the same
 * rule to decide which cluster prevails and which yields. A cluster that has yielded stays stopped, regardless of what
 * happens to its voters or the network. duplicates.md explains how to move its nodes to the other cluster.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type ClusterClaim, higherTokens, type IssuedTokens, NO_TOKENS } from '../../../model/cluster/cluster-claim.ts';
import type { ClusterId, MemberId } from '../../../model/ids.ts';
import { parseMergeStatus } from '../../../model/cluster/merge-status.ts';
import type { Yielded } from '../../../model/cluster/yielded-cluster.ts';
import type { Peer } from '../peers/peer-table.ts';
import { mustYield, type OwnCluster, prevails } from './merge-rules.ts';

const CLAIM_REQUEST_INTERVAL_MS = 500;
/** The request interval once it is clear which cluster prevails. */
const SETTLED_CLAIM_REQUEST_INTERVAL_MS = 10_000;
/** Claims older than this are ignored, because the cluster may have changed. */
const CLAIM_MAX_AGE_MS = 3_000;
/** A cluster that has responded within this time is considered alive, regardless of gossip. */
const RECENT_RESPONSE_MS = 20_000;
/** The maximum number of clusters to track. Beyond this limit, the oldest entry is evicted. */
const CLUSTERS_MAX = 16;

interface OtherClusterState {
  claim: ClusterClaim | undefined;
  heardAt: MonotonicMs;
  requestedAt: MonotonicMs;
  /** The number of requests sent so far, which is used to query the cluster's nodes in round-robin order. */
  turn: number;
}

export class OtherClusters {
  readonly #others: Map<ClusterId, OtherClusterState> = new Map();
  #yielded: Yielded | undefined;
  /** The record of a decision to yield that an earlier run of this node made, or that has yet to be carried out. */
  #remembered: Yielded | undefined;

  constructor(remembered: Yielded | undefined) {
    this.#remembered = remembered;
  }

  /** Set when this node's cluster has yielded to another. */
  get yielded(): Yielded | undefined {
    return this.#yielded;
  }

  /** Returns the cluster to which this one has yielded, in this run or an earlier one, or is about to yield. */
  successorOf(ours: ClusterId | undefined): ClusterId | undefined {
    const yielded = this.#yielded ?? this.#remembered;
    return yielded?.ours === ours ? yielded?.to : undefined;
  }

  /**
   * Records that this cluster has yielded. Pass undefined if the cluster resumes, or if this node has moved to another
   * cluster.
   */
  setYielded(yielded: Yielded | undefined): void {
    this.#yielded = yielded;
    if (yielded === undefined) this.#remembered = undefined;
  }

  onReplaced(yielded: Yielded): void {
    this.#remembered = yielded;
  }

  onClaim(claim: ClusterClaim, now: MonotonicMs): void {
    const other = this.#get(claim.clusterId);
    other.claim = claim;
    other.heardAt = now;
  }

  /** Returns the highest fencing tokens of all clusters that have yielded to this one, or 0 if there are none. */
  tokensOfYielded(ours: ClusterId | undefined): IssuedTokens {
    let tokens = NO_TOKENS;
    for (const { claim } of this.#others.values())
      if (ours !== undefined && claim?.yieldsTo === ours) tokens = higherTokens(tokens, claim);
    return tokens;
  }

  claimOf(clusterId: ClusterId): ClusterClaim | undefined {
    return this.#others.get(clusterId)?.claim;
  }

  hasRespondedRecently(clusterId: ClusterId | undefined, now: MonotonicMs): boolean {
    const other = clusterId === undefined ? undefined : this.#others.get(clusterId);
    return other !== undefined && now - other.heardAt <= RECENT_RESPONSE_MS;
  }

  /** Returns the node to query now. The nodes in each cluster are queried in round-robin order. */
  nextClaimRequest(foreignPeers: readonly Peer[], isWaiting: boolean, now: MonotonicMs): MemberId | undefined {
    for (const clusterId of new Set(foreignPeers.map((peer) => peer.clusterId))) {
      if (clusterId === undefined) continue;
      const other = this.#get(clusterId);
      const isSettled = !isWaiting && (this.#yielded?.to === clusterId || other.claim?.yieldsTo !== undefined);
      if (now < other.requestedAt + (isSettled ? SETTLED_CLAIM_REQUEST_INTERVAL_MS : CLAIM_REQUEST_INTERVAL_MS))
        continue;
      const nodes = foreignPeers.filter((peer) => peer.clusterId === clusterId);
      other.requestedAt = now;
      other.turn += 1;
      return nodes[other.turn % nodes.length]?.member;
    }
    return undefined;
  }

  /** Returns the claim of the cluster that prevails over this one, or undefined if no such cluster is known. */
  winnerOver(
    ours: ClusterClaim,
    cluster: OwnCluster,
    foreignPeers: readonly Peer[],
    now: MonotonicMs,
  ): ClusterClaim | undefined {
    let best: ClusterClaim | undefined;
    for (const [clusterId, { claim, heardAt }] of this.#others) {
      if (claim === undefined || now - heardAt > CLAIM_MAX_AGE_MS) continue;
      const nodes = foreignPeers.filter((peer) => peer.clusterId === clusterId);
      const beatsOurs = ({ merge = parseMergeStatus('') }: Peer): boolean => mustYield(cluster, ours, merge, claim);
      // Any one voter can make its cluster yield, so this cluster yields only if it loses against all of them.
      const voters = nodes.filter(({ isAlive, kind }) => isAlive && kind === 'voter');
      if (nodes.some(beatsOurs) && voters.every(beatsOurs) && (best === undefined || prevails(claim, best)))
        best = claim;
    }
    return best;
  }

  /**
   * Returns a `Yielded` record if this cluster is known to have yielded, either from an earlier run of this node or
   * from another node in the cluster.
   */
  knownYield(ours: ClusterId, others: readonly Peer[]): Yielded | undefined {
    if (this.#yielded !== undefined) return undefined;
    if (this.#remembered?.ours === ours) return this.#remembered;
    for (const { clusterId, yieldsTo: to, node } of others) {
      if (clusterId !== ours || to === undefined || isMutual(ours, to, others)) continue;
      const winner = others.find((peer) => peer.clusterId === to);
      return { ours, to, node: winner?.node ?? node, gossip: undefined };
    }
    return undefined;
  }

  /** Returns true if both clusters yielded at the same time and this one should resume. */
  mayResume(ours: ClusterId, others: readonly Peer[]): boolean {
    return this.#yielded !== undefined && isMutual(ours, this.#yielded.to, others);
  }

  #get(clusterId: ClusterId): OtherClusterState {
    const known = this.#others.get(clusterId);
    if (known !== undefined) return known;
    for (const oldest of this.#others.keys()) {
      if (this.#others.size < CLUSTERS_MAX) break;
      this.#others.delete(oldest);
    }
    const never = Number.NEGATIVE_INFINITY;
    const other = { claim: undefined, heardAt: never, requestedAt: never, turn: 0 };
    this.#others.set(clusterId, other);
    return other;
  }
}

/**
 * Returns true if the other cluster has also yielded to this one, and this one has the smaller ID. The cluster with the
 * smaller ID is the one that resumes.
 */
function isMutual(ours: ClusterId, to: ClusterId, others: readonly Peer[]): boolean {
  return ours < to && others.some((peer) => peer.clusterId === to && peer.yieldsTo === ours);
}
