/** Connects a task set to its node's start, stop, store, tags and metrics. */
import { applicationErrorReporter, callHook } from '../api/application-errors.ts';
import type { HostedTaskSet, NodeHost, NodePart } from '../api/node-host.ts';
import { markSet, type TaskKv } from '../api/task-store.ts';
import { timersOf } from '../api/timers-of.ts';
import { backoffMs } from '../base/backoff.ts';
import type { FunkError } from '../base/errors.ts';
import { TAG_FINISHING, TAG_TASKS } from '../model/gossip/tags.ts';
import type { Timer } from '../model/ports/timers.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { TaskPage, TaskRequest } from '../model/workloads/task-requests.ts';
import { formatTaskSets, parseTaskSets, type TaskSetInfo, taskSetId } from '../model/workloads/task-sets.ts';
import { carriersOf, sharesCarriers } from '../model/workloads/task-table.ts';
import { SetHealth } from './set-health.ts';
import { StoredRecords } from './stored-records.ts';
import { type Task, type TaskOptions, TaskStalledError } from './task.ts';
import { countProblems, respond, type SetSnapshot, sampleSet } from './task-reports.ts';
import { TaskRunner } from './task-runner.ts';

/** Changes to the metrics are collected for this long, because each report wakes the node's thread. */
const REPORT_DELAY_MS = 50;
/** The interval for evaluating a set's failures while it has any. */
const HEALTH_CHECK_MS = 1_000;
/** A list's digest is published at most this often, because every member receives each change of a tag. */
const DIGEST_DELAY_MS = 10_000;
/** A stall is noticed at most this fraction of `stallAfterMs` late. */
const STALL_CHECK_SHARE = 0.25;
const MARK_RETRY_MS = 100;
const MARK_RETRY_MS_MAX = 60_000;

type TimerName = 'health' | 'report' | 'digest' | 'stalls' | 'mark';

export interface SetDefinition extends TaskOptions {
  readonly name: string;
  readonly count: number | undefined;
  readonly isStored: boolean;
  readonly task: Task<number | string, unknown, unknown>;
  readonly kv: TaskKv;
  readonly releaseTimeoutMs: number;
}

export class TaskSetPart implements NodePart, HostedTaskSet {
  readonly runner: TaskRunner<number | string>;
  readonly #host: NodeHost;
  readonly #definition: SetDefinition;
  readonly #records: StoredRecords;
  readonly #health: SetHealth = new SetHealth();
  readonly #stopped: AbortController = new AbortController();
  readonly #timers: Map<TimerName, Timer> = new Map();
  /** The set that this one has replaced, while its tasks are stopping. */
  #replaced: HostedTaskSet | undefined;
  #stopping: Promise<void> | undefined;
  #marking: Promise<void> = Promise.resolve();
  #problems: ReturnType<typeof countProblems> = { failing: 0, stalled: 0 };
  #digest: string | undefined;
  #storeProblem: string | undefined;
  #isFollowing = false;
  #isFinishing = false;
  /** The number of shards and of task ranges for which the need for more shards was last checked. */
  #checkedSizes = '';

