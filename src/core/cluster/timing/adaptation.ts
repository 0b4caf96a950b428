/**
 * Decides when an adaptive cluster changes its timing (ownership.md section 12). Each leader starts with a new
 * instance. These decisions affect only availability, because every change is safe.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { followPace } from '../../../model/cluster/follow-pace.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { Durations, Timing, TimingCause } from '../../../model/cluster/timing.ts';
import { DEFAULT_TIMING, fasterStep, slowerStep } from '../../../model/cluster/timing-steps.ts';

/** The number of incidents in a series that slows the cluster down. */
const INCIDENTS_TO_SLOW = 3;
/** The same for a cluster that has already slowed down because of incidents, where they are unlikely to be chance. */
const INCIDENTS_TO_SLOW_AGAIN = 2;
/** How long the cluster must be stable before it speeds up by one step. */
const STABLE_MS = 120_000;
/** That time doubles, up to this limit, whenever speeding up leads to new incidents. */
const STABLE_MS_MAX = 16 * STABLE_MS;
/** The stable time that is enough if the start of many nodes has caused the delays, because that load passes. */
const STABLE_AFTER_START_MS = 15_000;
/** The cluster is stable only while its delays stay below this fraction of what the faster step tolerates. */
const HEADROOM = 0.8;
/** An election timeout must cover this many round trips, because bulk data can briefly triple a round trip. */
const ROUND_TRIPS_PER_ELECTION = 5;
/** The cluster slows down once every round trip has been too long for this time. */
const DISTANT_MS = 2_000;
/**
 * A renewal is late if this fraction of the lease has passed since the previous one. TCP doubles its delay with every
 * lost retransmission, so on a lossy link, one more loss would have cost the lease.
 */
const LATE_FRACTION = 0.5;
/** With the default lease, such gaps are too rare to warn in time, so two lost retransmissions already count. */
const DEFAULT_LATE_MS = 810;
/** This many late renewals within `LATE_WINDOW_MS` slow the cluster down. Those within one lease count once. */
const LATE_TO_SLOW = 5;
const LATE_WINDOW_MS = 60_000;
/** Late renewals are the problem of one node unless at least this many come from other nodes. */
const LATE_FROM_OTHERS = 2;

export interface Observation {
  readonly timing: Timing;
  /** The cause of the last change, or undefined if there has been none. */
  readonly cause: TimingCause | undefined;
  /** Whether many nodes had just started at the time of that change. */
  readonly followsStart?: boolean;
  /** The length of the current series of incidents. */
  readonly incidents: number;
  /** The node that has suffered all of these incidents, if no other node has suffered any. */
  readonly onlyAffectedNode?: NodeId | undefined;
  /** The longest interval between two renewals of a holder since the last observation. */
  readonly renewalMs: number;
  /** The holder with that interval. */
  readonly renewalNode?: NodeId | undefined;
  /** The longest interval between two extensions of the leader lease since the last observation. */
  readonly roundMs: number;
  /** The shortest time that a majority took to acknowledge a heartbeat since the last observation, if it did. */
  readonly roundTripMs?: number | undefined;
}

export interface Decision {
  readonly step: Durations;
  readonly cause: TimingCause;
  /** The kind of instability. It is only logged. */
  readonly reason?: string;
  /** Set if only long round trips, which may be the leader's own, call for the step. */
  readonly suspectsLeader?: true;
}

interface LateRenewal {
  readonly at: MonotonicMs;
  /** The holder, or undefined if several were late. */
  node: NodeId | undefined;
}

