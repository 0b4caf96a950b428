/**
 * Serves linearizable reads on a member of the Raft group. All reads in a turn share one read index (raft.md 7.1), and
 * are served from this node's state once it has applied that index. If lease reads are enabled, a leader serves them
 * immediately while its lease is valid (7.2).
 *
 * A non-voter forwards its reads. For a large one, it gets the read index back, and serves the read itself.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { LogIndex, RequestId } from '../../../model/ids.ts';
import { isCatchUpQuery } from '../../../model/kv/catch-up-query.ts';
import type { Revision } from '../../../model/kv/kv.ts';
import { validateStoreRequest } from '../../../wire/kv/store-checks.ts';
import { resultLimitText } from '../../../wire/kv/store-errors.ts';
import { ResultLimits } from '../../kv/kv.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import { FIRST_REPLICA_ID } from './large-responses.ts';
import type { LeaseClock } from './lease-clock.ts';
import { LongReads, type LongReadsContext } from './long-reads.ts';
import { Pace } from './pace.ts';
import { invalid, type KvCaller, type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';
import { hashRead, leaseKeysRead, operationRead } from './read-steps.ts';
import { responseFrom } from '../../../model/kv/store-request.ts';

/**
 * The fraction of the result limits that one turn may use. Further reads are deferred to the next turn, when the
 * earlier results have been sent.
 */
const TURN_LOAD_MAX = 1 / 8;
/** How long a non-voter waits to reach a read index. After that, it requests the whole result from the voter. */
const CATCH_UP_MS = 1_000;

type KeyRead = Extract<OpenRequest['request'], { kind: 'read' | 'store' }>;

export type KvReadsContext = Pick<BaseContext, 'config' | 'nextRequestId'> &
  LongReadsContext & {
    readonly ownMember: {
      readonly replica: Pick<Replica, 'backlog' | 'raft' | 'state' | 'step'>;
    };
  };

export class KvReads {
  readonly #context: KvReadsContext;
  readonly #pending: PendingRequests;
  readonly #leases: LeaseClock;
  readonly #pace: Pace = new Pace();
  readonly #limits: ResultLimits;
  readonly #long: LongReads;
  /** The large reads that a non-voter serves itself once it has applied their index. */
  #catchingUp: { readonly open: OpenRequest; readonly index: LogIndex; readonly until: MonotonicMs }[] = [];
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

  constructor(context: KvReadsContext, pending: PendingRequests, leases: LeaseClock) {
    this.#context = context;
    this.#pending = pending;
    this.#leases = leases;
    this.#long = new LongReads(context, pending);
    this.#limits = new ResultLimits(context.config.resultKeysMax);
  }

  add(request: OpenRequest): void {
    this.#queued.push(request);
  }

