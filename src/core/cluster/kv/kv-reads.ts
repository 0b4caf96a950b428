/**
 * Serves linearizable reads on a member of the Raft group. All reads in a turn share one read index (raft.md 7.1), and
 * are served from this node's state once it has applied that index. If lease reads are enabled, a leader serves them
 * immediately while its lease is valid (7.2).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { LogIndex, RequestId } from '../../../model/ids.ts';
import type { KvReply } from '../../../model/kv.ts';
import { isResultLimitText, resultLimitText } from '../../../wire/kv/store-errors.ts';
import { ResultLimits } from '../../kv/kv.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { LeaseClock } from './lease-clock.ts';
import { Pace } from './pace.ts';
import { type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';

/**
 * The fraction of the result limits that one turn may use. Further reads are deferred to the next turn, when the
 * earlier results have been sent.
 */
const TURN_LOAD_MAX = 1 / 8;

export class KvReads {
  readonly #context: ClusterContext;
  readonly #pending: PendingRequests;
  readonly #leases: LeaseClock;
  readonly #pace: Pace = new Pace();
  readonly #limits: ResultLimits;
  #queued: OpenRequest[] = [];
  /** The reads that are ready to be served, but were deferred to the next turn. */
  #deferred: OpenRequest[] = [];
  readonly #awaitingIndex: Map<RequestId, readonly OpenRequest[]> = new Map();
  /** The reads whose read index is known but has not been applied yet. */
  #confirmed: { readonly index: LogIndex; readonly requests: readonly OpenRequest[] }[] = [];
  /** The reads that are waiting for the store to finish a large write. */
  readonly #awaitingStore: Set<OpenRequest> = new Set();
  /** A lower bound on the earliest deadline of all reads. */
  #dueAt: MonotonicMs = Number.POSITIVE_INFINITY;
  readonly counts = { quorum: 0, lease: 0, stale: 0 };

  constructor(context: ClusterContext, pending: PendingRequests, leases: LeaseClock) {
    this.#context = context;
    this.#pending = pending;
    this.#leases = leases;
    this.#limits = new ResultLimits(context.config.resultKeysMax);
  }

  add(request: OpenRequest): void {
    this.#queued.push(request);
  }

  nextDeadline(): MonotonicMs {
    if (this.#deferred.length > 0) return Number.NEGATIVE_INFINITY;
    return this.#queued.length === 0 ? this.#dueAt : Math.min(this.#dueAt, this.#pace.next(this.#awaitingIndex.size));
  }

  /** Serves the deferred reads at the start of a turn. */
  beginTurn(now: MonotonicMs): void {
    this.#limits.reset();
    if (this.#deferred.length > 0) for (const request of this.#deferred.splice(0)) this.#serve(request, now);
  }

  /** Rejects the reads that a leader or quorum did not confirm in time. */
  tick(now: MonotonicMs): void {
    if (now < this.#dueAt) return;
    this.#dueAt = Number.POSITIVE_INFINITY;
    for (const [requestId, requests] of this.#awaitingIndex)
      this.#awaitingIndex.set(requestId, this.#rejectExpired(requests, now));
    this.#confirmed = this.#confirmed.map(({ index, requests }) => ({
      index,
      requests: this.#rejectExpired(requests, now),
    }));
  }

  #rejectExpired(requests: readonly OpenRequest[], now: MonotonicMs): readonly OpenRequest[] {
    return requests.filter((request) => {
      const { asker } = request;
      const dueAt = localDeadline(request);
      if (dueAt > now) {
        this.#dueAt = Math.min(this.#dueAt, dueAt);
        return true;
      }
      this.#pending.answer(asker, refused('NO_LEADER', 'no leader confirmed the read in time'));
      return false;
    });
  }

  /** Serves a read from this node's current state, without contacting a leader. */
  serveStale(request: OpenRequest, now: MonotonicMs): void {
    this.counts.stale += 1;
    this.#serve(request, now);
  }

