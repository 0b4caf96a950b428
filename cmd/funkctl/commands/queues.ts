/**
 * `funkctl queues`: lists the recipes' queues, and lists, retries and removes their dead letters. It uses only the
 * key-value API, so it needs the permissions of `funkctl kv`.
 */
import { type DeadLetterChange, DeadLetters, mapLimited } from '../../../src/api/dead-letter-changes.ts';
import { countQueue, type RangeFound } from '../../../src/api/queue-counts.ts';
import type { KvClient } from '../../../src/client.ts';
import type { StoreQuery } from '../../../src/model/kv/kv.ts';
import { keyAfter, prefixRange } from '../../../src/model/kv/prefix-range.ts';
import {
  ASIDE_MARK,
  type JobName,
  NO_QUEUES_TEXT,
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
/** Tables show this much of a value or an error. */
const CELL_CHARS_MAX = 80;

export interface FailedFlags {
  readonly after?: string;
  readonly limit?: number;
}

interface FailedChange {
  readonly action: DeadLetterChange;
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
  if (queues.length === 0) printNotice(NO_QUEUES_TEXT);
}

export async function listFailed(queue: JobName, flags: FailedFlags, options: GlobalOptions): Promise<void> {
  const prefix = prefixOf(queue);
  const { items, more } = await withKv(options, async (kv, call) => {
    const failed = `${prefix}failed/`;
    const key = flags.after === undefined ? failed : endOf(failed + flags.after + ASIDE_MARK);
    const limit = flags.limit || FAILED_LIMIT;
    const page = await kv.range({ key, end: endOf(failed) }, { ...call, limit, keysOnly: true });
    if (page.kvs.length === 0) await noteUnknownQueue({ kv, call }, queue);
    const deadLetters = deadLettersOf({ kv, call }, queue);
    const letters = page.kvs.map((entry) => deadLetters.locate(entry));
    const last = letters.at(-1);
    // The next page starts after the last ID, so this one must have all dead letters with that ID.
    const rest = page.more && last !== undefined ? await deadLetters.listAround(last.id) : [];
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
  const result = { retry: 'retried', remove: 'removed' }[action];
  const { changed, missing, inUse } = await withKv(options, async (kv, call) => {
    const letters = deadLettersOf({ kv, call }, queue);
    await letters.change(action, isAll ? undefined : change.ids).catch((error: unknown) => {
      if (letters.changed.length > 0) printNotice(`${letters.changed.length} ${result} before the error`);
      throw error;
    });
    if (isAll && letters.changed.length === 0) await noteUnknownQueue({ kv, call }, queue);
    return letters;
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

function deadLettersOf({ kv, call }: StoreCalls, queue: JobName): DeadLetters {
  return new DeadLetters(
    {
      range: ({ key, rangeEnd: end, ...options }) =>
        kv.range(end.length === 0 ? key : { key, end }, { ...call, ...options }),
      write: async ({ compares, operations }) => {
        const success = operations.map((one) => (one.kind === 'put' ? one : { kind: one.kind, key: one.key }));
        return (await kv.txn(compares, success, [], call)).succeeded;
      },
    },
    prefixOf(queue),
  );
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
