/**
 * `funkctl queues`: lists the recipes' queues, and lists, retries and removes their dead letters. It uses only the
 * key-value API, so it needs the permissions of `funkctl kv`.
 */
import { countQueue, type RangeFound } from '../../../src/api/queue-counts.ts';
import type { KeyValue, KvClient } from '../../../src/client.ts';
import type { StoreQuery } from '../../../src/model/kv/kv.ts';
import { keyAfter, prefixRange } from '../../../src/model/kv/prefix-range.ts';
import {
  type DeadLetterLocation,
  locateDeadLetter,
  removingDeadLetter,
  retryingDeadLetter,
} from '../../../src/model/workloads/dead-letter-writes.ts';
import {
  ASIDE_MARK,
  asideName,
  identifyDeadLetter,
  type JobName,
  parseJobKey,
  type QueueCounts,
  recipePrefix,
} from '../../../src/model/workloads/recipe-keys.ts';
import { shellWord } from '../../../src/model/text/printed-text.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';
import { withKv } from './kv.ts';

const PAGE_KEYS = 1_000;
const FAILED_LIMIT = 100;
/** The number of concurrent requests. Each may carry a value of over 1 MB. */
const REQUESTS_MAX = 8;
/** Tables show this much of a value or an error. */
const CELL_CHARS_MAX = 80;

export interface FailedFlags {
  readonly after?: string;
  readonly limit?: number;
}

interface FailedChange {
  readonly action: 'retry' | 'remove';
  readonly ids: readonly string[];
  readonly isAll: boolean;
}

interface StoreCalls {
  readonly kv: KvClient;
  readonly call: { readonly timeoutMs: number };
}

type ChangeOutcome = 'changed' | 'missing' | 'inUse';

export async function listQueues(namespace: string | undefined, options: GlobalOptions): Promise<void> {
  const queues = await withKv(options, async (kv, call) => {
    const found = await findQueues({ kv, call }, namespace === undefined ? '' : `${namespace}/.queue/`);
    return await mapLimited(found, async (queue) => ({ ...queue, ...(await countItems({ kv, call }, queue)) }));
  });
  if (options.json) return printJson({ queues });
  const rows = queues.map((one) =>
    [one.namespace, one.name, one.waiting, one.active, one.delayed, one.failed].map(String),
  );
  printTable([['NAMESPACE', 'QUEUE', 'WAITING', 'ACTIVE', 'DELAYED', 'FAILED'], ...rows]);
}

export async function listFailed(queue: JobName, flags: FailedFlags, options: GlobalOptions): Promise<void> {
  const prefix = prefixOf(queue);
  const { items, more } = await withKv(options, async (kv, call) => {
    const failed = `${prefix}failed/`;
    const key = flags.after === undefined ? failed : endOf(failed + flags.after + ASIDE_MARK);
    const limit = flags.limit || FAILED_LIMIT;
    const page = await kv.range({ key, end: endOf(failed) }, { ...call, limit, keysOnly: true });
    if (page.kvs.length === 0) await noteUnknownQueue({ kv, call }, queue);
    const letters = page.kvs.map((entry) => toDeadLetter(prefix, entry));
    const last = letters.at(-1);
    // The next page starts after the last ID, so this one must have all dead letters with that ID.
    const rest = page.more && last !== undefined ? await listAround({ kv, call }, prefix, last.id) : [];
    const listed = [...letters, ...rest.filter(({ name }) => name > (last?.name ?? ''))];
    const read = await mapLimited(listed, async ({ id, name }) => {
      const [item, log] = await Promise.all([kv.get(failed + name, call), kv.get(`${prefix}errors/${name}`, call)]);
      if (item === undefined) return [];
      const valueBase64 = options.json ? item.value.toBase64() : '';
      return [{ id, ...parseFailure(log?.text), value: options.json ? item.text : shorten(item.text), valueBase64 }];
    });
    return { items: read.flat(), more: page.count > listed.length };
  });
  if (options.json) return printJson({ items, more });
  const rows = items.map(({ id, attempts, error, value }) => [id, `${attempts}`, shorten(error), value]);
  printTable([['ID', 'ATTEMPTS', 'ERROR', 'VALUE'], ...rows]);
  const last = items.at(-1);
  if (more && last !== undefined) printNotice(`There are more. Continue with --after ${shellWord(last.id)}`);
}

