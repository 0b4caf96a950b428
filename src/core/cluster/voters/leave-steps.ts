/**
 * The steps of a graceful stop: shards move away, leadership and the vote are settled, the lease is released, gossip is left. Each has its own time limit and is
 * skipped when that has passed, so a stop always ends.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { RequestId } from '../../../model/ids.ts';

/** Shards move away in one change of the map, or in two when another change came between; each may wait for one acknowledgement. */
const DRAIN_MS = 500;
const DRAIN_ACK_TIMEOUTS = 2;
const RETIRE_MS = 4_000;
/**
 * The limits of a hurried stop, from its start and on top of one acknowledgement timeout (500 ms by default). Leaving gossip and closing take another
 * 0.3 s, and pm2 kills a worker after 1.6 s.
 */
const HURRIED_DRAIN_MS = 150;
const HURRIED_RETIRE_MS = 550;
const ASK_EVERY_MS = 250;
/** Serf's own leave is bounded by 5 s of broadcast and 1 s of propagation. */
const LEAVE_MS = 7_000;

export type LeavePhase = 'draining' | 'retiring' | 'leaving' | 'gone';

export interface LeaveInput {
  /** Other nodes could take this node's shards. */
  readonly hasOthers: boolean;
  /** This node serves shards, and others are to serve them before it stops. */
  readonly mustDrain: boolean;
  /** Its shards are kept for its return, so the leader must hear that it stops serving while this node still has a leader. */
  readonly mustReleaseFirst: boolean;
  /** No shard map names this node any more. */
  readonly isDrained: boolean;
  /** This node still leads, or waits for the leader to decide what becomes of its vote. */
  readonly mustRetire: boolean;
  /** Stand-ins would restore a quorum that this stop costs, so the stop need not wait long for the leader. */
  readonly isHurried?: boolean;
  /** Set while there is no leader: shards and votes cannot move without one, so both steps end at this time. */
  readonly leaderlessUntil?: MonotonicMs | undefined;
  /** Asking again is worthwhile from this time on, even before the regular retry. */
  readonly askAgainAt?: MonotonicMs | undefined;
}

export type LeaveStep = 'drain' | 'stopServing' | 'askToRetire' | 'release' | 'leaveGossip' | 'done';

export class LeaveSteps {
  readonly requestId: RequestId;
  #phase: LeavePhase = 'draining';
  #until: MonotonicMs;
  /** An earlier end of the current step, by the last input. */
  #cutAt: MonotonicMs = Number.POSITIVE_INFINITY;
  readonly #ackedBy: MonotonicMs;
  #askAt: MonotonicMs = 0;
  #askedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** Decided once, by the first input: a node that has just released its last shard still waits until others serve it. */
  #mustDrain: boolean | undefined;
  #hasStoppedServing = false;

  constructor(requestId: RequestId, now: MonotonicMs, ackTimeoutMs: MonotonicMs) {
    this.requestId = requestId;
    this.#ackedBy = now + ackTimeoutMs;
    this.#until = now + DRAIN_MS + DRAIN_ACK_TIMEOUTS * ackTimeoutMs;
  }

  get phase(): LeavePhase {
    return this.#phase;
  }

  nextDeadline(): MonotonicMs {
    const until = Math.min(this.#until, this.#cutAt);
    return this.#phase === 'retiring' ? Math.min(this.#askAt, until) : until;
  }

  /** What to do now, in order. */
  evaluate(input: LeaveInput, now: MonotonicMs): readonly LeaveStep[] {
    const steps: LeaveStep[] = [];
    if (this.#phase === 'draining') {
      if (this.#mustDrain === undefined) {
        this.#mustDrain = input.hasOthers && input.mustDrain;
        if (this.#mustDrain) steps.push('drain');
      }
      if (this.#mustDrain && input.hasOthers && !input.isDrained && this.#hasTime(input, HURRIED_DRAIN_MS, now))
        return steps;
      this.#phase = 'retiring';
      this.#until = now + RETIRE_MS;
    }
    if (this.#phase === 'retiring') {
      if (input.mustReleaseFirst && !this.#hasStoppedServing) {
        this.#hasStoppedServing = true;
        steps.push('stopServing');
      }
      if (input.mustRetire && this.#hasTime(input, HURRIED_RETIRE_MS, now)) {
        const { askAgainAt = this.#askAt } = input;
        if (askAgainAt > this.#askedAt) this.#askAt = Math.min(this.#askAt, askAgainAt);
        if (now >= this.#askAt) {
          this.#askedAt = now;
          this.#askAt = now + ASK_EVERY_MS;
          steps.push('askToRetire');
        }
        return steps;
      }
      this.#phase = 'leaving';
      this.#until = now + LEAVE_MS;
      this.#cutAt = Number.POSITIVE_INFINITY;
      steps.push('release', 'leaveGossip');
      return steps;
    }
    if (this.#phase === 'leaving' && now >= this.#until) steps.push('done');
    return steps;
  }

  #hasTime({ isHurried, leaderlessUntil }: LeaveInput, hurriedMs: number, now: MonotonicMs): boolean {
    const never = Number.POSITIVE_INFINITY;
    this.#cutAt = Math.min(isHurried === true ? this.#ackedBy + hurriedMs : never, leaderlessUntil ?? never);
    return now < Math.min(this.#until, this.#cutAt);
  }

  onLeftGossip(): void {
    this.#phase = 'gone';
  }
}