  /**
   * At the end of a turn, requests a read index for the queued reads, or serves them directly if the leader lease
   * allows it.
   */
  flush(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#queued.length === 0 || now < this.#pace.next(this.#awaitingIndex.size)) return;
    this.#pace.onSent(now);
    const requests = this.#queued;
    this.#queued = [];
    if (this.#context.config.hasLeaseReads === true && this.#isCurrent(now)) {
      this.counts.lease += requests.length;
      for (const request of requests) this.#serve(request, now);
      return;
    }
    const { replica } = this.#context.ownMember;
    if (replica.raft === undefined) {
      for (const request of requests) this.#pending.retry(request, now);
      return;
    }
    const requestId = this.#context.nextRequestId();
    this.#awaitingIndex.set(requestId, requests);
    for (const request of requests) this.#dueAt = Math.min(this.#dueAt, localDeadline(request));
    replica.step({ kind: 'readIndex', requestId }, now, effects);
  }

  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs): boolean {
    const requests = this.#awaitingIndex.get(requestId);
    if (requests === undefined) return false;
    this.#awaitingIndex.delete(requestId);
    if (outcome.kind === 'readReady') {
      this.counts.quorum += requests.length;
      if (outcome.index <= this.#context.ownMember.replica.state.appliedIndex)
        for (const request of requests) this.#serve(request, now);
      else this.#confirmed.push({ index: outcome.index, requests });
      return true;
    }
    const code = outcome.kind === 'refused' ? outcome.code : 'NOT_LEADER';
    for (const request of requests) {
      if (code === 'BUSY') this.#pending.answer(request.asker, refused('BUSY', 'too many reads are pending'));
      else if (code === 'STOPPED') this.#pending.answer(request.asker, refused('STOPPED', 'the node is stopping'));
      else this.#pending.retry(request, now);
    }
    return true;
  }

  onApplied(index: LogIndex, now: MonotonicMs): void {
    if (this.#confirmed.length === 0) return;
    const waiting = this.#confirmed;
    this.#confirmed = waiting.filter((one) => one.index > index);
    for (const one of waiting) if (one.index <= index) for (const request of one.requests) this.#serve(request, now);
  }

  end(reason: string): void {
    const all = [
      this.#queued,
      this.#deferred.splice(0),
      [...this.#awaitingStore],
      ...this.#awaitingIndex.values(),
      ...this.#confirmed.map(({ requests }) => requests),
    ];
    for (const { asker } of all.flat()) this.#pending.answer(asker, refused('NOT_A_MEMBER', reason));
    this.#queued = [];
    this.#awaitingIndex.clear();
    this.#awaitingStore.clear();
    this.#confirmed = [];
  }

  /**
   * Returns true if no other node can be the leader at `now`, and this node has applied every entry that a client may
   * have observed.
   */
  #isCurrent(now: MonotonicMs): boolean {
    const { raft, state } = this.#context.ownMember.replica;
    return raft !== undefined && now < raft.leaderLeaseUntil && state.appliedIndex >= raft.commitIndex;
  }

  /** Serves a read as soon as the store has reached the current applied index. */
  #serve(open: OpenRequest, now: MonotonicMs): void {
    const { backlog } = this.#context.ownMember.replica;
    if (!backlog.isBusy || this.#leases.canAnswerEarly(open.request)) return this.#serveNow(open, now);
    this.#awaitingStore.add(open);
    backlog.after((at) => {
      if (this.#awaitingStore.delete(open)) this.#serveNow(open, at);
    });
  }

  #serveNow(open: OpenRequest, now: MonotonicMs): void {
    const { isLoading, appliedIndex } = this.#context.ownMember.replica.state;
    if (isLoading && open.request.kind !== 'readAuth') {
      this.#confirmed.push({ index: (appliedIndex + 1) as LogIndex, requests: [open] });
      this.#dueAt = Math.min(this.#dueAt, localDeadline(open));
      return;
    }
    const { asker, request } = open;
    const { kv } = this.#context.ownMember.replica.state;
    const limits = this.#limits;
    const hasResult = request.kind === 'read' || request.kind === 'store';
    if (hasResult && limits.load >= TURN_LOAD_MAX) this.#deferred.push(open);
    else if (request.kind === 'read') this.#answer(open, kv.range(request.query, limits));
    else if (request.kind === 'store') this.#answer(open, kv.read(request.operation, limits));
    else if (request.kind === 'readLease' && request.withKeys && kv.keyCountOfLease(request.id) > limits.keysMax)
      this.#pending.answer(asker, refused('TOO_LARGE', resultLimitText(`return more than ${limits.keysMax} keys`)));
    else if (request.kind === 'readAuth')
      this.#pending.answer(asker, {
        kind: 'store',
        revision: kv.revision,
        result: { kind: 'auth', auth: kv.auth },
      });
    else if (request.kind !== 'item') this.#leases.answer(open, request, now);
  }

  #answer({ asker }: OpenRequest, reply: KvReply): void {
    const isTooLarge = reply.kind === 'refused' && isResultLimitText(reply.reason);
    this.#pending.answer(asker, isTooLarge ? refused('TOO_LARGE', reply.reason) : { kind: 'reply', reply });
  }
}

/** A forwarded read has no deadline here, because the node that forwarded it enforces the timeout. */
function localDeadline({ asker, deadline }: OpenRequest): MonotonicMs {
  return asker.kind === 'peer' ? Number.POSITIVE_INFINITY : deadline;
}
