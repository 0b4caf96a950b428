/**
 * Collects the evidence that the cluster's timing is too fast for its hosts or its network (ownership.md section
 * 12). An *incident* is a lease or a leadership that was lost by a process that was running all along. A process that
 * crashed never renews again under the same boot ID, so crashes and restarts are not incidents. Each
 * incident is attributed to the node that suffered it, because one bad node says little about the cluster.
 */
import type { LogIndex, NodeId, Term } from '../../../model/ids.ts';
import { INCIDENTS_MAX, type LeaseRenew } from '../../../wire/sharding/lease.ts';
import type { ShardingConfig } from '../config.ts';
import type { Holder } from './holders.ts';

/** Incidents form a series as long as each follows the previous one within this time. */
const SERIES_GAP_MS = 60_000;
/** Losses this close together have the same cause, such as one stall or one partition, and count as one incident. */
const SAME_INCIDENT_MS = 2_000;

/** A voter that is silent for this fraction of the lease would have lost the leader lease, had it been the leader. */
const VOTER_STALL_FRACTION = 1 / 6;

const NEVER = Number.NEGATIVE_INFINITY;

/** The evidence for adapting the timing. The gaps cover the time since it was last taken. */
export interface StrainEvidence {
  /** The length of the current series of incidents. */
  readonly incidents: number;
  /** The node that has suffered all of these incidents, if no other node has suffered any. */
  readonly onlyAffectedNode: NodeId | undefined;
  /** The longest interval between two renewals of a holder. */
  readonly renewalMs: number;
  /** The holder with that interval. */
  readonly renewalNode: NodeId | undefined;
  /** The longest interval between two extensions of the leader lease. */
  readonly roundMs: number;
  /** The most that was left of the leader lease after an extension. */
  readonly leaseLeftMs: number;
}

export class Strain {
  readonly #config: ShardingConfig;
  readonly #self: NodeId;
  #count = 0;
  #lastAt = NEVER;
  #onlyAffectedNode: NodeId | undefined;
  #changedAfter = NEVER;
  /** Set after this node has lost the leadership, until the next leader has been notified. */
  #deposed: { readonly incidents: number; readonly at: number } | undefined;
  /** On a new leader, the series that its predecessor reported, and the voters that ran before the election. */
  #election: { readonly term: Term; readonly survivors: Set<NodeId>; incidents: number; reporter: NodeId } | undefined;
  /** For each holder that was left out, its last grant before that, so that repeated refusals count once. */
  readonly #leftOutAfter: WeakMap<Holder, number> = new WeakMap();
  #leaderUntil = NEVER;
  #isShortened = false;
  #longestSilenceMs = 0;
  #longestSilent: NodeId | undefined;
  #extendedAt = NEVER;
  #longestRoundMs = 0;
  /** The last time at which the leader lease was extended late, and at which another voter ended a stall of its own. */
  #lateRoundAt = NEVER;
  #voterStalledAt = NEVER;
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

  takeEvidence(now: number): StrainEvidence {
    const incidents = this.incidents(now);
    const evidence = {
      incidents,
      onlyAffectedNode: this.#affectedNode(now),
      renewalMs: this.#longestSilenceMs,
      renewalNode: this.#longestSilent,
      roundMs: this.#longestRoundMs,
      leaseLeftMs: this.#mostLeaseLeftMs,
    };
    this.#mostLeaseLeftMs = NEVER;
    this.#longestSilenceMs = 0;
    this.#longestSilent = undefined;
    this.#longestRoundMs = 0;
    return evidence;
  }

