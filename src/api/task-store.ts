/**
 * A task set's records in the cluster's store, which the library, the management API and the console all use. Each is a
 * key under `funknode-tasks/SET/`: `config/KEY`, `paused/KEY` (or `paused` for the whole set), `state/KEY`, and the
 * claim of the run that may write that state.
 */
import { isDeepStrictEqual } from 'node:util';
import { InvalidArgumentError, kind, type Check } from '../base/arguments.ts';
import { compareBytes } from '../base/bytes.ts';
import { TASK_SET_NAME } from '../model/workloads/task-sets.ts';
import type { KvCompareInput } from './kv/kv-arguments.ts';
import type { KvClient } from './kv/kv-client.ts';
import { decodeValue, EncodingError, encodeValue } from './value-codec.ts';

/** The limit for a task's config, and for its state. Every process that runs a stored set keeps all of its configs. */
export const TASK_VALUE_BYTES_MAX: number = 64 * 1024;
export const TASK_KEY_BYTES_MAX = 1_024;
/** A page of the largest values then stays below 4 MiB. */
export const TASK_PAGE_KEYS = 60;

export const taskSetName: Check = kind(
  '1 to 64 letters, digits, dots, underscores or hyphens',
  (name) => typeof name === 'string' && TASK_SET_NAME.test(name),
);
/** Half of a surrogate pair has no UTF-8 form, so the store would return another key. */
export const taskKey: Check = kind(
  `text of 1 to ${TASK_KEY_BYTES_MAX} bytes`,
  (key) =>
    typeof key === 'string' &&
    key.length > 0 &&
    key.length <= TASK_KEY_BYTES_MAX &&
    Buffer.byteLength(key) <= TASK_KEY_BYTES_MAX &&
    !/\p{Surrogate}/u.test(key),
);

/** What the store has about a task. `config` is undefined unless the set is stored, and `state` until it is saved. */
export interface TaskRecord<Config = unknown, State = unknown> {
  readonly key: string;
  readonly config: Config;
  readonly state: State | undefined;
}

/** The stored tasks of a set. The methods work in every process, once its node has started. */
export interface TaskStore<Config = unknown, State = unknown> {
  /**
   * Creates a task, or restarts it with the new config and its old state. Resolves with false if the config is equal to
   * the stored one, which changes nothing.
   * @throws {InvalidArgumentError} if the key is empty or exceeds 1,024 bytes, or the config cannot be saved.
   */
  put(key: string, config: Config): Promise<boolean>;
  /**
   * Stops a task, and removes its config and its state. In a set that is not stored, it only removes the state. Resolves
   * with false if there was nothing to remove.
   */
  delete(key: string | number): Promise<boolean>;
  /** Resolves with undefined if the task has neither a config nor a state. */
  get(key: string | number): Promise<TaskRecord<Config, State> | undefined>;
  /** Lists the tasks that have a config or a state, in the order of their keys. It reads them a page at a time. */
  list(options?: {
    /** Lists only the tasks whose keys come after this one. */
    readonly after?: string | undefined;
  }): AsyncIterable<TaskRecord<Config, State>>;
}

export type TaskKv = Pick<KvClient, 'range' | 'txn'>;

export function taskPrefix(set: string): string {
  return `funknode-tasks/${set}/`;
}

/** A number and a name have different shards, so their tokens cannot be compared. */
export function claimKey(set: string, key: string | number): string {
  return `${taskPrefix(set)}${typeof key === 'number' ? 'run-number' : 'run'}/${key}`;
}

export function encodeTaskValue(value: unknown, name: 'config' | 'state'): string {
  try {
    return encodeValue(value, name, TASK_VALUE_BYTES_MAX);
  } catch (error) {
    throw error instanceof EncodingError ? new InvalidArgumentError(error.message) : error;
  }
}

