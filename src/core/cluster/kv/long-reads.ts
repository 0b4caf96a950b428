/**
 * Runs the reads that may examine many keys. A read that does not finish in its first step continues in later turns.
 * All such reads share one slice per turn in round-robin order, so a turn takes a few milliseconds regardless of their
 * size and number.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Steps } from '../../../base/steps.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import { STORE_ERRORS } from '../../../wire/kv/store-errors.ts';
import type { PinnedRead } from '../../kv/kv.ts';
import type { ClusterEffect } from '../messages.ts';
import { announcePreparing, type LargeResponsesContext } from './large-responses.ts';
import { invalid, type KvCaller, listsOf, type PendingRequests, refused } from './pending-requests.ts';

/** The work in one slice, measured in keys that are examined. It takes one or two milliseconds. */
const SLICE_WORK = 16_384;
/** The work in a read's first step, which is enough for a page of 1,000 keys. */
const FIRST_STEP_WORK = 8_192;
const STEP_WORK_MIN = 2_048;
/** The interval between slices while other requests are pending, which leaves most turns to those requests. */
const SHARED_INTERVAL_MS = 4;
/**
 * Once all reads together hold this much memory, only the oldest large read continues. If the responses that are being
 * sent hold this much on their own, it waits too.
 */
const HELD_BYTES_MAX: number = 32 * 1024 * 1024;
/** A read that holds less than this is never made to wait for memory. */
const SMALL_HELD_BYTES: number = 256 * 1024;
const BLOCKED_RETRY_MS = 20;
/** A read is abandoned if it prevents this much compacted history from being freed. */
const RETAINED_BYTES_MAX: number = 256 * 1024 * 1024;
/** Lists that are not read for this long are released, in case their caller has failed to do so. */
const UNUSED_MS = 120_000;
const SWEEP_MS = 1_000;

export interface LongRead {
  readonly caller: KvCaller;
  readonly read: PinnedRead;
  readonly steps: Steps<ForwardedResponse>;
}

interface Job extends LongRead {
  /** Increases in the order in which the reads have arrived. */
  readonly number: number;
}

export type LongReadsContext = LargeResponsesContext;

