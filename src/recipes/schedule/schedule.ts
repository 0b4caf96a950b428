/** Runs a job on a schedule. Each run takes place in one of the participating processes. */
import { InvalidArgumentError } from '../../base/arguments.ts';
import { abortable, onAbort } from '../../api/abortable.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { Deployment, MISSED_MAX } from './deployment.ts';
import { isOutage, WorkFailedError } from '../errors.ts';
import { type ErrorListener, errorReporter } from '../failure-reports.ts';
import type { Hold, Term } from '../hold.ts';
import { isNodeStarting, pause } from '../store/outage-retry.ts';
import { delayAfterFailuresMs, type RetryOptions } from '../retry-policy.ts';
import { formatTime, RunArbiter } from './run-arbiter.ts';
import { type RunRecord, spanBefore } from './run-record.ts';
import { ScheduleChanges } from './schedule-changes.ts';
import type { ScheduleDefinition, ScheduledJob } from './schedule-definition.ts';
import { type Attempt, type FailedRun, type Outcome, ScheduleKeys, type ScheduleState } from './schedule-keys.ts';
import { stallReporter } from '../stall-reports.ts';
import { StopSignal } from '../stop-signal.ts';
import type { Timetable } from './timetable.ts';
import { formatDuration } from '../../model/text/durations.ts';
import { errorMessage, STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

const STORE_RETRY_MS = 500;
const CUT_OFF = 'was aborted by close(), and is not repeated: to let it finish, await schedule.close() first';
/** The interval at which a waiting process checks whether its clock has been changed. */
const CLOCK_CHECK_MS = 1_000;
/**
 * Unless `catchUp` is true, a run that cannot start within this time is skipped. Time spent waiting for the previous
 * run does not count.
 */
const LATE_MS_MAX = 3_600_000;
/** The minimum interval between a process's writes of its timetable, apart from those in its claims. */
const DEPLOY_EVERY_MS = 10_000;
const EARLIER_TERMS_MAX = 100;
const CATCH_UP_ATTEMPTS = 5;

/**
 * Options for a schedule. `maxAttempts` defaults to 5 with `catchUp: true`, and to 1 otherwise. Retries stop when the
 * next scheduled time arrives.
 */
export interface ScheduleOptions extends RetryOptions {
  /**
   * If true, the latest scheduled time that has passed is run however late it is, and a run that failed or was aborted
   * is retried. If false, a process never runs a time from before it started. Default: a time that passed while no
   * process was running is run up to an hour late.
   */
  readonly catchUp?: boolean;
  /** The IANA time zone for a cron expression, such as `Europe/Berlin`. Default: UTC. */
  readonly timezone?: string;
  /**
   * Receives errors that the job throws, any `WorkFailedError` or `ClockSkewError`, and the reason why the store is
   * unreachable or rejects requests, at most once a minute. Default: errors are emitted as process warnings.
   */
  readonly onError?: (error: unknown) => void;
}

/** Nothing is due before `until`, unless the keys change after `revision`. Infinity means that no run is left. */
interface Idle {
  readonly revision: Revision;
  readonly until: number;
}

/** This process's part in a schedule, which lasts until it is stopped. */
export class Schedule implements AsyncDisposable {
  readonly name: string;
  readonly #context: Context;
  readonly #keys: ScheduleKeys;
  readonly #changes: ScheduleChanges;
  readonly #deployment: Deployment;
  readonly #times: Timetable;
  readonly #job: ScheduledJob;
  readonly #options: ScheduleOptions;
  readonly #maxAttempts: number;
  readonly #report: ErrorListener;
  readonly #reportStall: ErrorListener;
  readonly #arbiter: RunArbiter;
  /** Aborted when no further run may start. */
  readonly #closed: StopSignal = new StopSignal();
  /** Aborted when the run in progress must stop too. */
  readonly #stopped: StopSignal = new StopSignal();
  #abandonRead: (() => void) | undefined;
  readonly #done: Promise<void>;
  /**
   * This process does not wait for scheduled times up to this one, because they passed before the schedule started or
   * have already been handled.
   */
  #handledUpTo: number;
  /** Whether a time up to `#handledUpTo` is still due if the store shows that no process has run it. */
  #looksBack: boolean;
  /** The time at which this process started the schedule or last detected a clock jump. */
  #steadySince: number;
  /** The time at which this process last finished waiting for a run to end. */
  #busyUntil = Number.NEGATIVE_INFINITY;
  /** The latest run's term, and earlier ones that have left work behind which listens to their signal. */
  #terms: JobTerm[] = [];
  /** When this process may write its timetable again, on the monotonic clock. */
  #mayDeployAt = Number.NEGATIVE_INFINITY;
  /** The last state in which the schedule had any keys. */
  #lastStored: ScheduleState | undefined;
  /** The revision of the run record for which this process has last corrected the next time. */
  #announcedFor: Revision | undefined;
  #isNew = true;
  /** The scheduled time of the run whose job is running in this process. */
  #runningAt: number | undefined;

  constructor(context: Context, { name, times, job }: ScheduleDefinition, options: ScheduleOptions = {}) {
    if (typeof times !== 'string' && options.timezone !== undefined)
      throw new InvalidArgumentError('options.timezone requires a cron expression string');
    this.name = name;
    this.#context = context;
    this.#keys = new ScheduleKeys(context, name);
    const now = context.clocks.wall();
    this.#deployment = new Deployment(times, options.timezone, now);
    this.#times = this.#deployment.planned;
    this.#job = job;
    this.#options = options;
    this.#maxAttempts = options.maxAttempts ?? (options.catchUp === true ? CATCH_UP_ATTEMPTS : 1);
    this.#report = errorReporter(`schedule ${name}`, options.onError);
    this.#reportStall = stallReporter(context, `schedule ${name}`, options.onError);
    this.#changes = new ScheduleChanges(context, this.#keys.prefix, this.#reportStall);
    this.#arbiter = new RunArbiter(context, this.#report);
    this.#handledUpTo = now;
    this.#looksBack = options.catchUp !== false;
    this.#steadySince = this.#handledUpTo;
    const { work } = context;
    if (work.stopping.aborted) this.#closed.abort(abortError());
    const stopListening = onAbort(work.stopping, () => this.#endScheduling());
    // The whole loop counts as work, because a run may be claimed just as the node begins to stop.
    const endWork = work.add((errorFor) => {
      this.#stopped.abort(abortError());
      if (this.#runningAt !== undefined) this.#report(errorFor(this.#describe(this.#runningAt)));
    });
    this.#done = this.#run().finally(() => {
      this.#changes.close();
      stopListening();
      endWork();
    });
  }

  /**
   * Returns the scheduled runs whose latest attempt failed or was aborted, in any process. The store keeps the 100
   * most recent ones, and they are returned oldest first.
   */
  failed(): Promise<FailedRun[]> {
    return this.#context.guardCall(this.#keys.failed());
  }

  /**
   * Stops scheduling runs in this process, and lets a run that is in progress finish. Resolves when its outcome has
   * been recorded, or when the coordination has been closed.
   */
  close(): Promise<void> {
    const { closed } = this.#context;
    this.#endScheduling();
    return new Promise((resolve, reject) => {
      if (closed.aborted) resolve();
      this.#done.then(resolve, reject).finally(onAbort(closed, resolve));
    });
  }

  /**
   * Stops scheduling runs in this process. If a run is in progress, this aborts its `signal` and resolves when the run
   * has finished.
   */
  async stop(): Promise<void> {
    this.#endScheduling();
    this.#stopped.abort(abortError());
    await this.#done;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  get #isOver(): boolean {
    return this.#closed.reason !== undefined || this.#isAborted;
  }

  get #isAborted(): boolean {
    return this.#stopped.reason !== undefined || this.#context.released.aborted;
  }

  async #run(): Promise<void> {
    for (let errors = 0; !this.#isOver;) {
      try {
        // The state is not kept in a variable, where it would take up memory during the wait.
        const idle = await this.#readUnlessClosed().then((state) => state && this.#advance(state));
        if (idle?.until === Number.POSITIVE_INFINITY) return;
        if (idle !== undefined) await this.#wait(idle.revision, idle.until);
        errors = 0;
      } catch (error) {
        if (this.#isOver) return;
        if (!isOutage(error)) errors += 1;
        if (!isNodeStarting(error, errors)) this.#reportStall(error);
        await this.#sleep(Math.max(STORE_RETRY_MS, delayAfterFailuresMs(errors, { retryDelayMs: STORE_RETRY_MS })));
      }
    }
  }

  /** Resolves with undefined when the schedule is closed, so that `stop` does not wait for an unreachable store. */
  #readUnlessClosed(): Promise<ScheduleState | undefined> {
    this.#changes.beforeRead();
    return new Promise<ScheduleState | undefined>((resolve, reject) => {
      this.#abandonRead = () => resolve(undefined);
      this.#keys.read().then(resolve, reject);
    }).finally(() => {
      this.#abandonRead = undefined;
    });
  }

  /** Performs the next action that the state requires, or returns how long there is nothing to do. */
  async #advance(state: ScheduleState): Promise<Idle | void> {
    const { record, requested } = state;
    const { clocks, processes } = this.#context;
    this.#handleClockJump();
    const now = clocks.wall();
    this.#arbiter.observe(record, state.recordRevision, now);
    this.#deployment.observe(state);
    const isDeleted = this.#detectDeletion(state);
    const deployAt = isDeleted ? Number.POSITIVE_INFINITY : this.#deploy(state, now);
    // If the run's process was on this machine and has exited, there is no need to wait for its lease to expire.
    const isOrphaned = (): boolean => record?.state === 'begun' && processes?.hasEnded(record.process) === true;
    if (state.runningToken !== 0 && !isOrphaned()) {
      await this.#wait(state.revision, deployAt, isOrphaned);
      this.#busyUntil = clocks.wall();
      return;
    }
    if (record?.state === 'begun') {
      const why = `${record.by || 'its process'} died or lost its lease`;
      if (await this.#keys.markAborted(state, record, why)) this.#reportFailure(record, why);
      return;
    }
    if (record === undefined && state.since === undefined && this.#looksBack && !isDeleted)
      // A process that does not look back records only its timetable.
      return await this.#keys.register(state, Math.min(this.#handledUpTo, state.deployment?.since ?? now));
    const due = await this.#findDue(state, now);
    if (due !== undefined) return await this.#start(state, due);
    const retryInMs = record === undefined ? Number.POSITIVE_INFINITY : this.#untilRetry(record, now);
    if (record !== undefined && retryInMs <= 0) return await this.#work(await this.#keys.claimAgain(state, record));
    if (requested !== undefined) return await this.#work(await this.#keys.claimRequested(state, requested));
    const nextAt = this.#times.next(Math.max(now, this.#handledUpTo));
    if (!isDeleted) this.#announce(state, nextAt);
    const until = Math.min(nextAt, now + retryInMs);
    if (until === Number.POSITIVE_INFINITY) return { revision: state.revision, until };
    const abandonedInMs = record === undefined ? 0 : this.#arbiter.untilAbandonedMs(this.#periodAfter(record));
    const abandonedAt = abandonedInMs > 0 ? now + abandonedInMs : Number.POSITIVE_INFINITY;
    return { revision: state.revision, until: Math.min(until, abandonedAt, deployAt) };
  }

  /**
   * Returns true if the schedule has been deleted since this process started it. The process then repeats no run, and
   * writes nothing before its next one, so the schedule stays deleted if a deployment replaces the process by then.
   */
  #detectDeletion(state: ScheduleState): boolean {
    if (!state.isEmpty) this.#lastStored = state;
    const isDeleted = state.isEmpty && this.#lastStored !== undefined;
    const ranAt = Math.min(this.#lastStored?.record?.at ?? 0, this.#context.clocks.wall());
    if (isDeleted) this.#handledUpTo = Math.max(this.#handledUpTo, ranAt);
    return isDeleted;
  }

  /** Records this process's timetable as the current one if that is due. Returns the time at which to check again. */
  #deploy(state: ScheduleState, now: number): number {
    const monotonic = this.#context.clocks.monotonic();
    const at = Math.max(this.#deployment.replaceAt(state), now + this.#mayDeployAt - monotonic);
    if (at > now) return at;
    this.#mayDeployAt = monotonic + DEPLOY_EVERY_MS;
    const stored = this.#deployment.toStored(state, Math.max(now, state.record?.at ?? now));
    // Only later processes need this write, so it must not delay or fail a run. The next check repeats it.
    this.#keys.deploy(state, stored).catch(() => undefined);
    return now + DEPLOY_EVERY_MS;
  }

  /**
   * Corrects the recorded next time if the schedule is new, or if a process with other times has left it behind.
   * The time of a missed run stays, so that it is reported.
   */
  #announce(state: ScheduleState, nextAt: number): void {
    const { nextAt: recorded, record, recordRevision } = state;
    const isNew = this.#isNew;
    this.#isNew = false;
    if (recorded === nextAt || this.#announcedFor === recordRevision) return;
    const isWrong =
      recorded > nextAt ? isNew : recorded <= (record?.at ?? 0) || this.#times.next(recorded - 1) !== recorded;
    if (!isWrong) return;
    this.#announcedFor = recordRevision;
    // Only monitoring needs this write, so it must not delay or fail a run.
    this.#keys.announce(state, nextAt).catch(() => {
      this.#announcedFor = undefined;
      this.#isNew = isNew;
    });
  }

  /** Returns the scheduled time that this process should run now, if there is one. */
  async #findDue({ record, since }: ScheduleState, now: number): Promise<number | undefined> {
    const awaited = this.#times.newest(this.#handledUpTo, now);
    if (record === undefined) return awaited ?? (this.#looksBack ? this.#times.newest(since ?? now, now) : undefined);
    const ranUpTo = this.#looksBack ? spanBefore(record.history, now)?.[1] : undefined;
    const at = awaited ?? (ranUpTo === undefined ? undefined : this.#times.newest(ranUpTo, now));
    if (at === undefined) return undefined;
    const periodMs = this.#periodAfter(record);
    const isSuccessor = at === awaited && at === record.at + periodMs;
    return (await this.#arbiter.mayStart(record, { at, now, isSuccessor, periodMs })) ? at : undefined;
  }

  #periodAfter({ at }: RunRecord): number {
    return this.#times.next(at) - at;
  }

  /** Returns the time until the record's run is retried, or Infinity if it will not be. */
  #untilRetry({ at, state, failures }: RunRecord, now: number): number {
    const mayRetry = (this.#options.catchUp === true || this.#maxAttempts > 1) && failures < this.#maxAttempts;
    const isCurrent = at <= now && this.#times.next(at) > now;
    if (state === 'done' || !mayRetry || !isCurrent) return Number.POSITIVE_INFINITY;
    return delayAfterFailuresMs(failures, this.#options) - this.#arbiter.unchangedMs;
  }

  async #start(state: ScheduleState, at: number): Promise<void> {
    // After an outage, a new process waits for the lease of a run that ended long ago, which has not delayed this one.
    const isAfterOutage = at <= this.#steadySince && state.record?.state === 'aborted';
    const lateMs = this.#context.clocks.wall() - (isAfterOutage ? at : Math.max(at, this.#busyUntil));
    if (this.#options.catchUp !== true && lateMs > LATE_MS_MAX) {
      this.#markHandled(at);
      const late = `it would have started ${formatDuration(lateMs)} late`;
      return this.#report(new WorkFailedError(`${this.#describe(at)} was skipped: ${late}`));
    }
    const before = spanBefore(state.record?.history ?? [], at)?.[1];
    const joinsFrom = before !== undefined && this.#times.next(before) === at ? before : this.#steadySince;
    const attempt = await this.#keys.claim(state, at, joinsFrom, this.#deployment.toStored(state, at));
    if (attempt !== undefined) this.#markHandled(at);
    await this.#work(attempt);
  }

  #markHandled(at: number): void {
    this.#handledUpTo = Math.max(this.#handledUpTo, at);
    this.#looksBack = this.#options.catchUp === true;
  }

  async #work(attempt: Attempt | undefined): Promise<void> {
    if (attempt === undefined) return;
    const calling = this.#callJob(attempt);
    try {
      // Without a recorded outcome, other processes would conclude that this one died.
      const recording = this.#awaitOutcome(attempt, calling).then((outcome) => {
        // `stop` aborts a run on purpose, and a stopping node makes its own report.
        const isCutOff = outcome.state === 'aborted' && this.#isAborted && this.#stopped.reason === undefined;
        if (isCutOff && this.#maxAttempts === 1)
          this.#report(new WorkFailedError(`${this.#describe(attempt.record.at)} ${CUT_OFF}`));
        return this.#finish(attempt, outcome);
      });
      await this.#context.delayClose(recording);
    } finally {
      await calling;
      await attempt.hold.release();
      this.#busyUntil = this.#context.clocks.wall();
    }
  }

  /**
   * Waits for the job's outcome. Closing the `Coordination` does not wait for the job, but it allows one round trip to
   * the store, so that a job that is about to return can finish.
   */
  async #awaitOutcome({ record }: Attempt, calling: Promise<Outcome>): Promise<Outcome> {
    const { released } = this.#context;
    try {
      return await abortable<Outcome>(released, (resolve, reject) => {
        calling.then(resolve, reject);
        return () => undefined;
      });
    } catch (error) {
      if (!released.aborted) throw error;
      await this.#keys.read();
      return await Promise.race([calling, Promise.resolve(stoppedBy(record))]);
    }
  }

  async #callJob({ hold, record, isRequested }: Attempt): Promise<Outcome> {
    const kept = this.#terms.filter(({ hasListeners }) => hasListeners).slice(-EARLIER_TERMS_MAX);
    for (const earlier of this.#terms) if (!kept.includes(earlier)) earlier.detach();
    const term = new JobTerm(hold, this.#stopped.signal);
    this.#terms = [...kept, term];
    this.#runningAt = record.at;
    try {
      const missed = this.#times.between(record.missedAfter, record.at, MISSED_MAX + 1);
      const hasMoreMissed = missed.splice(MISSED_MAX).length > 0;
      const run = term.addTo({ at: new Date(record.at), missed, hasMoreMissed, attempt: record.attempt });
      await this.#job.call(undefined, run);
      if (!term.mayHaveEndedEarly) return { state: 'done' };
    } catch (error) {
      // Once its signal has been aborted, a job may throw anything.
      if (!term.isAborted) {
        this.#report(error);
        const isLast = !isRequested && this.#maxAttempts > 1 && record.failures + 1 >= this.#maxAttempts;
        if (isLast) this.#reportFailure(record, errorMessage(error, STORED_ERROR_CHARS_MAX));
        return { state: 'failed', error: errorMessage(error, STORED_ERROR_CHARS_MAX), isFailure: true };
      }
    } finally {
      this.#runningAt = undefined;
    }
    if (this.#isAborted) return stoppedBy(record);
    const error = errorMessage(hold.signal.reason, STORED_ERROR_CHARS_MAX);
    this.#reportFailure(record, error);
    return { state: 'aborted', error, isFailure: true };
  }

  /** Records the outcome, retrying during an outage so that a completed run is not mistaken for an aborted one. */
  async #finish(attempt: Attempt, outcome: Outcome): Promise<void> {
    while (!this.#context.isDisconnected) {
      try {
        return await this.#keys.finish(attempt, outcome);
      } catch (error) {
        if (!isOutage(error) || this.#isAborted) throw error;
        this.#reportStall(error);
        await this.#sleep(STORE_RETRY_MS, this.#stopped.signal);
      }
    }
  }

  #reportFailure({ at, attempt, failures }: RunRecord, why: string): void {
    const verdict = failures + 1 >= this.#maxAttempts ? 'was abandoned after' : 'was aborted during';
    this.#report(new WorkFailedError(`${this.#describe(at)} ${verdict} attempt ${attempt}: ${why}`));
  }

  #describe(at: number): string {
    return `the run of ${this.name} at ${formatTime(at)}`;
  }

  #handleClockJump(): boolean {
    if (!this.#arbiter.detectClockJump()) return false;
    this.#steadySince = this.#context.clocks.wall();
    this.#handledUpTo = Math.min(this.#handledUpTo, this.#steadySince);
    this.#deployment.applyFrom(this.#steadySince);
    return true;
  }

  /**
   * Waits until the time `until`, a change to the schedule's keys after `revision`, or a clock jump. It also polls
   * `isDone`, and stops waiting when that returns true.
   */
  async #wait(revision: Revision, until: number, isDone?: () => boolean): Promise<void> {
    const { clocks } = this.#context;
    while (
      !this.#isOver &&
      !this.#changes.hasChangedSince(revision) &&
      !this.#handleClockJump() &&
      clocks.wall() < until &&
      isDone?.() !== true
    )
      await this.#changes.sleep(Math.min(until - clocks.wall(), CLOCK_CHECK_MS));
  }

  #endScheduling(): void {
    this.#closed.abort(abortError());
    this.#abandonRead?.();
    this.#changes.wake();
  }

  async #sleep(ms: number, signal: AbortSignal = this.#closed.signal): Promise<void> {
    // An abort only ends the sleep early, and is not an error.
    await pause(this.#context, ms, signal).catch(() => undefined);
  }
}

