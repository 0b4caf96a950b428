/**
 * Tracks the remaining time of leases, on the leader only. When a lease has not been renewed for its whole TTL, the
 * leader expires it through a log entry.
 *
 * A lease never expires early. Time during which this process was not running does not count, because the holder may
 * have tried and failed to renew the lease. A new leader gives each lease the remaining time recorded at its last
 * checkpoint (which is more than actually remains), plus the duration of an election. Leases that are not being renewed
 * are checkpointed once a minute. When such a lease is renewed, its full TTL is checkpointed before the holder gets the
 * response.
 *
 * Leases that are due together are revoked one batch at a time, as fast as the batches are applied. Each batch takes
 * from both ends of the queue, so a lease that becomes due later does not wait for all the others.
 */
import { DeadlineHeap } from '../../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Term } from '../../../model/ids.ts';
import type { LeaseResult } from '../../../model/kv/item-list.ts';
import type { Lease, LeaseId } from '../../../model/kv/kv.ts';
import { decodeKvItem, encodeKvItem, isLeaseItem, type LeaseCheckpoint } from '../../../wire/kv/batch.ts';
import { LEASE_CHECKPOINTS_MAX } from '../../../wire/kv/limits.ts';
import type { ForwardedKvRequest, LeaderLeaseRequest } from '../../../wire/kv/request.ts';
import type { BaseContext } from '../base-context.ts';
import type { Replica } from '../replica/replica.ts';
import type { KvProposals } from './kv-proposals.ts';
import type { OpenRequest, PendingRequests } from './pending-requests.ts';
import type { StoreResult } from '../../../model/kv/store-request.ts';

/** The maximum number of revocations in flight. They fit into one entry, and take a few milliseconds to apply. */
const EXPIRIES_MAX = 1_000;
/** The maximum number of leases that are checked or loaded in one turn. */
const CHECKS_PER_TURN = 2_000;
/** The interval between the first checks of two leases that a new leader has loaded. */
const STAGGER_MS = 100;
/** The interval at which this node reads the clock while there are leases. */
const CLOCK_READ_INTERVAL_MS = 500;
/**
 * The longest expected gap between two clock readings. Any excess is treated as time during which this process was not
 * running.
 */
const GAP_MS = 1_000;
/**
 * With authentication, a renewal needs permission for the lease's keys, which cannot be listed during a write. The time
 * by which a write exceeds this duration therefore does not count either.
 */
const BLOCKED_MS = 250;
const CHECKPOINT_MS = 60_000;
/** How long a renewal that arrived in time may wait for confirmation that this node is the leader. */
const CONFIRMATION_MS = 1_000;
/** The delay before a lease revocation is proposed again, in case the first proposal was rejected. */
const REVOKE_RETRY_MS = 2_000;
/**
 * etcd's minimum TTL is one and a half election timeouts, rounded up to whole seconds. With etcd's default settings,
 * that is 2 s, which is what clients expect.
 */
const TTL_ELECTION_TIMEOUTS_MIN = 1.5;
const TTL_SECONDS_MIN = 2;

interface HeldLease {
  readonly ttlMs: number;
  /** The expiry time on the lease clock, which does not advance while the process is not running. */
  endsAt: number;
  /** The remaining time at the last checkpoint. */
  writtenMs: number;
  /** The arrival time of a renewal that has not been confirmed yet. */
  requestedAt: number;
  isEnding: boolean;
}

export interface LeaseClockContext extends Pick<BaseContext, 'timing'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'backlog' | 'raft' | 'state' | 'yieldsTo'>;
  };
}

