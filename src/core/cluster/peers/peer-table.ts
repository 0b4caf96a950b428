/**
 * Indexes the peers. A change to one member costs a lookup and an array splice, so that a node can learn thousands of
 * members one by one. The lists are cached, and each is replaced when a change affects it.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MergeStatus } from '../../../model/cluster/merge-status.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import type { NodeKind } from '../../../model/node/node-state.ts';

export class PeerTable {
  /** The peers, keyed by both node ID and member ID. The keys cannot collide, because a member ID contains an `@`. */
  readonly #index: Map<string, Peer> = new Map();
  readonly #sorted: Peer[] = [];
  /** The number of peers that advertise each cluster ID. */
  readonly #clusters: Map<ClusterId, number> = new Map();
  #all: readonly Peer[] | undefined;
  #alive: readonly Peer[] | undefined;
  #dead: readonly Peer[] | undefined;
  #voters: readonly Peer[] | undefined;

  get(id: NodeId | MemberId): Peer | undefined {
    return this.#index.get(id);
  }

  /** All peers, sorted by node ID like the other lists. */
  get all(): readonly Peer[] {
    this.#all ??= this.#sorted.slice();
    return this.#all;
  }

  get alive(): readonly Peer[] {
    this.#alive ??= this.#sorted.filter((peer) => peer.isAlive);
    return this.#alive;
  }

  get dead(): readonly Peer[] {
    this.#dead ??= this.#sorted.filter((peer) => !peer.isAlive);
    return this.#dead;
  }

  /** The peers with the `voter` role, whether or not they currently have a vote. */
  get voters(): readonly Peer[] {
    this.#voters ??= this.#sorted.filter((peer) => peer.kind === 'voter');
    return this.#voters;
  }

  /** Returns true if any peer advertises a cluster other than this one. */
  hasOtherCluster(clusterId: ClusterId | undefined): boolean {
    return this.#clusters.size > (clusterId !== undefined && this.#clusters.has(clusterId) ? 1 : 0);
  }

  /** Sets the peer for a gossip member, or removes it if the member is not a peer. */
  set(name: string, peer: Peer | undefined): void {
    const found = this.#index.get(name);
    // The name of a member that is not a peer may equal a peer's member ID.
    const before = found?.node === name ? found : undefined;
    if (before === undefined && peer === undefined) return;
    this.#sorted.splice(this.#positionOf(name), before === undefined ? 0 : 1, ...(peer === undefined ? [] : [peer]));
    if (before !== undefined) {
      this.#index.delete(before.node);
      this.#index.delete(before.member);
      this.#count(before, -1);
    }
    if (peer !== undefined) {
      this.#index.set(peer.node, peer).set(peer.member, peer);
      this.#count(peer, 1);
    }
  }

  #count({ clusterId, isAlive, kind }: Peer, change: 1 | -1): void {
    this.#all = undefined;
    if (isAlive) this.#alive = undefined;
    else this.#dead = undefined;
    if (kind === 'voter') this.#voters = undefined;
    if (clusterId === undefined) return;
    const count = (this.#clusters.get(clusterId) ?? 0) + change;
    if (count === 0) this.#clusters.delete(clusterId);
    else this.#clusters.set(clusterId, count);
  }

  #positionOf(name: string): number {
    let low = 0;
    let high = this.#sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#sorted[middle] as Peer).node < name) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** A gossip member that runs funknode and has the same cluster name as this node. */
export interface Peer {
  readonly node: NodeId;
  readonly member: MemberId;
  readonly kind: NodeKind;
  readonly clusterId: ClusterId | undefined;
  /** The cluster that the peer's cluster has yielded to. */
  readonly yieldsTo?: ClusterId | undefined;
  readonly merge?: MergeStatus;
  readonly raft: Endpoint;
  readonly liveness: Endpoint | undefined;
  readonly isAlive: boolean;
  /** The time at which this node first saw the member. It does not change if the member fails and returns. */
  readonly seenAt: MonotonicMs;
  /** Whether the peer should not be the leader, because its disk is nearly full or it has a health problem. */
  readonly isUnfit: boolean;
  /** The highest log feature that the peer supports. */
  readonly reads: number;
  /** The leader priority that operators have given the peer. See {@link LEADER_PRIORITY_MAX}. */
  readonly priority: number;
  /** The minimum number of voters configured on the peer, or 0 if it is not set. */
  readonly votersMin: number;
  /** The largest quota that the peer has the memory for, if that is limited. */
  readonly capacityBytes?: number | undefined;
  readonly zone?: string | undefined;
}
