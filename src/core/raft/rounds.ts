/**
 * Tracks heartbeat rounds. Each round has a start time and a number that increases within a term. Heartbeats and
 * appends carry the latest number (`readSeq`) and responses echo it, so an echo of round n proves that the follower
 * accepted this leader at or after the start of round n. Both read barriers (raft.md 7.1) and the leader lease (7.2,
 * 7.4) depend on this. The number never comes from a client, and is never reused within a term (P-19).
 */
import type { MonotonicMs } from '../../base/machine.ts';

export class Rounds {
  #newest = 0;
  /** The rounds that are still relevant, in ascending order. */
  #started: { readonly round: number; beganAt: MonotonicMs }[] = [];
  /**
   * The first round that counts toward the lease. After a canceled transfer, only messages sent after the cancellation
   * count (raft.md section 8).
   */
  #leaseFloor = 0;

  get newest(): number {
    return this.#newest;
  }

  begin(now: MonotonicMs): number {
    this.#newest += 1;
    this.#started.push({ round: this.#newest, beganAt: now });
    return this.#newest;
  }

  /** Prevents all rounds so far from counting toward the lease. */
  voidForLease(): void {
    this.#leaseFloor = this.#newest + 1;
  }

  /**
   * Returns the start time of `round`, or of the latest known round before it. Returns -Infinity if that round does not
   * count toward the lease.
   */
  leaseFrom(round: number): MonotonicMs {
    const started = this.#started.findLast((candidate) => candidate.round <= round);
    return started === undefined || started.round < this.#leaseFloor ? Number.NEGATIVE_INFINITY : started.beganAt;
  }

  /** Discards the rounds before `round`, which are irrelevant once a quorum has acknowledged it. */
  forgetBefore(round: number): void {
    const keepFrom = this.#started.findLastIndex((started) => started.round <= round);
    this.#started.splice(0, keepFrom);
  }

  /**
   * Moves the start times of the rounds back, which shortens the lease. This is needed when the virtual machine was
   * suspended for `byMs` and the monotonic clock did not advance.
   */
  shiftBack(byMs: number): void {
    for (const started of this.#started) started.beganAt -= byMs;
  }
}
