/** The background tasks that a queue's consumers perform. */
import { utf8 } from '../../base/bytes.ts';
import type { KeyValue, Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import { itemIdFromKey, parseTimerKey, type QueueKeys, timerKey } from './queue-keys.ts';
import { puttingItem } from './queue-log.ts';
import type { SizeEstimate } from './queue-sizes.ts';
import { created, decodeText, deleting, reading, unchanged } from '../store/store.ts';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX, type Write } from '../store/write-batches.ts';

export interface Promotion {
  /** The time at which to call {@link promoteDueItems} again. */
  readonly nextDue: number;
  /** The revision at which items were moved, or 0. */
  readonly revision: Revision;
}

/** Moves one batch of delayed items that are due to the back of the queue, in the order of their due times. */
export async function promoteDueItems(context: Context, keys: QueueKeys, sizes: SizeEstimate): Promise<Promotion> {
  const { store, clocks } = context;
  const now = Math.floor(clocks.wall());
  const all = reading({ prefix: keys.timers });
  const future = utf8(timerKey(keys, now + 1, ''));
  const [due, later] = await Promise.all([
    store.read({ ...all, rangeEnd: future, limit: Math.min(BATCH_PARTS_MAX / 3, sizes.batchItems) }),
    store.read({ ...all, key: future, limit: 1, keysOnly: true }),
  ]).catch((error: unknown) => {
    sizes.assumeLarge();
    throw error;
  });
  sizes.observe(due.kvs.map(({ value }) => value.length));
  const [next] = later.kvs;
  const nextDue = next === undefined ? Number.POSITIVE_INFINITY : parseTimerKey(keys, decodeText(next.key)).due;
  const outcomes = await commitMoves(context, planMoves(keys, due.kvs, BATCH_BYTES_MAX)).catch((error: unknown) => {
    // The store may have lower limits than etcd's defaults, so try one item per write.
    if (!(error instanceof StoreRefusedError) || due.kvs.length === 1) throw error;
    return commitMoves(context, planMoves(keys, due.kvs, -1));
  });
  const isComplete = !outcomes.includes(0) && due.kvs.length === due.count;
  return { nextDue: isComplete ? nextDue : now, revision: Math.max(0, ...outcomes) };
}

/** Resolves with the revision of each write, or 0 if it has failed. Only an error of the first one is thrown. */
function commitMoves(context: Context, writes: readonly Write[]): Promise<Revision[]> {
  const commit = async (write: Write): Promise<Revision> => {
    const { succeeded, revision } = await context.commit(write);
    return succeeded ? revision : 0;
  };
  return Promise.all(writes.map((write, at) => (at === 0 ? commit(write) : commit(write).catch(() => 0))));
}

/**
 * Consumers order the items of one write by their IDs, so a new write starts wherever the IDs do not ascend. The writes
 * are sent together, and each succeeds only after the one before it.
 */
function planMoves(keys: QueueKeys, timers: readonly KeyValue[], bytesMax: number): Write[] {
  const writes: { compares: StoreCompare[]; operations: StoreOperation[]; bytes: number }[] = [];
  let last: { readonly key: string; readonly id: string } | undefined;
  for (const { key: encoded, value, modRevision } of timers) {
    const key = decodeText(encoded);
    const { id } = parseTimerKey(keys, key);
    const move = [deleting(key), deleting(keys.delayed + id), ...puttingItem(keys, id, value)];
    let write = writes.at(-1);
    const isOutOfOrder = id < (last?.id ?? '');
    const isFull =
      write !== undefined &&
      (write.bytes + value.length > bytesMax || write.operations.length + move.length > BATCH_PARTS_MAX);
    if (write === undefined || isOutOfOrder || isFull) {
      write = { compares: last === undefined ? [] : [created(last.key, 0)], operations: [], bytes: 0 };
      writes.push(write);
    }
    write.compares.push(unchanged(key, modRevision));
    write.operations.push(...move);
    write.bytes += value.length;
    last = { key, id };
  }
  return writes.map(({ compares, operations }) => ({ compares, operations }));
}

/** Deletes the attempt logs for items that an operator has removed. It is called when all remaining items are claimed. */
export async function sweepAttemptLogs({ store }: Context, keys: QueueKeys, taken: ReadonlySet<string>): Promise<void> {
  const { kvs } = await store.read(reading({ prefix: keys.attempts }, { keysOnly: true }));
  const ids = kvs
    .map((kv) => itemIdFromKey(kv, keys.attempts))
    .filter((id) => !taken.has(id))
    .slice(0, BATCH_PARTS_MAX);
  if (ids.length === 0) return;
  const compares = ids.map((id) => created(`${keys.items}${id}`, 0));
  await store.txn({ kind: 'txn', compares, success: ids.map((id) => deleting(`${keys.attempts}${id}`)), failure: [] });
}
