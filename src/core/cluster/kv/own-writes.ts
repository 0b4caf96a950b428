/**
 * Lets etcd clients observe their own writes on the node that they are connected to. An etcd member responds to a write
 * after applying it, whereas this node passes on the leader's response at once, which is usually a few milliseconds
 * before it applies the write itself. Requests that read the local store wait for that instead, so writes lose no time.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Revision } from '../../../model/kv.ts';
import { decodeKvItem, isCompactItem } from '../../../wire/kv/batch.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import type { ClusterContext } from '../context.ts';
import type { OpenRequest, PendingRequests } from './pending-requests.ts';

/** The longest wait. A node that is cut off after a write then serves its older state. */
export const OWN_WRITE_WAIT_MS = 1_000;

interface Waiter {
  readonly isApplied: () => boolean;
  readonly until: MonotonicMs;
  readonly act: (now: MonotonicMs) => void;
}

export class OwnWrites {
  readonly #context: ClusterContext;
  readonly #pending: PendingRequests;
  /** The highest revision of the recent writes, and the time after which they are no longer waited for. */
  #revision: Revision = 0;
  #until: MonotonicMs = Number.NEGATIVE_INFINITY;
  readonly #waiters: Waiter[] = [];

  constructor(context: ClusterContext, pending: PendingRequests) {
    this.#context = context;
    this.#pending = pending;
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const { isApplied, until } of this.#waiters)
      next = Math.min(next, isApplied() ? Number.NEGATIVE_INFINITY : until);
    return next;
  }

  /** Passes on the response to a forwarded request. */
  answer({ asker, request }: OpenRequest, answer: ForwardedResponse, now: MonotonicMs): void {
    const { state } = this.#context.ownMember.replica;
    const reply = answer.kind === 'reply' && answer.reply.kind === 'done' ? answer.reply : undefined;
    if (asker.kind !== 'store' || request.kind !== 'item' || reply === undefined || state.creation === undefined)
      return this.#pending.answer(asker, answer);
    this.#revision = now < this.#until ? Math.max(this.#revision, reply.revision) : reply.revision;
    this.#until = now + OWN_WRITE_WAIT_MS;
    const item = isCompactItem(request.item) ? decodeKvItem(request.item) : undefined;
    if (item?.kind !== 'compact') return this.#pending.answer(asker, answer);
    // A compaction is rare, and affects watches as well as reads, so its response waits.
    this.#waiters.push({
      isApplied: () => this.#context.ownMember.replica.state.kv.compacted >= item.revision,
      until: this.#until,
      act: () => this.#pending.answer(asker, answer),
    });
  }

  /** Calls `act` when this node has applied the writes that it has responded to so far. */
  afterApplied(now: MonotonicMs, act: (now: MonotonicMs) => void): void {
    const revision = this.#revision;
    const isApplied = (): boolean => this.#context.ownMember.replica.state.kv.watchers.published >= revision;
    if (now >= this.#until || isApplied()) act(now);
    else this.#waiters.push({ isApplied, until: this.#until, act });
  }

  tick(now: MonotonicMs): void {
    if (this.#waiters.length === 0) return;
    for (const waiter of this.#waiters.splice(0)) {
      if (now >= waiter.until || waiter.isApplied()) waiter.act(now);
      else this.#waiters.push(waiter);
    }
  }

  /** Stops waiting when this node leaves the cluster. */
  end(): void {
    for (const { act, until } of this.#waiters.splice(0)) act(until);
  }
}
