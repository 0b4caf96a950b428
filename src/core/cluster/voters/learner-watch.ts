/** Tracks on the leader which learners are stuck, so that they do not block other spare nodes (raft.md 9.4). */
import type { MonotonicMs } from '../../../base/machine.ts';
import { DEFAULT_TIMING } from '../../../model/cluster/timing-steps.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { Consensus } from '../replica/consensus.ts';

/** A learner that has been behind for this long no longer keeps other nodes from being added. */
const CATCH_UP_MS = 10_000;
/** The same for a learner that does not respond to the leader. */
const UNREACHABLE_MS = 3_000;
/** For this long after an unreachable learner was removed, other spare nodes are tried first. */
const REMEMBERED_MS = 60_000;
/**
 * Both timeouts grow with the lease, which reflects how long nodes pause, and with each learner that was recently
 * removed, because on overloaded hosts its replacement is no faster. This factor matches the slowest adaptive timing.
 */
const SLOWDOWN_MAX = 4.5;

/** Both times start at the time at which this leader first saw the learner. */
interface Contact {
  heardAt: MonotonicMs;
  caughtUpAt: MonotonicMs;
}

export class LearnerWatch {
  readonly #learners: Map<MemberId, Contact> = new Map();
  /** The times at which unreachable learners were removed. */
  readonly #removedAt: Map<MemberId, MonotonicMs> = new Map();
  #slowdown = 1;

  clear(): void {
    this.#learners.clear();
    this.#removedAt.clear();
  }

  /** Without `leaseMs`, the timeouts do not grow. */
  observe(raft: Consensus, leaseMs: number | undefined, now: MonotonicMs): void {
    const { learners } = raft.configuration;
    for (const [member, at] of this.#removedAt) if (now - at >= REMEMBERED_MS) this.#removedAt.delete(member);
    for (const member of this.#learners.keys()) {
      if (learners.includes(member)) continue;
      if (this.isUnreachable(member, now)) this.#removedAt.set(member, now);
      this.#learners.delete(member);
    }
    for (const member of learners) {
      const contact = this.#learners.getOrInsert(member, { heardAt: now, caughtUpAt: now });
      if (raft.hears?.(member) === true) contact.heardAt = now;
      if (raft.isCaughtUp?.(member) === true) contact.caughtUpAt = now;
      this.#removedAt.delete(member);
    }
    const leaseRatio = Math.max(1, (leaseMs ?? 0) / DEFAULT_TIMING.leaseMs);
    this.#slowdown = leaseMs === undefined ? 1 : Math.min(SLOWDOWN_MAX, leaseRatio * (1 + this.#removedAt.size));
  }

  isOverdue(member: MemberId, now: MonotonicMs): boolean {
    return now - (this.#learners.get(member)?.caughtUpAt ?? now) >= this.#slowdown * CATCH_UP_MS;
  }

  isUnreachable(member: MemberId, now: MonotonicMs): boolean {
    const silentMs = now - (this.#learners.get(member)?.heardAt ?? now);
    return this.#removedAt.has(member) || silentMs >= this.#slowdown * UNREACHABLE_MS;
  }
}
