/**
 * The steps of a graceful stop: move the shards away, settle leadership and the vote, release the lease, and leave
 * gossip. Each step has its own timeout, after which it is skipped, so a stop always completes.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { RequestId } from '../../../model/ids.ts';
import { HandoverDeadline } from '../../../model/shards/handover-deadline.ts';

const RETIRE_MS = 4_000;
/**
 * The deadlines for a fast stop, measured from the start of the stop plus one acknowledgement timeout (500 ms by
 * default). Leaving gossip and shutting down take another 0.3 s, and pm2 kills a worker after 1.6 s.
 */
const HURRIED_DRAIN_MS = 150;
const HURRIED_RETIRE_MS = 550;
const RETIRE_RETRY_MS = 250;
/** Leaving the Serf cluster takes at most 5 s for the broadcast and 1 s for propagation. */
const LEAVE_MS = 7_000;

export type LeavePhase = 'draining' | 'retiring' | 'leaving' | 'gone';

export interface LeaveInput {
  /** Whether other nodes could take this node's shards. */
  readonly hasOthers: boolean;
  /** Whether this node serves shards that must move to other nodes before it stops. */
  readonly mustDrain: boolean;
  /**
   * Whether this node's shards are reserved for its return. If so, it must report that it has stopped serving while it
   * still has a leader.
   */
  readonly mustReleaseFirst: boolean;
  /** Whether this node's shards are reserved for its return, but no other node leads yet. */
  readonly mustTransferFirst?: boolean;
  /** Whether the stop must pause once the node no longer serves shards, so that the application can use the store. */
  readonly mustPause?: boolean;
  /** Whether shards are moving, in which case the drain's timeouts start afterward. */
  readonly isMoving?: boolean;
  /** Whether this node no longer appears in any shard map. */
  readonly isDrained: boolean;
  /** Whether this node is still the leader, or is waiting for the leader to decide about its vote. */
  readonly mustRetire: boolean;
  /** Whether retiring takes so long that it must start while the shards are still moving. */
  readonly mustRetireEarly?: boolean;
  /**
   * Whether the stop should wait only briefly for the leader, because stand-ins would restore the quorum if the stop
   * broke it.
   */
  readonly isHurried?: boolean;
  /**
   * The deadline for draining and retiring while there is no leader, because shards and votes cannot move without one.
   */
  readonly leaderlessUntil?: MonotonicMs | undefined;
  /** Whether the leader's responses are overdue, so that an election may be in progress. */
  readonly isLeaderOverdue?: boolean;
  /** While a spare node could take over the vote, the time until which the stop may wait for the leader's decision. */
  readonly replacementUntil?: MonotonicMs | undefined;
  /** While other stopping nodes may need this one's vote to finish their tasks, the time until which it stays. */
  readonly lingerUntil?: MonotonicMs | undefined;
  /** The time at which to retry early, before the regular retry is due. */
  readonly earlyRetryAt?: MonotonicMs | undefined;
}

export type LeaveStep = 'drain' | 'stopServing' | 'pause' | 'requestRetirement' | 'release' | 'leaveGossip' | 'done';

export class LeaveSteps {
  readonly requestId: RequestId;
  #phase: LeavePhase = 'draining';
  #until: MonotonicMs;
  /** An earlier deadline for the current step, derived from the latest input. */
  #earlyDeadline: MonotonicMs = Number.POSITIVE_INFINITY;
  readonly #handover: HandoverDeadline;
  #requestAt: MonotonicMs = 0;
  #requestedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /**
   * Determined once, from the first input, so that a node that has just released its last shard still waits until
   * another node serves it.
   */
  #mustDrain: boolean | undefined;
  #hasStoppedServing = false;
  #retiresEarly = false;
  #isPaused = false;
  #lingerUntil: MonotonicMs | undefined;

  constructor(requestId: RequestId, now: MonotonicMs, ackTimeoutMs: MonotonicMs, releaseTimeoutMs = 0) {
    this.requestId = requestId;
    this.#handover = new HandoverDeadline(now, ackTimeoutMs, releaseTimeoutMs);
    this.#until = this.#handover.until;
  }

