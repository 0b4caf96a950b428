/** The keys for a schedule, and all operations that change them. */
import { EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import { toKvEntry } from '../../api/kv/kv-entries.ts';
import type { Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { Hold } from '../hold.ts';
import { parseDeployment, type StoredDeployment } from './deployment.ts';
import { formatTime } from './run-arbiter.ts';
import {
  addToHistory,
  formatRecord,
  isInteger,
  parseDetails,
  parseRecord,
  type RunRecord,
  spanBefore,
} from './run-record.ts';
import { created, deleting, deletingAll, putting, reading, unchanged } from '../store/store.ts';
import { FAILED_RUNS_MAX, NEVER } from '../../model/workloads/recipe-keys.ts';

/** A scheduled run whose latest attempt did not complete. */
export interface FailedRun {
  readonly at: Date;
  /**
   * `failed` means that the job threw. `aborted` means that the job was stopped or lost its lease, or that its process
   * died.
   */
  readonly state: 'failed' | 'aborted';
  readonly attempts: number;
  readonly error: string;
  /**
   * Requests one more attempt, in any process that runs the schedule. The entry is removed when that attempt succeeds.
   */
  retry(): Promise<void>;
  /** Deletes the entry. */
  remove(): Promise<void>;
}

export interface ScheduleState {
  /** The store's revision at the time of the read. */
  readonly revision: Revision;
  readonly record: RunRecord | undefined;
  /** The revision of the record's last change, or 0 if there is no record. */
  readonly recordRevision: Revision;
  /** The time at which the schedule was first registered. It is kept until the first run. */
  readonly since: number | undefined;
  /** The fencing token for the run in progress, or 0 if there is none. */
  readonly runningToken: Revision;
  /** The oldest scheduled time with a pending {@link FailedRun.retry} request. */
  readonly requested: number | undefined;
  /** The recorded time of the next run, or Infinity if there is none. */
  readonly nextAt: number;
  readonly deployment: StoredDeployment | undefined;
  readonly deploymentRevision: Revision;
  /** Whether the schedule has no keys, apart from that of a run in progress. */
  readonly isEmpty: boolean;
}

export interface Attempt {
  readonly hold: Hold;
  readonly record: RunRecord;
  /** Whether {@link FailedRun.retry} requested this attempt, in which case its record is not the schedule's latest. */
  readonly isRequested: boolean;
}

export type Outcome =
  | { readonly state: 'done' }
  /** `isFailure` is true if the attempt counts toward the attempt limit. */
  | { readonly state: 'failed' | 'aborted'; readonly error: string; readonly isFailure: boolean };

/** The keys `next`, `succeeded` and `failing` are only for monitoring, and never decide whether a run starts. */
type KeyName = 'last' | 'since' | 'times' | 'running' | 'retry/' | 'next' | 'succeeded' | 'failing';

type Unclaimed = Omit<RunRecord, 'state' | 'by' | 'lease' | 'process'>;

export class ScheduleKeys {
  /** The prefix of all keys that a waiting process watches. */
  readonly prefix: string;
  readonly #context: Context;
  readonly #name: string;

  constructor(context: Context, name: string) {
    this.#context = context;
    this.#name = name;
    this.prefix = context.keyPrefix('schedule', name);
  }

  /** The prefix for failed runs. It is outside `prefix`, because all keys under `prefix` are read before every run. */
  get #failed(): string {
    return this.#context.keyPrefix('schedule-failed', this.#name);
  }

  async read(): Promise<ScheduleState> {
    const { kvs, revision } = await this.#context.store.read(reading({ prefix: this.prefix }));
    const entries = kvs.map(toKvEntry);
    const last = entries.find(({ keyText }) => keyText === this.#key('last'));
    const times = entries.find(({ keyText }) => keyText === this.#key('times'));
    const since = Date.parse(entries.find(({ keyText }) => keyText === this.#key('since'))?.text ?? '');
    return {
      revision,
      since: Number.isNaN(since) ? undefined : since,
      record: last && parseRecord(last.text),
      nextAt:
        Date.parse(entries.find(({ keyText }) => keyText === this.#key('next'))?.text ?? '') ||
        Number.POSITIVE_INFINITY,
      deployment: times && parseDeployment(times.text),
      deploymentRevision: times?.modRevision ?? 0,
      isEmpty: entries.every(({ keyText }) => keyText === this.#key('running')),
      recordRevision: last?.modRevision ?? 0,
      runningToken: entries.find(({ keyText }) => keyText === this.#key('running'))?.createRevision ?? 0,
      requested: entries
        .map(({ keyText }) => parseTimeFromKey(keyText, this.#key('retry/')))
        .find((at) => at !== undefined),
    };
  }

  /** Records when the schedule started, so that a first run that is missed can be caught up on. */
  async register({ revision }: ScheduleState, at: number): Promise<void> {
    const compares = [{ ...unchanged(this.#key('since'), revision + 1), relation: 'less' } as const];
    const success = [putting(this.#key('since'), utf8(formatTime(at)))];
    await this.#context.store.txn({ kind: 'txn', compares, success, failure: [] });
  }

  /** Records the current timetable, which each claim also does. */
  async deploy(state: ScheduleState, deployment: StoredDeployment): Promise<void> {
    const compares = [
      unchanged(this.#key('last'), state.recordRevision),
      unchanged(this.#key('times'), state.deploymentRevision),
    ];
    await this.#context.store.txn({ kind: 'txn', compares, success: [this.#putDeployment(deployment)], failure: [] });
  }

  /** Deletes all keys, except that of a run in progress, which must still exclude other runs. */
  async delete(): Promise<void> {
    const keys = [
      this.#key('last'),
      this.#key('since'),
      this.#key('times'),
      this.#key('next'),
      this.#key('succeeded'),
      this.#key('failing'),
    ];
    await this.#context.write([], [...keys.map(deleting), deletingAll(this.#key('retry/')), deletingAll(this.#failed)]);
  }

  /** Records the next scheduled time, which each claim also does. */
  async announce(state: ScheduleState, nextAt: number): Promise<void> {
    await this.#writeUnlessChanged(state, [putting(this.#key('next'), utf8(formatNext(nextAt)))]);
  }

  /**
   * Claims the run for a scheduled time. Like the other claim methods, it resolves with undefined if another process
   * claimed the run first. For `joinsFrom`, see `addToHistory`. A node-cron task has no `deployment`.
   */
  claim(
    state: ScheduleState,
    at: number,
    joinsFrom: number,
    deployment?: StoredDeployment,
  ): Promise<Attempt | undefined> {
    const { record } = state;
    const history = record?.history ?? [];
    const before = spanBefore(history, at)?.[1] ?? Math.min((record ? undefined : state.since) ?? at, at - 1);
    const isLatest = record !== undefined && record.at < at && record.at >= before;
    const missedAfter = isLatest && record.state !== 'done' ? record.missedAfter : before;
    const isRepeated = history.some(([from, to]) => from <= at && at <= to);
    const unclaimed = {
      at,
      attempt: 1,
      failures: 0,
      history: addToHistory(history, at, joinsFrom),
      missedAfter: isRepeated ? at - 1 : missedAfter,
    };
    const operations = [putting(this.#key('next'), utf8(formatNext(deployment?.next ?? Number.POSITIVE_INFINITY)))];
    if (deployment !== undefined) operations.push(this.#putDeployment(deployment));
    return this.#claim(state, unclaimed, { operations });
  }

  claimAgain(state: ScheduleState, record: RunRecord): Promise<Attempt | undefined> {
    return this.#claim(state, { ...record, attempt: record.attempt + 1 });
  }

  async claimRequested(state: ScheduleState, at: number): Promise<Attempt | undefined> {
    const [entry] = (await this.#context.store.read(reading(this.#failedKey(at)))).kvs;
    const attempt = (entry === undefined ? 0 : this.#parseFailed(at, toKvEntry(entry).text).attempts) + 1;
    return await this.#claim(
      state,
      { at, attempt, failures: 0, missedAfter: at - 1, history: [] },
      { requestKey: this.#requestKey(at) },
    );
  }

  /**
   * Records an attempt's outcome, even if its lease was lost, and allows the next attempt to start. It is idempotent.
   */
  async finish({ hold, record, isRequested }: Attempt, outcome: Outcome): Promise<void> {
    for (let isWritten = false; !isWritten;) {
      const state = await this.read();
      const latest = state.record?.at === record.at ? state.record : undefined;
      const isOwn = latest?.lease === record.lease && latest.attempt === record.attempt;
      const operations = state.runningToken === hold.token ? [deleting(this.#key('running'))] : [];
      // The schedule has been deleted during the run.
      if (state.isEmpty) return void (await this.#writeUnlessChanged(state, operations));
      if (outcome.state === 'done') {
        operations.push(deleting(this.#failedKey(record.at)), deleting(this.#requestKey(record.at)));
        operations.push(
          deleting(this.#key('failing')),
          putting(this.#key('succeeded'), utf8(formatTime(this.#context.clocks.wall()))),
        );
        if (latest !== undefined) operations.push(this.#putRecord({ ...latest, state: 'done' }));
      } else if (isRequested) operations.push(this.#putFailed(record, outcome));
      else if (isOwn) operations.push(...this.#recordUnfinished(record, outcome));
      isWritten = await this.#writeUnlessChanged(state, operations);
    }
    if (outcome.state !== 'done') await this.#trimFailed();
  }

  /**
   * Marks a `begun` record as aborted when no process is running it, even though its lease may still be valid. Returns
   * false if another process changed the record first.
   */
  async markAborted(state: ScheduleState, record: RunRecord, error: string): Promise<boolean> {
    const operations = this.#recordUnfinished(record, { state: 'aborted', error, isFailure: true });
    if (state.runningToken !== 0) operations.push(deleting(this.#key('running')));
    if (!(await this.#writeUnlessChanged(state, operations))) return false;
    await this.#trimFailed();
    return true;
  }

  /** Returns the failed runs, oldest first. */
  async failed(): Promise<FailedRun[]> {
    const { kvs } = await this.#context.store.read(reading({ prefix: this.#failed }));
    return kvs.map(toKvEntry).flatMap(({ keyText, text }) => {
      const at = parseTimeFromKey(keyText, this.#failed);
      return at === undefined ? [] : [this.#parseFailed(at, text)];
    });
  }

  async #claim(
    state: ScheduleState,
    unclaimed: Unclaimed,
    { requestKey, operations = [] }: { readonly requestKey?: string; readonly operations?: StoreOperation[] } = {},
  ): Promise<Attempt | undefined> {
    const { me, processes } = this.#context;
    const session = await this.#context.session();
    const record: RunRecord = {
      ...unclaimed,
      state: 'begun',
      by: me,
      lease: session.lease,
      process: processes?.ownId() ?? '',
    };
    const isRequested = requestKey !== undefined;
    const pending = isRequested ? [exists(requestKey)] : [];
    const { succeeded, revision } = await session.commit(
      [...this.#unchangedSince(state), ...pending],
      [
        isRequested ? deleting(requestKey) : this.#putRecord(record),
        putting(this.#key('running'), utf8(me), session.lease),
        ...operations,
        ...(state.since === undefined ? [] : [deleting(this.#key('since'))]),
      ],
    );
    if (!succeeded) return undefined;
    return {
      hold: new Hold({ name: this.#name, session, key: this.#key('running'), token: revision }),
      record,
      isRequested,
    };
  }

  /**
   * Writes only if the schedule's state is unchanged. It does not use the session's lease, which may have been lost.
   */
  async #writeUnlessChanged(state: ScheduleState, success: readonly StoreOperation[]): Promise<boolean> {
    const compares = this.#unchangedSince(state);
    return (await this.#context.store.txn({ kind: 'txn', compares, success, failure: [] })).succeeded;
  }

  #unchangedSince({ recordRevision, runningToken }: ScheduleState): StoreCompare[] {
    return [unchanged(this.#key('last'), recordRevision), created(this.#key('running'), runningToken)];
  }

  #recordUnfinished(record: RunRecord, outcome: Exclude<Outcome, { state: 'done' }>): StoreOperation[] {
    const failures = record.failures + (outcome.isFailure ? 1 : 0);
    return [
      this.#putRecord({ ...record, state: outcome.state, failures }),
      this.#putFailed(record, outcome),
      ...(outcome.isFailure ? [putting(this.#key('failing'), EMPTY_BYTES)] : []),
    ];
  }

  #putRecord(record: RunRecord): StoreOperation {
    return putting(this.#key('last'), utf8(formatRecord(record)));
  }

  #putDeployment(deployment: StoredDeployment): StoreOperation {
    return putting(this.#key('times'), utf8(JSON.stringify(deployment)));
  }

  #putFailed({ at, attempt }: RunRecord, { state, error }: Exclude<Outcome, { state: 'done' }>): StoreOperation {
    return putting(this.#failedKey(at), utf8(JSON.stringify({ state, attempts: attempt, error })));
  }

  #parseFailed(at: number, text: string): FailedRun {
    const { state, attempts, error } = parseDetails(text);
    const failedKey = this.#failedKey(at);
    const requestKey = this.#requestKey(at);
    return {
      at: new Date(at),
      state: state === 'aborted' ? state : 'failed',
      attempts: isInteger(attempts) ? attempts : 1,
      error: typeof error === 'string' ? error : '',
      retry: async () =>
        void (await this.#context.inOrder([failedKey], [], () =>
          this.#context.write([exists(failedKey)], [putting(requestKey, EMPTY_BYTES)]),
        )),
      remove: async () =>
        void (await this.#context.inOrder([failedKey], [], () =>
          this.#context.write([], [deleting(failedKey), deleting(requestKey)]),
        )),
    };
  }

  async #trimFailed(): Promise<void> {
    const { store } = this.#context;
    const oldestFirst = { keysOnly: true, target: 'createRevision', order: 'ascend' } as const;
    const { kvs } = await store.read(reading({ prefix: this.#failed }, oldestFirst));
    const success = kvs
      .slice(0, -FAILED_RUNS_MAX)
      .slice(0, FAILED_RUNS_MAX)
      .map((kv) => deleting(toKvEntry(kv).keyText));
    if (success.length > 0) await store.txn({ kind: 'txn', compares: [], success, failure: [] });
  }

  #key(name: KeyName): string {
    return `${this.prefix}${name}`;
  }

  #failedKey(at: number): string {
    return `${this.#failed}${formatTime(at)}`;
  }

  #requestKey(at: number): string {
    return `${this.#key('retry/')}${formatTime(at)}`;
  }
}

function formatNext(at: number): string {
  return Number.isFinite(at) ? formatTime(at) : NEVER;
}

function exists(key: string): StoreCompare {
  return { ...created(key, 0), relation: 'greater' };
}

/**
 * Parses the time from a key. Returns undefined unless the key consists of the prefix and a time, in exactly the format
 * that this file writes.
 */
function parseTimeFromKey(key: string, prefix: string): number | undefined {
  const at = Date.parse(key.slice(prefix.length));
  return !Number.isNaN(at) && key === `${prefix}${formatTime(at)}` ? at : undefined;
}
