/** The layout of a task set's records in the cluster's store, and the functions that read them. */
import { either, InvalidArgumentError, isText, kind, wholeNumber, type Check } from '../base/arguments.ts';
import { compareBytes } from '../base/bytes.ts';
import type { KeyValue } from '../model/kv/kv.ts';
import { TASK_SET_NAME } from '../model/workloads/task-sets.ts';
import type { KvKeys } from './kv/kv-arguments.ts';
import type { KvClient, KvRangeOptions } from './kv/kv-client.ts';
import type { KvText } from './kv/kv-entries.ts';
import { decodeValue, EncodingError, encodeValue } from './value-codec.ts';

/** The limit for a task's config, and for its state. Every process that runs a stored set keeps all of its configs. */
export const TASK_VALUE_BYTES_MAX: number = 64 * 1024;
export const TASK_KEY_BYTES_MAX = 1_024;
/** A page of the largest values then stays below 4 MiB. */
export const TASK_PAGE_KEYS = 60;
/**
 * The value of the pause of a task that has no config. Such a pause alone makes the task appear in `get` and `list`,
 * whereas the empty one that a deleted stored task has left must not.
 */
export const PAUSED_WITHOUT_CONFIG = 'listed';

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
export const taskKeyOrNumber: Check = either(
  'text or a number',
  [isText, taskKey],
  [(key) => typeof key === 'number', wholeNumber()],
);

/** What the store has about a task. `config` is undefined unless the set is stored, and `state` until it is saved. */
export interface TaskRecord<Config = unknown, State = unknown> {
  /** The key, as text even in a numbered set. */
  readonly key: string;
  readonly config: Config;
  readonly state: State | undefined;
  /** Whether the task or its whole set is paused. */
  readonly isPaused: boolean;
}

export type TaskKv = Pick<KvClient, 'range' | 'txn'>;
export type TaskEntry = KeyValue & KvText;

/**
 * A task has up to one key `funknode-tasks/SET/PART/KEY` for each part. The processes that run the set watch the parts
 * from `config` to `paused`, and the key `funknode-tasks/SET/paused`, which pauses the whole set.
 *
 * - `fence`: Runs that began before this key was last written must stop, and cannot write the state.
 * - `pause-pending`: Somebody waits for the paused run to return. The task's owner then deletes this key.
 * - `run`, `run-number`: The claim of the run that may write the state. A number and a name have different shards, so
 *   their tokens cannot be compared.
 *
 * The key `funknode-tasks/SET/stored` tells a caller without a node that a set with no configs is a stored one. The
 * processes that run the set maintain it, and the deletion of a stored task also writes it.
 */
export type TaskPart = 'config' | 'fence' | 'pause-pending' | 'paused' | 'run' | 'run-number' | 'state' | 'stored';
export const CLAIM_PARTS = ['run', 'run-number'] as const;

export function taskPrefix(set: string): string {
  return `funknode-tasks/${set}/`;
}

/** Without a task's key, it returns the key for the whole set. */
export function partKey(set: string, part: TaskPart, key?: string | number): string {
  return `${taskPrefix(set)}${part}${key === undefined ? '' : `/${key}`}`;
}

export function claimKey(set: string, key: string | number): string {
  return partKey(set, typeof key === 'number' ? 'run-number' : 'run', key);
}

export function encodeTaskValue(value: unknown, name: 'config' | 'state'): string {
  try {
    return encodeValue(value, name, TASK_VALUE_BYTES_MAX);
  } catch (error) {
    throw error instanceof EncodingError ? new InvalidArgumentError(error.message) : error;
  }
}

export async function readEntry(kv: TaskKv, key: string): Promise<TaskEntry | undefined> {
  return (await kv.range(key)).kvs[0];
}

/** Records whether a set is stored. It writes only if the record says otherwise. */
export async function markSet(kv: TaskKv, set: string, isStored: boolean): Promise<void> {
  const key = partKey(set, 'stored');
  if (((await readEntry(kv, key)) !== undefined) === isStored) return;
  await kv.txn([], [isStored ? { kind: 'put', key, value: '' } : { kind: 'delete', key }]);
}

export async function readRecord(kv: TaskKv, set: string, key: string): Promise<TaskRecord | undefined> {
  return (await readRecords(kv, set, (part) => partKey(set, part, key))).records[0];
}

export async function* listRecords(kv: TaskKv, set: string, from: string | undefined): AsyncGenerator<TaskRecord> {
  let after = from;
  do {
    const first = after === undefined ? '' : `${after}\0`;
    const page = await readRecords(kv, set, (part, last) => ({
      key: partKey(set, part, first),
      end: last === undefined ? `${partKey(set, part)}0` : partKey(set, part, `${last}\0`),
    }));
    yield* page.records;
    after = page.end;
  } while (after !== undefined);
}

/**
 * Reads one page of records, which is complete up to the key `end`, if there is one. The parts are read separately, so the
 * configs are read before and after the others. Otherwise, a task that is being created could appear without its config,
 * and one that is being deleted without its state.
 */
async function readRecords(
  kv: TaskKv,
  set: string,
  keysOf: (part: TaskPart, last?: string) => KvKeys,
): Promise<{ readonly records: TaskRecord[]; readonly end: string | undefined }> {
  const readPage = async (part: TaskPart, options: KvRangeOptions = { limit: TASK_PAGE_KEYS }, last?: string) => {
    const { kvs, more, revision } = await kv.range(keysOf(part, last), options);
    const entries = new Map(kvs.map((entry) => [entry.keyText.slice(partKey(set, part, '').length), entry]));
    return { entries, revision, last: more ? [...entries.keys()].slice(-1) : [] };
  };
  const configs = await readPage('config');
  const [states, pauses, setPause] = await Promise.all([
    readPage('state'),
    readPage('paused'),
    readEntry(kv, partKey(set, 'paused')),
  ]);
  const lastConfig = [...configs.entries.keys()].at(-1);
  const remaining = lastConfig === undefined ? configs : await readPage('config', { keysOnly: true }, lastConfig);
  const pages = [configs, states, pauses];
  // Beyond the end of the shortest page, a task's other parts have not been read yet.
  const [end] = pages.flatMap(({ last }) => last).sort(byBytes);
  const keys = [...new Set(pages.flatMap(({ entries }) => [...entries.keys()]))].sort(byBytes);
  const records = keys.flatMap((key) => {
    const [config, state, pause] = pages.map(({ entries }) => entries.get(key));
    const exists =
      config === undefined
        ? (state !== undefined && state.createRevision <= configs.revision) || pause?.text === PAUSED_WITHOUT_CONFIG
        : config.createRevision === remaining.entries.get(key)?.createRevision;
    if (!exists || (end !== undefined && byBytes(key, end) > 0)) return [];
    const isPaused = (pause ?? setPause) !== undefined;
    return { key, config: config && decodeValue(config.text), state: state && decodeValue(state.text), isPaused };
  });
  return { records, end };
}

function byBytes(a: string, b: string): number {
  return compareBytes(Buffer.from(a), Buffer.from(b));
}
