/**
 * Transfers leadership. The leader replicates its whole log to the target, sends it `timeoutNow`, and waits for its
 * vote request. A canceled transfer must stay canceled even if its `timeoutNow` is still in flight, so each transfer
 * has a number, and the leader announces the highest canceled one (raft.md section 8; dissertation 3.10; P-73, P-75).
 */
import type { MemberId, RequestId } from '../../model/ids.ts';
import type { RaftRefusal } from './messages.ts';
import type { Progress } from './progress.ts';
import type { Rounds } from './rounds.ts';
import type { RaftState } from './state.ts';

const TRANSFER_TIMEOUTS = 2;
/** A target that has just restarted ignores `timeoutNow`, and the leader has no lease until it is repeated. */
const RESEND_MS = 250;
/** The limit on the extra time for a target with a slow disk. The leader rejects proposals in the meantime. */
const SLOW_TARGET_MS_MAX = 8_000;

interface Attempt {
  readonly target: MemberId;
  readonly seq: number;
  giveUpAt: number;
  readonly requestIds: RequestId[];
  /** The time at which `timeoutNow` was last sent, as measured by `HealthyClock`. */
  sentAt: number | undefined;
}

/** What a transfer uses of the leader role. */
interface Leadership {
  readonly isReady: boolean;
  readonly rounds: Rounds;
  hears(member: MemberId): boolean;
  progressOf(member: MemberId): Progress | undefined;
}

export class Transfer {
  readonly #state: RaftState;
  readonly #leadership: Leadership;
  #attempt: Attempt | undefined;
  #lastSeq = 0;
  #cancelled = 0;

  constructor(state: RaftState, leadership: Leadership) {
    this.#state = state;
    this.#leadership = leadership;
  }

  get isUnderWay(): boolean {
    return this.#attempt !== undefined;
  }

  /** Whether the target may already be campaigning, in which case the leader lease has ended (ownership.md O-4). */
  get hasSentTimeoutNow(): boolean {
    return this.#attempt?.sentAt !== undefined;
  }

  /** The number of the latest canceled transfer, which is sent in every heartbeat and append. */
  get cancelledSeq(): number {
    return this.#cancelled;
  }

  get waitingCount(): number {
    return this.#attempt?.requestIds.length ?? 0;
  }

  request(requestId: RequestId, wanted: MemberId | undefined, avoid: readonly MemberId[] = []): void {
    const state = this.#state;
    const refuse = (code: RaftRefusal, reason: string): void => state.refuse(requestId, code, reason);
    if (wanted === state.self) return refuse('INVALID_CHANGE', 'the target is already the leader');
    // A new leader does not know yet which voters are reachable.
    if (!this.#leadership.isReady && (wanted === undefined || !this.#leadership.hears(wanted)))
      return refuse('NOT_READY', 'the leader was only just elected: try again');
    const target = wanted ?? this.#bestTarget(avoid) ?? this.#bestTarget([]);
    if (target === undefined) return refuse('INVALID_CHANGE', 'no other voter is reachable');
    if (!state.configuration.voters.includes(target)) return refuse('INVALID_CHANGE', `${target} is not a voter`);
    const progress = this.#leadership.progressOf(target);
    if (progress === undefined || !this.#isRecentlyActive(progress))
      return refuse('INVALID_CHANGE', `${target} is not reachable`);
    if (this.#attempt?.target === target) {
      this.#attempt.requestIds.push(requestId);
      return;
    }
    if (this.#attempt !== undefined) this.#cancel('TRANSFER_IN_PROGRESS', `replaced by a transfer to ${target}`);
    this.#lastSeq += 1;
    // The target must first store the whole log, which may take it a sync that is in progress and another one.
    // Until it has been measured, its disk is assumed to be like the leader's.
    const storeMs = Math.min(SLOW_TARGET_MS_MAX, 2 * (progress.acknowledgeMs || state.syncs.sustainedMs));
    const { electionMs } = state.config;
    const giveUpAt = state.clock.healthyMs + TRANSFER_TIMEOUTS * electionMs + (storeMs > electionMs ? storeMs : 0);
    this.#attempt = { target, seq: this.#lastSeq, giveUpAt, requestIds: [requestId], sentAt: undefined };
    this.advance();
  }

  /** Sends `timeoutNow` once the target has the whole log, and repeats it. */
  advance(): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const state = this.#state;
    const { healthyMs } = state.clock;
    if (healthyMs >= attempt.giveUpAt) return this.#cancel('TIMED_OUT', `${attempt.target} did not take over in time`);
    if (this.#leadership.progressOf(attempt.target)?.match !== state.log.lastIndex) return;
    if (attempt.sentAt !== undefined && healthyMs - attempt.sentAt < Math.min(RESEND_MS, state.config.electionMs))
      return;
    attempt.sentAt = healthyMs;
    // The leader has no lease from now on, so the extra time for a slow disk ends here.
    attempt.giveUpAt = Math.min(attempt.giveUpAt, healthyMs + TRANSFER_TIMEOUTS * state.config.electionMs);
    state.send(attempt.target, { kind: 'timeoutNow', term: state.term, transferSeq: attempt.seq });
  }

  /**
   * Called when the leader has stepped down. The first message from the new leader shows whether the transfer
   * succeeded.
   */
  leave(): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    this.#attempt = undefined;
    const { clock, config } = this.#state;
    const deadline = clock.now + TRANSFER_TIMEOUTS * config.electionMs;
    this.#state.handover = { target: attempt.target, requestIds: attempt.requestIds, deadline };
  }

  #cancel(code: RaftRefusal, reason: string): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    this.#attempt = undefined;
    if (attempt.sentAt !== undefined) {
      this.#cancelled = attempt.seq;
      // Only rounds that announce the cancellation can renew the lease.
      this.#leadership.rounds.voidForLease();
    }
    for (const requestId of attempt.requestIds) this.#state.refuse(requestId, code, reason);
  }

  /** Returns the reachable voter with the longest log. Ties go to the smallest ID. */
  #bestTarget(avoid: readonly MemberId[]): MemberId | undefined {
    let best: Progress | undefined;
    for (const id of this.#state.configuration.voters) {
      if (avoid.includes(id)) continue;
      const progress = this.#leadership.progressOf(id);
      if (progress === undefined || !this.#isRecentlyActive(progress)) continue;
      if (best === undefined || progress.match > best.match) best = progress;
    }
    return best?.id;
  }

  #isRecentlyActive(progress: Progress): boolean {
    return this.#state.clock.healthyMs - progress.lastHeardAt <= this.#state.config.electionMs;
  }
}

/** Responds to the transfer requests of a leader that has stepped down, as soon as the outcome is known. */
export function settleHandover(state: RaftState): void {
  const { handover } = state;
  if (handover === undefined) return;
  const { leader } = state;
  if (leader === undefined && state.clock.now < handover.deadline && !state.isStopped) return;
  state.handover = undefined;
  for (const requestId of handover.requestIds) {
    if (leader === handover.target) state.reply(requestId, { kind: 'transferred', to: handover.target });
    else
      state.reply(requestId, {
        kind: 'unknown',
        reason: 'leadership was lost, but the target is not known to be the leader',
      });
  }
}
