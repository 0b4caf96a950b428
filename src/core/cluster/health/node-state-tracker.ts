/** Reports changes in a node's state, role and leader, and in what it is waiting for. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type NodeId, NO_TERM, type Term } from '../../../model/ids.ts';
import type { NodeRole, NodeState } from '../../../model/node/node-state.ts';
import type { Waiting } from '../../../model/node/node-view.ts';
import { notify } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { KnownLeader } from '../replica/replica.ts';
import { type NodeStateInput, deriveNodeRole, deriveNodeState } from './node-state.ts';
import { deriveWaiting } from './waiting.ts';

/**
 * How long a member may be without a leader before it is considered lost. This is longer than an election takes, so the
 * member may have been removed from the Raft group while it was down. In that case, no member would send it anything,
 * so it starts following a voter, as nodes outside the group do.
 */
const LOST_MS = 1_000;

export class NodeStateTracker {
  /** Whether the node has known a leader at any time since it started. */
  hasSeenLeader = false;
  #state: NodeState = 'Starting';
  #stateSince: MonotonicMs;
  #role: NodeRole = 'Unknown';
  #leader: NodeId | undefined;
  /** The leader according to the last event. A cluster that has stopped announces none. */
  #announcedLeader: NodeId | undefined;
  #leaderChangedAt: MonotonicMs;
  #leaderTerm: Term = NO_TERM;
  #leaderHeardAt: MonotonicMs = 0;
  #waitsFor: Waiting['reason'] | undefined;
  #isLost = false;

  constructor(now: MonotonicMs) {
    this.#stateSince = now;
    this.#leaderChangedAt = now;
  }

  get state(): NodeState {
    return this.#state;
  }

  get stateSince(): MonotonicMs {
    return this.#stateSince;
  }

  get role(): NodeRole {
    return this.#role;
  }

  get leader(): NodeId | undefined {
    return this.#leader;
  }

  get leaderChangedAt(): MonotonicMs {
    return this.#leaderChangedAt;
  }

  /** Whether the node had been without a leader for {@link LOST_MS} as of the last turn. */
  get isLost(): boolean {
    return this.#isLost;
  }

  onLeader(known: KnownLeader, now: MonotonicMs, effects: ClusterEffect[], hasClusterStopped = false): void {
    this.#track(known, now);
    const { term } = known;
    const before = this.#announcedLeader;
    const leader = hasClusterStopped ? undefined : this.#leader;
    if (leader === before) return;
    this.#announcedLeader = leader;
    if (leader !== undefined) notify({ kind: 'leaderChanged', leader, term }, effects);
    else if (before !== undefined) notify({ kind: 'leaderLost', leader: before, term }, effects);
  }

  #track({ leader, term }: KnownLeader, now: MonotonicMs): void {
    this.#isLost = leader === undefined && leader === this.#leader && now - this.#leaderChangedAt >= LOST_MS;
    if (leader === undefined && this.#isLeaderGapExpected(term, now)) return;
    this.#leaderTerm = term;
    this.#leaderHeardAt = now;
    if (leader === this.#leader) return;
    this.#leader = leader;
    this.hasSeenLeader = true;
    this.#leaderChangedAt = now;
  }

  /**
   * Returns true if the absence of a leader should be ignored. A node that enters or leaves the Raft group starts
   * reading the leader from a different source, which may not have that information yet. A stopping node gradually
   * loses contact with the others. In neither case has the leader actually been lost.
   */
  #isLeaderGapExpected(term: Term, now: MonotonicMs): boolean {
    if (this.#leader === undefined) return false;
    return this.#state === 'Stopping' || (term < this.#leaderTerm && now - this.#leaderHeardAt < LOST_MS);
  }

  /** Reports any changes, and returns true if the role has changed. */
  evaluate(input: NodeStateInput, heardTerm: Term, effects: ClusterEffect[]): boolean {
    const term = this.#leader === undefined || heardTerm > this.#leaderTerm ? heardTerm : this.#leaderTerm;
    const role = deriveNodeRole(input);
    const isNewRole = role !== this.#role;
    if (isNewRole) notify({ kind: 'roleChanged', from: this.#role, to: role, term }, effects);
    this.#role = role;
    const state = deriveNodeState(input);
    if (state !== this.#state) {
      notify({ kind: 'stateChanged', from: this.#state, to: state }, effects);
      this.#state = state;
      this.#stateSince = input.now;
    }
    const waiting = deriveWaiting(input);
    if (waiting !== undefined && waiting.reason !== this.#waitsFor)
      notify({ kind: 'waiting', text: waiting.advice }, effects);
    this.#waitsFor = waiting?.reason;
    return isNewRole;
  }
}