export class LeaseClock {
  readonly #context: LeaseClockContext;
  readonly #pending: PendingRequests;
  readonly #proposals: KvProposals;
  /** The term for which this node is tracking leases, or undefined while it is not the leader. */
  #term: Term | undefined;
  readonly #held: Map<LeaseId, HeldLease> = new Map();
  /** The time at which each lease is next checked, either to expire it or to checkpoint it. */
  readonly #checks: DeadlineHeap<LeaseId> = new DeadlineHeap();
  #seenAt: MonotonicMs = 0;
  #skippedMs = 0;
  /** The leases that a new leader has yet to load from the store. */
  #loading: Iterator<Lease> | undefined;
  /** The leases that have run out but are not being revoked yet, from position `#overdueFrom` onward, oldest first. */
  #overdue: LeaseId[] = [];
  #overdueFrom = 0;
  /** The number of revocations in flight, and the time after which they are presumed to have been rejected. */
  #expiring = 0;
  #expiringUntil = 0;

  constructor(context: LeaseClockContext, pending: PendingRequests, proposals: KvProposals) {
    this.#context = context;
    this.#pending = pending;
    this.#proposals = proposals;
  }

  nextDeadline(): MonotonicMs {
    const canExpire = this.#overdue.length > 0 && this.#expiring <= EXPIRIES_MAX / 2;
    if (this.#loading !== undefined || canExpire) return this.#seenAt + 1;
    if (this.#held.size === 0) return Number.POSITIVE_INFINITY;
    const next = this.#checks.next() + this.#skippedMs;
    return Math.min(next, this.#seenAt + CLOCK_READ_INTERVAL_MS);
  }

  /** Called at every deadline and heartbeat. */
  flush(now: MonotonicMs): void {
    const { raft, state, backlog, yieldsTo } = this.#context.ownMember.replica;
    const leads = raft?.isReady === true && state.appliedTerm === raft.term && yieldsTo === undefined;
    if (!leads || (this.#term !== raft.term && !backlog.hasReached(raft.term))) return this.#stop();
    if (this.#term !== raft.term) this.#start(raft.term);
    if (this.#loading === undefined && this.#held.size + this.#overdue.length === 0) return;
    const time = this.#time(now);
    this.#loadSome(time);
    this.#checkDueLeases(time, raft.term);
    if (this.#overdue.length > 0) this.#expireSome(time, raft.term);
  }

  /**
   * Returns true if the response to a request does not depend on the entries that the store has yet to apply. This lets
   * clients renew their leases during a large write.
   */
  canRespondEarly(request: ForwardedKvRequest): boolean {
    const isAboutTime = request.kind === 'renewLease' || (request.kind === 'readLease' && !request.withKeys);
    return isAboutTime && this.#held.has(request.id) && !this.#proposals.isRevoking(request.id);
  }

  /** Called when a request that this leader proposed has been applied. */
  onApplied(item: Uint8Array, now: MonotonicMs): void {
    if (this.#term === undefined || !isLeaseItem(item)) return;
    const applied = decodeKvItem(item);
    if (applied.kind === 'grantLease') {
      // A duplicate grant for the same ID is rejected, so the existing lease keeps its expiry time.
      if (this.#held.has(applied.id)) return;
      const ttlMs = applied.ttlSeconds * 1_000;
      this.#hold(applied.id, { ttlMs, leftMs: ttlMs, writtenMs: ttlMs }, this.#time(now));
    } else if (applied.kind === 'revokeLease') {
      this.#held.delete(applied.id);
      this.#checks.delete(applied.id);
      if (applied.term !== undefined) this.#expiring = Math.max(0, this.#expiring - 1);
    } else if (applied.kind === 'checkpointLeases') {
      for (const { id, remainingMs } of applied.leases) {
        const lease = this.#held.get(id);
        if (lease !== undefined) lease.writtenMs = remainingMs;
      }
    }
  }

  /** Records the arrival of a request, which then waits for confirmation that this node is the leader. */
  onRequestArrived(leaseRequest: LeaderLeaseRequest, now: MonotonicMs): void {
    const lease = leaseRequest.kind === 'renewLease' ? this.#held.get(leaseRequest.id) : undefined;
    if (lease !== undefined) lease.requestedAt = this.#time(now);
  }

  /** Responds to a request once it is confirmed that no other node was the leader when the request arrived. */
  respond(
    open: OpenRequest,
    leaseRequest: LeaderLeaseRequest,
    now: MonotonicMs,
    respondWithKeys: (lease: LeaseResult) => void,
  ): void {
    const { raft, state } = this.#context.ownMember.replica;
    if (this.#term === undefined || raft?.term !== this.#term || raft.role !== 'leader')
      return this.#pending.retry(open, now);
    if (leaseRequest.kind === 'listLeases') {
      this.#respond(open, { kind: 'leases', ids: state.kv.leaseIds() });
      return;
    }
    const { id } = leaseRequest;
    const stored = this.#loading === undefined ? undefined : state.kv.lease(id);
    if (stored !== undefined) this.#load(stored, this.#time(now));
    const lease = this.#held.get(id);
    if (lease === undefined) {
      this.#respond(open, { kind: 'lease', id, ttlSeconds: 0, remainingSeconds: -1, keys: [] });
      return;
    }
    const ttlSeconds = lease.ttlMs / 1_000;
    const time = this.#time(now);
    if (leaseRequest.kind === 'readLease') {
      const remainingSeconds = Math.min(ttlSeconds, Math.max(0, Math.floor((lease.endsAt - time) / 1_000)));
      const result: LeaseResult = { kind: 'lease', id, ttlSeconds, remainingSeconds, keys: [] };
      if (leaseRequest.withKeys) respondWithKeys(result);
      else this.#respond(open, result);
      return;
    }
    // The lease's revocation is already in the log, so the result is known only once that entry is applied.
    if (lease.isEnding) return this.#pending.retry(open, now);
    lease.endsAt = time + lease.ttlMs;
    const renewed = { kind: 'lease', id, ttlSeconds, remainingSeconds: ttlSeconds, keys: [] } as const;
    if (lease.writtenMs >= lease.ttlMs) {
      this.#respond(open, renewed);
      return;
    }
    const item = encodeKvItem({
      kind: 'checkpointLeases',
      term: this.#term,
      leases: [{ id, remainingMs: lease.ttlMs }],
    });
    this.#proposals.add({ ...open, caller: { ...open.caller, done: renewed }, request: { kind: 'item', item } });
  }

  /** The minimum TTL of a lease, in whole seconds. */
  get ttlMin(): number {
    return Math.max(TTL_SECONDS_MIN, Math.ceil((TTL_ELECTION_TIMEOUTS_MIN * this.#electionMs()) / 1_000));
  }

  #electionMs(): number {
    return this.#context.timing.electionMs;
  }

  #start(term: Term): void {
    this.#stop();
    this.#term = term;
    this.#loading = this.#context.ownMember.replica.state.kv.eachLease();
  }

  #loadSome(time: number): void {
    for (let count = 0; count < CHECKS_PER_TURN && this.#loading !== undefined; count++) {
      const next = this.#loading.next();
      if (next.done === true) this.#loading = undefined;
      else this.#load(next.value, time);
    }
  }

  #load({ id, ttlSeconds, remainingMs }: Lease, time: number): void {
    if (this.#held.has(id)) return;
    const times = { ttlMs: ttlSeconds * 1_000, leftMs: remainingMs + this.#electionMs(), writtenMs: remainingMs };
    // Stagger the first checks, which also staggers all later ones.
    this.#hold(id, times, time, (this.#held.size * STAGGER_MS) % CHECKPOINT_MS);
  }

  #stop(): void {
    if (this.#term === undefined) return;
    this.#term = undefined;
    this.#held.clear();
    this.#checks.clear();
    this.#loading = undefined;
    this.#overdue = [];
    this.#overdueFrom = 0;
    this.#expiring = 0;
  }

  #hold(
    id: LeaseId,
    { ttlMs, leftMs, writtenMs }: { readonly ttlMs: number; readonly leftMs: number; readonly writtenMs: number },
    time: number,
    firstCheckMs = CHECKPOINT_MS,
  ): void {
    const endsAt = time + leftMs;
    this.#held.set(id, { ttlMs, endsAt, writtenMs, requestedAt: Number.NEGATIVE_INFINITY, isEnding: false });
    this.#checks.set(id, Math.min(endsAt, time + firstCheckMs));
  }

  #time(now: MonotonicMs): number {
    const { backlog, state } = this.#context.ownMember.replica;
    const isBlocked = backlog.busyMs(now) > BLOCKED_MS && state.kv.auth.isEnabled;
    this.#skippedMs += Math.max(0, now - this.#seenAt - (isBlocked ? 0 : GAP_MS));
    this.#seenAt = now;
    return now - this.#skippedMs;
  }

  #checkDueLeases(time: number, term: Term): void {
    const checkpoints: LeaseCheckpoint[] = [];
    for (let count = 0; count < CHECKS_PER_TURN && checkpoints.length < LEASE_CHECKPOINTS_MAX; count++) {
      const id = this.#checks.popDue(time);
      if (id === undefined) break;
      const lease = this.#held.get(id);
      if (lease === undefined) continue;
      const leftMs = lease.endsAt - time;
      if (leftMs > 0) {
        if (lease.writtenMs - leftMs >= CHECKPOINT_MS) {
          lease.writtenMs = Math.ceil(leftMs);
          checkpoints.push({ id, remainingMs: lease.writtenMs });
        }
        this.#checks.set(id, time + Math.min(leftMs, CHECKPOINT_MS));
      } else this.#overdue.push(id);
    }
    if (checkpoints.length > 0) this.#propose(encodeKvItem({ kind: 'checkpointLeases', term, leases: checkpoints }));
  }

  #expireSome(time: number, term: Term): void {
    if (time >= this.#expiringUntil && !this.#context.ownMember.replica.backlog.isBusy) this.#expiring = 0;
    if (this.#expiring > EXPIRIES_MAX / 2) return;
    const overdue = this.#overdue;
    const count = Math.min(EXPIRIES_MAX - this.#expiring, overdue.length - this.#overdueFrom);
    const newest = overdue.splice(overdue.length - (count >> 1));
    const oldest = overdue.slice(this.#overdueFrom, this.#overdueFrom + count - newest.length);
    this.#overdueFrom += oldest.length;
    if (this.#overdueFrom * 2 >= overdue.length) {
      this.#overdue = overdue.slice(this.#overdueFrom);
      this.#overdueFrom = 0;
    }
    for (const id of [...oldest, ...newest]) this.#expire(id, time, term);
  }

  /** Proposes the revocation of a lease, unless it was revoked or renewed while it waited in the queue. */
  #expire(id: LeaseId, time: number, term: Term): void {
    const lease = this.#held.get(id);
    if (lease === undefined) return;
    if (lease.endsAt > time) this.#checks.set(id, Math.min(lease.endsAt, time + CHECKPOINT_MS));
    else if (time - lease.requestedAt < CONFIRMATION_MS) this.#checks.set(id, lease.requestedAt + CONFIRMATION_MS);
    else {
      lease.isEnding = true;
      this.#expiring += 1;
      this.#expiringUntil = time + REVOKE_RETRY_MS;
      this.#checks.set(id, this.#expiringUntil);
      this.#propose(encodeKvItem({ kind: 'revokeLease', id, term }));
    }
  }

  #propose(item: Uint8Array): void {
    this.#pending.open += 1;
    this.#proposals.add({
      caller: { kind: 'nobody' },
      request: { kind: 'item', item },
      hops: 0,
      deadline: this.#seenAt,
    });
  }

  #respond({ caller }: OpenRequest, result: StoreResult): void {
    const { revision } = this.#context.ownMember.replica.state.kv;
    this.#pending.respond(caller, { kind: 'done', revision, result });
  }
}