  /** Discards the evidence, because it concerns the previous timing. `after` is the applied index before the change. */
  onTimingChanged(after: LogIndex): void {
    this.#changedAfter = after;
    this.#voterStalledAt = NEVER;
    this.#count = 0;
    this.#deposed = undefined;
    if (this.#election !== undefined) this.#election.incidents = 0;
  }

  /**
   * Called when this node has lost the leadership without giving it up. A series that only this node has suffered
   * is reported as one incident, so a longer one means that several have suffered.
   */
  onDeposed(now: number): void {
    const earlier = this.#affectedNode(now) === this.#self ? 0 : this.incidents(now);
    this.#deposed = { incidents: Math.min(INCIDENTS_MAX, earlier + 1), at: now };
  }

  /** Called when a leader has responded to this node, and so has received its report. */
  onResponded(): void {
    this.#deposed = undefined;
  }

  /** `hadLeader` is true if this process knew a leader before the election. */
  onElected(term: Term, hadLeader: boolean, now: number): void {
    const incidents = this.reported(now);
    const survivors = new Set(hadLeader || incidents > 0 ? [this.#self] : []);
    this.#election = { term, incidents, survivors, reporter: this.#self };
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
      if (this.#isRoundLate(now)) this.#lateRoundAt = now;
      if (now > this.#leaderUntil) this.#onIncident(this.#self, now);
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
      const silenceMs = now - holder.heardAt;
      const isOwnStall = voters.has(renew.node) && this.#lateRoundAt < holder.heardAt && !this.#isRoundLate(now);
      if (isOwnStall && silenceMs > VOTER_STALL_FRACTION * this.#config.leaseMs) this.#voterStalledAt = now;
      this.onSilence(renew.node, silenceMs, now);
    } else if (renew.respondedTerm === election.term) {
      // This leader has responded to the process before, and has forgotten it because its lease expired.
      this.#onIncident(renew.node, now);
    } else if (voters.has(renew.node) && (renew.respondedTerm > 0 || renew.incidents !== undefined)) {
      election.survivors.add(renew.node);
      // A node that has not applied the last change reports incidents that have already led to that change.
      if (renew.appliedIndex > this.#changedAfter && (renew.incidents ?? 0) > election.incidents) {
        election.incidents = renew.incidents ?? 0;
        election.reporter = renew.node;
      }
      // If a majority of the voters has restarted, the previous leader lost its quorum because of those restarts.
      if (election.incidents === 0 || 2 * election.survivors.size <= voters.size) return;
      this.#attribute(election.incidents === 1 ? election.reporter : undefined, now);
      this.#count = Math.max(this.incidents(now), election.incidents);
      this.#lastAt = now;
      election.incidents = 0;
    }
  }

  /** Called on the leader when a holder, or its attached application, has renewed its lease after `ms`. */
  onSilence(node: NodeId, ms: number, now: number): void {
    if (ms > this.#longestSilenceMs) {
      this.#longestSilenceMs = ms;
      this.#longestSilent = node;
    }
    if (ms > this.#config.leaseMs) this.#onIncident(node, now);
  }

  /** Called whenever a holder is refused a lease because its acknowledgement was overdue (O-12). */
  onLeftOut(holder: Holder, now: number): void {
    const grantedAt = holder.grantedAt ?? NEVER;
    if (this.#leftOutAfter.get(holder) !== grantedAt) this.#onIncident(holder.node, now);
    this.#leftOutAfter.set(holder, grantedAt);
  }

  /** A stall that costs a leader its lease costs other voters nothing, but it shows that they suffer too. */
  #affectedNode(now: number): NodeId | undefined {
    const isShared = this.#onlyAffectedNode === this.#self && now - this.#voterStalledAt <= SERIES_GAP_MS;
    return this.incidents(now) === 0 || isShared ? undefined : this.#onlyAffectedNode;
  }

  /** While the leader itself is stalled or cut off, the silence of a voter says nothing about that voter. */
  #isRoundLate(now: number): boolean {
    return now - this.#extendedAt > (VOTER_STALL_FRACTION * this.#config.leaseMs) / 2;
  }

  /** `node` is undefined if several nodes have suffered. */
  #attribute(node: NodeId | undefined, now: number): void {
    this.#onlyAffectedNode = this.incidents(now) === 0 || this.#onlyAffectedNode === node ? node : undefined;
  }

  #onIncident(node: NodeId, now: number): void {
    this.#attribute(node, now);
    if (now - this.#lastAt < SAME_INCIDENT_MS) return;
    this.#count = this.incidents(now) + 1;
    this.#lastAt = now;
  }
}
