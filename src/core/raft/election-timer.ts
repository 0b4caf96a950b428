/** Decides when a node may campaign, and when it may vote. All times are measured by `HealthyClock`. */
import type { HealthyClock } from './healthy-clock.ts';

/** A term or vote that is not durable after this long is waiting for a slow disk (raft.md 4.8). */
const SLOW_VOTE_MS = 50;

export class ElectionTimer {
  /** The latest time at which an earlier process of this member can have sent a message. */
  readonly bootedAt: number;
  /** The time of the last message from a leader of any term. Startup counts as such a message (P-71). */
  heardAt: number;
  startedAt: number;
  timeoutMs: number;
  /** The factor that extends the timeout while the event loop lags, as in Lifeguard (raft.md 12.3). */
  lagFactor = 1;
  /** The time since which the term or the vote has not been durable. */
  voteUnsyncedSince: number | undefined;
  /**
   * The number of times since the last commit that this node has stepped down because it could not commit (raft.md
   * 4.7).
   */
  stalls = 0;
  /** After such a step-down, this node does not campaign until this time. */
  abstainsUntil = 0;
  readonly #clock: HealthyClock;

  constructor(clock: HealthyClock, timeoutMs: number, bootedAt: number) {
    this.bootedAt = bootedAt;
    this.heardAt = bootedAt;
    this.startedAt = bootedAt;
    this.#clock = clock;
    this.timeoutMs = timeoutMs;
  }

  /**
   * Whether a slow disk is holding back this node's part in an election. The election has not failed in that case, so
   * this node neither starts nor supports another one (raft.md 4.8).
   */
  get isVoteDelayed(): boolean {
    return this.voteUnsyncedSince !== undefined && this.#clock.healthyMs - this.voteUnsyncedSince >= SLOW_VOTE_MS;
  }

  restart(timeoutMs: number = this.timeoutMs): void {
    this.timeoutMs = timeoutMs;
    this.startedAt = this.#clock.healthyMs;
  }

  /** Returns the milliseconds until the timer fires, if its timeout is multiplied by `factor` and then extended. */
  leftMs(factor: number, extraMs: number): number {
    const firesAt = this.startedAt + this.timeoutMs * (this.lagFactor * factor) + extraMs;
    return Math.max(firesAt, this.abstainsUntil) - this.#clock.healthyMs;
  }

  onCommitted(): void {
    this.stalls = 0;
    this.abstainsUntil = 0;
  }
}
