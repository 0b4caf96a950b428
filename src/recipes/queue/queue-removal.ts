/** Removes items from a queue. It must work on a full store, because it is how the application frees space. */
import { concatBytes } from '../../base/bytes.ts';
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import type { KeyValue, Revision, StoreOperation } from '../../model/kv/kv.ts';
import { ASIDE_MARK, BACK_OFF } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { pause } from '../store/outage-retry.ts';
import { deletingItem, itemIdFromKey, notWrittenAfter, parseTimerKey, type QueueKeys, timerKey } from './queue-keys.ts';
import { conflictBackoffMs } from '../retry-policy.ts';
import type { Session } from '../session.ts';
import { created, decodeText, deleting, deletingAll, firstIn, isNoSpace, reading, unchanged } from '../store/store.ts';
import { BATCH_PARTS_MAX, type Committed, type Write } from '../store/write-batches.ts';

/** `clear` lists this many items at a time, and removes them in concurrent writes. */
const PAGE_ITEMS: number = 16 * BATCH_PARTS_MAX;

/**
 * Applies a write that only deletes keys. A full etcd rejects the lease and the key that detect a duplicate write, so
 * the write is then sent without them. Its conditions must therefore fail once it has been applied. If a session is
 * given, the write is not retried in a new one.
 */
export async function commitDeletion(context: Context, write: Write, session?: Session): Promise<Committed> {
  try {
    return await (session?.write(write) ?? context.commit(write));
  } catch (error) {
    if (!isNoSpace(error)) throw error;
  }
  const { compares, operations } = write;
  const response = await context.store.txn({ kind: 'txn', compares, success: operations, failure: [] });
  if (response.succeeded || !response.isRepeated) return response;
  throw new OutcomeUnknownError('an attempt got no response, and the keys have changed since');
}

/**
 * Removes the waiting or delayed item with the ID, or else its dead letters. Resolves with false if there are none, or
 * if the item is active.
 */
export async function removeItem(context: Context, keys: QueueKeys, id: string): Promise<boolean> {
  for (let conflicts = 0; ; conflicts++) {
    const write = await planRemoval(context, keys, id);
    if (write === undefined) return false;
    if ((await commitDeletion(context, { ...write, subject: keys.items + id })).succeeded) return true;
    await pause(context, conflictBackoffMs(conflicts, 1));
  }
}

async function planRemoval({ store }: Context, keys: QueueKeys, id: string): Promise<Write | undefined> {
  const aside = id + ASIDE_MARK;
  const success = [
    reading(keys.items + id, { keysOnly: true }),
    reading(keys.taken + id),
    reading(keys.delayed + id),
    reading(keys.failed + id, { keysOnly: true }),
    reading({ prefix: keys.failed + aside }, { keysOnly: true, limit: 1 }),
  ].map((query): StoreOperation => ({ kind: 'range', ...query }));
  const { results, revision } = await store.txn({ kind: 'txn', compares: [], success, failure: [] });
  const [item, taken, delayed, failed, failedAside] = results.map(firstIn);
  if (item !== undefined) return taken !== undefined && isActive(taken) ? undefined : removing(keys, item, revision);
  const found = delayed ?? failed ?? failedAside;
  if (found === undefined) return undefined;
  const operations =
    found === delayed
      ? [found.key, ...(await findTimers(store, keys, found))].map((key) => deleting(key))
      : [keys.failed, keys.errors].flatMap((prefix) => [deleting(prefix + id), deletingAll(prefix + aside)]);
  return { compares: [unchanged(found.key, found.modRevision)], operations };
}

/** Returns the key that holds a delayed item's value, if it exists now or at the given revision. */
export async function findTimers(
  store: Context['store'],
  keys: QueueKeys,
  delayed: KeyValue,
  at: { readonly revision?: Revision } = {},
): Promise<string[]> {
  const id = itemIdFromKey(delayed, keys.delayed);
  if (delayed.value.length > 0) return [timerKey(keys, Number(decodeText(delayed.value)), id)];
  // Version 0.4.0 does not record the due time, but creates both keys in one write.
  const { createRevision } = delayed;
  const sameWrite = { minCreateRevision: createRevision, maxCreateRevision: createRevision, keysOnly: true };
  const { kvs } = await store.read(reading({ prefix: keys.timers }, { ...sameWrite, ...at }));
  return kvs.map(({ key }) => decodeText(key)).filter((key) => parseTimerKey(keys, key).id === id);
}

/** Removes the waiting and delayed items. The delayed ones go first, because consumers move them among the others. */
export async function clearQueue(context: Context, keys: QueueKeys): Promise<void> {
  await removeAll(context, keys.timers, async (timers) =>
    timers.map(({ key, createRevision }) => ({
      compares: [created(key, createRevision)],
      operations: [deleting(key), deleting(keys.delayed + parseTimerKey(keys, decodeText(key)).id)],
    })),
  );
  await removeAll(context, keys.items, async (items) => {
    const { kvs, revision } = await context.store.read(reading({ prefix: keys.taken }));
    const active = new Set(kvs.filter(isActive).map((kv) => itemIdFromKey(kv, keys.taken)));
    return items.filter((kv) => !active.has(itemIdFromKey(kv, keys.items))).map((kv) => removing(keys, kv, revision));
  });
}

/** Lists the keys that exist now, a page at a time, and applies the writes that `plan` returns for each page. */
async function removeAll(
  { store }: Context,
  prefix: string,
  plan: (page: readonly KeyValue[]) => Promise<readonly Write[]>,
): Promise<void> {
  const all = reading({ prefix }, { keysOnly: true, limit: PAGE_ITEMS });
  let start = Number.POSITIVE_INFINITY;
  for (let key = all.key; ;) {
    const { kvs, revision } = await store.read({ ...all, key });
    start = Math.min(start, revision);
    const end = start;
    // The conditions are nested, so an item that has changed does not fail the others. They also make a duplicate of
    // the request harmless.
    const removals = (await plan(kvs.filter(({ createRevision }) => createRevision <= end))).map(
      ({ compares, operations }): StoreOperation => ({ kind: 'txn', compares, success: operations, failure: [] }),
    );
    const writes: Promise<unknown>[] = [];
    while (removals.length > 0)
      writes.push(store.txn({ kind: 'txn', compares: [], success: removals.splice(0, BATCH_PARTS_MAX), failure: [] }));
    await Promise.all(writes);
    const last = kvs[PAGE_ITEMS - 1];
    if (last === undefined) return;
    key = concatBytes([last.key, Uint8Array.of(0)]);
  }
}

/** Returns the write that removes an item, unless it has been claimed after the given revision. */
function removing(keys: QueueKeys, item: KeyValue, unclaimedAt: Revision): Write {
  const id = itemIdFromKey(item, keys.items);
  const compares = [created(item.key, item.createRevision), notWrittenAfter(keys.taken + id, unclaimedAt)];
  return { compares, operations: deletingItem(keys, id) };
}

function isActive(taken: KeyValue): boolean {
  return decodeText(taken.value) !== BACK_OFF;
}
