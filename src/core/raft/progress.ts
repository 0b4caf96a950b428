/**
 * The leader's view of one peer's log, which determines what it may send to that peer (raft.md 5.1). The states are the
 * same as in etcd's progress tracker.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { NO_INDEX } from '../../model/ids.ts';
import type { LogIndex, MemberId } from '../../model/ids.ts';

export interface WindowLimits {
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
}

export type ProgressState =
  /**
   * The point at which the logs diverge is unknown. The leader sends one append, and waits for the response to it or to
   * the next heartbeat.
   */
  | { readonly kind: 'probe'; sent: boolean }
  /** Appends are pipelined, up to the window size. */
  | { readonly kind: 'replicate' }
  /** The entries that the peer needs have been compacted, so replication is paused until it has received a snapshot. */
  | { readonly kind: 'snapshot'; readonly index: LogIndex; readonly since: MonotonicMs };

/**
 * Under steady writes, every round takes a learner with a slow disk one or two syncs. It is keeping up if this many
 * rounds in a row stay below the limit.
 */
const STEADY_ROUNDS = 3;
const STEADY_ROUND_MS_MAX = 5_000;

interface CatchUp {
  /**
   * The index that this round must replicate, which is the leader's last index when the round started (raft.md 9.3).
   */
  target: LogIndex;
  startedAt: MonotonicMs;
  lastRoundWasShort: boolean;
  lastRoundMs: number;
  /** The number of rounds in a row, up to `STEADY_ROUNDS`, that were not short but stayed below the limit. */
  steadyRounds: number;
}

export class Progress {
  readonly id: MemberId;
  state: ProgressState = { kind: 'probe', sent: false };
  /** The last index that is durable on the peer. It never decreases within a term (I-11). */
  match: LogIndex = NO_INDEX;
  next: LogIndex;
  sentCommit: LogIndex = NO_INDEX;
  /** The time of the peer's last response in this term, as measured by `HealthyClock`. */
  lastHeardAt: number;
  /** The latest round that the peer has acknowledged. */
  echoedRound = 0;
  /** Whether the last commit was made without this peer's acknowledgement. */
  missedLastCommit = false;
  /** The time until which the peer's clients are taken to be waiting for new entries. */
  waitingUntil: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The time at which entries were last sent. */
  sentAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** How long the peer took to store and acknowledge the latest entries that it has acknowledged. */
  acknowledgeMs = 0;
  /** The time at which the peer last reported that it was waiting for its disk, as measured by `HealthyClock`. */
  diskWaitAt: number = Number.NEGATIVE_INFINITY;
  /** Whether a snapshot transfer has failed and the peer has not acknowledged any new entries since. */
  hasSnapshotFailed = false;
  /**
   * Set for a removed member. The leader keeps sending it messages until it has learned of its removal or
   * `untilHealthyMs` has passed.
   */
  removal: { readonly index: LogIndex; readonly untilHealthyMs: number } | undefined;
  #inFlight: { readonly lastIndex: LogIndex; readonly bytes: number; readonly at: MonotonicMs }[] = [];
  #inFlightBytes = 0;
  #catchUp: CatchUp | undefined;

  constructor(id: MemberId, next: LogIndex, healthyMs: number) {
    this.id = id;
    this.next = next;
    this.lastHeardAt = healthyMs;
  }

  /** Whether the peer has yet to acknowledge entries that were sent. */
  get isAwaiting(): boolean {
    return this.match + 1 < this.next;
  }

  isFull(limits: WindowLimits): boolean {
    return this.#inFlight.length >= limits.inflightMessagesMax || this.#inFlightBytes >= limits.inflightBytesMax;
  }

  /** Starts probing at `next`, but no earlier than just after the last entry that is known to match. */
  becomeProbe(next: LogIndex = NO_INDEX): void {
    this.state = { kind: 'probe', sent: false };
    this.next = Math.max(next, this.match + 1) as LogIndex;
    this.#clearWindow();
  }

  becomeReplicate(): void {
    this.state = { kind: 'replicate' };
    this.next = (this.match + 1) as LogIndex;
    this.#clearWindow();
  }