  get phase(): LeavePhase {
    return this.#phase;
  }

  nextDeadline(): MonotonicMs {
    if (this.#isPaused) return Number.POSITIVE_INFINITY;
    if (this.#lingerUntil !== undefined) return this.#lingerUntil;
    const until = Math.min(this.#until, this.#earlyDeadline);
    const isRequesting = this.#phase === 'retiring' || (this.#phase === 'draining' && this.#retiresEarly);
    return isRequesting ? Math.min(this.#requestAt, until) : until;
  }

  /** Returns the steps to perform now, in order. */
  evaluate(input: LeaveInput, now: MonotonicMs): readonly LeaveStep[] {
    const steps: LeaveStep[] = [];
    this.#lingerUntil = undefined;
    if (this.#isPaused) {
      if (input.mustPause === true) return steps;
      this.#isPaused = false;
      this.#until = now + RETIRE_MS;
    }
    if (this.#phase === 'draining') {
      if (this.#mustDrain === undefined) {
        this.#mustDrain = input.hasOthers && input.mustDrain;
        if (this.#mustDrain) steps.push('drain');
      }
      // An election can take longer than the hand-over may, and has its own deadline.
      const hasNoLeader = input.leaderlessUntil !== undefined || input.isLeaderOverdue === true;
      const awaitsElection = hasNoLeader && input.isHurried !== true;
      if (input.isMoving === true || awaitsElection) this.#handover.onMoving(now);
      this.#until = this.#handover.until;
      this.#retiresEarly = input.mustRetireEarly === true;
      if (this.#retiresEarly) this.#requestIfDue(input, now, steps);
      const isStillDraining = this.#mustDrain && input.hasOthers && !input.isDrained;
      if (isStillDraining && this.#hasTime(input, HURRIED_DRAIN_MS, now)) return steps;
      this.#phase = 'retiring';
      this.#until = now + RETIRE_MS;
    }
    if (this.#phase === 'retiring') {
      // The usual timeout starts when the last spare node has been promoted, so that the handover can finish.
      if (input.replacementUntil !== undefined)
        this.#until = Math.max(this.#until, Math.min(input.replacementUntil, now + RETIRE_MS));
      const isRetiring = input.mustRetire && this.#hasTime(input, HURRIED_RETIRE_MS, now);
      const isTransferring = isRetiring && input.mustTransferFirst === true;
      this.#isPaused = input.mustPause === true && !isTransferring;
      if ((input.mustReleaseFirst || this.#isPaused) && !this.#hasStoppedServing) {
        this.#hasStoppedServing = true;
        steps.push('stopServing');
      }
      if (this.#isPaused) return [...steps, 'pause'];
      if (isRetiring) {
        this.#requestIfDue(input, now, steps);
        return steps;
      }
      if (now < (input.lingerUntil ?? now)) {
        this.#lingerUntil = input.lingerUntil;
        return steps;
      }
      this.#phase = 'leaving';
      this.#until = now + LEAVE_MS;
      this.#earlyDeadline = Number.POSITIVE_INFINITY;
      steps.push('release', 'leaveGossip');
      return steps;
    }
    if (this.#phase === 'leaving' && now >= this.#until) steps.push('done');
    return steps;
  }

  #requestIfDue({ earlyRetryAt = this.#requestAt }: LeaveInput, now: MonotonicMs, steps: LeaveStep[]): void {
    if (earlyRetryAt > this.#requestedAt) this.#requestAt = Math.min(this.#requestAt, earlyRetryAt);
    if (now < this.#requestAt) return;
    this.#requestedAt = now;
    this.#requestAt = now + RETIRE_RETRY_MS;
    steps.push('requestRetirement');
  }

  #hasTime({ isHurried, leaderlessUntil }: LeaveInput, hurriedMs: number, now: MonotonicMs): boolean {
    const never = Number.POSITIVE_INFINITY;
    this.#earlyDeadline = Math.min(
      isHurried === true ? this.#handover.ackedBy + hurriedMs : never,
      leaderlessUntil ?? never,
    );
    return now < Math.min(this.#until, this.#earlyDeadline);
  }

  onLeftGossip(): void {
    this.#phase = 'gone';
  }
}
