/** The background tasks that a queue's consumers perform. */
import { utf8 } from '../base/bytes.ts';
import type { Revision, StoreCompare, StoreOperation } from '../model/kv.ts';
import type { Context } from './context.ts';
import { itemIdFromKey, parseTimerKey, type QueueKeys, timerKey } from './queue-keys.ts';
import { created, decodeText, deleting, putting, reading, unchanged } from './store.ts';
import { BATCH_BYTES_MAX, BATCH_PARTS_MAX } from './write-batches.ts';

export interface Promotion {
  /** The time at which to call {@link promoteDueItems} again. */
  readonly nextDue: number;
  /** The revision at which items were moved, or 0. */
  readonly revision: Revision;
}

/** Moves one batch of delayed items that are due to the back of the queue. */
export async function promoteDueItems(context: Context, keys: QueueKeys): Promise<Promotion> {
  const { store, clocks } = context;
  const now = Math.floor(clocks.wall());
  const all = reading({ prefix: keys.timers });
  const future = utf8(timerKey(keys, now + 1, ''));
  const [due, later] = await Promise.all([
    store.read({ ...all, rangeEnd: future, limit: BATCH_PARTS_MAX / 3 }),
    store.read({ ...all, key: future, limit: 1, keysOnly: true }),
  ]);
  const [next] = later.kvs;
  const nextDue = next === undefined ? Number.POSITIVE_INFINITY : parseTimerKey(keys, decodeText(next.key)).due;
  const compares: StoreCompare[] = [];
  const operations: StoreOperation[] = [];
  let bytes = 0;
  for (const kv of due.kvs) {
    const key = decodeText(kv.key);
    const { id } = parseTimerKey(keys, key);
    bytes += kv.value.length;
    if (bytes > BATCH_BYTES_MAX && compares.length > 0) break;
    compares.push(unchanged(key, kv.modRevision));
    operations.push(deleting(key), deleting(`${keys.delayed}${id}`), putting(`${keys.items}${id}`, kv.value));
  }
  if (compares.length === 0) return { nextDue, revision: 0 };
  const { succeeded, revision } = await context.commit({ compares, operations });
  return { nextDue: succeeded && compares.length === due.count ? nextDue : now, revision: succeeded ? revision : 0 };
}

/**
 * Deletes the attempt logs for items that were removed by an operator or by a process that runs version 0.2.0. It is
 * called when all remaining items are claimed.
 */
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
