/** One call of a task's function. It holds the key's shard until the call is over, so that the key cannot move. */
import { AsyncResource } from 'node:async_hooks';
import { setMaxListeners } from 'node:events';
import { abortable } from '../api/abortable.ts';
import type { HostedOwnerships } from '../api/node-host.ts';
import { RefusedError } from '../api/handle-errors.ts';
import type { TaskKv } from '../api/task-store.ts';
import { decodeValue } from '../api/value-codec.ts';
import { milliseconds } from '../base/arguments.ts';
import { assert } from '../base/assert.ts';
import { TIMER_MS_MAX } from '../base/timer-limit.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { Ownership } from '../model/shards/shard-map.ts';
import type { TaskVersion } from './stored-records.ts';
import { type Task, type TaskState, TaskStoppedError } from './task.ts';
import { openTaskState, type Rejection, type StateOwner } from './task-state.ts';

/** What all runs of a set share. */
export interface RunEnvironment {
  readonly set: string;
  readonly kv: TaskKv;
  readonly ownerships: HostedOwnerships;
  readonly delays: Pick<Timers, 'after'>;
  now(): number;
  nextRunNumber(): number;
}

export class TaskRun<Key extends number | string> implements StateOwner {
  readonly key: Key;
  readonly ownership: Ownership;
  readonly version: TaskVersion;
  readonly number: number;
  readonly startedAt: number;
  progressAt: number;
  /** A run is `over` once its function has returned, or nobody waits for that any longer. */
  phase: 'running' | 'stopping' | 'over' = 'running';
  /** Resolves once the function has returned or thrown, which can be after the run is `over`. */
  returned: Promise<void> = Promise.resolve();
  readonly #controller: AbortController = new AbortController();
  /** Each run has its own, so that `AsyncLocalStorage.enterWith` in one task does not affect the others. */
  readonly #scope: AsyncResource = new AsyncResource('FunknodeTask');
  readonly #environment: RunEnvironment;
  #state: TaskState<unknown> | undefined;
  #endHold: () => void;
  #whenOver: PromiseWithResolvers<void> | undefined;

  constructor(key: Key, ownership: Ownership, version: TaskVersion, environment: RunEnvironment) {
    this.#environment = environment;
    this.key = key;
    this.ownership = ownership;
    this.version = version;
    this.number = environment.nextRunNumber();
    this.startedAt = environment.now();
    this.progressAt = this.startedAt;
    this.#endHold = environment.ownerships.hold(ownership, 'task');
  }

  get token(): number {
    return this.ownership.epoch;
  }

  /** The reason why the signal was aborted, if it was. */
  get reason(): TaskStoppedError['reason'] | undefined {
    return (this.#controller.signal.reason as TaskStoppedError | undefined)?.reason;
  }

  /** Calls the task. Rejects with its error, unless that only reports the abort. */
  async call(task: Task<Key, unknown, unknown>): Promise<void> {
    const { key, token } = this;
    const { config } = this.version;
    const { signal } = this.#controller;
    // A task may pass its signal to any number of concurrent requests.
    setMaxListeners(0, signal);
    try {
      await this.#scope.runInAsyncScope(task, undefined, {
        key,
        token,
        signal,
        config: config && decodeValue(config.text),
        state: { get: () => this.#openState().get(), set: (value: unknown) => this.#openState().set(value) },
        held: () => this.#isHeld,
        progress: () => this.progress(),
        sleep: (ms: number) => this.#sleep(ms),
      });
    } catch (error) {
      const { name, cause } = (error ?? {}) as Partial<Error>;
      if (!signal.aborted || !(error === signal.reason || cause === signal.reason || name === 'AbortError'))
        throw error;
    }
  }

  async #sleep(ms: number): Promise<void> {
    milliseconds(ms, 'ms');
    let leftMs = ms;
    // Node.js would fire a timer that is longer than its limit at once.
    do {
      await abortable<void>(this.#controller.signal, (resolve) => {
        const timer = this.#environment.delays.after(Math.min(leftMs, TIMER_MS_MAX), resolve);
        return () => timer.cancel();
      });
      leftMs -= TIMER_MS_MAX;
    } while (leftMs > 0);
  }

  get #isHeld(): boolean {
    return this.phase !== 'over' && this.#environment.ownerships.isExclusive(this.ownership);
  }

  #openState(): TaskState<unknown> {
    this.#state ??= openTaskState(this.#environment.kv, this.#environment.set, this);
    return this.#state;
  }

  progress(): void {
    this.progressAt = this.#environment.now();
  }

  checkCurrent(): void {
    if (!this.#isHeld) throw this.#abortEarly('lost');
  }

  onRejected(reason: Rejection): Error {
    if (reason !== 'replaced') return this.#abortEarly(reason);
    if (!this.#isHeld) return this.#abortEarly('lost');
    return new RefusedError(
      "the task's state has been claimed with a higher token than this cluster has issued, so it may come from " +
        `another cluster: delete the keys that start with funknode-tasks/${this.#environment.set}/run`,
    );
  }

  /** Aborts the signal before the runner has learned the reason. The run stays `running`, so its key starts no sooner. */
  #abortEarly(reason: 'lost' | 'removed' | 'reset'): Error {
    this.#scope.runInAsyncScope(() => this.#controller.abort(new TaskStoppedError(reason)));
    return this.#controller.signal.reason as Error;
  }

  abort(reason: TaskStoppedError): void {
    if (this.phase === 'running') this.phase = 'stopping';
    this.#scope.runInAsyncScope(() => this.#controller.abort(reason));
  }

  /** Holds the shard under a newer ownership, as when the lease has returned while the task was still stopping. */
  holdAgain(ownership: Ownership): void {
    const endEarlier = this.#endHold;
    this.#endHold = this.#environment.ownerships.hold(ownership, 'task');
    endEarlier();
  }

  end(): void {
    assert(this.#controller.signal.aborted, "a run's signal must be aborted before its key can start elsewhere");
    this.phase = 'over';
    this.#endHold();
    this.#whenOver?.resolve();
  }

  whenOver(): Promise<void> {
    assert(this.phase !== 'over', 'a wait for a run that is already over would never end');
    this.#whenOver ??= Promise.withResolvers();
    return this.#whenOver.promise;
  }
}
