/**
 * Delivers committed entries to nodes outside the Raft group. Every 100 ms, the follower requests the entries after its
 * applied index. The voter responds immediately, and then pushes new entries as it applies them.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { randomBelow, type Random } from '../../../base/random.ts';
import type { LogIndex, MemberId } from '../../../model/ids.ts';
import type { Entry } from '../../../model/log.ts';

export const FOLLOW_INTERVAL_MS = 100;
/** A follower switches to another voter if it has not heard from the current one for this long (ownership.md O-16). */
const SILENT_MS = 180;
/** The time allowed for the leader's first response to arrive through a newly chosen voter. */
const FIRST_ANSWER_MS = 500;
/** A voter drops a follower that it has not heard from for this long. If the follower is alive, it will poll again. */
const FOLLOWER_EXPIRY_MS = 1_000;
/** Entries are resent to a follower that has not made any progress for this long. */
const RESEND_MS = 200;
/**
 * A node that has never received a response does not know the voters, so it tries one node after another, about one
 * round trip apart.
 */
const SEEK_INTERVAL_MS = 30;
/** The maximum number of followers per voter. It allows three voters to serve three thousand non-voters. */
const FOLLOWERS_MAX = 2_048;
const RECENT_ENTRIES_MAX = 2_000;
const RECENT_BYTES_MAX = 8 * 1024 * 1024;
const EVICTION_BATCH = 100;
/** The higher limits that apply to entries that a follower still needs. */
const NEEDED_ENTRIES_MAX = 16_000;
const NEEDED_BYTES_MAX = 64 * 1024 * 1024;
const PUSH_ENTRIES_MAX = 512;
const PUSH_BYTES_MAX = 512 * 1024;

interface Follower {
  appliedIndex: LogIndex;
  sentIndex: LogIndex;
  /** The last time that the follower was up to date, applied an entry, or had entries resent to it. */
  progressAt: MonotonicMs;
  heardAt: MonotonicMs;
}

/** The voter's side, which tracks its followers and the most recently applied entries. */
export class FollowServer {
  readonly #followers: Map<MemberId, Follower> = new Map();
  readonly #recent: Entry[] = [];
  #recentBytes = 0;

  get size(): number {
    return this.#followers.size;
  }