export class Adaptation {
  #stableSince: MonotonicMs;
  #distantSince: MonotonicMs | undefined;
  #late: LateRenewal[] = [];
  #leaderLateAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The one node whose delays do not keep the cluster from speeding up. */
  #excused: NodeId | undefined;
  /** The length of the series of incidents at the previous observation. */
  #incidents = 0;
  #stableMs: number = STABLE_MS;
  #spedUpAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(now: MonotonicMs) {
    this.#stableSince = now;
  }

  /** Called when a change of the timing has been applied. */
  onChanged(cause: TimingCause, now: MonotonicMs): void {
    this.#stableSince = now;
    this.#distantSince = undefined;
    this.#late = [];
    this.#excused = undefined;
    if (cause === 'instability' && now - this.#spedUpAt < STABLE_MS_MAX)
      this.#stableMs = Math.min(STABLE_MS_MAX, 2 * this.#stableMs);
    this.#spedUpAt = cause === 'recovery' ? now : Number.NEGATIVE_INFINITY;
  }

  /** Returns the change to make, if one is due. */
  decide(observed: Observation, now: MonotonicMs): Decision | undefined {
    const { timing, roundTripMs = 0 } = observed;
    this.#distantSince =
      ROUND_TRIPS_PER_ELECTION * roundTripMs > timing.electionMs ? (this.#distantSince ?? now) : undefined;
    const isTooFast = timing.leaseMs < DEFAULT_TIMING.leaseMs || timing.electionMs < DEFAULT_TIMING.electionMs;
    if (isTooFast)
      return { step: { ...DEFAULT_TIMING, leaseMs: Math.max(timing.leaseMs, DEFAULT_TIMING.leaseMs) }, cause: 'size' };
    const slower = slowerStep(timing);
    const isUnstable = hasManyIncidents(observed) && observed.onlyAffectedNode === undefined;
    const isDistant = now - (this.#distantSince ?? now) >= DISTANT_MS;
    this.#recordLate(observed, now);
    const isLossy = this.#late.length >= LATE_TO_SLOW && !isMostlyOneNode(this.#late);
    if (slower !== undefined) {
      const slowDown = (reason: string): Decision => ({ step: slower, cause: 'instability', reason });
      if (isUnstable) return slowDown('running nodes repeatedly lost their leases or the leadership');
      if (isLossy) return slowDown('lease renewals repeatedly arrived late');
      if (isDistant)
        return {
          ...slowDown(`a round trip to a majority of the voters takes ${Math.round(roundTripMs)} ms`),
          suspectsLeader: true,
        };
    }
    const faster = fasterStep(timing);
    if (faster === undefined) return undefined;
    // After a relapse, the start was not the only cause.
    const blamesStart = observed.followsStart === true && this.#stableMs === STABLE_MS;
    // A series lasts for a minute after its last incident, which would multiply the short wait.
    const isSeriesOver = blamesStart && observed.incidents <= this.#incidents;
    this.#incidents = observed.incidents;
    const recent = isSeriesOver ? { ...observed, incidents: 0, onlyAffectedNode: undefined } : observed;
    if (!wouldTolerate(faster, this.#withoutOneNode(faster, recent, now))) this.#stableSince = now;
    const stableMs = blamesStart ? STABLE_AFTER_START_MS : this.#stableMs;
    return now - this.#stableSince >= stableMs ? { step: faster, cause: 'recovery' } : undefined;
  }

  #recordLate({ renewalMs, renewalNode: node, roundMs, timing }: Observation, now: MonotonicMs): void {
    const { leaseMs, electionMs } = timing;
    // A short pause of the leader delays all renewals, but is no sign of packet loss.
    if (roundMs > electionMs / 2) this.#leaderLateAt = now;
    const isStrict = leaseMs === DEFAULT_TIMING.leaseMs && now - this.#leaderLateAt > electionMs;
    this.#late = this.#late.filter(({ at }) => now - at <= LATE_WINDOW_MS);
    if (renewalMs <= (isStrict ? DEFAULT_LATE_MS : LATE_FRACTION * leaseMs)) return;
    const last = this.#late.at(-1);
    if (last === undefined || now - last.at > leaseMs) this.#late.push({ at: now, node });
    else if (last.node !== node) last.node = undefined;
  }

  /** Removes one node's delays from the observation. If another node is delayed too, the stable period starts again. */
  #withoutOneNode(step: Durations, observed: Observation, now: MonotonicMs): Observation {
    const { onlyAffectedNode, renewalNode, incidents, renewalMs } = observed;
    const node = onlyAffectedNode ?? (toleratesRenewals(step, observed) ? undefined : renewalNode);
    if (node === undefined) return observed;
    if (node !== (this.#excused ?? node)) this.#stableSince = now;
    this.#excused = node;
    return {
      ...observed,
      incidents: onlyAffectedNode === node ? 0 : incidents,
      renewalMs: renewalNode === node ? 0 : renewalMs,
    };
  }
}

/** Returns true if the series of incidents is long enough to slow the cluster down. */
export function hasManyIncidents({ incidents, cause }: Pick<Observation, 'incidents' | 'cause'>): boolean {
  return incidents >= (cause === 'instability' ? INCIDENTS_TO_SLOW_AGAIN : INCIDENTS_TO_SLOW);
}

function isMostlyOneNode(late: readonly LateRenewal[]): boolean {
  return late.some(
    ({ node }) => node !== undefined && late.filter((other) => other.node !== node).length < LATE_FROM_OTHERS,
  );
}

function toleratesRenewals(step: Durations, { timing, renewalMs }: Observation): boolean {
  // Holders renew less often under a longer lease. Only the part of a gap beyond the usual interval is a delay.
  const delayMs = renewalMs - followPace(timing).intervalMs;
  return delayMs + followPace({ ...timing, ...step }).intervalMs <= LATE_FRACTION * step.leaseMs;
}

/** Returns true if the cluster would have been stable with the faster step since the last observation. */
function wouldTolerate(step: Durations, observed: Observation): boolean {
  const { timing, incidents, roundMs, roundTripMs = 0 } = observed;
  return (
    incidents === 0 &&
    ROUND_TRIPS_PER_ELECTION * roundTripMs < HEADROOM * step.electionMs &&
    toleratesRenewals(step, observed) &&
    roundMs - timing.heartbeatMs < HEADROOM * (step.electionMs - step.heartbeatMs)
  );
}