/** Exits with code 1 if one of the IDs is not a dead letter or cannot be retried, after it has changed the others. */
export async function changeFailed(queue: JobName, change: FailedChange, options: GlobalOptions): Promise<void> {
  const { action, isAll } = change;
  const hasIds = change.ids.length > 0;
  if (isAll === hasIds) throw new ExitError(EXIT_USAGE, 'specify either the IDs of dead letters, or --all');
  const prefix = prefixOf(queue);
  const changed: string[] = [];
  const missing: string[] = [];
  const inUse: string[] = [];
  const result = { retry: 'retried', remove: 'removed' }[action];
  await withKv(options, async (kv, call) => {
    const store = { kv, call };
    const ids = new Set(isAll ? await listFailedIds(store, prefix) : change.ids);
    if (ids.size === 0) await noteUnknownQueue(store, queue);
    await mapLimited([...ids], async (id) => {
      const letters = (await listAround(store, prefix, id)).filter((letter) => letter.id === id);
      let isMissing = !isAll;
      for (const letter of letters.sort((a, b) => a.failedAt - b.failedAt)) {
        const outcome = await changeLetter(store, prefix, letter, action);
        if (outcome === 'missing') continue;
        isMissing = false;
        if (outcome === 'inUse') return void inUse.push(id);
        changed.push(id);
      }
      if (isMissing) missing.push(id);
    });
  }).catch((error: unknown) => {
    if (changed.length > 0) printNotice(`${changed.length} ${result} before the error`);
    throw error;
  });
  if (options.json)
    printJson({ [result]: changed.sort(), missing: missing.sort(), ...(inUse.length > 0 && { inUse: inUse.sort() }) });
  else printLine(`${changed.length} ${result}`);
  const problems = [
    missing.length > 0 && `has no dead letter with the ID ${missing.join(', ')}`,
    inUse.length > 0 &&
      `has an unfinished item with the ID ${inUse.join(', ')}: retry the dead letter when that item has finished`,
  ].filter((problem) => problem !== false);
  if (problems.length > 0)
    throw new ExitError(EXIT_REFUSED, printable(`${describe(queue)} ${problems.join(', and ')}`));
}

/** Lists the range of keys that contains all dead letters with the ID. */
async function listAround({ kv, call }: StoreCalls, prefix: string, id: string): Promise<DeadLetterLocation[]> {
  const key = `${prefix}failed/${id}`;
  const { kvs } = await kv.range({ key, end: endOf(key + ASIDE_MARK) }, { ...call, keysOnly: true });
  return kvs.map((entry) => toDeadLetter(prefix, entry));
}

function toDeadLetter(prefix: string, { key, modRevision }: KeyValue): DeadLetterLocation {
  return locateDeadLetter(Buffer.from(key).toString().slice(`${prefix}failed/`.length), modRevision);
}

async function changeLetter(
  store: StoreCalls,
  prefix: string,
  letter: DeadLetterLocation,
  action: FailedChange['action'],
): Promise<ChangeOutcome> {
  const isRetry = action === 'retry';
  const item = await readDeadLetter(store, prefix, letter, { keysOnly: !isRetry });
  if (item === undefined) return 'missing';
  const write = isRetry ? retryingDeadLetter(prefix, item, item.value) : removingDeadLetter(prefix, item);
  const operations = write.operations.map((one) => (one.kind === 'put' ? one : { kind: one.kind, key: one.key }));
  if ((await store.kv.txn(write.compares, operations, [], store.call)).succeeded) return 'changed';
  return isRetry && (await readDeadLetter(store, prefix, letter)) !== undefined ? 'inUse' : 'missing';
}

/** Returns undefined if another client has retried or removed the dead letter. It may also have set it aside. */
async function readDeadLetter(
  { kv, call }: StoreCalls,
  prefix: string,
  letter: DeadLetterLocation,
  { keysOnly } = { keysOnly: true },
) {
  for (const name of new Set([letter.name, asideName(letter)])) {
    const [item] = (await kv.range(`${prefix}failed/${name}`, { ...call, keysOnly })).kvs;
    if (item === undefined) continue;
    const found = { ...toDeadLetter(prefix, item), value: item.value };
    if (found.failedAt === letter.failedAt) return found;
  }
  return undefined;
}

