/**
 * The holder's side of the shard lease. It sends renewals, receives grants, and determines how long this process may
 * serve. The holder must never consider its lease valid for too long, so it measures the lease from when the renewal
 * was sent, and shortens it whenever the wall clock jumps forward (docs/internals/ownership.md sections 1 and 3).
 */
import { assert } from '../../../base/assert.ts';
import { type Random, randomBetween } from '../../../base/random.ts';
import type { LogIndex, NodeId, Term } from '../../../model/ids.ts';
import type { LeaseGrant, LeaseRefusal, LeaseRenew } from '../../../wire/sharding/lease.ts';
import { ClockRates } from './clock-rates.ts';
import { LEASE_MARGIN_MS, RENEWAL_LATEST, type ShardingConfig } from '../config.ts';
import type { ShardingEffect } from '../messages.ts';
import type { LockHolder, OwnershipRules } from '../rules.ts';

/**
 * The maximum number of outstanding renewals. This many renewals span more than one lease, so a response to an older
 * one could not extend the lease anyway (O-2).
 */
export const OPEN_REQUESTS_MAX = 32;
/**
 * Each interval is chosen at random between this fraction of the setting and its full value, so that many holders do
 * not renew at the same instant.
 */
const INTERVAL_LOW = 0.9;
/**
 * A renewal is not piggybacked on a response if less than this fraction of the interval has passed since the last one.
 */
const PIGGYBACK_MIN_FRACTION = 0.4;

const NEVER = Number.NEGATIVE_INFINITY;

/** The information that a renewal reports to the leader. */
export interface HolderReport {
  readonly appliedIndex: LogIndex;
  readonly releasedVersion: LogIndex;
  readonly isReleasing?: boolean;
  readonly wantsShards: boolean;
  readonly incidents?: number;
}

export class HolderLease {
  readonly #config: ShardingConfig;
  readonly #self: LockHolder;
  readonly #rules: OwnershipRules;
  readonly #random: Random;
  /**
   * The send time of each outstanding renewal, keyed by sequence number, oldest first. Clock jumps shift these times
   * back, like the lease itself.
   */
  readonly #open: Map<number, number> = new Map();
  readonly #rates: ClockRates = new ClockRates();
  #seq = 0;
  #grantUntil = NEVER;
  #leaderUntil = NEVER;
  #basis: 'onGrant' | 'onLeaderLease' = 'onGrant';
  #isSuspended = false;
  #isStopped = false;
  #leader: NodeId | undefined;
  #term: Term = 0 as Term;
  #renewAt: number = Number.POSITIVE_INFINITY;
  #renewedAt = NEVER;
  /** The interval that overrides the configured one, if any. */
  #intervalMs: number | undefined;
  /** The time at which this node last responded to a frame from the leader. */
  #leaderHeardAt = NEVER;
  #responded: { readonly term: Term; readonly seq: number } = { term: 0 as Term, seq: 0 };
  #respondedAt = NEVER;

  constructor(config: ShardingConfig, self: LockHolder, random: Random, rules: OwnershipRules) {
    this.#config = config;
    this.#self = self;
    this.#random = random;
    this.#rules = rules;
  }