export class LongReads {
  readonly #context: LongReadsContext;
  readonly #pending: PendingRequests;
  /** The unfinished reads, in the order in which they get their next step. */
  readonly #jobs: Set<Job> = new Set();
  /** The finished reads whose lists are being sent, with the time at which they were last seen to be in use. */
  readonly #sending: Map<PinnedRead, MonotonicMs> = new Map();
  #lastNumber = 0;
  /** The work that first steps may still do in this turn. */
  #firstStepsLeft: number = SLICE_WORK;
  #slicedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #isBlocked = false;
  #sweepAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: LongReadsContext, pending: PendingRequests) {
    this.#context = context;
    this.#pending = pending;
  }

  /** Whether further reads must wait for the next turn before they start. */
  get isTurnSpent(): boolean {
    return this.#firstStepsLeft <= 0;
  }

  beginTurn(): void {
    this.#firstStepsLeft = SLICE_WORK;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#sweepAt, this.#nextSliceAt());
  }

  /**
   * Runs the first step of a read, which is counted in `pending.open`. If that does not produce a complete response and
   * `instead` is given, the read is dropped, and the caller receives `instead`.
   */
  begin({ caller, read, steps }: LongRead, now: MonotonicMs, instead?: ForwardedResponse): void {
    read.work.left = FIRST_STEP_WORK;
    const step = steps.next();
    this.#firstStepsLeft -= FIRST_STEP_WORK - read.work.left;
    if (instead !== undefined && (step.done !== true || listsOf(step.value) !== undefined)) {
      this.#finish(caller, read, instead, now);
    } else if (step.done === true) this.#finish(caller, read, step.value, now);
    else {
      this.#lastNumber += 1;
      this.#jobs.add({ caller, read, steps, number: this.#lastNumber });
      this.#isBlocked = false;
      this.#sweepAt = Math.min(this.#sweepAt, now + SWEEP_MS);
    }
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now >= this.#sweepAt) this.#sweep(now, effects);
    if (now >= this.#nextSliceAt()) this.#runSlice(now);
  }

  /** Fails the unfinished reads. Lists that are being sent remain valid. */
  end(reason: string): void {
    for (const job of this.#jobs) this.#abandon(job, refused('NOT_A_MEMBER', reason));
  }

  #nextSliceAt(): MonotonicMs {
    if (this.#jobs.size === 0) return Number.POSITIVE_INFINITY;
    if (this.#isBlocked) return this.#slicedAt + BLOCKED_RETRY_MS;
    const hasOtherRequests = this.#pending.open > this.#jobs.size || this.#pending.hasResponses;
    return this.#slicedAt + (hasOtherRequests ? SHARED_INTERVAL_MS : 0);
  }

  #runSlice(now: MonotonicMs): void {
    this.#slicedAt = now;
    for (const job of this.#jobs)
      if (job.caller.reader?.isOver === true) this.#abandon(job, refused('STOPPED', 'the read was canceled'));
    const runnable = this.#runnable();
    this.#isBlocked = runnable.length === 0;
    const share = Math.max(STEP_WORK_MIN, SLICE_WORK / runnable.length);
    let left = SLICE_WORK;
    for (const job of runnable) {
      if (left <= 0) return;
      const { caller, read, steps } = job;
      read.work.left = share;
      const step = steps.next();
      left -= share - read.work.left;
      this.#jobs.delete(job);
      if (step.done === true) this.#finish(caller, read, step.value, now);
      else this.#jobs.add(job);
    }
  }

  /** Returns the reads that do not have to wait for memory. */
  #runnable(): Job[] {
    const jobs = [...this.#jobs];
    let sendingBytes = 0;
    for (const read of this.#sending.keys()) {
      if (read.isReleased) this.#sending.delete(read);
      else sendingBytes += read.heldBytes;
    }
    if (jobs.reduce((sum, { read }) => sum + read.heldBytes, sendingBytes) < HELD_BYTES_MAX) return jobs;
    const isSmall = ({ read }: Job): boolean => read.heldBytes < SMALL_HELD_BYTES;
    const oldest = Math.min(...jobs.filter((job) => !isSmall(job)).map(({ number }) => number));
    return jobs.filter((job) => isSmall(job) || (job.number === oldest && sendingBytes < HELD_BYTES_MAX));
  }

  #finish(caller: KvCaller, read: PinnedRead, response: ForwardedResponse, now: MonotonicMs): void {
    if (listsOf(response) === undefined) read.release();
    else {
      this.#sending.set(read, now);
      this.#sweepAt = Math.min(this.#sweepAt, now + SWEEP_MS);
    }
    this.#pending.respond(caller, response);
  }

  #abandon(job: Job, response: ForwardedResponse): void {
    this.#jobs.delete(job);
    // This runs the generator's `finally` blocks.
    job.steps.return(response);
    job.read.release();
    this.#pending.respond(job.caller, response);
  }

  #sweep(now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const job of this.#jobs) {
      if (job.read.retainedBytes > RETAINED_BYTES_MAX) this.#abandon(job, invalid(STORE_ERRORS.compacted));
      else if (job.caller.kind === 'peer') announcePreparing(this.#context, job.caller, effects);
    }
    for (const [read, usedAt] of this.#sending) {
      if (read.retainedBytes > RETAINED_BYTES_MAX || (!read.wasRead && now - usedAt >= UNUSED_MS)) read.release();
      if (read.isReleased) this.#sending.delete(read);
      else if (read.wasRead) this.#sending.set(read, now);
      read.wasRead = false;
    }
    this.#sweepAt = this.#jobs.size + this.#sending.size === 0 ? Number.POSITIVE_INFINITY : now + SWEEP_MS;
  }
}