/** All IDs are listed before any item is retried, because it may fail again at once. */
async function listFailedIds(store: StoreCalls, prefix: string): Promise<string[]> {
  const failed = `${prefix}failed/`;
  const ids: string[] = [];
  for await (const key of scanKeys(store, failed, () => undefined))
    ids.push(identifyDeadLetter(key.slice(failed.length), 0).id);
  return ids;
}

/** Queues are not registered anywhere, so this searches the keys. It skips the rest of each queue that it finds. */
async function findQueues(store: StoreCalls, prefix: string): Promise<JobName[]> {
  const queueAt = (key: string) => [parseJobKey(key)].find((job) => job?.kind === 'queue');
  const queues = new Map<string, JobName>();
  for await (const key of scanKeys(store, prefix, (last) => queueAt(last)?.prefix)) {
    const queue = queueAt(key);
    if (queue !== undefined) queues.set(queue.prefix, { namespace: queue.namespace, name: queue.name });
  }
  return [...queues.values()];
}

/** Yields the keys with a prefix. `skippedAfter` may return a prefix of a page's last key, to skip the keys with it. */
async function* scanKeys(
  { kv, call }: StoreCalls,
  prefix: string,
  skippedAfter: (last: string) => string | undefined,
): AsyncGenerator<string, void, undefined> {
  const all = prefixRange(Buffer.from(prefix));
  for (let key = all.key; ;) {
    const { kvs, more } = await kv.range({ key, end: all.rangeEnd }, { ...call, limit: PAGE_KEYS, keysOnly: true });
    for (const { keyText } of kvs) yield keyText;
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    const skipped = skippedAfter(last.keyText);
    // A key that is not valid UTF-8 differs from its text, so it cannot be skipped by a prefix of that.
    const maySkip = skipped !== undefined && Buffer.from(last.keyText).equals(last.key);
    key = maySkip ? endOf(skipped) : keyAfter(last.key);
    if (prefix !== '' && Buffer.compare(key, all.rangeEnd) >= 0) return;
  }
}

async function countItems({ kv, call }: StoreCalls, queue: JobName): Promise<QueueCounts> {
  const readAll = async (queries: readonly StoreQuery[]): Promise<readonly RangeFound[]> => {
    const ranges = queries.map(({ rangeEnd, ...query }) => ({ kind: 'range', ...query, end: rangeEnd }) as const);
    return (await kv.txn([], ranges, [], call)).results as readonly RangeFound[];
  };
  return (await countQueue(readAll, prefixOf(queue), Date.now())).counts;
}

/** An empty result may be due to a mistyped name. */
async function noteUnknownQueue({ kv, call }: StoreCalls, queue: JobName): Promise<void> {
  const { kvs } = await kv.range({ prefix: prefixOf(queue) }, { ...call, limit: 1, keysOnly: true });
  if (kvs.length === 0)
    printNotice(printable(`${describe(queue)} is empty or does not exist: see "funkctl queues list"`));
}

function parseFailure(log = ''): { readonly attempts: number; readonly error: string } {
  try {
    const { attempts, error } = JSON.parse(log) as Readonly<Record<string, unknown>>;
    return { attempts: typeof attempts === 'number' ? attempts : 0, error: typeof error === 'string' ? error : '' };
  } catch {
    return { attempts: 0, error: '' };
  }
}

async function mapLimited<T, Result>(inputs: readonly T[], work: (input: T) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < inputs.length; from += REQUESTS_MAX) {
    const started = inputs.slice(from, from + REQUESTS_MAX).map(work);
    // All requests end before an error is reported, so that the report includes their changes.
    await Promise.allSettled(started);
    results.push(...(await Promise.all(started)));
  }
  return results;
}

function shorten(text: string): string {
  return text.length <= CELL_CHARS_MAX ? text : `${text.slice(0, CELL_CHARS_MAX).replace(/[\ud800-\udbff]$/, '')}…`;
}

function describe({ namespace, name }: JobName): string {
  return `queue ${name} in namespace ${namespace}`;
}

function prefixOf({ namespace, name }: JobName): string {
  return recipePrefix(namespace, 'queue', name);
}

function endOf(prefix: string): Uint8Array {
  return prefixRange(Buffer.from(prefix)).rangeEnd;
}
