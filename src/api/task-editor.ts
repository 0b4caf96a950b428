/**
 * Changes a set's tasks from outside their runs, using only the store (ownership.md O-47 and O-48). The library, the
 * management API, and through that funkctl and the console, all use it. The callers check the keys.
 */
import { isDeepStrictEqual } from 'node:util';
import { InvalidArgumentError } from '../base/arguments.ts';
import { backoffMs, withJitter } from '../base/backoff.ts';
import { SystemRandom } from '../io/system-random.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { Timers } from '../model/ports/timers.ts';
import { parseTaskNumber, type TaskSetInfo } from '../model/workloads/task-sets.ts';
import { sleep } from './abortable.ts';
import type { KvCompareInput, KvKeys, KvOperationInput } from './kv/kv-arguments.ts';
import { TaskConflictError, TaskNotFoundError } from './task-errors.ts';
import {
  CLAIM_PARTS,
  encodeTaskValue,
  PAUSED_WITHOUT_CONFIG,
  partKey,
  readEntry,
  type TaskEntry,
  type TaskKv,
  type TaskPart,
} from './task-store.ts';
import { decodeValue } from './value-codec.ts';

/** The default `releaseTimeout`, which is how long a task may take to return. */
export const PAUSE_TIMEOUT_MS = 30_000;
const CONFLICT_TIMEOUT_MS = 30_000;
const RETRY_MS = 4;
const RETRY_MS_MAX = 400;
/** A node that has just joined may not have the other members' tags yet, so it waits this long before it trusts them. */
const UNDECLARED_MS = 1_000;
/** With this suffix, a claim sorts after that of its run, and before that of every later run. */
const REVOKED = '+';
const RANDOM: SystemRandom = new SystemRandom();

export interface TaskSource {
  readonly kv: TaskKv;
  timers(): Timers;
  /** Returns the set as each live process declares it, or undefined if there is no node that knows the members. */
  declarations(): readonly TaskSetInfo[] | undefined;
}

export interface TaskPauseOptions {
  /** How long to wait for the run to return, in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number;
  /** Ends the wait, which then rejects with the signal's reason. The task may already be paused. */
  readonly signal?: AbortSignal;
}

interface TransactionParts {
  readonly conditions: readonly KvCompareInput[];
  readonly operations: readonly KvOperationInput[];
}

export class TaskEditor {
  readonly #source: TaskSource;
  readonly #kv: TaskKv;
  readonly #set: string;

  constructor(source: TaskSource, set: string) {
    this.#source = source;
    this.#kv = source.kv;
    this.#set = set;
  }

