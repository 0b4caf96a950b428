/**
 * Detects a leader that cannot commit entries. CheckQuorum only requires heartbeats, which can get through even on a
 * link that drops all large packets. The leader therefore also monitors whether replication makes progress, and steps
 * down in favor of a better-connected voter if it does not (raft.md 4.7, I-36).
 */
import type { LogIndex, MemberId } from '../../model/ids.ts';
import { becomeFollower } from './follower.ts';
import type { Progress } from './progress.ts';
import { hasQuorum, isVoter } from './quorum.ts';
import type { RaftState } from './state.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/** The stall timeout is the longer of this fixed minimum and `STALL_TIMEOUTS` election timeouts. */
const STALL_MS_MIN = 3_000;
const STALL_TIMEOUTS = 5;
/** The stall timeout doubles with each step-down that is not followed by a commit, up to this many times. */
const DOUBLINGS_MAX = 5;
/**
 * The former leader does not campaign for this many election timeouts, because it would win again with its longer log.
 * The other voters need two timeouts to elect a leader, or more after a split vote.
 */
const ABSTAIN_TIMEOUTS = 8;

/** What the detection uses of the leader role. */
interface Leadership {
  readonly noopIndex: LogIndex;
  progressOf(member: MemberId): Progress | undefined;
}

export class CommitStall {
  readonly #state: RaftState;
  readonly #leadership: Leadership;
  /** The time of the last progress, measured on the clock that excludes process stalls (`healthyMs`). */
  #progressAt: number;

  constructor(state: RaftState, leadership: Leadership) {
    this.#state = state;
    this.#leadership = leadership;
    this.#progressAt = state.clock.healthyMs;
  }

  /**
   * Records progress if a voter that is needed for the next commit is catching up. `before` is the peer's `match`
   * before this response.
   */
  onAcknowledged(peer: Progress, before: LogIndex): void {
    if (peer.match > before && before < this.#nextCommit() && isVoter(this.#state.configuration, peer.id))
      this.onProgress();
  }

  /** Records progress if such a voter is receiving entries, which can take long on a slow link. */
  onReceiving(peer: Progress): void {
    const isNeeded = peer.match < this.#nextCommit() && isVoter(this.#state.configuration, peer.id);
    if (isNeeded && peer.state.kind === 'replicate') this.onProgress();
  }

  onProgress(): void {
    this.#progressAt = this.#state.clock.healthyMs;
  }

  /** Runs at each heartbeat. */
  stepDownIfStalled(): void {
    const state = this.#state;
    const { clock, config, term } = state;
    if (!this.#isStalled()) return this.onProgress();
    const limitMs = Math.max(STALL_MS_MIN, STALL_TIMEOUTS * config.electionMs) * 2 ** state.timer.stalls;
    if (clock.healthyMs - this.#progressAt < limitMs) return;
    state.timer.stalls = Math.min(state.timer.stalls + 1, DOUBLINGS_MAX);
    state.timer.abstainsUntil = clock.healthyMs + ABSTAIN_TIMEOUTS * config.electionMs;
    const reason = `no entry was committed for ${formatExactDuration(limitMs)} although voters are responding to heartbeats; the network may be dropping large packets (check the MTU)`;
    state.notify({ kind: 'commitStalled', reason });
    becomeFollower(state, { term, leader: undefined, reason });
  }

  /** The index that must be replicated to a quorum before anything more can be committed. */
  #nextCommit(): number {
    return Math.max(this.#state.commitIndex + 1, this.#leadership.noopIndex);
  }

  /** Returns true if entries are blocked by a problem that another leader might not have. */
  #isStalled(): boolean {
    const { log, commitIndex, configuration, self } = this.#state;
    // With one or two voters, no other node can be elected without this one.
    if (log.lastIndex === commitIndex || !hasQuorum(configuration, (member) => member !== self)) return false;
    return !hasQuorum(configuration, (member) => {
      const peer = this.#leadership.progressOf(member);
      return member === self || (peer !== undefined && (peer.match >= this.#nextCommit() || this.#isExcused(peer)));
    });
  }

  /**
   * Returns true if the peer is waiting for its disk or receiving a snapshot, which would delay any other leader too.
   */
  #isExcused(peer: Progress): boolean {
    const { clock, config } = this.#state;
    const isReceivingSnapshot = peer.state.kind === 'snapshot' && !peer.hasSnapshotFailed;
    return isReceivingSnapshot || clock.healthyMs - peer.diskWaitAt <= config.electionMs;
  }
}
