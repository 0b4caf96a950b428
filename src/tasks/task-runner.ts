/**
 * Runs the tasks of one set whose shards this node serves. Whenever a key, a config, a pause or the ownerships may have
 * changed, it compares the runs with what should run, so it does not depend on the order of events, or on receiving all.
 */
import { AsyncResource } from 'node:async_hooks';
import type { HostedOwnerships, NodeHost } from '../api/node-host.ts';
import type { TaskKv } from '../api/task-store.ts';
import { timersOf } from '../api/timers-of.ts';
import { assert } from '../base/assert.ts';
import { settledWithin } from '../io/with-timeout.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import { type Ownership, SLOW_HOLD_MS } from '../model/shards/shard-map.ts';
import type { TaskSetInfo } from '../model/workloads/task-sets.ts';
import { IdleMarks, type MarkPart } from './idle-marks.ts';
import type { StoredConfig, StoredRecords, TaskVersion } from './stored-records.ts';
import { type Task, TaskStalledError, TaskStoppedError, type TaskStopReason } from './task.ts';
import { type RunEnd, TaskHistory } from './task-history.ts';
import { TaskKeys } from './task-keys.ts';
import { type RunEnvironment, TaskRun } from './task-run.ts';

/** Starting many tasks yields to the event loop after this long, which a node with `thread: 'caller'` depends on. */
const SLICE_MS = 20;
const KEYS_NAMED_MAX = 5;

export interface RunnerOptions<Key extends number | string> extends Pick<TaskSetInfo, 'name' | 'count'> {
  readonly isStored: boolean;
  readonly task: Task<Key, unknown, unknown>;
  readonly host: NodeHost;
  readonly kv: TaskKv;
  readonly records: StoredRecords;
  readonly releaseTimeoutMs: number;
  /** It is aborted when the set stops. */
  readonly signal: AbortSignal;
  readonly onError: (error: unknown, key: Key) => void;
  readonly onCountsChange: () => void;
}

export class TaskRunner<Key extends number | string> {
  readonly keys: TaskKeys<Key>;
  readonly runs: Map<Key, TaskRun<Key>> = new Map();
  readonly histories: Map<Key, TaskHistory> = new Map();
  /** The number of errors and stalls so far. */
  failures = 0;
  readonly #options: RunnerOptions<Key>;
  /** The async context of `runTasks`. Otherwise, tasks would inherit that of a request which calls `setKeys`. */
  readonly #scope: AsyncResource = new AsyncResource('FunknodeTasks');
  readonly #idleMarks: IdleMarks;
  #environment: RunEnvironment | undefined;
  /** The keys that the next update looks at. */
  #changed: Set<Key> | 'all' | undefined;
  /** The keys that are still to be started if they are due. */
  #starting: Iterator<Key>[] = [];
  #nextSlice: Timer | undefined;
  #isStopped = false;
  #hasWarnedOfReturn = false;
  readonly #endedError: TaskStoppedError = new TaskStoppedError('ended');