  becomeSnapshot(index: LogIndex, now: MonotonicMs): void {
    this.state = { kind: 'snapshot', index, since: now };
    this.#clearWindow();
  }

  /** Records that the entries up to `lastIndex` were sent. */
  sent(lastIndex: LogIndex, bytes: number, now: MonotonicMs): void {
    this.sentAt = now;
    this.next = (lastIndex + 1) as LogIndex;
    this.#inFlight.push({ lastIndex, bytes, at: now });
    this.#inFlightBytes += bytes;
  }

  /** Records an acknowledgement, and returns true if `match` has increased. A late response never lowers it (P-15). */
  acknowledge(match: LogIndex, now: MonotonicMs): boolean {
    const [oldest] = this.#inFlight;
    if (oldest !== undefined && oldest.lastIndex <= match) this.acknowledgeMs = now - oldest.at;
    let freed = 0;
    for (const sent of this.#inFlight) {
      if (sent.lastIndex > match) break;
      this.#inFlightBytes -= sent.bytes;
      freed += 1;
    }
    this.#inFlight.splice(0, freed);
    if (match <= this.match) return false;
    this.match = match;
    this.hasSnapshotFailed = false;
    this.next = Math.max(this.next, match + 1) as LogIndex;
    return true;
  }

  startCatchUp(target: LogIndex, now: MonotonicMs): void {
    this.#catchUp ??= { target, startedAt: now, lastRoundWasShort: false, lastRoundMs: 0, steadyRounds: 0 };
  }

  stopCatchUp(): void {
    this.#catchUp = undefined;
  }

  /**
   * Starts the next catch-up round once `match` has reached the current round's target. Returns true if the peer has
   * just caught up.
   */
  advanceCatchUp(lastIndex: LogIndex, now: MonotonicMs, roundMsMax: number): boolean {
    const round = this.#catchUp;
    if (round === undefined || this.match < round.target) return false;
    const was = round.lastRoundWasShort;
    const lastRoundMs = now - round.startedAt;
    const isShort = lastRoundMs < roundMsMax;
    const isSteady = !isShort && lastRoundMs < STEADY_ROUND_MS_MAX;
    const steadyRounds = isSteady ? Math.min(STEADY_ROUNDS, round.steadyRounds + 1) : 0;
    this.#catchUp = { target: lastIndex, startedAt: now, lastRoundWasShort: isShort, lastRoundMs, steadyRounds };
    return isShort && !was;
  }

  /**
   * Returns true if the last catch-up round took less than `roundMsMax`, and the current one has not exceeded that
   * limit.
   */
  isCaughtUp(now: MonotonicMs, roundMsMax: number): boolean {
    const round = this.#catchUp;
    if (round === undefined || !round.lastRoundWasShort || this.state.kind !== 'replicate') return false;
    return this.match >= round.target || now - round.startedAt < roundMsMax;
  }

  /** Returns true if this learner has stored the log up to `index`, or follows it at a steady distance. */
  keepsUpWith(index: LogIndex, now: MonotonicMs): boolean {
    const round = this.#catchUp;
    if (round === undefined || this.state.kind !== 'replicate') return false;
    return this.match >= index || (round.steadyRounds >= STEADY_ROUNDS && now - round.startedAt < round.lastRoundMs);
  }

  /** Returns true if a removed member has learned of its removal, or the time allowed for that has passed. */
  isRemovalDone(healthyMs: number): boolean {
    const { removal } = this;
    if (removal === undefined) return false;
    return healthyMs >= removal.untilHealthyMs || (this.match >= removal.index && this.sentCommit >= removal.index);
  }

  check(lastIndex: LogIndex, limits: WindowLimits): void {
    assert(this.match < this.next, 'I-11: the match index must be below the next index');
    assert(this.next <= lastIndex + 1, 'the next index must be at most one past the end of the log');
    assert(this.#inFlight.length <= limits.inflightMessagesMax, 'I-24: the in-flight window must not exceed its limit');
    assert(
      this.state.kind === 'replicate' || this.#inFlight.length === 0,
      'only a peer in the replicate state may have messages in flight',
    );
  }

  #clearWindow(): void {
    this.#inFlight = [];
    this.#inFlightBytes = 0;
  }
}