/** Returns the reason that an `AbortController` has by default. */
function abortError(): Error {
  return AbortSignal.abort().reason as Error;
}

function stoppedBy({ by }: RunRecord): Outcome {
  return { state: 'aborted', error: `${by} stopped the schedule`, isFailure: false };
}

/** Tracks a job's `Term`, and whether the job was interrupted. */
class JobTerm {
  /** Keeps the signal from being aborted later, so that it can be garbage collected. */
  readonly detach: () => void;
  readonly #hold: Hold;
  readonly #stop: StopSignal = new StopSignal();
  #hasCalledHeld = false;

  /** The job's signal is aborted when the hold is lost, or when `stopped` is aborted. */
  constructor(hold: Hold, stopped: AbortSignal) {
    this.#hold = hold;
    this.detach = this.#stop.follow([hold.signal, stopped]);
  }

  get hasListeners(): boolean {
    return this.#stop.hasListeners;
  }

  get isAborted(): boolean {
    return this.#stop.reason !== undefined;
  }

  /**
   * Whether the job may have returned early because it was aborted. A job that honors its signal may return normally
   * with its work half done, so its result is discarded after an abort. This does not apply to a job that has never
   * used `signal` or `held`.
   */
  get mayHaveEndedEarly(): boolean {
    return (this.#hasCalledHeld || this.#stop.isUsed) && this.isAborted;
  }

  /** Adds the properties of a {@link Term} to the job's argument. */
  addTo<Fields extends object>(fields: Fields): Fields & Term {
    const stop = this.#stop;
    return {
      ...fields,
      token: this.#hold.token,
      get signal(): AbortSignal {
        return stop.signal;
      },
      held: () => {
        this.#hasCalledHeld = true;
        return !this.isAborted && this.#hold.held();
      },
    };
  }
}
