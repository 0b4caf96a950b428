/** Computes when to send queries, announcements and answers. It has no timers, so it can be tested without waiting. */
import { type Random, randomBetween } from '../../base/random.ts';

/**
 * When to send the first queries, in milliseconds after startup. They are closely spaced so that nodes that start
 * together find each other.
 */
export const FIRST_QUERIES_MS: readonly number[] = [0, 100, 300, 550, 1500];
const BACKOFF_FACTOR = 2;
const INITIAL_INTERVAL_MS = 800;
const PAUSE_MIN_MS = 10_000;
const PAUSE_MAX_MS = 30_000;
/** The longest pause for a node without peers. It bounds how long two such nodes stay apart once they share a link. */
const PAUSE_ALONE_MS = 4_000;
/** The delay before the second announcement (RFC 6762 §8.3). */
const ANNOUNCE_AGAIN_MS = 1000;
/** The range of the random delay before an answer, which avoids collisions (RFC 6762 §6). */
const ANSWER_DELAY_MS: readonly [number, number] = [20, 120];
/** The range of the random delay when more known answers will follow (RFC 6762 §7.2). */
const CONTINUED_DELAY_MS: readonly [number, number] = [400, 500];
/**
 * The minimum interval between two answers. RFC 6762 §6 specifies one second, but a lost answer must be resent before
 * nodes that start together conclude that they are alone.
 */
const ANSWER_INTERVAL_MIN_MS = 250;
/**
 * The duration of the first search. If no answers arrive in this time, the node assumes that there are no other nodes.
 */
const SEARCH_MS = 800;
/**
 * Even if timers fire late, the search continues until this many queries have been sent and other nodes have had time
 * to answer the last one.
 */
const SEARCH_QUERIES = 4;
const SEARCH_AFTER_LAST_MS = 250;

export class Schedule {
  readonly #random: Random;
  readonly #startedAt: number;
  #queryCount = 0;
  #lastQueryAt = Number.NEGATIVE_INFINITY;
  #nextQuery: number;
  #pause = INITIAL_INTERVAL_MS;
  #pauseMax = PAUSE_MAX_MS;
  #announceAt: number[] = [];
  #answerAt = Number.POSITIVE_INFINITY;
  #lastResponseAt = Number.NEGATIVE_INFINITY;
  #isSearchOver = false;

  constructor(random: Random, now: number) {
    this.#random = random;
    this.#startedAt = now;
    this.#nextQuery = now;
  }

  /** Schedules announcements after our records have changed. */
  announce(now: number): void {
    this.#announceAt = [now, now + ANNOUNCE_AGAIN_MS];
  }

  /** Schedules another query and announcement, because new nodes may have become reachable. */
  again(now: number): void {
    this.#nextQuery = now;
    this.announce(now);
  }

  /** Schedules a query as soon as the rate of responses allows. */
  querySoon(now: number): void {
    this.#nextQuery = Math.min(this.#nextQuery, Math.max(now, this.#lastQueryAt + ANSWER_INTERVAL_MIN_MS));
  }

  /** Schedules an answer to a query for our records. */
  answer(now: number, isContinued = false): void {
    const [low, high] = isContinued ? CONTINUED_DELAY_MS : ANSWER_DELAY_MS;
    const at = now + randomBetween(this.#random, low, high);
    this.#answerAt = Math.min(this.#answerAt, Math.max(at, this.#lastResponseAt + ANSWER_INTERVAL_MIN_MS));
  }

  /**
   * Postpones our query when another node has sent the same one, because we receive its answers too (RFC 6762 §7.3).
   * This does not apply during the first search.
   */
  onDuplicateQuery(now: number): void {
    if (this.#queryCount > FIRST_QUERIES_MS.length) this.#postponeQuery(now);
  }

  /** Schedules a query soon, because another node knows records that we do not have. */
  scheduleCatchUpQuery(now: number): void {
    this.#nextQuery = Math.min(
      this.#nextQuery,
      now + randomBetween(this.#random, INITIAL_INTERVAL_MS, 2 * INITIAL_INTERVAL_MS),
    );
  }

  /** Returns whether to send a query now. The interval between queries increases over time. */
  takeQuery(now: number, isAlone = false): boolean {
    if (now < this.#nextQuery) return false;
    this.#pauseMax = isAlone ? PAUSE_ALONE_MS : PAUSE_MAX_MS;
    this.#queryCount++;
    this.#lastQueryAt = now;
    const planned = FIRST_QUERIES_MS[this.#queryCount];
    if (planned !== undefined) this.#nextQuery = Math.max(this.#startedAt + planned, now + 50);
    else this.#postponeQuery(now);
    return true;
  }

  /** Returns whether to send an announcement now. */
  takeAnnouncement(now: number): boolean {
    if ((this.#announceAt[0] ?? Number.POSITIVE_INFINITY) > now) return false;
    this.#announceAt.shift();
    this.#lastResponseAt = now;
    this.#answerAt = Number.POSITIVE_INFINITY;
    return true;
  }

  /** Returns whether to send the pending answers now. */
  takeAnswer(now: number): boolean {
    if (now < this.#answerAt) return false;
    this.#answerAt = Number.POSITIVE_INFINITY;
    this.#lastResponseAt = now;
    return true;
  }

  /** Returns true exactly once, at the end of the first search. */
  takeSearched(now: number): boolean {
    if (this.#isSearchOver || now < this.#searchedAt()) return false;
    this.#isSearchOver = true;
    return true;
  }

  next(): number {
    return Math.min(
      this.#nextQuery,
      this.#announceAt[0] ?? Number.POSITIVE_INFINITY,
      this.#answerAt,
      this.#searchedAt(),
    );
  }

  #postponeQuery(now: number): void {
    this.#pause = Math.min(this.#pause * BACKOFF_FACTOR, this.#pauseMax);
    const low = this.#pause >= PAUSE_MIN_MS ? PAUSE_MIN_MS : this.#pause * 0.8;
    this.#nextQuery = now + randomBetween(this.#random, low, this.#pause);
  }

  #searchedAt(): number {
    if (this.#isSearchOver || this.#queryCount < SEARCH_QUERIES) return Number.POSITIVE_INFINITY;
    if (this.#queryCount > SEARCH_QUERIES) return this.#startedAt + SEARCH_MS;
    return Math.max(this.#startedAt + SEARCH_MS, this.#lastQueryAt + SEARCH_AFTER_LAST_MS);
  }
}
