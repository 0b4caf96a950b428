/**
 * Proposes key-value writes on the leader. The writes from one turn are combined into one log entry, and each gets its
 * response when that entry is applied on this node. A request is either committed, rejected before it was appended, or
 * has an unknown outcome (raft.md 6.3; I-22). Writes with large results wait until earlier ones are applied, so that
 * the results of a single turn stay within the limits.
 */
import { Histogram } from '../../../base/histogram.ts';
import { InFlightMap } from '../../../base/in-flight-map.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Steps, Work } from '../../../base/steps.ts';
import type { LogIndex, RequestId, Term } from '../../../model/ids.ts';
import type { KvReply, LeaseId } from '../../../model/kv/kv.ts';
import type { Entry } from '../../../model/cluster/log.ts';
import { encodeKvCommand } from '../../../wire/command/command.ts';
import { decodeKvItem, encodeKvItem, isLeaseItem, isPlainPut } from '../../../wire/kv/batch.ts';
import { KV_BATCH_ITEMS_MAX } from '../../../wire/kv/limits.ts';
import { isEtcdApiRequest } from '../../../wire/kv/request.ts';
import { ResultLimits, SLICE_WORK, type WantedResults } from '../../kv/kv.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import { assessWrite } from './admission.ts';
import { refusalByAlarm } from './alarm-checks.ts';
import { UNLIMITED_HISTORY } from './history.ts';
import { Pace } from './pace.ts';
import { type OpenRequest, type PendingRequests, refused } from './pending-requests.ts';
import { beyondQuota } from './quota.ts';
import { StoreSpace, type StoreSpaceContext } from './store-space.ts';
import { type LogContents, WriteOrder } from './write-order.ts';
import { responseFrom, type StoreResponse } from '../../../model/kv/store-request.ts';

/** The maximum total size of the requests in one entry, unless a single request is larger. */
const BATCH_BYTES = 512 * 1024;

interface Batch {
  readonly term: Term;
  readonly proposedAt: MonotonicMs;
  readonly requests: readonly OpenRequest[];
  /** The estimated cost of the requests, as a fraction of the limits. */
  readonly share: number;
  /** The leases that the requests revoke, which are decoded on first use. */
  revoked?: ReadonlySet<LeaseId>;
}

export type KvProposalsContext = Pick<BaseContext, 'config' | 'nextRequestId' | 'wallMs'> &
  StoreSpaceContext & {
    readonly ownMember: {
      readonly replica: Pick<Replica, 'backlog' | 'raft' | 'state' | 'step'>;
    };
  };

export class KvProposals {
  readonly #context: KvProposalsContext;
  readonly #pending: PendingRequests;
  readonly #pace: Pace = new Pace();
  readonly #order: WriteOrder;
  readonly limits: ResultLimits;
  readonly space: StoreSpace;
  #queued: OpenRequest[] = [];
  /**
   * The estimated cost of the first queued request, as a fraction of the limits, if it has to wait for earlier
   * requests. Otherwise it is 0.
   */
  #waitingShare = 0;
  /** The queued request whose cost takes several turns to estimate. */
  #assessing: { readonly open: OpenRequest; readonly steps: Steps<StoreResponse | number> } | undefined;
  readonly #work: Work = { left: 0 };
  #hasStoreRequests = false;
  /** The batches that were proposed but not yet applied, by log index. */
  readonly #proposed: InFlightMap<LogIndex, Batch> = new InFlightMap();
  readonly #indexOf: Map<RequestId, LogIndex> = new Map();
  /** Set while a proposal is being passed to Raft, which may reject it during that call. */
  #proposing: { readonly requestId: RequestId; readonly requests: readonly OpenRequest[] } | undefined;
  /** The latest run of consecutive entries from this component. `after` is the index before its first entry. */
  readonly #run = { term: 0, after: 0, last: 0 };
  readonly commitSeconds: Histogram = new Histogram([0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.25, 1, 2.5, 10]);
  batches = 0;
  items = 0;

