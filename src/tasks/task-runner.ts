/**
 * Runs the tasks of one set whose shards this node serves. Whenever the keys or the ownerships may have changed, it
 * compares the runs with the results of `owns`, so it does not depend on the order of events, or on receiving them all.
 */
import { AsyncResource } from 'node:async_hooks';
import type { HostedOwnerships, HostedTaskSet, NodeHost } from '../api/node-host.ts';
import { timersOf } from '../api/timers-of.ts';
import { backoffMs } from '../base/backoff.ts';
import { settledWithin } from '../io/with-timeout.ts';
import type { ShardId } from '../model/ids.ts';
import type { Timer, Timers } from '../model/ports/timers.ts';
import { type KeyLayout, shardIn } from '../model/shards/shard-hash.ts';
import { type Ownership, SLOW_HOLD_MS } from '../model/shards/shard-map.ts';
import type { TaskCounts } from '../model/workloads/task-sets.ts';
import { type Task, TaskStoppedError, type TaskStopReason } from './task.ts';
import { TaskRun } from './task-run.ts';

/** These give the same delays as a singleton has: 1 s after the first two failures, and then 2 s, 4 s and so on. */
const RESTART_MS = 1_000;
const RESTART_MS_MAX = 64_000;
/** A task that ran for at least this long before it failed is restarted with the shortest delay. */
const STABLE_MS = 60_000;
/** Starting many tasks yields to the event loop after this long, which a node with `thread: 'caller'` depends on. */
const SLICE_MS = 20;
const KEYS_NAMED_MAX = 5;

export interface RunnerOptions<Key extends number | string> {
  readonly name: string;
  readonly count: number | undefined;
  readonly task: Task<Key>;
  readonly host: NodeHost;
  readonly releaseTimeoutMs: number;
  readonly onError: (error: unknown, key: Key) => void;
  readonly onCountsChange: () => void;
}

/** A task that has ended on its own. It is forgotten when the ownership or the key is gone. */
interface Restart {
  readonly ownership: Ownership;
  readonly failures: number;
  /** It is undefined once the delay has passed. */
  timer: Timer | undefined;
}

export class TaskRunner<Key extends number | string> implements HostedTaskSet {
  readonly name: string;
  readonly count: number | undefined;
  readonly #options: RunnerOptions<Key>;
  /** The async context of `runTasks`. Otherwise, tasks would inherit that of a request which calls `setKeys`. */
  readonly #scope: AsyncResource = new AsyncResource('FunknodeTasks');
  readonly #runs: Map<Key, TaskRun<Key>> = new Map();
  readonly #restarts: Map<Key, Restart> = new Map();
  /** The keys, each with its shard in `#layout` once that has been computed. */
  #keys: Map<Key, ShardId | undefined> = new Map();
  #layout: KeyLayout | undefined;
  #nextSlice: Timer | undefined;
  #isUpdateDue = false;
  #isStopped = false;
  #hasWarnedOfReturn = false;
  #failures = 0;
  readonly #endedError: TaskStoppedError = new TaskStoppedError('ended');

  constructor(options: RunnerOptions<Key>) {
    this.name = options.name;
    this.count = options.count;
    this.#options = options;
  }

  get counts(): TaskCounts {
    return { keys: this.#keys.size, running: this.#runs.size, failures: this.#failures };
  }

  /** It is used only for runs, which begin after the node has started. */
  get #ownerships(): HostedOwnerships {
    return this.#options.host.ownerships() as HostedOwnerships;
  }

  get #timers(): Timers {
    return timersOf(this.#options.host.handle());
  }

