/** Connects a task set to its node's start, stop, tags and metrics. */
import { applicationErrorReporter, callHook } from '../api/application-errors.ts';
import type { HostedTaskSet, NodeHost, NodePart } from '../api/node-host.ts';
import { timersOf } from '../api/timers-of.ts';
import type { FunkError } from '../base/errors.ts';
import { TAG_TASKS } from '../model/gossip/tags.ts';
import type { Timer } from '../model/ports/timers.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { formatTaskSets, parseTaskSets, type TaskSetInfo, taskSetId } from '../model/workloads/task-sets.ts';
import { carriersOf } from '../model/workloads/task-table.ts';
import { SetHealth } from './set-health.ts';
import type { Task, TaskOptions } from './task.ts';
import { TaskRunner } from './task-runner.ts';

/** Changes to the metrics are collected for this long, because each report wakes the node's thread. */
const REPORT_DELAY_MS = 50;
/** The interval for judging a set's failures while it has any. */
const HEALTH_CHECK_MS = 1_000;

export interface SetDefinition extends TaskOptions {
  readonly name: string;
  readonly count: number | undefined;
  readonly task: Task;
  readonly releaseTimeoutMs: number;
}

export class TaskSetPart implements NodePart, HostedTaskSet {
  readonly runner: TaskRunner<number | string>;
  readonly #host: NodeHost;
  readonly #declared: TaskSetInfo;
  readonly #health: SetHealth = new SetHealth();
  #healthCheck: Timer | undefined;
  #report: Timer | undefined;
  #stopping: Promise<void> | undefined;
  /** The number of shards and of task ranges for which the need for more shards was last checked. */
  #checkedSizes = '';

  constructor(host: NodeHost, { name, count, task, onError, colocate = false, releaseTimeoutMs }: SetDefinition) {
    this.#host = host;
    this.#declared = { name, count, colocate };
    const warn = applicationErrorReporter(`tasks ${name}`, undefined);
    this.runner = new TaskRunner({
      name,
      count,
      task,
      host,
      releaseTimeoutMs,
      onError: (error, key) => {
        if (this.#health.flags.hasFailures !== true) this.#checkHealthIn(0);
        if (onError === undefined) warn(error, `the task ${JSON.stringify(key)}`);
        else callHook(warn, 'onError', () => onError(error, key));
      },
      onCountsChange: () => this.#reportSoon(),
    });
  }

  get info(): TaskSetInfo {
    return { ...this.#declared, ...this.#health.flags };
  }

  start(keys: Iterable<number | string>): void {
    this.#host.taskSets.set(this.runner.name, this);
    this.#host.parts.add(this);
    this.runner.setKeys(keys);
    this.#host.whenStarted(() => {
      this.#publishSets();
      this.#reportSoon();
    });
  }

  onOwnershipChange(): void {
    this.runner.onOwnershipChange();
    this.#reportSoon();
  }

  stop(): Promise<void> {
    this.#stopping ??= this.runner.stop().then(() => {
      this.#healthCheck?.cancel();
      if (!this.#host.parts.delete(this)) return;
      this.#host.taskSets.delete(this.runner.name);
      // A node that restarts within its grace period gets its carriers back, if it still seems to declare them.
      if (!this.#host.isStopping()) this.#publishSets();
    });
    return this.#stopping;
  }

  /** Until now, the tasks continue, because their shards may stay for long, as while a load balancer is being notified. */
  finishWork(): Promise<void> {
    return this.stop();
  }

  #checkHealthIn(ms: number): void {
    this.#healthCheck?.cancel();
    if (this.#stopping !== undefined || ms === Number.POSITIVE_INFINITY) return;
    const timers = timersOf(this.#host.handle());
    this.#healthCheck = timers.after(ms, () => {
      const before = this.info;
      const failsElsewhere = (): boolean =>
        this.#listDeclarations().some((one) => one.hasFailures && taskSetId(one) === taskSetId(before));
      const changeAt = this.#health.update(this.runner.sample(), timers.now(), failsElsewhere);
      if (formatTaskSets([before]) !== formatTaskSets([this.info])) this.#publishSets();
      this.#checkHealthIn(this.info.hasFailures ? HEALTH_CHECK_MS : changeAt - timers.now());
    });
    this.#healthCheck.keepAlive(false);
  }

  /** Returns the sets of all live members. */
  #listDeclarations(): TaskSetInfo[] {
    const members = this.#host.handle()?.view().members ?? [];
    return members.flatMap(({ status, tags }) => (status === 'alive' ? parseTaskSets(tags.get(TAG_TASKS)) : []));
  }

  #publishSets(): void {
    const host = this.#host;
    const tags = new Map([[TAG_TASKS, formatTaskSets(Array.from(host.taskSets.values(), ({ info }) => info))]]);
    host
      .handle()
      ?.setTags(tags)
      .catch((error: unknown) => {
        if ((error as Partial<FunkError>).code !== 'FUNK_STOPPED')
          host.warn('tasks', `failed to publish the task sets, so they may not run here: ${errorMessage(error)}`);
      });
  }

  #reportSoon(): void {
    const handle = this.#host.handle();
    if (handle === undefined || this.#report !== undefined) return;
    this.#report = timersOf(handle).after(REPORT_DELAY_MS, () => {
      this.#report = undefined;
      handle.reportWorkload({ kind: 'tasks', stats: { set: this.runner.name, counts: this.runner.counts } });
      this.#checkShardCount();
    });
    this.#report.keepAlive(false);
  }

  #checkShardCount(): void {
    const { shardCount = 0, taskTable = [] } = this.#host.ownerships()?.map ?? {};
    const sizes = `${shardCount} ${taskTable.length}`;
    if (sizes === this.#checkedSizes || this.#stopping !== undefined) return;
    this.#checkedSizes = sizes;
    const [first] = this.#host.taskSets.values();
    if (first !== this || taskTable.reduce((sum, { carriers }) => sum + carriers, 0) <= shardCount) return;
    const sets = new Set(this.#listDeclarations().map(taskSetId));
    const needed = [...sets].reduce((sum, set) => sum + carriersOf(taskTable, set, shardCount).length, 0);
    if (needed <= shardCount) return;
    this.#host.warn(
      'tasks',
      `the cluster has ${shardCount} shards, but its task sets need ${needed}, so tasks share shards. They spread ` +
        'unevenly, and some do not run unless one process declares all sets. Add shards with "funkctl shards resize".',
    );
  }
}