  nextDeadline(): MonotonicMs {
    if (this.#deferred.length > 0) return Number.NEGATIVE_INFINITY;
    const dueAt = Math.min(
      this.#dueAt,
      this.#long.nextDeadline(),
      this.#catchingUp[0]?.until ?? Number.POSITIVE_INFINITY,
    );
    return this.#queued.length === 0 ? dueAt : Math.min(dueAt, this.#pace.next(this.#awaitingIndex.size));
  }

  /** Returns whether this node could serve a request that it is about to forward, if it knew the read index. */
  canServeLocally({ caller, request, isRetried }: OpenRequest): boolean {
    const { config, ownMember } = this.#context;
    const isStoreRead = request.kind === 'read' || request.kind === 'store';
    if (!isStoreRead || caller.kind === 'peer' || (isRetried === true && !isCatchUp(request))) return false;
    return (
      config.kind !== 'non-member' &&
      ownMember.replica.state.creation !== undefined &&
      !ownMember.replica.state.isLoading
    );
  }

  /** Serves a forwarded read from this node's replica once it has applied `index`. */
  serveAt(open: OpenRequest, index: LogIndex, now: MonotonicMs): void {
    if (index <= this.#context.ownMember.replica.state.appliedIndex) this.#serve(open, now);
    else this.#catchingUp.push({ open, index, until: now + CATCH_UP_MS });
  }

  /** Computes a checksum of this node's keys. The request must be counted in `pending.open`. */
  hash(caller: KvCaller, revision: Revision, now: MonotonicMs): void {
    const { kv, isLoading } = this.#context.ownMember.replica.state;
    if (isLoading) this.#pending.respond(caller, refused('BUSY', 'this node is loading a snapshot'));
    else this.#long.begin(hashRead(kv, caller, revision), now);
  }

  /** Serves the deferred reads at the start of a turn. */
  beginTurn(now: MonotonicMs): void {
    this.#limits.reset();
    this.#long.beginTurn();
    if (this.#deferred.length > 0) for (const request of this.#deferred.splice(0)) this.#serve(request, now);
  }

  /** Continues the long reads, and rejects the reads that a leader or quorum did not confirm in time. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#long.tick(now, effects);
    while (this.#catchingUp[0] !== undefined && this.#catchingUp[0].until <= now) {
      this.#pending.retry(this.#catchingUp[0].open, now);
      this.#catchingUp.shift();
    }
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
      const { caller } = request;
      const dueAt = localDeadline(request);
      if (dueAt > now) {
        this.#dueAt = Math.min(this.#dueAt, dueAt);
        return true;
      }
      this.#pending.respond(caller, refused('NO_LEADER', 'no leader confirmed the read in time'));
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
      if (code === 'BUSY') this.#pending.respond(request.caller, refused('BUSY', 'too many reads are pending'));
      else if (code === 'STOPPED') this.#pending.respond(request.caller, refused('STOPPED', 'the node is stopping'));
      else this.#pending.retry(request, now);
    }
    return true;
  }

  onApplied(index: LogIndex, now: MonotonicMs): void {
    if (this.#catchingUp.length > 0) {
      const reached = this.#catchingUp.filter((one) => one.index <= index);
      this.#catchingUp = this.#catchingUp.filter((one) => one.index > index);
      for (const { open } of reached) this.#serve(open, now);
    }
    if (this.#confirmed.length === 0) return;
    const waiting = this.#confirmed;
    this.#confirmed = waiting.filter((one) => one.index > index);
    for (const one of waiting) if (one.index <= index) for (const request of one.requests) this.#serve(request, now);
  }

  end(reason: string): void {
    this.#long.end(reason);
    const all = [
      this.#queued,
      this.#catchingUp.splice(0).map(({ open }) => open),
      this.#deferred.splice(0),
      [...this.#awaitingStore],
      ...this.#awaitingIndex.values(),
      ...this.#confirmed.map(({ requests }) => requests),
    ];
    for (const { caller } of all.flat()) this.#pending.respond(caller, refused('NOT_A_MEMBER', reason));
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
    if (!backlog.isBusy || this.#leases.canRespondEarly(open.request)) return this.#serveNow(open, now);
    this.#awaitingStore.add(open);
    backlog.after((at) => {
      if (this.#awaitingStore.delete(open)) this.#serveNow(open, at);
    });
  }

  #serveNow(open: OpenRequest, now: MonotonicMs): void {
    const { isLoading, appliedIndex } = this.#context.ownMember.replica.state;
    // Even the users and roles may be stale then, because the entries that were waiting for the store were discarded.
    if (isLoading) {
      this.#confirmed.push({ index: (appliedIndex + 1) as LogIndex, requests: [open] });
      this.#dueAt = Math.min(this.#dueAt, localDeadline(open));
      return;
    }
    const { caller, request } = open;
    const { kv } = this.#context.ownMember.replica.state;
    const limits = this.#limits;
    if (request.kind === 'read' || request.kind === 'store') this.#serveKeys(open, request, now);
    else if (request.kind === 'readLease' && request.withKeys && kv.keyCountOfLease(request.id) > limits.keysMax)
      this.#pending.respond(caller, refused('TOO_LARGE', resultLimitText(`return more than ${limits.keysMax} keys`)));
    else if (request.kind === 'readLease' && request.withKeys && this.#long.isTurnSpent) this.#deferred.push(open);
    else if (request.kind === 'readAuth')
      this.#pending.respond(caller, {
        kind: 'done',
        revision: kv.revision,
        result: { kind: 'auth', auth: kv.auth },
      });
    else if (request.kind !== 'item')
      this.#leases.respond(open, request, now, (lease) => this.#long.begin(leaseKeysRead(kv, caller, lease), now));
  }

  #serveKeys(open: OpenRequest, request: KeyRead, now: MonotonicMs): void {
    const { caller } = open;
    const { kv, appliedIndex } = this.#context.ownMember.replica.state;
    if (this.#limits.load >= TURN_LOAD_MAX) return void this.#deferred.push(open);
    const problem = request.kind === 'store' ? validateStoreRequest(request.operation) : undefined;
    if (problem !== undefined) return this.#pending.respond(caller, invalid(problem));
    const hasReplica = caller.kind === 'peer' && caller.id >= FIRST_REPLICA_ID;
    if (hasReplica && isCatchUp(request))
      return this.#pending.respond(caller, { kind: 'readLocally', index: appliedIndex });
    const operation = request.kind === 'store' ? request.operation : ({ kind: 'range', ...request.query } as const);
    const reply = operation.kind === 'range' ? kv.readKey(operation, this.#limits) : undefined;
    if (reply !== undefined) return this.#pending.respond(caller, responseFrom(reply));
    if (this.#long.isTurnSpent) return void this.#deferred.push(open);
    const instead = hasReplica ? ({ kind: 'readLocally', index: appliedIndex } as const) : undefined;
    this.#long.begin(operationRead(kv, caller, operation, this.#limits), now, instead);
  }
}

function isCatchUp(request: KeyRead): boolean {
  return request.kind === 'read' && isCatchUpQuery(request.query);
}

/** A forwarded read has no deadline here, because the node that forwarded it enforces the timeout. */
function localDeadline({ caller, deadline }: OpenRequest): MonotonicMs {
  return caller.kind === 'peer' ? Number.POSITIVE_INFINITY : deadline;
}