  /** The time at which the lease expires, or -Infinity if there is no lease (O-2). */
  get until(): number {
    if (this.#isStopped || this.#isSuspended) return NEVER;
    if (this.#basis === 'onGrant') return this.#grantUntil;
    // A ready leader does not hold a grant (O-3), so this evaluates to its leader lease.
    return Math.max(this.#leaderUntil, this.#grantUntil);
  }

  /** The time at which the next renewal is due, or Infinity unless another node is known to be the leader. */
  get renewAt(): number {
    return this.#renewAt;
  }

  /** The time of the last response, or -Infinity if there has been none. */
  get respondedAt(): number {
    return this.#respondedAt;
  }

  get respondedSeq(): number {
    return this.#responded.seq;
  }

  get lastSeq(): number {
    return this.#seq;
  }

  /** Sets the known leader, if there is one. A new leader is sent a renewal immediately (O-8). */
  onLeaderKnown(leader: NodeId | undefined, term: Term, now: number): void {
    const isNew = leader !== this.#leader;
    this.#term = term;
    this.#leader = leader;
    if (this.#isStopped || leader === undefined || leader === this.#self.node) this.#renewAt = Number.POSITIVE_INFINITY;
    else if (isNew || this.#renewAt === Number.POSITIVE_INFINITY) this.#renewAt = now;
  }

  /** Makes the next renewal due immediately (O-8), if a leader is known. */
  renewNow(now: number): void {
    if (this.#renewAt !== Number.POSITIVE_INFINITY) this.#renewAt = Math.min(this.#renewAt, now);
  }

  /** Overrides the renewal interval. A renewal that was scheduled with the previous override is sent immediately. */
  overrideInterval(intervalMs: number | undefined, now: number): void {
    if (this.#intervalMs !== undefined) this.renewNow(now);
    this.#intervalMs = intervalMs;
  }

  /**
   * Called when this node responds to a frame from the leader. Returns true if the renewal should be sent with the
   * response, because the next frame is expected to arrive too late. Otherwise, the renewal timer is extended slightly
   * to wait for the next frame.
   */
  onLeaderHeard(now: number): boolean {
    const gapMs = now - this.#leaderHeardAt;
    this.#leaderHeardAt = now;
    if (this.#renewAt === Number.POSITIVE_INFINITY || this.#renewedAt === NEVER) return false;
    const { renewIntervalMs } = this.#config;
    const latest = this.#renewedAt + RENEWAL_LATEST * renewIntervalMs;
    if (now + gapMs <= latest) this.#renewAt = latest;
    else if (now - this.#renewedAt >= PIGGYBACK_MIN_FRACTION * renewIntervalMs) this.#renewAt = now;
    return this.#renewAt <= now;
  }

  /** Returns the next renewal, which must be sent in this step, because any resulting lease is measured from now. */
  renew(report: HolderReport, now: number): LeaseRenew {
    this.#seq += 1;
    this.#renewedAt = now;
    this.#open.set(this.#seq, now);
    if (this.#open.size > OPEN_REQUESTS_MAX) {
      for (const oldest of this.#open.keys()) {
        this.#open.delete(oldest);
        break;
      }
    }
    const share = this.#leaderHeardAt === now ? RENEWAL_LATEST : randomBetween(this.#random, INTERVAL_LOW, 1);
    this.#renewAt = now + share * (this.#intervalMs ?? this.#config.renewIntervalMs);
    // The previous process's exit is reported to each leader until that leader responds (O-13).
    const { exitedBoot } = this.#self;
    const reportsExit = exitedBoot !== undefined && this.#responded.term < this.#term;
    return {
      kind: 'renew',
      node: this.#self.node,
      boot: this.#self.boot,
      seq: this.#seq,
      ...report,
      respondedTerm: this.#responded.term,
      ...(reportsExit ? { respondedSeq: 0, exitedBoot } : { respondedSeq: this.#responded.seq }),
    };
  }

  /** Handles a grant (O-2). It has no effect unless it responds to an outstanding request from this process. */
  onGrant(grant: LeaseGrant, now: number, effects: ShardingEffect[]): void {
    if (grant.boot !== this.#self.boot || this.#isStopped) return;
    this.#onResponse(grant, now);
    const sentAt = this.#open.get(grant.seq);
    if (sentAt === undefined) return;
    const bounds = { term: grant.term, sentAt, receivedAt: now, leaderNow: grant.leaderNow };
    if (this.#rates.onGrant(bounds, this.#config.clockDrift))
      effects.push({ kind: 'notify', event: { kind: 'clocksApart', isApart: this.#rates.isApart } });
    for (const seq of this.#open.keys()) {
      if (seq <= grant.seq) this.#open.delete(seq);
    }
    // The leader's clock may run faster than this node's, so it could consider a grant expired before this node does.
    if (this.#rates.isApart) return;
    const from = this.#rules.grantCountsFrom({ sentAt, receivedAt: now });
    const leaseMs = this.#rules.grantDuration({ stated: grant.leaseMs, initial: this.#config.initialLeaseMs });
    this.#grantUntil = Math.max(this.#grantUntil, from + leaseMs - LEASE_MARGIN_MS);
  }

  /** Discards the grant, because it was measured with this node's own lease option instead of the cluster's lease. */
  discardGrant(now: number): void {
    this.#grantUntil = NEVER;
    this.renewNow(now);
  }

  onRefusal(refusal: LeaseRefusal, now: number): void {
    if (refusal.boot === this.#self.boot && !this.#isStopped) this.#onResponse(refusal, now);
  }

  /**
   * Handles a leadership change. A leader discards its grant as soon as it becomes ready (O-3), and its leader lease
   * expires as soon as it steps down (O-4).
   */
  onLeadership(role: { readonly isLeader: boolean; readonly isReady: boolean }, now: number): void {
    if (role.isLeader) this.#renewAt = Number.POSITIVE_INFINITY;
    else this.onLeaderKnown(this.#leader, this.#term, now);
    if (role.isLeader && role.isReady) {
      if (this.#basis === 'onLeaderLease') return;
      this.#basis = 'onLeaderLease';
      if (!this.#rules.keepsAtReadiness('openRequests')) this.#open.clear();
      if (!this.#rules.keepsAtReadiness('grant')) this.#grantUntil = NEVER;
      return;
    }
    if (this.#basis === 'onLeaderLease') this.#leaderUntil = NEVER;
    this.#basis = 'onGrant';
  }

  onLeaderLease(until: number): void {
    this.#leaderUntil = until;
  }

  /**
   * Suspends or resumes the lease. The process does not hold a lease while it is suspended, but a grant that has not
   * expired becomes valid again afterward.
   */
  onSuspended(active: boolean): void {
    this.#isSuspended = active;
  }

  /**
   * Shortens the leases and backdates the outstanding renewals, because the wall clock has jumped ahead of the
   * monotonic clock. This happens after a virtual machine was suspended.
   */
  onJump(byMs: number): void {
    if (!(byMs > 0)) return;
    this.#rates.forget();
    this.#grantUntil -= byMs;
    this.#leaderUntil -= byMs;
    for (const [seq, sentAt] of this.#open) this.#open.set(seq, sentAt - byMs);
  }

  /** Discards what was granted to the previous boot ID, and reports its exit with the next renewal (O-34). */
  onNewBoot(now: number): void {
    this.#open.clear();
    this.#responded = { term: 0 as Term, seq: 0 };
    this.discardGrant(now);
  }

  /** Gives up the lease and stops renewing it. Late grants are ignored, because there are no outstanding renewals. */
  stop(): void {
    this.#isStopped = true;
    this.#renewAt = Number.POSITIVE_INFINITY;
    this.#open.clear();
    this.#grantUntil = NEVER;
  }

  check(): void {
    assert(this.#open.size <= OPEN_REQUESTS_MAX, 'O-2: the number of open lease requests must not exceed its limit');
    if (this.#basis === 'onGrant') return;
    assert(
      (this.#open.size === 0 || this.#rules.keepsAtReadiness('openRequests')) &&
        (this.#grantUntil === NEVER || this.#rules.keepsAtReadiness('grant')),
      'SO-6: a ready leader must have no grant and no open lease request',
    );
  }

  /**
   * Records the latest response. The first response in a term is followed immediately by a renewal, so that a
   * process that was refused a lease does not wait a whole interval.
   */
  #onResponse(response: LeaseGrant | LeaseRefusal, now: number): void {
    if (response.seq > this.#seq || response.term < this.#responded.term) return;
    const isFirst = response.term > this.#responded.term;
    if (!isFirst && response.seq <= this.#responded.seq) return;
    this.#responded = { term: response.term, seq: response.seq };
    this.#respondedAt = now;
    if (isFirst) this.renewNow(now);
  }
}