/** The methods do not depend on `this`, so that they can be copied to another object. */
export function openTaskStore<Config, State>(kv: TaskKv, set: string): TaskStore<Config, State> {
  const prefix = taskPrefix(set);
  return {
    put: async (key, config) => {
      taskKey(key, 'key');
      return await putConfig(kv, `${prefix}config/${key}`, encodeTaskValue(config, 'config'));
    },
    delete: async (key) => {
      if (typeof key !== 'number') taskKey(key, 'key');
      const keys = [...['config', 'state', 'paused'].map((part) => `${prefix}${part}/${key}`), claimKey(set, key)];
      const { results } = await kv.txn(
        [],
        keys.map((one) => ({ kind: 'delete', key: one })),
      );
      return results.some((result) => result.kind === 'delete' && result.deleted > 0);
    },
    get: async (key) => {
      if (typeof key !== 'number') taskKey(key, 'key');
      const reads = await Promise.all(['config', 'state'].map((part) => kv.range(`${prefix}${part}/${key}`)));
      const [config, state] = reads.map(({ kvs }) => kvs[0]?.text);
      return (config ?? state) === undefined ? undefined : toRecord(String(key), config, state);
    },
    list: ({ after } = {}) => listRecords(kv, prefix, after),
  };
}

/** Pauses or resumes a task, or without a key, the whole set. Resuming the set leaves its single pauses in place. */
export async function pauseTask(kv: TaskKv, set: string, key: string | undefined, isPaused: boolean): Promise<void> {
  const mark = `${taskPrefix(set)}paused${key === undefined ? '' : `/${key}`}`;
  await kv.txn([], [isPaused ? { kind: 'put', key: mark, value: '' } : { kind: 'delete', key: mark }]);
}

async function putConfig(kv: TaskKv, key: string, value: string): Promise<boolean> {
  const stored = (await kv.range(key)).kvs[0]?.text;
  // The order of an object's fields is no reason to restart a task.
  if (stored !== undefined && isSameValue(stored, value)) return false;
  const isSame: KvCompareInput = { key, target: 'value', relation: 'equal', operand: value };
  return !(await kv.txn([isSame], [], [{ kind: 'put', key, value }])).succeeded;
}

/** Text that somebody has written to the key directly may not be a value at all. */
function isSameValue(stored: string, value: string): boolean {
  try {
    return isDeepStrictEqual(decodeValue(stored), decodeValue(value));
  } catch (error) {
    if (error instanceof SyntaxError) return false;
    throw error;
  }
}

async function* listRecords<Config, State>(
  kv: TaskKv,
  prefix: string,
  from: string | undefined,
): AsyncGenerator<TaskRecord<Config, State>> {
  const byBytes = (a: string, b: string): number => compareBytes(Buffer.from(a), Buffer.from(b));
  for (let after = from; ;) {
    const readPage = async (part: string): Promise<{ texts: Map<string, string>; last: string[] }> => {
      const base = `${prefix}${part}/`;
      const range = { key: after === undefined ? base : `${base}${after}\0`, end: `${prefix}${part}0` };
      const { kvs, more } = await kv.range(range, { limit: TASK_PAGE_KEYS });
      const texts = new Map(kvs.map(({ keyText, text }) => [keyText.slice(base.length), text]));
      return { texts, last: more ? [...texts.keys()].slice(-1) : [] };
    };
    const [configs, states] = await Promise.all([readPage('config'), readPage('state')]);
    // Beyond the end of the shorter page, a task's other half has not been read yet.
    const [end] = [...configs.last, ...states.last].sort(byBytes);
    for (const key of [...new Set([...configs.texts.keys(), ...states.texts.keys()])].sort(byBytes))
      if (end === undefined || byBytes(key, end) <= 0)
        yield toRecord(key, configs.texts.get(key), states.texts.get(key));
    if (end === undefined) return;
    after = end;
  }
}

function toRecord<Config, State>(key: string, config?: string, state?: string): TaskRecord<Config, State> {
  const decode = (text: string | undefined): unknown => (text === undefined ? undefined : decodeValue(text));
  return { key, config: decode(config) as Config, state: decode(state) as State | undefined };
}