  constructor(options: RunnerOptions<Key>) {
    this.keys = new TaskKeys(options);
    this.#options = options;
    this.#idleMarks = new IdleMarks({
      ...options,
      set: options.name,
      timers: () => this.#timers,
      findDue: (part, task) => this.#findDueMark(part, task),
    });
  }

  /** It is used only for runs, which begin after the node has started. */
  get #ownerships(): HostedOwnerships {
    return this.#options.host.ownerships() as HostedOwnerships;
  }

  get #timers(): Timers {
    return timersOf(this.#options.host.handle());
  }

  /** The timers for a task's sleeps and restart delays. */
  get #delays(): Pick<Timers, 'after'> {
    return this.#options.host.simulation?.taskTimers ?? this.#timers;
  }

  /** The runs that have not returned, including those that have outlasted `releaseTimeout`. */
  get unfinishedRuns(): number {
    const { name, host } = this.#options;
    return this.runs.size + [...host.hungTasks.keys()].filter((id) => id.startsWith(`${name}/`)).length;
  }

  setKeys(keys: ReadonlySet<Key> | ReadonlyMap<Key, unknown>): void {
    if (!this.#isStopped) for (const key of this.keys.replace(keys)) this.updateSoon(key);
  }

  /** Called when a key's config, fence or pause has changed, or with undefined if any may have. */
  onRecordChange(text: string | undefined): void {
    const { isStored, records } = this.#options;
    if (this.#isStopped) return;
    const key = text === undefined ? undefined : this.keys.parse(text);
    if (isStored && key === undefined) this.keys.replace(records.configs as Map<Key, StoredConfig>);
    else if (isStored) this.keys.set(key as Key, records.configs.has(key as string));
    this.updateSoon(key);
  }

  /** Checks one key, or all of them. */
  updateSoon(key?: Key): void {
    // Avoid `queueMicrotask`, which Jest's fake timers replace.
    if (this.#changed === undefined)
      void Promise.resolve().then(() => this.#scope.runInAsyncScope(() => this.#update()));
    if (key === undefined) this.#changed = 'all';
    else if (this.#changed !== 'all') this.#changed = (this.#changed ?? new Set<Key>()).add(key);
  }

  /** Restarts a task without a delay, if this process has it. */
  restart(key: Key): void {
    const run = this.runs.get(key);
    const history = this.histories.get(key);
    if (run?.phase === 'running') {
      this.#historyOf(run);
      void this.#stopRuns([run], 'restarted');
    }
    history?.timer?.cancel();
    if (history !== undefined) history.timer = undefined;
    this.updateSoon(key);
  }

  /** Reports and aborts the runs that have made no progress since `since`. */
  abortStalled(since: number, error: () => Error): void {
    const stalled: TaskRun<Key>[] = [];
    for (const run of this.runs.values()) if (run.phase === 'running' && run.progressAt < since) stalled.push(run);
    if (stalled.length === 0) return;
    const end = { kind: 'stalled', error: error() } as const;
    for (const run of stalled) this.#historyOf(run).record(end, run, this.#timers.now());
    void this.#stopRuns(stalled, 'stalled');
    for (const { key } of stalled) this.#onError(end.error, key);
  }

  async stop(): Promise<void> {
    this.setKeys(new Set());
    this.#isStopped = true;
    const over = [...this.runs.values()].map((run) => run.whenOver());
    if (over.length > 0) await settledWithin(Promise.all(over), this.#options.releaseTimeoutMs, this.#timers);
    for (const run of this.runs.values()) this.#giveUpOn(run);
  }

  #update(): void {
    const changed = this.#changed ?? 'all';
    this.#changed = undefined;
    this.#options.onCountsChange();
    const outdated: TaskRun<Key>[] = [];
    for (const key of changed === 'all' ? this.histories.keys() : changed) {
      const history = this.histories.get(key);
      if (history === undefined || this.#isCurrent(key, history)) continue;
      history.timer?.cancel();
      this.histories.delete(key);
    }
    for (const key of changed === 'all' ? this.runs.keys() : changed) {
      const run = this.runs.get(key);
      if (run === undefined || (run.phase === 'running' && this.#isCurrent(key, run))) continue;
      if (run.phase === 'running') outdated.push(run);
      const ownership = this.#ownershipOf(key);
      if (ownership !== undefined) run.holdAgain(ownership);
    }
    if (outdated.length > 0) void this.#stopRuns(outdated);
    const { marks } = this.#options.records;
    for (const key of changed === 'all' ? [...marks.fence.keys(), ...marks['pause-pending'].keys()] : changed)
      this.#idleMarks.check(String(key));
    this.#starting = changed === 'all' ? [this.keys.all()] : [changed.values(), ...this.#starting];
    this.#startAll();
  }

  #isCurrent(key: Key, { ownership, version }: Pick<TaskHistory, 'ownership' | 'version'>): boolean {
    const { host, records } = this.#options;
    const isWanted = this.keys.has(key) && !records.isPaused(key);
    const { config, fence } = this.#versionOf(key);
    const isSameVersion = version.config?.modRevision === config?.modRevision && version.fence >= fence;
    return isWanted && isSameVersion && host.handle()?.owns(ownership.shard) === ownership;
  }

  #versionOf(key: Key): TaskVersion {
    const { isStored, records } = this.#options;
    const config = isStored ? records.configs.get(key as string) : undefined;
    return { config, fence: records.marks.fence.get(String(key)) ?? 0 };
  }

  /** While this process serves a key's shard and has no run of the key, no process has one. */
  #findDueMark(part: MarkPart, task: string): Revision | undefined {
    const { name, host, records } = this.#options;
    const revision = records.marks[part].get(task);
    if (revision === undefined || !records.isCurrent || this.#isStopped) return undefined;
    const key = this.keys.parse(task);
    if (key === -1 || this.runs.has(key) || (part === 'fence' && this.keys.has(key))) return undefined;
    return host.hungTasks.has(`${name}/${key}`) || this.#ownershipOf(key) === undefined ? undefined : revision;
  }

  /** Returns the ownership of a key's shard, if this node serves it. */
  #ownershipOf(key: Key): Ownership | undefined {
    const { host } = this.#options;
    const map = host.ownerships()?.map;
    const shard = map && this.keys.shardOf(key, map);
    if (map === undefined || shard === undefined) return undefined;
    const ownership = host.handle()?.owns(shard);
    // Under a newer epoch, the task may have another shard. The map that says so is on its way (O-44).
    return ownership?.epoch === map.epochs[shard] ? ownership : undefined;
  }

  #startAll(): void {
    this.#nextSlice?.cancel();
    const timers = this.#timers;
    const yieldAt = timers.now() + SLICE_MS;
    for (let keys = this.#starting[0]; keys !== undefined; keys = this.#starting[0]) {
      const next = keys.next();
      if (next.done === true) this.#starting.shift();
      else if (this.#startIfDue(next.value) && timers.now() >= yieldAt) {
        this.#nextSlice = timers.soon(() => this.#startAll());
        return;
      }
    }
  }

  #startIfDue(key: Key): boolean {
    const { name, isStored, task, host, kv, records, onCountsChange } = this.#options;
    if (this.runs.has(key) || !this.keys.has(key) || !records.isCurrent || records.isPaused(key)) return false;
    const history = this.histories.get(key);
    const ownership = history?.timer === undefined ? this.#ownershipOf(key) : undefined;
    if (ownership === undefined || this.#waitsForHungRun(key, ownership)) return false;
    const timers = this.#timers;
    this.#environment ??= {
      set: name,
      kv,
      ownerships: this.#ownerships,
      delays: this.#delays,
      now: () => timers.now(),
      nextRunNumber: () => ++host.taskRuns,
    };
    const environment = this.#environment;
    const run = this.#scope.runInAsyncScope(() => new TaskRun(key, ownership, this.#versionOf(key), environment));
    assert(isStored === (run.version.config !== undefined), "a stored task's run needs the config that fences it");
    this.runs.set(key, run);
    if (history !== undefined) history.restarts += 1;
    onCountsChange();
    run.returned = run.call(task).then(
      () => this.#end(run, { kind: 'returned' }),
      (error: unknown) => {
        this.#onError(error, key);
        this.#end(run, { kind: 'failed', error });
      },
    );
    return true;
  }

  /**
   * A run that hangs in a query can still write. A database can reject that write only if the next run has a higher
   * token, so a run with the same token waits, and is reported as stalled.
   */
  #waitsForHungRun(key: Key, ownership: Ownership): boolean {
    const { name, host } = this.#options;
    const hung = host.hungTasks.get(`${name}/${key}`);
    if (hung?.token !== ownership.epoch) return false;
    const history = this.histories.get(key) ?? new TaskHistory({ ownership, version: this.#versionOf(key) });
    if (history.isBlocked) return true;
    const error = new TaskStalledError();
    const now = this.#timers.now();
    history.record({ kind: 'stalled', error }, { startedAt: now, progressAt: now }, now);
    history.isBlocked = true;
    this.histories.set(key, history);
    void hung.returned.then(() => {
      if (this.histories.get(key) === history) this.histories.delete(key);
      this.updateSoon(key);
    });
    this.#onError(error, key);
    return true;
  }

  /** Lets the run's shard move, although its function has not returned. */
  #giveUpOn(run: TaskRun<Key>): void {
    if (run.phase === 'over') return;
    const { hungTasks, taskSets } = this.#options.host;
    const id = `${this.#options.name}/${run.key}`;
    const returned = run.returned.then(() => {
      if (hungTasks.get(id)?.token === run.token) hungTasks.delete(id);
      // The set may have been declared again meanwhile.
      taskSets.get(this.#options.name)?.onOwnershipChange();
    });
    hungTasks.set(id, { token: run.token, returned });
    this.#end(run, { kind: 'returned' });
  }

  #onError(error: unknown, key: Key): void {
    this.failures += 1;
    this.#options.onCountsChange();
    this.#options.onError(error, key);
  }

  #end(run: TaskRun<Key>, end: RunEnd): void {
    if (run.phase === 'over') return;
    const { key, phase, reason } = run;
    assert(this.runs.get(key) === run, 'a key must keep its run until that is over');
    if (phase === 'running') run.abort(this.#endedError);
    if (phase === 'running' && this.keys.has(key)) {
      this.#historyOf(run).record(end, run, this.#timers.now());
      // A loop on `held()` may notice a loss before its signal does.
      if (end.kind === 'returned' && reason === undefined && this.#ownerships.isExclusive(run.ownership))
        this.#warnOfReturn(key);
    }
    const history = this.histories.get(key);
    if (history !== undefined && (phase === 'running' || reason === 'stalled')) {
      history.timer = this.#delays.after(history.delayMs, () => {
        history.timer = undefined;
        this.#startIfDue(key);
      });
      history.timer.keepAlive(false);
    }
    run.end();
    this.runs.delete(key);
    this.#options.onCountsChange();
    this.#idleMarks.check(String(key));
    this.#startIfDue(key);
  }

  #historyOf(run: TaskRun<Key>): TaskHistory {
    return this.histories.getOrInsertComputed(run.key, () => new TaskHistory(run));
  }

  #warnOfReturn(key: Key): void {
    if (this.#hasWarnedOfReturn) return;
    this.#hasWarnedOfReturn = true;
    this.#options.host.warn(
      'tasks',
      `the task ${JSON.stringify(key)} of ${this.#options.name} returned before its signal was aborted, so it is ` +
        'restarted after a second. To keep a task running, return a promise that stays pending until the signal is aborted.',
    );
  }

  /** Aborts the runs, and gives up on those that have not returned after `releaseTimeout`. */
  async #stopRuns(runs: readonly TaskRun<Key>[], given?: TaskStopReason): Promise<void> {
    const { name, host, releaseTimeoutMs } = this.#options;
    const allOver = Promise.all(runs.map((run) => run.whenOver()));
    // An error takes microseconds to create, so runs with the same reason share one.
    const errors: Partial<Record<TaskStopReason, TaskStoppedError>> = {};
    for (const run of runs) {
      const reason = given ?? this.#reasonToStop(run);
      errors[reason] ??= new TaskStoppedError(reason);
      run.abort(errors[reason]);
    }
    const slowMs = Math.min(SLOW_HOLD_MS, releaseTimeoutMs / 2);
    const isPrompt = this.#waitInBackground(allOver, slowMs);
    if (await (host.simulation?.inRealTime(isPrompt) ?? isPrompt)) return;
    const slow = runs.filter(({ phase }) => phase !== 'over').map(({ key }) => key);
    const named = slow.slice(0, KEYS_NAMED_MAX).map((key) => JSON.stringify(key));
    const more = slow.length > named.length ? ` and ${slow.length - named.length} more` : '';
    host.warn(
      'tasks',
      `tasks of ${name} are still running ${slowMs / 1_000} s after their signal: ${named.join(', ')}${more}. ` +
        `After releaseTimeout (${releaseTimeoutMs / 1_000} s), their keys can move to other processes without them. ` +
        'Pass the signal to their waits and reads, and check whether their last write is stuck.',
    );
    if (!(await this.#waitInBackground(allOver, releaseTimeoutMs - slowMs)))
      for (const run of runs) this.#giveUpOn(run);
  }

  #reasonToStop({ key, ownership, version: { config, fence } }: TaskRun<Key>): TaskStopReason {
    if (!this.#ownerships.isExclusive(ownership)) return 'lost';
    if (this.#isStopped) return 'stopped';
    const current = this.#versionOf(key);
    if (!this.keys.has(key) || config?.createRevision !== current.config?.createRevision) return 'removed';
    if (this.#options.records.isPaused(key)) return 'paused';
    if (fence < current.fence) return 'reset';
    return config?.modRevision === current.config?.modRevision ? 'moving' : 'changed';
  }

  /** Resolves with whether `work` has finished in time. A task that hangs must not keep the process alive. */
  #waitInBackground(work: Promise<unknown>, limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = this.#timers.after(limitMs, () => resolve(false));
      timer.keepAlive(false);
      void work.then(() => {
        timer.cancel();
        resolve(true);
      });
    });
  }
}
