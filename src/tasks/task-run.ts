/** One call of a task's function. It holds the key's shard until the call is over, so that the key cannot move. */
import { AsyncResource } from 'node:async_hooks';
import { setMaxListeners } from 'node:events';
import type { HostedOwnerships } from '../api/node-host.ts';
import type { Ownership } from '../model/shards/shard-map.ts';
import type { Task, TaskStoppedError } from './task.ts';

export class TaskRun<Key extends number | string> {
  readonly key: Key;
  readonly ownership: Ownership;
  readonly startedAt: number;
  /** A run is `over` once its function has returned, or nobody waits for that any longer. */
  phase: 'running' | 'stopping' | 'over' = 'running';
  readonly #controller: AbortController = new AbortController();
  /** Each run has its own, so that `AsyncLocalStorage.enterWith` in one task does not affect the others. */
  readonly #scope: AsyncResource = new AsyncResource('FunknodeTask');
  readonly #ownerships: HostedOwnerships;
  #endHold: () => void;
  #onOver: (() => void) | undefined;
  #whenOver: Promise<void> | undefined;

  constructor(key: Key, ownership: Ownership, startedAt: number, ownerships: HostedOwnerships) {
    this.#ownerships = ownerships;
    this.key = key;
    this.ownership = ownership;
    this.startedAt = startedAt;
    this.#endHold = this.#ownerships.hold(ownership, 'task');
  }

  /** Calls the task. Rejects with its error, unless that only reports the abort. */
  async call(task: Task<Key>): Promise<void> {
    const { key, ownership } = this;
    const { signal } = this.#controller;
    // A task may pass its signal to any number of concurrent requests.
    setMaxListeners(0, signal);
    const held = (): boolean => this.phase !== 'over' && this.#ownerships.isExclusive(ownership);
    try {
      await this.#scope.runInAsyncScope(task, undefined, { key, token: ownership.epoch, signal, held });
    } catch (error) {
      const { name, cause } = (error ?? {}) as Partial<Error>;
      if (!signal.aborted || !(error === signal.reason || cause === signal.reason || name === 'AbortError'))
        throw error;
    }
  }

  abort(reason: TaskStoppedError): void {
    if (this.phase === 'running') this.phase = 'stopping';
    this.#scope.runInAsyncScope(() => this.#controller.abort(reason));
  }

  /** Holds the shard under a newer ownership, as when the lease has returned while the task was still stopping. */
  holdAgain(ownership: Ownership): void {
    const endEarlier = this.#endHold;
    this.#endHold = this.#ownerships.hold(ownership, 'task');
    endEarlier();
  }

  end(): void {
    this.phase = 'over';
    this.#endHold();
    this.#onOver?.();
  }

  /** It must be called before `end`. */
  whenOver(): Promise<void> {
    this.#whenOver ??= new Promise((resolve) => {
      this.#onOver = resolve;
    });
    return this.#whenOver;
  }
}