  constructor(context: KvProposalsContext, pending: PendingRequests) {
    this.#context = context;
    this.#pending = pending;
    this.limits = new ResultLimits(context.config.resultKeysMax);
    this.space = new StoreSpace(context, pending, (request) => this.add(request));
    const log: LogContents = {
      isApplied: (write) => context.ownMember.replica.state.kv.hasReply(write),
      proposed: () =>
        [...this.#proposed.values()]
          .filter(({ term }) => term === context.ownMember.replica.raft?.term)
          .map(({ requests }) => requests),
    };
    this.#order = new WriteOrder(log, pending);
  }

  /** Returns the time at which {@link flush} should be called. */
  nextDeadline(): MonotonicMs {
    const mustWait = this.#waitingShare > 0 && !fitsWithinLimits(this.#proposedShare(), this.#waitingShare);
    const { isFull } = this.#context.ownMember.replica.backlog;
    return this.#queued.length === 0 || mustWait || isFull
      ? Number.POSITIVE_INFINITY
      : this.#pace.next(this.#proposed.size);
  }

  /**
   * Returns which results to build for an entry. Results are needed only for entries that this node has proposed since
   * it last started.
   */
  wantedResults({ index, term }: Entry): WantedResults {
    return this.#proposed.get(index)?.term === term ? this.limits : 'none';
  }

  /** Returns true if a revocation of the lease has been proposed, but not applied on this node yet. */
  isRevoking(id: LeaseId): boolean {
    for (const batch of this.#proposed.values()) {
      batch.revoked ??= new Set(batch.requests.flatMap(revokedBy));
      if (batch.revoked.has(id)) return true;
    }
    return false;
  }

  /** Whether the leader's log has unapplied entries that are not key-value writes. */
  get hasOtherUnapplied(): boolean {
    const { raft, state } = this.#context.ownMember.replica;
    const { term, after, last } = this.#run;
    if (raft?.lastIndex === state.appliedIndex) return false;
    return raft?.term !== term || raft.lastIndex !== last || state.appliedIndex < after;
  }

  /** Returns the unapplied requests that were proposed at a matching time, and those that wait for a proposal. */
  unapplied(matches: (proposedAt: MonotonicMs) => boolean = () => true): OpenRequest[] {
    const batches = [...this.#proposed.values()].filter(({ proposedAt }) => matches(proposedAt));
    return [...batches.flatMap(({ requests }) => requests), ...this.#order.deferred];
  }

  add(request: OpenRequest): void {
    this.#queued.push(request);
    this.#hasStoreRequests ||= isEtcdApiRequest(request.request);
  }

  /** Proposes the queued requests at the end of a turn. */
  flush(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.nextDeadline()) return;
    this.space.tick(now, effects);
    this.#pace.onSent(now);
    if (this.#hasStoreRequests || this.#context.ownMember.replica.state.kv.needsFullQuota) this.#beginHistory(now);
    const { admitted, shares } = this.#admit();
    const gathered = this.#withinQuota(admitted);
    for (let from = 0; from < gathered.length;) {
      const to = endOfBatch(gathered, from);
      const requests = this.#order.admit(from === 0 && to === gathered.length ? gathered : gathered.slice(from, to));
      const share = shares.size === 0 ? 0 : requests.reduce((sum, request) => sum + (shares.get(request) ?? 0), 0);
      if (requests.length > 0) this.#propose({ requests, share }, now, effects);
      from = to;
    }
    // Raft may have rejected the writes that others are waiting for.
    if (this.#proposed.size === 0) this.#resumeDeferred();
  }

  #resumeDeferred(): void {
    const deferred = this.#order.takeDeferred();
    if (deferred.length === 0) return;
    this.#queued = [...deferred, ...this.#queued];
    this.#waitingShare = 0;
  }

  /** Dequeues, in order, the requests that can be proposed now, and rejects those that exceed the limits. */
  #admit(): { readonly admitted: OpenRequest[]; readonly shares: ReadonlyMap<OpenRequest, number> } {
    this.#work.left = this.#context.config.sliceWork ?? SLICE_WORK / 2;
    if (this.#assessing !== undefined && !this.#queued.includes(this.#assessing.open)) {
      this.#assessing.steps.return(0);
      this.#assessing = undefined;
    }
    const admitted: OpenRequest[] = [];
    const shares = new Map<OpenRequest, number>();
    let total = this.#proposedShare();
    let taken = 0;
    this.#waitingShare = 0;
    for (const open of this.#queued) {
      const share = this.#assess(open);
      if (share === undefined) break;
      const { alarms } = this.#context.ownMember.replica.state.kv;
      const refusal = typeof share === 'number' ? refusalByAlarm(alarms, open) : undefined;
      if (typeof share !== 'number') this.#pending.respond(open.caller, share);
      else if (refusal !== undefined) this.#pending.respond(open.caller, refusal);
      else if (fitsWithinLimits(total, share)) {
        admitted.push(open);
        if (share > 0) shares.set(open, share);
        total += share;
      } else {
        this.#waitingShare = share;
        break;
      }
      taken += 1;
    }
    this.#queued = this.#queued.slice(taken);
    this.#hasStoreRequests = this.#queued.some(({ request }) => isEtcdApiRequest(request));
    return { admitted, shares };
  }

  /** Returns the result of {@link assessWrite}, or undefined if it must continue in the next turn. */
  #assess(open: OpenRequest): StoreResponse | number | undefined {
    const { request } = open;
    if (request.kind !== 'item' || isPlainPut(request.item)) return 0;
    const { kv } = this.#context.ownMember.replica.state;
    const started = this.#assessing?.open === open ? this.#assessing.steps : undefined;
    const steps = started ?? assessWrite(kv, request.item, this.limits, this.#work);
    const step = steps.next();
    if (started === undefined && step.done === true) return step.value;
    if (started === undefined) this.#assessing?.steps.return(0);
    this.#assessing = step.done === true ? undefined : { open, steps };
    return step.done === true ? step.value : undefined;
  }

  #proposedShare(): number {
    let sum = 0;
    for (const { share } of this.#proposed.values()) sum += share;
    return sum;
  }

  #withinQuota(requests: OpenRequest[]): OpenRequest[] {
    const { quotaBytes, chargedHistoryBytes: historyBytes } = this.space;
    const { kv } = this.#context.ownMember.replica.state;
    const refusals = beyondQuota(kv, requests, { quotaBytes, historyBytes, unapplied: this.#proposed.values() });
    if (refusals.length === 0) return requests;
    const rejected = new Set(refusals);
    return requests.flatMap((open) => (rejected.has(open) ? (this.space.reject(open) ?? []) : open));
  }

  /** Returns true if the reply belongs to one of this component's proposals. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs): boolean {
    const proposing = this.#proposing?.requestId === requestId ? this.#proposing.requests : undefined;
    if (proposing !== undefined) {
      this.#proposing = undefined;
      if (outcome.kind === 'refused') this.#onRefused(proposing, outcome, now);
      return true;
    }
    const index = this.#indexOf.get(requestId);
    if (index === undefined) return false;
    this.#indexOf.delete(requestId);
    // A committed entry gets its response when it is applied, in this step or a later one.
    if (outcome.kind !== 'committed')
      this.#giveUp(index, outcome.kind === 'unknown' ? outcome.reason : 'leadership was lost');
    return true;
  }

  /** Responds to the entry's requests, and returns those that were executed. */
  onApplied({ index, term }: Entry, replies: readonly KvReply[], now: MonotonicMs): readonly OpenRequest[] {
    const batch = this.#proposed.get(index);
    if (batch === undefined) return [];
    this.commitSeconds.observe((now - batch.proposedAt) / 1_000);
    this.#proposed.delete(index);
    this.#resumeDeferred();
    for (const [at, { caller, rejects }] of batch.requests.entries()) {
      const reply = replies[at];
      const isOurs = batch.term === term && reply !== undefined;
      if (!isOurs) this.#pending.respond(caller, unknown("another leader has replaced this request's log entry"));
      else if (rejects !== undefined && reply.kind === 'refused' && reply.code === 'INVALID')
        this.#pending.respond(caller, rejects.response);
      else this.#pending.respond(caller, responseFrom(reply));
    }
    return batch.term === term ? batch.requests : [];
  }

  /**
   * Called when a snapshot has replaced the state up to and including `index`. The snapshot reflects the effects of
   * those entries, but does not contain their replies.
   */
  onSnapshot(index: LogIndex): void {
    for (const [at] of this.#proposed.entries())
      if (at <= index) this.#giveUp(at, "a snapshot has replaced this request's log entry");
  }

  /** Fails all requests when this node leaves the cluster. */
  end(reason: string): void {
    this.#resumeDeferred();
    for (const { caller } of this.#queued.splice(0)) this.#pending.respond(caller, refused('NOT_A_MEMBER', reason));
    for (const [index] of this.#proposed.entries()) this.#giveUp(index, reason);
    this.#indexOf.clear();
  }

  /** The first request from an etcd client turns on history retention, as does a store that needs its full quota. */
  #beginHistory(now: MonotonicMs): void {
    if (this.#context.ownMember.replica.state.kv.keepsHistory) return;
    this.#pending.open += 1;
    const item = encodeKvItem({ kind: 'keepHistory', limits: UNLIMITED_HISTORY });
    this.#queued.unshift({ caller: { kind: 'nobody' }, request: { kind: 'item', item }, hops: 0, deadline: now });
  }

  #propose({ requests, share }: Pick<Batch, 'requests' | 'share'>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const items = requests.map(({ request }) => (request as Extract<typeof request, { kind: 'item' }>).item);
    const requestId = this.#context.nextRequestId();
    this.#proposing = { requestId, requests };
    const command = encodeKvCommand(Math.max(0, Math.floor(this.#context.wallMs(now))), items);
    replica.step({ kind: 'propose', requestId, items: [command] }, now, effects);
    if (this.#proposing?.requestId !== requestId) return;
    this.#proposing = undefined;
    const { raft } = replica;
    if (raft === undefined) {
      for (const request of requests) this.#pending.retry(request.rejects?.original ?? request, now);
      return;
    }
    if (this.#run.term !== raft.term || this.#run.last !== raft.lastIndex - 1) this.#run.after = raft.lastIndex - 1;
    this.#run.term = raft.term;
    this.#run.last = raft.lastIndex;
    this.batches += 1;
    this.items += requests.length;
    this.#proposed.set(raft.lastIndex, { term: raft.term, proposedAt: now, requests, share });
    this.#indexOf.set(requestId, raft.lastIndex);
  }

  #onRefused(
    requests: readonly OpenRequest[],
    { code, reason }: Extract<RaftOutcome, { kind: 'refused' }>,
    now: MonotonicMs,
  ): void {
    for (const request of requests) {
      if (code === 'BUSY' || code === 'TOO_LARGE' || code === 'STORAGE_FULL')
        this.#pending.respond(request.caller, refused(code, reason));
      else if (code === 'STOPPED') this.#pending.respond(request.caller, refused('STOPPED', reason));
      else this.#pending.retry(request.rejects?.original ?? request, now);
    }
  }

  #giveUp(index: LogIndex, reason: string): void {
    const batch = this.#proposed.get(index);
    this.#proposed.delete(index);
    this.#resumeDeferred();
    for (const { caller } of batch?.requests ?? []) this.#pending.respond(caller, unknown(reason));
  }
}

function revokedBy({ request }: OpenRequest): LeaseId[] {
  const item = request.kind === 'item' && isLeaseItem(request.item) ? decodeKvItem(request.item) : undefined;
  return item?.kind === 'revokeLease' ? [item.id] : [];
}

function fitsWithinLimits(total: number, share: number): boolean {
  return total === 0 || share === 0 || total + share <= 1;
}

function unknown(reason: string): { readonly kind: 'unknown'; readonly reason: string } {
  return { kind: 'unknown', reason };
}

function endOfBatch(requests: readonly OpenRequest[], from: number): number {
  let bytes = 0;
  let at = from;
  for (; at < requests.length && at - from < KV_BATCH_ITEMS_MAX; at++) {
    const { request } = requests[at] as OpenRequest;
    bytes += request.kind === 'item' ? request.item.length : 0;
    if (at > from && bytes > BATCH_BYTES) break;
  }
  return at;
}