  setKeys(keys: Iterable<Key>): void {
    if (this.#isStopped) return;
    const before = this.#keys;
    this.#keys = new Map();
    for (const key of keys) this.#keys.set(key, before.get(key));
    this.#options.onCountsChange();
    this.onOwnershipChange();
  }

  onOwnershipChange(): void {
    if (this.#isUpdateDue) return;
    this.#isUpdateDue = true;
    // Avoid `queueMicrotask`, which Jest's fake timers replace.
    void Promise.resolve().then(() => this.#scope.runInAsyncScope(() => this.#update()));
  }

  async stop(): Promise<void> {
    this.setKeys([]);
    this.#isStopped = true;
    const over = [...this.#runs.values()].map((run) => run.whenOver());
    if (over.length > 0) await settledWithin(Promise.all(over), this.#options.releaseTimeoutMs, this.#timers);
    for (const run of this.#runs.values()) this.#end(run, false);
  }

  #update(): void {
    this.#isUpdateDue = false;
    this.#nextSlice?.cancel();
    const handle = this.#options.host.handle();
    if (handle === undefined) return;
    const isCurrent = (key: Key, ownership: Ownership): boolean =>
      this.#keys.has(key) && handle.owns(ownership.shard) === ownership;
    for (const [key, { ownership, timer }] of this.#restarts) {
      if (isCurrent(key, ownership)) continue;
      timer?.cancel();
      this.#restarts.delete(key);
    }
    const outdated: TaskRun<Key>[] = [];
    for (const run of this.#runs.values()) {
      if (isCurrent(run.key, run.ownership) && run.phase === 'running') continue;
      if (run.phase === 'running') outdated.push(run);
      const ownership = this.#ownershipOf(run.key);
      if (ownership !== undefined) run.holdAgain(ownership);
    }
    if (outdated.length > 0) void this.#stopRuns(outdated);
    this.#startAll(this.#keys.keys());
  }

  /** Returns the ownership of a key's shard, if this node serves it. Keys follow the old set until a resize is done. */
  #ownershipOf(key: Key): Ownership | undefined {
    const handle = this.#options.host.handle();
    const layout = handle?.keyLayout;
    if (layout === undefined) return undefined;
    if (layout.shardCount !== this.#layout?.shardCount || layout.shardHash !== this.#layout.shardHash) {
      this.#layout = { shardCount: layout.shardCount, shardHash: layout.shardHash };
      for (const one of this.#keys.keys()) this.#keys.set(one, undefined);
    }
    let shard = this.#keys.get(key);
    if (shard === undefined) {
      shard = typeof key === 'number' ? ((key % layout.shardCount) as ShardId) : shardIn(layout, key);
      if (this.#keys.has(key)) this.#keys.set(key, shard);
    }
    return handle?.owns(shard);
  }

  #startAll(keys: Iterator<Key>): void {
    const timers = this.#timers;
    const yieldAt = timers.now() + SLICE_MS;
    for (let next = keys.next(); next.done !== true; next = keys.next()) {
      if (!this.#startIfDue(next.value) || timers.now() < yieldAt) continue;
      this.#nextSlice = timers.soon(() => this.#startAll(keys));
      return;
    }
  }

  #startIfDue(key: Key): boolean {
    if (this.#runs.has(key) || this.#restarts.get(key)?.timer !== undefined || !this.#keys.has(key)) return false;
    const ownership = this.#ownershipOf(key);
    if (ownership === undefined) return false;
    const { task, onError, onCountsChange } = this.#options;
    const run = this.#scope.runInAsyncScope(() => new TaskRun(key, ownership, this.#timers.now(), this.#ownerships));
    this.#runs.set(key, run);
    onCountsChange();
    run.call(task).then(
      () => this.#end(run, false),
      (error: unknown) => {
        this.#failures += 1;
        onCountsChange();
        onError(error, key);
        this.#end(run, true);
      },
    );
    return true;
  }

  #end(run: TaskRun<Key>, hasFailed: boolean): void {
    if (run.phase === 'over') return;
    if (run.phase === 'running') {
      run.abort(this.#endedError);
      if (this.#keys.has(run.key)) this.#restartLater(run, hasFailed);
    }
    run.end();
    this.#runs.delete(run.key);
    this.#options.onCountsChange();
    this.#startIfDue(run.key);
  }

  #restartLater({ key, ownership, startedAt }: TaskRun<Key>, hasFailed: boolean): void {
    const { host } = this.#options;
    const timers = this.#timers;
    const earlier = timers.now() - startedAt >= STABLE_MS ? 0 : (this.#restarts.get(key)?.failures ?? 0);
    const failures = hasFailed ? earlier + 1 : 0;
    const timer = timers.after(backoffMs(Math.max(0, failures - 2), RESTART_MS, RESTART_MS_MAX), () => {
      restart.timer = undefined;
      this.#startIfDue(key);
    });
    timer.keepAlive(false);
    const restart: Restart = { ownership, failures, timer };
    this.#restarts.set(key, restart);
    // A loop on `held()` may notice a loss before its signal does.
    if (hasFailed || this.#hasWarnedOfReturn || !this.#ownerships.isExclusive(ownership)) return;
    this.#hasWarnedOfReturn = true;
    host.warn(
      'tasks',
      `the task ${JSON.stringify(key)} of ${this.name} returned before its signal was aborted, so it is restarted after ` +
        'a second. To keep a task running, return a promise that stays pending until the signal is aborted.',
    );
  }

  /** Aborts the runs, and gives up on those that have not returned after `releaseTimeout`. */
  async #stopRuns(runs: readonly TaskRun<Key>[]): Promise<void> {
    const { host, releaseTimeoutMs } = this.#options;
    const allOver = Promise.all(runs.map((run) => run.whenOver()));
    // An error takes microseconds to create, so runs with the same reason share one.
    const errors: Partial<Record<TaskStopReason, TaskStoppedError>> = {};
    for (const run of runs) {
      const reason = this.#reasonToStop(run);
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
      `tasks of ${this.name} are still running ${slowMs / 1_000} s after their signal: ${named.join(', ')}${more}. ` +
        `After releaseTimeout (${releaseTimeoutMs / 1_000} s), their keys start again without waiting for them. ` +
        'Pass the signal to their waits and reads, and check whether their last write is stuck.',
    );
    if (!(await this.#waitInBackground(allOver, releaseTimeoutMs - slowMs)))
      for (const run of runs) this.#end(run, false);
  }

  #reasonToStop({ key, ownership }: TaskRun<Key>): TaskStopReason {
    if (!this.#ownerships.isExclusive(ownership)) return 'lost';
    if (this.#isStopped) return 'stopped';
    return this.#keys.has(key) ? 'moving' : 'removed';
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