  remember(entry: Entry): void {
    this.#recent.push(entry);
    this.#recentBytes += entry.data.length;
    if (this.#recent.length > RECENT_ENTRIES_MAX + EVICTION_BATCH || this.#recentBytes > RECENT_BYTES_MAX)
      this.#forgetOldest();
  }

  /**
   * Evicts the oldest cached entries. Entries that a follower still needs are kept longer, because the follower may be
   * receiving a snapshot and would need another one if the subsequent entries were dropped in the meantime.
   */
  #forgetOldest(): void {
    let firstNeededIndex = Number.POSITIVE_INFINITY;
    for (const { appliedIndex } of this.#followers.values())
      firstNeededIndex = Math.min(firstNeededIndex, appliedIndex + 1);
    let count = 0;
    for (const { index, data } of this.#recent) {
      const [entries, bytes] = [this.#recent.length - count, this.#recentBytes];
      const isOver = entries > RECENT_ENTRIES_MAX || bytes > RECENT_BYTES_MAX;
      const isFarOver = entries > NEEDED_ENTRIES_MAX || bytes > NEEDED_BYTES_MAX;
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

  /** Returns false if there are too many followers. */
  onFollow(from: MemberId, appliedIndex: LogIndex, now: MonotonicMs): boolean {
    const known = this.#followers.get(from);
    if (known !== undefined) {
      known.heardAt = now;
      if (appliedIndex > known.appliedIndex) {
        known.appliedIndex = appliedIndex;
        known.progressAt = now;
      }
      if (appliedIndex < known.sentIndex && now - known.progressAt < RESEND_MS) return true;
      known.sentIndex = appliedIndex;
      known.progressAt = now;
      return true;
    }
    if (this.#followers.size >= FOLLOWERS_MAX && this.present(now).length >= FOLLOWERS_MAX) return false;
    this.#followers.set(from, { appliedIndex, sentIndex: appliedIndex, progressAt: now, heardAt: now });
    return true;
  }

  /** Returns the next entries for `to`, or undefined if they are no longer cached and it needs a snapshot. */
  take(to: MemberId, lastApplied: LogIndex, now: MonotonicMs): readonly Entry[] | undefined {
    const follower = this.#followers.get(to);
    if (follower === undefined || follower.sentIndex >= lastApplied) return [];
    const first = this.#recent[0]?.index ?? lastApplied + 1;
    if (follower.sentIndex + 1 < first) return undefined;
    const entries: Entry[] = [];
    let bytes = 0;
    for (let i = follower.sentIndex + 1 - first; i < this.#recent.length; i++) {
      const entry = this.#recent[i] as Entry;
      if (entries.length >= PUSH_ENTRIES_MAX || (entries.length > 0 && bytes + entry.data.length > PUSH_BYTES_MAX))
        break;
      entries.push(entry);
      bytes += entry.data.length;
    }
    if (follower.sentIndex <= follower.appliedIndex) follower.progressAt = now;
    follower.sentIndex = entries.at(-1)?.index ?? follower.sentIndex;
    return entries;
  }

  /** Returns the active followers, and forgets the silent ones. */
  present(now: MonotonicMs): MemberId[] {
    for (const [member, follower] of this.#followers) {
      if (now - follower.heardAt > FOLLOWER_EXPIRY_MS) this.#followers.delete(member);
    }
    return [...this.#followers.keys()];
  }
}

export interface FollowChoice {
  /** The voters in the latest configuration that this node knows, which may be stale. They are tried first. */
  readonly known: readonly MemberId[];
  /** All nodes that might be voters. */
  readonly possible: readonly MemberId[];
  /**
   * The last time that the leader responded to this node's lease renewal. It is used to replace a voter that is cut off
   * from the leader (O-16).
   */
  readonly answeredAt: MonotonicMs;
}

/** The follower's side, which tracks the followed voter and decides when to switch to another one. */
export class FollowClient {
  readonly #random: Random;
  #followed: MemberId | undefined;
  #heardAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #chosenAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The number of voters in a row that were chosen but never responded. */
  #misses = 0;
  #nextPollAt: MonotonicMs = Number.NEGATIVE_INFINITY;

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

  nextDeadline(): MonotonicMs {
    return this.#nextPollAt;
  }

  /** Returns false if `from` is not the followed voter. The first voter to respond becomes the followed voter. */
  onHeard(from: MemberId, now: MonotonicMs): boolean {
    if (this.#isSeeking) this.#followed = from;
    if (from !== this.#followed) return false;
    this.#heardAt = now;
    return true;
  }

  get #isSeeking(): boolean {
    return this.#heardAt === Number.NEGATIVE_INFINITY;
  }

  /** Makes the next poll due immediately, because more entries are available. */
  pollNow(now: MonotonicMs): void {
    this.#nextPollAt = now;
  }

  /**
   * A newly chosen voter gets extra time, because it may have to send a snapshot before the leader can respond through
   * it.
   */
  #isSilent(answeredAt: MonotonicMs, now: MonotonicMs): boolean {
    const isQuiet = now - Math.max(this.#heardAt, this.#chosenAt) > SILENT_MS;
    const isUnanswered = now - Math.max(answeredAt, this.#chosenAt + FIRST_ANSWER_MS - SILENT_MS) > SILENT_MS;
    return isQuiet || isUnanswered;
  }

  /** Returns the voter to poll, if a poll is due. Switches voters if the followed one is silent, cut off or gone. */
  poll({ known, possible, answeredAt }: FollowChoice, now: MonotonicMs): MemberId | undefined {
    if (now < this.#nextPollAt) return undefined;
    this.#nextPollAt = now + (this.#isSeeking ? SEEK_INTERVAL_MS : FOLLOW_INTERVAL_MS);
    if (
      this.#followed === undefined ||
      this.#isSeeking ||
      this.#isSilent(answeredAt, now) ||
      !possible.includes(this.#followed)
    ) {
      this.#misses = this.#heardAt > this.#chosenAt ? 0 : this.#misses + 1;
      const wanted = this.#misses <= known.length && known.length > 0 ? known : possible;
      const others = wanted.filter((voter) => voter !== this.#followed);
      const pool = others.length > 0 ? others : wanted;
      this.#followed = pool[randomBelow(this.#random, pool.length)];
      this.#chosenAt = now;
    }
    return this.#followed;
  }
}

/** Returns the entries after `appliedIndex`, or an empty array if there is a gap. */
export function entriesAfterApplied(entries: readonly Entry[], appliedIndex: LogIndex): readonly Entry[] {
  const start = entries.findIndex((entry) => entry.index === appliedIndex + 1);
  return start < 0 ? [] : entries.slice(start);
}
