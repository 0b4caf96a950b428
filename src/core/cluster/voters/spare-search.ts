/**
 * Passes leadership on when a voter must be replaced and this leader reaches none of the spare nodes, because another
 * voter may reach them (raft.md 9.6). The voters take turns in the order of their IDs.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { AutopilotInput } from './autopilot-plan.ts';

/** A voter that is only restarting should be back within this time. */
const VACANT_MS = 10_000;
/** A new learner responds only after it has written to its disk, which may be as slow as the leader's. */
const LEARNER_SYNCS = 3;
/** The interval between attempts while a voter is waiting to stop. */
const URGENT_RETRY_MS = 3_000;
/** Otherwise, the interval starts here and doubles, because no voter may be able to reach the spare nodes. */
const RETRY_MS = 120_000;

export class SpareSearch {
  #blockedSince: MonotonicMs | undefined;
  /** The voters and spare nodes for which the attempts were made. Attempts are remembered across terms. */
  #subject = '';
  #attempts = 0;
  #attemptedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  /** Returns the voter to transfer leadership to now, if any. `waiting` are the voters that are waiting to stop. */
  nextLeader(input: AutopilotInput, waiting: readonly MemberId[], syncMs: number): MemberId | undefined {
    const { self, now, configuration, candidates, presence } = input;
    const { voters, votersOutgoing } = configuration;
    const spares = candidates.map(({ member }) => member).filter((member) => !voters.includes(member));
    const isBlocked = input.isAutoJoin && spares.length > 0 && spares.every(input.isUnreachable);
    this.#blockedSince = isBlocked ? (this.#blockedSince ?? now) : undefined;
    if (this.#blockedSince === undefined || now - this.#blockedSince < LEARNER_SYNCS * syncMs) return undefined;
    if (votersOutgoing.length > 0 || presence(self) !== 'running') return undefined;
    const running = voters.filter((voter) => presence(voter) === 'running');
    const isUrgent = waiting.length > 0 && running.length <= voters.length / 2;
    const isVacant = (voter: MemberId): boolean => input.hasLeft(voter) && input.absentForMs(voter) >= VACANT_MS;
    if (!isUrgent && (input.isPaused || !voters.some(isVacant))) return undefined;
    const subject = `${voters} ${spares.sort()}`;
    if (subject !== this.#subject) this.#attempts = 0;
    this.#subject = subject;
    const retryMs = isUrgent || this.#attempts === 0 ? URGENT_RETRY_MS : RETRY_MS * 2 ** (this.#attempts - 1);
    if (now - this.#attemptedAt < retryMs) return undefined;
    const fit = running.filter((voter) => isUrgent || !input.isUnfit(voter));
    // A stopping voter passes leadership on, possibly to a voter that this node cannot reach.
    const targets = [
      ...fit.filter((one) => one > self),
      ...fit.filter((one) => one < self),
      ...(isUrgent ? waiting : []),
    ];
    if (targets.length === 0) return undefined;
    this.#attemptedAt = now;
    return targets[this.#attempts++ % targets.length];
  }
}
