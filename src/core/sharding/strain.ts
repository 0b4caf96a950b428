/**
 * Collects the evidence that the cluster's timing is too fast for its hosts or its network (ownership.md section
 * 12). An *incident* is a lease or a leadership that was lost by a process that was running all along. A process that
 * crashed never renews again under the same boot ID, so crashes and restarts are not incidents.
 */
import type { LogIndex, NodeId, Term } from '../../model/ids.ts';
import { INCIDENTS_MAX, type LeaseRenew } from '../../wire/sharding/lease.ts';
import type { ShardingConfig } from './config.ts';
import type { Holder } from './holders.ts';

/** Incidents form a series as long as each follows the previous one within this time. */
const SERIES_GAP_MS = 60_000;
/** Losses this close together have the same cause, such as one stall or one partition, and count as one incident. */
const SAME_INCIDENT_MS = 2_000;

const NEVER = Number.NEGATIVE_INFINITY;

export class Strain {
  readonly #config: ShardingConfig;
  readonly #self: NodeId;
  #count = 0;
  #lastAt = NEVER;
  #changedAfter = NEVER;
  /** Set after this node has lost the leadership, until the next leader has been notified. */
  #deposed: { readonly incidents: number; readonly at: number } | undefined;
  /** On a new leader, the series that its predecessor reported, and the voters that ran before the election. */
  #election: { readonly term: Term; readonly survivors: Set<NodeId>; incidents: number } | undefined;
  /** For each holder that was left out, its last grant before that, so that repeated refusals count once. */
  readonly #leftOutAfter: WeakMap<Holder, number> = new WeakMap();
  #leaderUntil = NEVER;
  #isShortened = false;
  #longestSilenceMs = 0;
  #extendedAt = NEVER;
  #longestRoundMs = 0;
  #mostLeaseLeftMs = NEVER;

  constructor(config: ShardingConfig, self: NodeId) {
    this.#config = config;
    this.#self = self;
  }

  /** Returns the length of the current series of incidents. */
  incidents(now: number): number {
    return now - this.#lastAt <= SERIES_GAP_MS ? this.#count : 0;
  }

  /** Returns the number that this node reports in its renewals, which is 0 unless it has just been deposed. */
  reported(now: number): number {
    const deposed = this.#deposed;
    return deposed !== undefined && now - deposed.at <= SERIES_GAP_MS ? deposed.incidents : 0;
  }

  /**
   * Returns the longest interval between two renewals of a holder, and between two extensions of the leader lease,
   * since the last call. `leaseLeftMs` is the most that was left of the leader lease after an extension.
   */
  takeLongestGaps(): Readonly<Record<'renewalMs' | 'roundMs' | 'leaseLeftMs', number>> {
    const gaps = {
      renewalMs: this.#longestSilenceMs,
      roundMs: this.#longestRoundMs,
      leaseLeftMs: this.#mostLeaseLeftMs,
    };
    this.#mostLeaseLeftMs = NEVER;
    this.#longestSilenceMs = 0;
    this.#longestRoundMs = 0;
    return gaps;
  }

  /** Discards the evidence, because it concerns the previous timing. `after` is the applied index before the change. */
  onTimingChanged(after: LogIndex): void {
    this.#changedAfter = after;
    this.#count = 0;
    this.#deposed = undefined;
    if (this.#election !== undefined) this.#election.incidents = 0;
  }

  /** Called when this node has lost the leadership without giving it up. */
  onDeposed(now: number): void {
    this.#deposed = { incidents: Math.min(INCIDENTS_MAX, this.incidents(now) + 1), at: now };
  }

  /** Called when a leader has responded to this node, and so has received its report. */
  onAnswered(): void {
    this.#deposed = undefined;
  }

  /** `hadLeader` is true if this process knew a leader before the election. */
  onElected(term: Term, hadLeader: boolean, now: number): void {
    const incidents = this.reported(now);
    this.#election = { term, incidents, survivors: new Set(hadLeader || incidents > 0 ? [this.#self] : []) };
    this.#deposed = undefined;
    this.#leaderUntil = NEVER;
  }

  /** A leader lease that ends because of a clock jump is not an incident. */
  onClockJumped(): void {
    this.#leaderUntil = NEVER;
    this.#isShortened = true;
  }

  /** `until` is -Infinity if the lease was ended deliberately, which is not an incident. */
  onLeaderLease(until: number, now: number): void {
    if (this.#leaderUntil !== NEVER && until > this.#leaderUntil) {
      this.#longestRoundMs = Math.max(this.#longestRoundMs, now - this.#extendedAt);
      this.#mostLeaseLeftMs = Math.max(this.#mostLeaseLeftMs, until - now);
      if (now > this.#leaderUntil) this.#onIncident(now);
    }
    if (until > this.#leaderUntil) this.#extendedAt = now;
    // The first value after a clock jump is the shortened lease, which may already have expired.
    this.#leaderUntil = this.#isShortened ? NEVER : until;
    this.#isShortened = false;
  }

  /**
   * Called on the leader before it records a renewal. `holder` is the accepted process with the sender's node ID, if
   * there is one.
   */
  onRenewal(renew: LeaseRenew, holder: Holder | undefined, voters: ReadonlySet<NodeId>, now: number): void {
    const election = this.#election;
    if (election === undefined) return;
    if (holder !== undefined) {
      if (renew.boot !== holder.boot || renew.seq <= holder.seq) return;
      this.#longestSilenceMs = Math.max(this.#longestSilenceMs, now - holder.heardAt);
      if (now - holder.heardAt > this.#config.leaseMs) this.#onIncident(now);
    } else if (renew.answeredTerm === election.term) {
      // This leader has responded to the process before, and has forgotten it because its lease expired.
      this.#onIncident(now);
    } else if (voters.has(renew.node) && (renew.answeredTerm > 0 || renew.incidents !== undefined)) {
      election.survivors.add(renew.node);
      // A node that has not applied the last change reports incidents that have already led to that change.
      if (renew.appliedIndex > this.#changedAfter)
        election.incidents = Math.max(election.incidents, renew.incidents ?? 0);
      // If a majority of the voters has restarted, the previous leader lost its quorum because of those restarts.
      if (election.incidents === 0 || 2 * election.survivors.size <= voters.size) return;
      this.#count = Math.max(this.incidents(now), election.incidents);
      this.#lastAt = now;
      election.incidents = 0;
    }
  }

  /** Called whenever a holder is refused a lease because its acknowledgement was overdue (O-12). */
  onLeftOut(holder: Holder, now: number): void {
    const grantedAt = holder.grantedAt ?? NEVER;
    if (this.#leftOutAfter.get(holder) !== grantedAt) this.#onIncident(now);
    this.#leftOutAfter.set(holder, grantedAt);
  }

  #onIncident(now: number): void {
    if (now - this.#lastAt < SAME_INCIDENT_MS) return;
    this.#count = this.incidents(now) + 1;
    this.#lastAt = now;
  }
}
