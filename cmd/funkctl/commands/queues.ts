/**
 * `funkctl queues`: lists the recipes' queues, and lists, retries and removes their dead letters. It uses only the
 * key-value API, so it needs the permissions of `funkctl kv`.
 */
import type { KeyValue, KvClient } from '../../../src/client.ts';
import { prefixRange } from '../../../src/model/kv/prefix-range.ts';
import {
  initialAttemptLog,
  type JobName,
  parseJobKey,
  type QueueCounts,
  queueCountQueries,
  recipePrefix,
  toQueueCounts,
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
    const key = `${prefix}failed/${flags.after === undefined ? '' : `${flags.after}\0`}`;
    const limit = flags.limit || FAILED_LIMIT;
    const page = await kv.range({ key, end: endOf(`${prefix}failed/`) }, { ...call, limit, keysOnly: true });
    if (page.kvs.length === 0) await noteUnknownQueue({ kv, call }, queue);
    const read = await mapLimited(page.kvs, async ({ keyText }) => {
      const id = keyText.slice(`${prefix}failed/`.length);
      const [item, log] = await Promise.all([kv.get(keyText, call), kv.get(`${prefix}errors/${id}`, call)]);
      if (item === undefined) return [];
      const valueBase64 = options.json ? Buffer.from(item.value).toString('base64') : '';
      return [{ id, ...parseFailure(log?.text), value: options.json ? item.text : shorten(item.text), valueBase64 }];
    });
    return { items: read.flat(), more: page.more };
  });
  if (options.json) return printJson({ items, more });
  const rows = items.map(({ id, attempts, error, value }) => [id, `${attempts}`, shorten(error), value]);
  printTable([['ID', 'ATTEMPTS', 'ERROR', 'VALUE'], ...rows]);
  const last = items.at(-1);
  if (more && last !== undefined) printNotice(`There are more. Continue with --after ${shellWord(last.id)}`);
}

/** Exits with code 1 if one of the IDs is not a dead letter, after it has changed the others. */
export async function changeFailed(queue: JobName, change: FailedChange, options: GlobalOptions): Promise<void> {
  const { action, isAll } = change;
  const hasIds = change.ids.length > 0;
  if (isAll === hasIds) throw new ExitError(EXIT_USAGE, 'specify either the IDs of dead letters, or --all');
  const prefix = prefixOf(queue);
  const changed: string[] = [];
  const missing: string[] = [];
  const result = { retry: 'retried', remove: 'removed' }[action];
  await withKv(options, async (kv, call) => {
    const store = { kv, call };
    const ids = isAll ? await listFailedIds(store, `${prefix}failed/`) : [...new Set(change.ids)];
    if (ids.length === 0) await noteUnknownQueue(store, queue);
    await mapLimited(ids, async (id) => {
      if (await changeItem(store, prefix, id, action)) changed.push(id);
      else if (!isAll) missing.push(id);
    });
  }).catch((error: unknown) => {
    if (changed.length > 0) printNotice(`${changed.length} ${result} before the error`);
    throw error;
  });
  if (options.json) printJson({ [result]: changed.sort(), missing: missing.sort() });
  else printLine(`${changed.length} ${result}`);
  if (missing.length > 0)
    throw new ExitError(
      EXIT_REFUSED,
      printable(`${describe(queue)} has no dead letter with the ID ${missing.join(', ')}`),
    );
}

/** Returns false if the item is not a dead letter, or if another client has changed it first. */
async function changeItem(
  { kv, call }: StoreCalls,
  prefix: string,
  id: string,
  action: 'retry' | 'remove',
): Promise<boolean> {
  const key = `${prefix}failed/${id}`;
  const [item] = (await kv.range(key, { ...call, keysOnly: action === 'remove' })).kvs;
  if (item === undefined) return false;
  const deletions = [key, `${prefix}errors/${id}`].map((one) => ({ kind: 'delete', key: one }) as const);
  const put = { kind: 'put', key: `${prefix}items/${id}`, value: item.value } as const;
  const log = initialAttemptLog(item.value);
  const logs = log === undefined ? [] : [{ kind: 'put', key: `${prefix}attempts/${id}`, value: log } as const];
  const isUnchanged = { key, target: 'modRevision', relation: 'equal', operand: item.modRevision } as const;
  const operations = action === 'retry' ? [...deletions, put, ...logs] : deletions;
  return (await kv.txn([isUnchanged], operations, [], call)).succeeded;
}

/** All IDs are listed before any item is retried, because it may fail again at once. */
async function listFailedIds(store: StoreCalls, prefix: string): Promise<string[]> {
  const ids: string[] = [];
  for await (const key of scanKeys(store, prefix, () => undefined)) ids.push(key.slice(prefix.length));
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
  for (let key = all.key; ; ) {
    const { kvs, more } = await kv.range({ key, end: all.rangeEnd }, { ...call, limit: PAGE_KEYS, keysOnly: true });
    for (const { keyText } of kvs) yield keyText;
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    const skipped = skippedAfter(last.keyText);
    // A key that is not valid UTF-8 differs from its text, so it cannot be skipped by a prefix of that.
    const maySkip = skipped !== undefined && Buffer.from(last.keyText).equals(last.key);
    key = maySkip ? endOf(skipped) : Buffer.concat([last.key, Uint8Array.of(0)]);
    if (prefix !== '' && Buffer.compare(key, all.rangeEnd) >= 0) return;
  }
}

async function countItems({ kv, call }: StoreCalls, queue: JobName): Promise<QueueCounts> {
  const queries = queueCountQueries(prefixOf(queue), Date.now());
  const ranges = queries.map(({ key, rangeEnd, countOnly }) => ({ kind: 'range', key, rangeEnd, countOnly }) as const);
  const { results } = await kv.txn([], ranges, [], call);
  return toQueueCounts(results as readonly { readonly count: number; readonly kvs: readonly KeyValue[] }[]);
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
