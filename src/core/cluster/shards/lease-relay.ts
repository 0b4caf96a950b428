/**
 * The voter's side of the lease renewals of nodes outside the Raft group (ownership.md O-16). It keeps the traffic of
 * an idle follower to one packet in each direction per renewal:
 *
 * - Routine renewals wait for the voter's next heartbeat response, so the leader receives them in batches.
 * - The response to the poll that accompanies a routine renewal waits for the leader's grant.
 *
 * A renewal is routine if its sender has received the current leader's response to the previous one. Delaying it is
 * safe, because the holder measures the lease from when it sent the renewal (O-2).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import type { LeaseExit, LeaseRelease, LeaseRenew } from '../../../wire/sharding/lease.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';

/** The maximum number of tracked exchanges. Forgetting them only costs each follower one more packet. */
const EXCHANGES_MAX = 4_096;
/** The maximum number of held renewals. At this limit, they are sent immediately. */
const HELD_MAX = 1_024;

/** The progress of a routine renewal and its poll. The voter responds to the poll once both have been handled. */
type Exchange = 'renewed' | 'responded' | { readonly poller: MemberId };

export interface LeaseRelayContext extends Pick<BaseContext, 'router'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'respondToPoll' | 'pace' | 'raft'>;
    readonly self: MemberId;
  };
}

export class LeaseRelay {
  readonly #context: LeaseRelayContext;
  readonly #exchanges: Map<NodeId, Exchange> = new Map();
  #held: { readonly bytes: Uint8Array; readonly relayFor: NodeId }[] = [];
  #flushAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: LeaseRelayContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    return this.#flushAt;
  }

  /** Records a message that a follower has sent for the leader, which may be this node. */
  onRequest(lease: LeaseRenew | LeaseRelease | LeaseExit): void {
    const { raft } = this.#context.ownMember.replica;
    const isRoutine =
      lease.kind === 'renew' && lease.respondedSeq === lease.seq - 1 && lease.respondedTerm === raft?.term;
    if (this.#exchanges.size >= EXCHANGES_MAX) this.#exchanges.clear();
    if (isRoutine) this.#exchanges.set(lease.node, 'renewed');
    else this.#exchanges.delete(lease.node);
  }

  /** Forwards the message last passed to {@link onRequest}. If `mayWait` is false, even a routine one is not held. */
  toLeader(
    message: { readonly bytes: Uint8Array; readonly relayFor: NodeId },
    mayWait: boolean,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { relayDelayMs } = this.#context.ownMember.replica.pace;
    const isHeld = mayWait && relayDelayMs > 0 && this.#exchanges.has(message.relayFor);
    this.#held.push(message);
    if (isHeld && this.#held.length < HELD_MAX) this.#flushAt = Math.min(this.#flushAt, now + relayDelayMs);
    else this.flush(effects);
  }

  /** Sends the held renewals. They are dropped if there is no other node to send them to, and their senders retry. */
  flush(effects: ClusterEffect[]): void {
    const held = this.#held;
    if (held.length === 0) return;
    this.#held = [];
    this.#flushAt = Number.POSITIVE_INFINITY;
    const { ownMember, router } = this.#context;
    const leader = ownMember.replica.raft?.leader;
    if (leader === undefined || leader === ownMember.self) return;
    for (const { bytes, relayFor } of held) router.send(leader, { kind: 'lease', bytes, relayFor }, effects);
  }

  /** Sends the leader's response to the holder `to`, together with the response to its poll if that is waiting. */
  toHolder(to: MemberId, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember, router } = this.#context;
    const node = nodeIdOf(to);
    const exchange = this.#exchanges.get(node);
    const when = exchange === undefined ? router.periodicMode(to, now) : 'routine';
    router.send(to, { kind: 'lease', bytes, relayFor: undefined }, effects, when);
    if (exchange === 'renewed') this.#exchanges.set(node, 'responded');
    else this.#exchanges.delete(node);
    if (typeof exchange === 'object') ownMember.replica.respondToPoll(exchange.poller, 'routine', now, effects);
  }

  /**
   * Handles a poll from a follower that has all entries. Returns `deferred` if {@link toHolder} will respond to it, and
   * `routine` if it belongs to a routine renewal that has already received a response.
   */
  onPoll(poller: MemberId): 'deferred' | 'routine' | undefined {
    const node = nodeIdOf(poller);
    const exchange = this.#exchanges.get(node);
    if (exchange === 'renewed') {
      this.#exchanges.set(node, { poller });
      return 'deferred';
    }
    this.#exchanges.delete(node);
    return exchange === 'responded' ? 'routine' : undefined;
  }
}
