/**
 * Keeps stale reads from returning an older revision than this node has already returned (raft.md 7.3). Its own store
 * can be behind in two cases:
 *
 * - It passes on the leader's response at once, usually a few milliseconds before it applies that revision itself.
 * - After a restart, it does not know what the previous process returned, which may not even be in its log. It learns
 *   an upper bound from one linearizable read.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterId, MemberId } from '../../../model/ids.ts';
import type { Revision } from '../../../model/kv/kv.ts';
import { decodeKvItem, isCompactItem } from '../../../wire/kv/batch.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import type { ForwardedKvRequest } from '../../../wire/kv/request.ts';
import type { Replica } from '../replica/replica.ts';
import { type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';
import { isKvResult } from '../../../model/kv/store-request.ts';

/** The longest time that the response to a compaction waits for this node to apply it. */
const COMPACTION_WAIT_MS = 1_000;
/**
 * The timeout for the initial read doubles with each attempt. It starts low, because a leader cannot respond to a node
 * that gossip has not introduced yet.
 */
const FIRST_TIMEOUT_MS = 250;
const TIMEOUT_MAX_MS = 8_000;
const INITIAL_READ: ForwardedKvRequest = {
  kind: 'read',
  query: { key: Uint8Array.of(0), rangeEnd: new Uint8Array(), limit: 0, keysOnly: true, countOnly: true },
  consistency: 'linearizable',
};
const NOT_CAUGHT_UP =
  'this node has not caught up with a leader, so its data may be older than what it has already returned';

interface Waiter {
  readonly isReady: () => boolean;
  readonly until: MonotonicMs;
  readonly onReady: (now: MonotonicMs) => void;
  readonly onTimeout: () => void;
}

export interface MonotonicReadsContext {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'clusterId' | 'knownLeader' | 'state'>;
    readonly self: MemberId;
  };
}

export class MonotonicReads {
  readonly #context: MonotonicReadsContext;
  readonly #pending: PendingRequests;
  readonly #waiters: Waiter[] = [];
  /** The cluster that the revisions below belong to. */
  #clusterId: ClusterId | undefined;
  /** The revision from the initial read, or Infinity until that has succeeded. */
  #initial: Revision = Number.POSITIVE_INFINITY;
  /** The highest revision that this node has passed on from other nodes. */
  #passedOn: Revision = 0;
  /** The earliest time for the next attempt at the initial read, or Infinity while one is in progress. */
  #attemptAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #timeoutMs = FIRST_TIMEOUT_MS;

  constructor(context: MonotonicReadsContext, pending: PendingRequests) {
    this.#context = context;
    this.#pending = pending;
  }

  get hasInitialRead(): boolean {
    return this.#initial !== Number.POSITIVE_INFINITY;
  }

  get hasWaiters(): boolean {
    return this.#waiters.length > 0;
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const { isReady, until } of this.#waiters) next = Math.min(next, isReady() ? Number.NEGATIVE_INFINITY : until);
    return next;
  }

  /**
   * Returns the initial read if it is due. It is sent as soon as a leader is known, so that the node can serve stale
   * reads after it has lost that leader.
   */
  takeInitialRead(now: MonotonicMs): OpenRequest | undefined {
    if (this.#initial !== Number.POSITIVE_INFINITY || now < this.#attemptAt) return undefined;
    const { replica, self } = this.#context.ownMember;
    if (replica.knownLeader(self, now).leader === undefined || replica.state.hasRemoved(self)) return undefined;
    this.#attemptAt = Number.POSITIVE_INFINITY;
    const onResponse = (response: ForwardedResponse): void => {
      this.#attemptAt = now + FIRST_TIMEOUT_MS;
      this.#initial = Math.min(this.#initial, revisionOf(response) ?? this.#initial);
    };
    const deadline = now + this.#timeoutMs;
    this.#timeoutMs = Math.min(2 * this.#timeoutMs, TIMEOUT_MAX_MS);
    return { caller: { kind: 'nobody', onResponse }, request: INITIAL_READ, hops: 0, deadline };
  }

  /**
   * Prepares a stale read that this node forwards because it has no store. Its first such read is linearizable, and
   * serves as the initial read.
   */
  forForwarding(open: OpenRequest): OpenRequest {
    const { request } = open;
    if (this.#initial === Number.POSITIVE_INFINITY && 'consistency' in request)
      return { ...open, request: { ...request, consistency: 'linearizable' } };
    return { ...open, revisionMin: Math.max(this.#initial, this.#passedOn) };
  }

  /** Passes on the response to a forwarded request. */
  respond(open: OpenRequest, response: ForwardedResponse, now: MonotonicMs): void {
    const { caller, request, revisionMin = 0 } = open;
    const revision = revisionOf(response);
    if (revision === undefined || caller.kind === 'peer') return this.#pending.respond(caller, response);
    if (revision < revisionMin) return this.#pending.retry(open, now);
    this.#passedOn = Math.max(this.#passedOn, revision);
    if ('consistency' in request && request.consistency === 'linearizable')
      this.#initial = Math.min(this.#initial, revision);
    const { state } = this.#context.ownMember.replica;
    const item = request.kind === 'item' && isCompactItem(request.item) ? decodeKvItem(request.item) : undefined;
    if (item?.kind !== 'compact' || state.creation === undefined) return this.#pending.respond(caller, response);
    // A compaction is rare, and affects watches as well as reads, so its response waits.
    const respond = (): void => this.#pending.respond(caller, response);
    const isReady = (): boolean => state.kv.compacted >= item.revision;
    this.#waiters.push({ isReady, until: now + COMPACTION_WAIT_MS, onReady: respond, onTimeout: respond });
  }

  /** Calls `serve` once the store has every revision that this node has returned, or refuses at the deadline. */
  whenCaughtUp(
    { caller, deadline }: Pick<OpenRequest, 'caller' | 'deadline'>,
    now: MonotonicMs,
    serve: (now: MonotonicMs) => void,
  ): void {
    const passedOn = this.#passedOn;
    const { kv } = this.#context.ownMember.replica.state;
    const isReady = (): boolean => kv.watchers.published >= Math.max(this.#initial, passedOn);
    if (isReady()) return serve(now);
    const onTimeout = (): void => this.#pending.respond(caller, refused('NO_LEADER', NOT_CAUGHT_UP));
    this.#waiters.push({ isReady, until: deadline, onReady: serve, onTimeout });
  }

  tick(now: MonotonicMs): void {
    const { clusterId } = this.#context.ownMember.replica;
    if (clusterId !== this.#clusterId) {
      this.#clusterId = clusterId;
      this.#initial = Number.POSITIVE_INFINITY;
      this.#passedOn = 0;
    }
    if (this.#waiters.length === 0) return;
    for (const waiter of this.#waiters.splice(0)) {
      if (waiter.isReady()) waiter.onReady(now);
      else if (now >= waiter.until) waiter.onTimeout();
      else this.#waiters.push(waiter);
    }
  }

  /** Stops waiting when this node leaves the cluster. */
  end(): void {
    for (const { onTimeout } of this.#waiters.splice(0)) onTimeout();
  }
}

function revisionOf(response: ForwardedResponse): Revision | undefined {
  return response.kind === 'done' && isKvResult(response.result) ? response.revision : undefined;
}