  /** Resolves with false if the config is equal to the stored one. */
  async put(task: string, config: unknown): Promise<boolean> {
    const key = partKey(this.#set, 'config', task);
    const value = encodeTaskValue(config, 'config');
    if (hasValue(await readEntry(this.#kv, key), value)) return false;
    const isSame: KvCompareInput = { key, target: 'value', relation: 'equal', operand: value };
    return !(await this.#kv.txn([isSame], [], [{ kind: 'put', key, value }])).succeeded;
  }

  /** With a `revision`, it refuses a config that has been written since. */
  async update(
    task: string,
    change: (config: unknown) => unknown,
    revision?: Revision,
  ): Promise<{ readonly config: unknown; readonly changed: boolean }> {
    const key = partKey(this.#set, 'config', task);
    return await this.#retryConflicts(async () => {
      const stored = await readEntry(this.#kv, key);
      if (stored === undefined) throw new TaskNotFoundError(this.#set);
      checkRevision(stored, revision, 'config', 'read it again, and repeat your edit');
      const config = await change(decodeValue(stored.text));
      if (config === undefined) throw new InvalidArgumentError('the function for update() must return the new config');
      const value = encodeTaskValue(config, 'config');
      if (hasValue(stored, value)) return { config, changed: false };
      const { succeeded } = await this.#kv.txn([isUnchanged(key, stored)], [{ kind: 'put', key, value }]);
      return succeeded ? { config, changed: true } : undefined;
    });
  }

  /** With a `revision`, it refuses a state that has been written since, also by the task itself. */
  async setState(task: string, state: unknown, revision?: Revision): Promise<void> {
    const key = partKey(this.#set, 'state', task);
    const change: KvOperationInput =
      state === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: encodeTaskValue(state, 'state') };
    await this.#retryConflicts(async () => {
      const conditions = [this.#isSameTask(task, await this.#requireTask(task))];
      if (revision !== undefined) {
        const stored = await readEntry(this.#kv, key);
        checkRevision(stored, revision, 'state', 'pause the task, read it again, and repeat your edit');
        conditions.push(isUnchanged(key, stored));
      }
      const fence = await this.#prepareFence(task);
      const { succeeded } = await this.#kv.txn([...conditions, ...fence.conditions], [change, ...fence.operations]);
      return succeeded || undefined;
    });
  }

  /** Resolves with false if the task had neither a config nor a state. */
  async delete(task: string): Promise<boolean> {
    return await this.#retryConflicts(async () => {
      const config = await this.#readConfig(task);
      // The runs of a stored task depend on its config, so they need no fence.
      const { conditions, operations } =
        config !== undefined || this.#source.declarations()?.some(({ isStored }) => isStored) === true
          ? await this.#prepareRemoval(task)
          : await this.#prepareFence(task);
      const { succeeded, results } = await this.#kv.txn(
        [this.#isSameTask(task, config), ...conditions],
        [...this.#deletions(task, 'state'), ...operations],
      );
      const hadState = results[0]?.kind === 'delete' && results[0].deleted > 0;
      return succeeded ? config !== undefined || hadState : undefined;
    });
  }

  /** Pauses a task, and resolves with whether its run has returned in time. */
  async pause(task: string, options: TaskPauseOptions = {}): Promise<boolean> {
    options.signal?.throwIfAborted();
    const key = partKey(this.#set, 'paused', task);
    const pending = partKey(this.#set, 'pause-pending', task);
    const pausedAt = await this.#retryConflicts(async () => {
      const config = await this.#requireTask(task);
      const { succeeded, revision } = await this.#kv.txn(
        [this.#isSameTask(task, config)],
        [
          { kind: 'put', key, value: config === undefined ? PAUSED_WITHOUT_CONFIG : '' },
          { kind: 'put', key: pending, value: '' },
        ],
      );
      return succeeded ? revision : undefined;
    });
    const hasReturned = await this.#awaitRuns(async () => (await readEntry(this.#kv, pending)) === undefined, options);
    // `resume` also removes the pending key, and lets the run continue.
    if (((await readEntry(this.#kv, key))?.createRevision ?? Number.POSITIVE_INFINITY) > pausedAt)
      throw new TaskConflictError('another caller has resumed the task while this one was waiting for its pause');
    return hasReturned;
  }

  /** Pauses the whole set. Only its processes know whether all runs have returned, so `isIdle` must ask them. */
  async pauseSet(isIdle: () => Promise<boolean>, options: TaskPauseOptions): Promise<boolean> {
    await this.#kv.txn([], [{ kind: 'put', key: partKey(this.#set, 'paused'), value: '' }]);
    return await this.#awaitRuns(isIdle, options);
  }

  /** Ends the pause of a task, or without a key, that of the whole set. Resolves with whether there was one. */
  async resume(task: string | undefined): Promise<boolean> {
    const [result] = (await this.#kv.txn([], this.#deletions(task, 'paused', 'pause-pending'))).results;
    return result?.kind === 'delete' && result.deleted > 0;
  }

  #deletions(task: string | undefined, ...parts: readonly TaskPart[]): KvOperationInput[] {
    return parts.map((part) => ({ kind: 'delete', key: partKey(this.#set, part, task) }));
  }

  /** Returns the parts of a transaction that remove a stored task. Its pause stays, but must not keep it listed. */
  async #prepareRemoval(task: string): Promise<TransactionParts> {
    const key = partKey(this.#set, 'paused', task);
    const pause = await readEntry(this.#kv, key);
    const operations = this.#deletions(task, 'config', 'fence', ...CLAIM_PARTS);
    operations.push({ kind: 'put', key: partKey(this.#set, 'stored'), value: '' });
    if (pause?.text !== PAUSED_WITHOUT_CONFIG) return { conditions: [], operations };
    return { conditions: [isUnchanged(key, pause)], operations: [...operations, { kind: 'put', key, value: '' }] };
  }

  /**
   * Returns the parts of a transaction that fence the current run. The key `fence` restarts it, and keeps it from taking
   * a claim. Revoking the claim that it already has rejects its writes, even in a process of 0.11.0.
   */
  async #prepareFence(task: string): Promise<TransactionParts> {
    const keys = CLAIM_PARTS.map((part) => partKey(this.#set, part, task));
    const claims = await Promise.all(keys.map((key) => readEntry(this.#kv, key)));
    const operations: KvOperationInput[] = [{ kind: 'put', key: partKey(this.#set, 'fence', task), value: '' }];
    for (const claim of claims)
      if (claim?.text.endsWith(REVOKED) === false)
        operations.push({ kind: 'put', key: claim.key, value: claim.text + REVOKED });
    return { conditions: keys.map((key, at) => isUnchanged(key, claims[at])), operations };
  }

  /** Returns the entry without its value. */
  async #readConfig(task: string): Promise<TaskEntry | undefined> {
    return (await this.#kv.range(partKey(this.#set, 'config', task), { keysOnly: true })).kvs[0];
  }

  #isSameTask(task: string, config: TaskEntry | undefined): KvCompareInput {
    const key = partKey(this.#set, 'config', task);
    return { key, target: 'createRevision', relation: 'equal', operand: config?.createRevision ?? 0 };
  }

  /** Returns the config of a stored task. */
  async #requireTask(task: string): Promise<TaskEntry | undefined> {
    const config = await this.#readConfig(task);
    if (config !== undefined) return config;
    const declared = this.#source.declarations() ?? [];
    const mayExist =
      declared.length === 0
        ? await this.#mayExistWithoutConfig(task)
        : declared.some(({ isStored, count }) =>
            count === undefined ? isStored !== true : (parseTaskNumber(task) ?? count) < count,
          );
    if (mayExist) return undefined;
    throw new TaskNotFoundError(this.#set);
  }

  /** Without a declaration, a set counts as stored if it has a config or is marked, unless the task has a state. */
  async #mayExistWithoutConfig(task: string): Promise<boolean> {
    const exists = async (keys: KvKeys): Promise<boolean> =>
      (await this.#kv.range(keys, { limit: 1, keysOnly: true })).count > 0;
    // The configs are read first, because the deletion of the last one writes the mark.
    if (await exists({ prefix: partKey(this.#set, 'config', '') })) return false;
    return (
      !(await exists({ key: partKey(this.#set, 'stored') })) ||
      (await exists({ key: partKey(this.#set, 'state', task) }))
    );
  }

  async #awaitRuns(isIdle: () => Promise<boolean>, options: TaskPauseOptions): Promise<boolean> {
    const { timeoutMs = PAUSE_TIMEOUT_MS, signal } = options;
    const hasNoProcess = (elapsedMs: number): boolean =>
      elapsedMs >= UNDECLARED_MS && this.#source.declarations()?.length === 0;
    const check = async (elapsedMs: number) => hasNoProcess(elapsedMs) || (await isIdle()) || undefined;
    return (await this.#repeat(check, timeoutMs, signal)) === true;
  }

  async #retryConflicts<Result>(attempt: () => Promise<Result | undefined>): Promise<Result> {
    const result = await this.#repeat(attempt, CONFLICT_TIMEOUT_MS);
    if (result !== undefined) return result;
    throw new TaskConflictError(
      `other callers kept changing the task for ${CONFLICT_TIMEOUT_MS / 1_000} s, so this change was not made`,
    );
  }

  /** Repeats `attempt` until it has a result. Resolves with undefined after the timeout. */
  async #repeat<Result>(
    attempt: (elapsedMs: number) => Promise<Result | undefined>,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<Result | undefined> {
    const timers = this.#source.timers();
    const startedAt = timers.now();
    for (let retries = 0; ; retries++) {
      const result = await attempt(timers.now() - startedAt);
      const leftMs = startedAt + timeoutMs - timers.now();
      if (result !== undefined || leftMs <= 0) return result;
      const delayMs = withJitter(backoffMs(retries, RETRY_MS, RETRY_MS_MAX), RANDOM.next());
      await sleep(Math.min(delayMs, leftMs), signal, timers);
    }
  }
}

function isUnchanged(key: string, entry: TaskEntry | undefined): KvCompareInput {
  return { key, target: 'modRevision', relation: 'equal', operand: entry?.modRevision ?? 0 };
}

function checkRevision(entry: TaskEntry | undefined, read: Revision | undefined, what: string, advice: string): void {
  const current = entry?.modRevision ?? 0;
  if (read === undefined || read === current) return;
  throw new TaskConflictError(
    `the task's ${what} has changed since it was read (from revision ${read} to ${current}), so nothing was saved: ${advice}`,
  );
}

/** The order of an object's fields is no reason to restart a task. */
function hasValue(entry: TaskEntry | undefined, value: string): boolean {
  try {
    return entry !== undefined && isDeepStrictEqual(decodeValue(entry.text), decodeValue(value));
  } catch (error) {
    // Text that somebody has written to the key directly may not be a value at all.
    if (error instanceof SyntaxError) return false;
    throw error;
  }
}
