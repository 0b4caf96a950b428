/**
 * Delivers committed entries to nodes outside the Raft group. The voter pushes new entries as it applies them. With
 * each lease renewal, the follower sends a poll, which reports its applied index and keeps it subscribed.
 */
import { backoffMs } from '../../../base/backoff.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBelow, type Random } from '../../../base/random.ts';
import { FAST_PACE, type FollowPace } from '../../../model/cluster/follow-pace.ts';
import { type LogIndex, type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import type { Entry } from '../../../model/cluster/log.ts';

/** A follower switches voters if a response is overdue by this fraction of the retry interval (ownership.md O-16). */
const OVERDUE_RETRIES = 0.8;
/** The same while entries are on their way, because they delay responses, and the next voter would send them again. */
const RECEIVING_OVERDUE_RETRIES = 2.8;
/** The number of retry intervals allowed for the leader's first response to arrive through a newly chosen voter. */
const FIRST_RESPONSE_RETRIES = 5;
/**
 * A voter drops a follower that it has not heard from for this long, or for three intervals if that is longer. If the
 * follower is alive, it will poll again.
 */
const FOLLOWER_EXPIRY_MS = 1_000;
/**
 * A node that has never received a response does not know the voters, so it tries one node after another, about one
 * round trip apart.
 */
const SEARCH_INTERVAL_MS = 30;
/** The interval doubles after every two rounds of the possible voters, which may be busy with other newcomers. */
const SEARCH_INTERVAL_MAX_MS = 240;
/** A round has at most this many attempts, because only a few of many possible voters have a vote. */
const SEARCH_ROUND_MAX = 5;
/**
 * Tags can be stale, so one in this many attempts goes to any possible voter. If all did, nodes that start together
 * would each open a link to every other, and a few would miss the real voters for most of a minute.
 */
const ANY_NODE_EVERY = 8;
/** Only one in this many attempts goes to the leader, because its failure is the usual reason why voters are silent. */
const LEADER_EVERY = 3;
/** The maximum number of followers per voter. It allows three voters to serve three thousand non-voters. */
const FOLLOWERS_MAX = 2_048;
const RECENT_ENTRIES_MAX = 2_000;
const RECENT_BYTES_MAX = 8 * 1024 * 1024;
const EVICTION_BATCH = 100;
/** The higher limits that apply to entries that a follower still needs. */
const NEEDED_ENTRIES_MAX = 128_000;
const NEEDED_BYTES_MAX = 64 * 1024 * 1024;
/** Above this size, those limits grow in proportion to the state, because its snapshot takes longer to send. */
const LARGE_STATE_BYTES = 128 * 1024 * 1024;
/**
 * A voter with more followers than this pauses between pushes of key-value entries, in proportion to their number.
 * Otherwise, a single busy writer would make it spend all its time sending, and leases would expire.
 */
const UNPACED_FOLLOWERS_MAX = 16;
const PUSH_PAUSE_MS_PER_FOLLOWER = 0.5;
const PUSH_ENTRIES_MAX = 512;
const PUSH_BYTES_MAX = 512 * 1024;
/** The limit until a follower has applied something. A joining node asks several voters, and follows only one. */
const TRIAL_BYTES = 64 * 1024;
/** The extra time that a follower has to apply and report bulk data, once its link has delivered it. */
const BULK_REPORT_MS = 500;
/** The maximum extra time that a newly chosen voter gets because earlier ones responded too late, as on a long link. */
const EXTRA_MS_MAX = 2_000;

interface Follower {
  appliedIndex: LogIndex;
  sentIndex: LogIndex;
  /** The remainder of `TRIAL_BYTES`, or Infinity after the trial. */
  trialBytes: number;
  /** The last time that the follower was up to date, applied an entry, or had entries resent to it. */
  progressAt: MonotonicMs;
  heardAt: MonotonicMs;
  /** The last entry that was sent before a backlog on the link ended. It has either arrived or been lost. */
  drainedIndex: LogIndex;
}

/** The voter's side, which tracks its followers and the most recently applied entries. */
export class FollowServer {
  readonly #followers: Map<MemberId, Follower> = new Map();
  readonly #recent: Entry[] = [];
  #recentBytes = 0;
  #pushAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #pausedUntil: MonotonicMs = Number.NEGATIVE_INFINITY;
  pace: FollowPace = FAST_PACE;

  /** The time at which the next push is due, or Infinity if there is nothing to push. */
  get pushAt(): MonotonicMs {
    return this.#pushAt;
  }

  /** Called when entries have been applied. */
  schedulePush(now: MonotonicMs): void {
    if (this.#followers.size > 0) this.#pushAt = Math.max(now, this.#pausedUntil);
  }

  /** Called for an entry that followers must receive without delay, such as a shard map. */
  endPushPause(): void {
    this.#pausedUntil = Number.NEGATIVE_INFINITY;
  }

  /** Returns the followers to push to, and starts the pause until the next push. */
  startPush(now: MonotonicMs): MemberId[] {
    const followers = this.present(now);
    this.#pushAt = Number.POSITIVE_INFINITY;
    this.#pausedUntil = now + Math.max(0, followers.length - UNPACED_FOLLOWERS_MAX) * PUSH_PAUSE_MS_PER_FOLLOWER;
    return followers;
  }

  /** Caches an applied entry. `stateBytes` is the approximate size of a snapshot. */
  remember(entry: Entry, stateBytes = 0): void {
    this.#recent.push(entry);
    this.#recentBytes += entry.data.length;
    if (this.#recent.length > RECENT_ENTRIES_MAX + EVICTION_BATCH || this.#recentBytes > RECENT_BYTES_MAX)
      this.#forgetOldest(Math.max(1, stateBytes / LARGE_STATE_BYTES));
  }

  /**
   * Evicts the oldest cached entries. Entries that a follower still needs are kept longer, because the follower may be
   * receiving a snapshot and would need another one if the subsequent entries were dropped in the meantime.
   */
  #forgetOldest(factor: number): void {
    let firstNeededIndex = Number.POSITIVE_INFINITY;
    for (const { appliedIndex } of this.#followers.values())
      firstNeededIndex = Math.min(firstNeededIndex, appliedIndex + 1);
    let count = 0;
    for (const { index, data } of this.#recent) {
      const entries = this.#recent.length - count;
      const bytes = this.#recentBytes;
      const isOver = entries > RECENT_ENTRIES_MAX || bytes > RECENT_BYTES_MAX;
      const isFarOver = entries > factor * NEEDED_ENTRIES_MAX || bytes > factor * NEEDED_BYTES_MAX;
      if (!isFarOver && (!isOver || index >= firstNeededIndex)) break;
      count += 1;
      this.#recentBytes -= data.length;
    }
    this.#recent.splice(0, count);
  }

  /** Forces every follower to poll again and report which features it supports. */
  forgetFollowers(): void {
    this.#followers.clear();
  }

  /** Must be called when a snapshot replaces the state, because that leaves a gap after the cached entries. */
  forgetEntries(): void {
    this.#recent.length = 0;
    this.#recentBytes = 0;
  }

  /** Called when a backlog on the link to a member has ended. Returns true if it is a follower with unsent entries. */
  onDrained(member: MemberId, lastApplied: LogIndex, now: MonotonicMs): boolean {
    const follower = this.#followers.get(member);
    if (follower === undefined) return false;
    if (follower.appliedIndex >= follower.drainedIndex) follower.progressAt = now + BULK_REPORT_MS;
    follower.drainedIndex = follower.sentIndex;
    return follower.sentIndex < lastApplied;
  }

  /** Called when a follower has received a snapshot, so that a poll from before then does not cause another one. */
  onSnapshotSent(to: MemberId, index: LogIndex, now: MonotonicMs): void {
    const follower = this.#followers.get(to);
    if (follower === undefined) return;
    follower.sentIndex = index;
    follower.progressAt = now + BULK_REPORT_MS;
  }

  /** Returns false if there are too many followers. `hasBacklog` refers to the link to the follower. */
  onFollow(from: MemberId, appliedIndex: LogIndex, now: MonotonicMs, hasBacklog = false): boolean {
    const known = this.#followers.get(from);
    if (known !== undefined) {
      known.heardAt = now;
      if (appliedIndex > known.appliedIndex) {
        known.appliedIndex = appliedIndex;
        known.trialBytes = Number.POSITIVE_INFINITY;
        known.progressAt = appliedIndex < known.drainedIndex ? now + BULK_REPORT_MS : now;
      }
      // Entries are resent only to a follower that has had time to report its progress.
      const resendMs = this.pace.intervalMs + this.pace.retryMs;
      const isInTransit = hasBacklog && appliedIndex >= known.drainedIndex;
      if (appliedIndex < known.sentIndex && (isInTransit || now - known.progressAt < resendMs)) return true;
      known.sentIndex = appliedIndex;
      known.drainedIndex = appliedIndex;
      known.progressAt = now;
      return true;
    }
    if (this.#followers.size >= FOLLOWERS_MAX && this.present(now).length >= FOLLOWERS_MAX) return false;
    this.#followers.set(from, {
      appliedIndex,
      sentIndex: appliedIndex,
      drainedIndex: appliedIndex,
      trialBytes: TRIAL_BYTES,
      progressAt: now,
      heardAt: now,
    });
    return true;
  }

  /** Returns the next entries for `to`, or undefined if they are no longer cached and it needs a snapshot. */
  take(to: MemberId, lastApplied: LogIndex, now: MonotonicMs, hasBacklog = false): readonly Entry[] | undefined {
    const follower = this.#followers.get(to);
    if (follower === undefined || follower.sentIndex >= lastApplied) return [];
    if ((hasBacklog || follower.trialBytes <= 0) && follower.sentIndex > follower.appliedIndex) return [];
    const first = this.#recent[0]?.index ?? lastApplied + 1;
    if (follower.sentIndex + 1 < first) return undefined;
    const entries: Entry[] = [];
    let bytes = 0;
    const bytesMax = Math.min(PUSH_BYTES_MAX, follower.trialBytes);
    for (let i = follower.sentIndex + 1 - first; i < this.#recent.length; i++) {
      const entry = this.#recent[i] as Entry;
      if (entries.length >= PUSH_ENTRIES_MAX || (entries.length > 0 && bytes + entry.data.length > bytesMax)) break;
      entries.push(entry);
      bytes += entry.data.length;
    }
    if (follower.sentIndex <= follower.appliedIndex) follower.progressAt = now;
    follower.trialBytes -= bytes;
    follower.sentIndex = entries.at(-1)?.index ?? follower.sentIndex;
    return entries;
  }

  /** Returns true if the follower has reported that it has applied the entry at `index`. */
  hasApplied(member: MemberId, index: LogIndex): boolean {
    return (this.#followers.get(member)?.appliedIndex ?? -1) >= index;
  }

  /** Returns the active followers, and forgets the silent ones. */
  present(now: MonotonicMs): MemberId[] {
    const expiryMs = Math.max(FOLLOWER_EXPIRY_MS, 3 * this.pace.intervalMs);
    for (const [member, follower] of this.#followers) {
      if (now - follower.heardAt > expiryMs) this.#followers.delete(member);
    }
    return [...this.#followers.keys()];
  }
}

export interface FollowChoice {
  /** The voters in the latest configuration that this node knows, which may be stale. They are tried first. */
  readonly known: readonly MemberId[];
  /** Those, and the nodes whose tags say that they have the log. They are tried next. */
  readonly likely?: readonly MemberId[];
  /** All nodes that might be voters. */
  readonly possible: readonly MemberId[];
  /**
   * The last time that the leader responded to this node's lease renewal. It is used to replace a voter that is cut off
   * from the leader (O-16).
   */
  readonly respondedAt: MonotonicMs;
  /** The last known leader. */
  readonly leader?: NodeId | undefined;
}

/** The follower's side, which tracks the followed voter and decides when to switch to another one. */
export class FollowClient {
  readonly #random: Random;
  #followed: MemberId | undefined;
  #heardAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #chosenAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The number of voters in a row that were chosen but never responded. */
  #misses = 0;
  /** The number of voters in a row through which the leader has not responded. */
  #failures = 0;
  /** The extra time for the followed voter's first responses. */
  #extraMs = 0;
  /** Whether a voter has responded after this node had given up on it, since the last switch. */
  #gaveUpEarly = false;
  /** Whether the connection to the followed voter has broken since the last poll. */
  #isCutOff = false;
  /** Whether that was the reason for the last switch. */
  #wasCutOff = false;
  #nextPollAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #polledAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  pace: FollowPace = FAST_PACE;

  constructor(random: Random) {
    this.#random = random;
  }

  get followed(): MemberId | undefined {
    return this.#followed;
  }

  /** The last time that the followed voter responded. */
  get heardAt(): MonotonicMs {
    return this.#heardAt;
  }

  /** Whether the followed voter has responded since the last poll. */
  get hasResponded(): boolean {
    return this.#heardAt > this.#polledAt;
  }

  nextDeadline(): MonotonicMs {
    return this.#nextPollAt;
  }

  /** Returns false if `from` is not the followed voter. The first voter to respond becomes the followed voter. */
  onHeard(from: MemberId, now: MonotonicMs): boolean {
    if (this.#isSearching()) this.#followed = from;
    this.#gaveUpEarly ||= from !== this.#followed && this.#misses > 0;
    if (from !== this.#followed) return false;
    // The retry is no longer needed. While seeking, the next poll stays due, because it may have to change the voter.
    if (!this.#isSearching() && this.#nextPollAt > now)
      this.#nextPollAt = Math.max(this.#nextPollAt, this.#polledAt + this.pace.intervalMs);
    this.#heardAt = now;
    return true;
  }

  #isSearching(): boolean {
    return this.#heardAt === Number.NEGATIVE_INFINITY;
  }

  /** Skips a poll because this node is receiving Raft messages from `leader`, which becomes the followed voter. */
  skipPoll(leader: MemberId | undefined, now: MonotonicMs): void {
    this.#followed = leader;
    this.#nextPollAt = now + this.pace.retryMs;
  }

  /** Follows a voter that this node has just heard from in another way. */
  startWith(voter: MemberId, now: MonotonicMs): void {
    this.#followed = voter;
    this.#chosenAt = now;
    this.#heardAt = now;
    this.#nextPollAt = now;
  }

  /** Makes the next poll due immediately, because more entries are available. */
  pollNow(now: MonotonicMs): void {
    this.#nextPollAt = now;
  }

  /**
   * Switches voters immediately if the connection to the followed one has broken. The fast pace notices that soon
   * enough. The second unreachable voter in a row is given the usual time, so that dead voters are not tried in a loop.
   */
  onUnreachable(peer: MemberId, now: MonotonicMs): void {
    if (peer !== this.#followed || this.pace === FAST_PACE) return;
    if (this.#wasCutOff && this.#heardAt <= this.#chosenAt) return;
    this.#isCutOff = true;
    this.#nextPollAt = now;
  }

  /** Called when a lease renewal is sent, so that the next poll shares its packet. */
  onRenewal(now: MonotonicMs): void {
    if (this.#polledAt < now) this.#nextPollAt = now;
  }

  /**
   * A newly chosen voter gets extra time, because it may have to send a snapshot before the leader can respond through
   * it.
   */
  #isSilent(respondedAt: MonotonicMs, now: MonotonicMs, isReceiving: boolean): boolean {
    const { intervalMs, retryMs } = this.pace;
    const silentMs = intervalMs + (isReceiving ? RECEIVING_OVERDUE_RETRIES : OVERDUE_RETRIES) * retryMs;
    const retries = (now - this.#chosenAt - this.#extraMs) / retryMs;
    const isQuiet = now - this.#heardAt > silentMs;
    const awaitsResponse = now - respondedAt > silentMs;
    // Responses that still arrive through the previous voter show that the cluster is slow. Switching would add load.
    const isBridged = !awaitsResponse && this.#heardAt < this.#chosenAt;
    if (isQuiet && !isBridged) return retries > 1 + OVERDUE_RETRIES;
    return (isQuiet || awaitsResponse) && retries > FIRST_RESPONSE_RETRIES;
  }

  /** Returns the voter to poll, if a poll is due. Switches voters if the followed one is silent, cut off or gone. */
  poll(
    { known, likely = [], possible, respondedAt, leader }: FollowChoice,
    now: MonotonicMs,
    toleratesSilence = false,
    isReceiving = false,
  ): MemberId | undefined {
    if (now < this.#nextPollAt) return undefined;
    const rounds = Math.floor(this.#misses / (2 * Math.max(1, Math.min(SEARCH_ROUND_MAX, possible.length))));
    const searchMs = backoffMs(rounds, SEARCH_INTERVAL_MS, SEARCH_INTERVAL_MAX_MS);
    this.#nextPollAt = now + (this.#isSearching() ? searchMs : this.pace.retryMs);
    this.#polledAt = now;
    const hasVoter = this.#followed !== undefined && !this.#isSearching() && possible.includes(this.#followed);
    const hasLostContact = !toleratesSilence && (this.#isCutOff || this.#isSilent(respondedAt, now, isReceiving));
    if (!hasVoter || hasLostContact) {
      this.#misses = this.#heardAt > this.#chosenAt ? 0 : this.#misses + 1;
      this.#failures = respondedAt > this.#chosenAt ? 0 : this.#failures + 1;
      if (this.#gaveUpEarly) this.#extraMs = Math.min(EXTRA_MS_MAX, 2 * this.#extraMs + this.pace.retryMs);
      if (now - this.#chosenAt > 2 * EXTRA_MS_MAX) this.#extraMs = 0;
      this.#gaveUpEarly = false;
      const fallback = likely.length > 0 && (this.#misses + 1) % ANY_NODE_EVERY > 0 ? likely : possible;
      const wanted = this.#misses <= known.length && known.length > 0 ? known : fallback;
      const others = wanted.filter((voter) => voter !== this.#followed);
      const triesLeader = (this.#failures + 1) % LEADER_EVERY === 0;
      const preferred = others.filter((voter) => (nodeIdOf(voter) === leader) === triesLeader);
      const pool = [preferred, others].find(({ length }) => length > 0) ?? wanted;
      this.#followed = pool[randomBelow(this.#random, pool.length)];
      this.#chosenAt = now;
      this.#wasCutOff = this.#isCutOff;
    }
    this.#isCutOff = false;
    return this.#followed;
  }
}

/**
 * Returns true for entries that the voter announces with its commit index. Otherwise, a follower on a slow link would
 * take their transfer for silence, and fetch them again from another voter.
 */
export function isBulk(entries: readonly Entry[]): boolean {
  return entries.reduce((bytes, { data }) => bytes + data.length, 0) > TRIAL_BYTES;
}

/** Returns the entries after `appliedIndex`, or an empty array if there is a gap. */
export function entriesAfterApplied(entries: readonly Entry[], appliedIndex: LogIndex): readonly Entry[] {
  const start = entries.findIndex((entry) => entry.index === appliedIndex + 1);
  return start < 0 ? [] : entries.slice(start);
}