  constructor(host: NodeHost, definition: SetDefinition) {
    const { name, onError } = definition;
    this.#host = host;
    this.#definition = definition;
    this.#records = new StoredRecords(name, {
      onChange: (key) => this.runner.onRecordChange(key),
      onProblem: (text) => this.#onStoreProblem(text),
    });
    const warn = applicationErrorReporter(`tasks ${name}`, undefined);
    this.runner = new TaskRunner({
      ...definition,
      host,
      records: this.#records,
      signal: this.#stopped.signal,
      onError: (error, key) => {
        if (this.#health.flags.hasFailures !== true) this.#schedule('health', 0, () => this.#checkHealth());
        if (onError === undefined) warn(error, `the task ${JSON.stringify(key)}`);
        else callHook(warn, 'onError', () => onError(error, key));
      },
      onCountsChange: () => this.#reportSoon(),
    });
  }

  get info(): TaskSetInfo {
    const { name, count, colocate = false, isStored } = this.#definition;
    return { name, count, colocate, isStored, digest: this.#digest, ...this.#health.flags };
  }

  /** A set with the same name is replaced, as after a hot reload. Its tasks return before the new ones start. */
  start(keys: ReadonlySet<number | string>): void {
    const host = this.#host;
    const { name } = this.#definition;
    this.#replaced = host.taskSets.get(name);
    // The mark of the replaced set must not be written after this one's.
    if (this.#replaced instanceof TaskSetPart) this.#marking = this.#replaced.#marking;
    host.taskSets.set(name, this);
    host.parts.add(this);
    this.runner.setKeys(keys);
    void this.#replaced?.stop().then(() => {
      this.#replaced = undefined;
      this.#follow();
    });
    host.whenStarted(() => {
      this.#publishSets();
      this.#reportSoon();
      this.#follow();
    });
  }

  /** Starts to read the records once the node has the cluster's state, which is before it is given any shards. */
  #follow(): void {
    const { kv, stallAfterMs } = this.#definition;
    const handle = this.#host.handle();
    const mustWait = handle === undefined || this.#host.ownerships()?.map === undefined || this.#replaced !== undefined;
    if (mustWait || this.#isFollowing) return;
    this.#isFollowing = true;
    if (stallAfterMs !== undefined) this.#checkStallsAfter(stallAfterMs, timersOf(handle).now());
    void Promise.resolve().then(() => {
      this.#mark(0);
      return this.#records.follow(handle, kv, this.#stopped.signal);
    });
  }

  /** Tasks do not wait for this write, so that they also start when the store is full. */
  #mark(failures: number): void {
    const { kv, name, isStored } = this.#definition;
    const write = (): Promise<void> | undefined =>
      this.#stopped.signal.aborted ? undefined : markSet(kv, name, isStored);
    this.#marking = this.#marking
      .then(write)
      .catch(() =>
        this.#schedule('mark', backoffMs(failures, MARK_RETRY_MS, MARK_RETRY_MS_MAX), () => this.#mark(failures + 1)),
      );
  }

  onOwnershipChange(): void {
    this.#replaced?.onOwnershipChange();
    this.#follow();
    this.runner.updateSoon();
  }

  manage(request: TaskRequest): TaskPage | undefined {
    // A stopping set no longer follows its records, but must be able to name a task that delays the stop.
    const isKnown = this.#records.isCurrent || (this.#stopped.signal.aborted && this.runner.runs.size > 0);
    return isKnown ? respond(request, this.#snapshot()) : undefined;
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    this.#stopping ??= Promise.all([this.runner.stop(), this.#replaced?.stop()]).then(() => {
      const host = this.#host;
      const { name } = this.#definition;
      // A node that restarts within its grace period gets its carriers back, if it still seems to declare them.
      if (host.isStopping()) return;
      host.parts.delete(this);
      if (host.taskSets.get(name) !== this) return;
      host.taskSets.delete(name);
      this.#publishSets();
    });
    return this.#stopping;
  }

  /** Tasks keep running until this step, because their shards can stay for a long time, as while a load balancer is notified. */
  finishWork(): Promise<void> {
    this.#isFinishing = this.runner.runs.size > 0;
    if (this.#isFinishing) this.#setTag(TAG_FINISHING, 'yes');
    return this.stop();
  }

  async awaitOtherNodes(): Promise<void> {
    if (this.#isFinishing) this.#setTag(TAG_FINISHING, undefined);
  }

  onNodeLost(): void {
    this.#stopped.abort();
  }

  #snapshot(): SetSnapshot {
    const now = timersOf(this.#host.handle()).now();
    return { runner: this.runner, records: this.#records, map: this.#host.ownerships()?.map, now };
  }

  /** Replaces the timer with this name. */
  #schedule(name: TimerName, ms: number, callback: () => void): void {
    this.#timers.get(name)?.cancel();
    this.#timers.delete(name);
    if (ms === Number.POSITIVE_INFINITY || (this.#stopped.signal.aborted && name !== 'report')) return;
    const timer = timersOf(this.#host.handle()).after(ms, () => {
      this.#timers.delete(name);
      callback();
    });
    timer.keepAlive(false);
    this.#timers.set(name, timer);
  }

  /** `awakeSince` is the end of the latest pause of this process, during which no task could make progress. */
  #checkStallsAfter(stallAfterMs: number, awakeSince: number): void {
    const intervalMs = stallAfterMs * STALL_CHECK_SHARE;
    const dueAt = this.#snapshot().now + intervalMs;
    this.#schedule('stalls', intervalMs, () => {
      const { now } = this.#snapshot();
      const wasPaused = now > dueAt + intervalMs;
      if (!wasPaused && now - awakeSince >= stallAfterMs)
        this.runner.abortStalled(now - stallAfterMs, () => new TaskStalledError(stallAfterMs));
      this.#checkStallsAfter(stallAfterMs, wasPaused ? now : awakeSince);
    });
  }

  #checkHealth(): void {
    const before = this.info;
    const snapshot = this.#snapshot();
    const failsElsewhere = (): boolean =>
      this.#listDeclarations().some((one) => one.hasFailures && taskSetId(one) === taskSetId(before));
    const changeAt = this.#health.update(sampleSet(snapshot), snapshot.now, failsElsewhere);
    if (formatTaskSets([before]) !== formatTaskSets([this.info])) this.#publishSets();
    this.#problems = countProblems(snapshot);
    this.#reportSoon();
    const delayMs = this.info.hasFailures ? HEALTH_CHECK_MS : changeAt - snapshot.now;
    this.#schedule('health', delayMs, () => this.#checkHealth());
  }

  /** Returns the sets of all live members. */
  #listDeclarations(): TaskSetInfo[] {
    const members = this.#host.handle()?.view().members ?? [];
    return members.flatMap(({ status, tags }) => (status === 'alive' ? parseTaskSets(tags.get(TAG_TASKS)) : []));
  }

  #publishSets(): void {
    this.#setTag(TAG_TASKS, formatTaskSets(Array.from(this.#host.taskSets.values(), ({ info }) => info)));
  }

  #setTag(name: string, value: string | undefined): void {
    this.#host
      .handle()
      ?.setTags(new Map([[name, value]]))
      .catch((error: unknown) => {
        if ((error as Partial<FunkError>).code !== 'FUNK_STOPPED')
          this.#host.warn('tasks', `failed to publish the task sets, so they may not run here: ${errorMessage(error)}`);
      });
  }

  /** Without a leader, no task could run anyway, and the node says why. */
  #onStoreProblem(text: string): void {
    if (text === this.#storeProblem || this.#host.handle()?.view().holdsLease !== true) return;
    this.#storeProblem = text;
    this.#host.warn('tasks', `the tasks of ${this.#definition.name} cannot start until the store can be read: ${text}`);
  }

  #reportSoon(): void {
    const handle = this.#host.handle();
    if (handle === undefined || this.#timers.has('report')) return;
    this.#schedule('report', REPORT_DELAY_MS, () => {
      const { name: set, count, isStored } = this.#definition;
      const { keys, runs, failures } = this.runner;
      if ((this.#host.taskSets.get(set) ?? this) !== this) return;
      const problems = this.#stopped.signal.aborted ? { failing: 0, stalled: 0 } : this.#problems;
      const counts = { keys: keys.size, running: runs.size, failures, ...problems };
      handle.reportWorkload({ kind: 'tasks', stats: { set, counts } });
      if (count === undefined && !isStored) this.#publishDigestSoon();
      this.#checkShardCount();
    });
  }

  #publishDigestSoon(): void {
    const digest = (): string => `${this.runner.keys.size}.${this.runner.keys.digest.toString(36)}`;
    if (this.#timers.has('digest') || digest() === this.#digest) return;
    this.#schedule('digest', DIGEST_DELAY_MS, () => {
      if (this.#stopped.signal.aborted) return;
      this.#digest = digest();
      this.#publishSets();
    });
  }

  #checkShardCount(): void {
    const { shardCount = 0, taskTable = [] } = this.#host.ownerships()?.map ?? {};
    const sizes = `${shardCount} ${taskTable.length}`;
    if (sizes === this.#checkedSizes || this.#stopped.signal.aborted) return;
    this.#checkedSizes = sizes;
    const [first] = this.#host.taskSets.values();
    if (first !== this || taskTable.reduce((sum, { carriers }) => sum + carriers, 0) <= shardCount) return;
    const sets = new Set(this.#listDeclarations().map(taskSetId));
    const needed = [...sets].reduce((sum, set) => sum + carriersOf(taskTable, set, shardCount).length, 0);
    if (!sharesCarriers(taskTable, sets, shardCount)) return;
    this.#host.warn(
      'tasks',
      `the cluster has ${shardCount} shards, but its task sets need ${needed}, so tasks share shards. They spread ` +
        'unevenly, and some do not run unless one process declares all sets. Add shards with "funkctl shards resize".',
    );
  }
}
