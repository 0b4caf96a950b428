/** Tells a repeated `put`, which needs no effect, from one that would be lost because another item has its ID. */
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { compareBytes } from '../../base/bytes.ts';
import type { KeyValue, Revision } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { IdInUseError } from '../errors.ts';
import { decodeText, reading } from '../store/store.ts';
import type { QueueSettings } from './queue-delivery.ts';
import { parseTimerKey } from './queue-keys.ts';
import type { NewItem } from './queue-producer.ts';
import { findTimers } from './queue-removal.ts';
import { errorMessage, STORED_ERROR_CHARS_MAX } from '../../model/text/error-text.ts';

/** Rejects unless the item that had the ID at the revision of the write does the work of `item`. */
export async function checkDuplicate(
  { store, clocks }: Context,
  { name, keys }: QueueSettings,
  { id, value, due }: NewItem,
  revision: Revision,
): Promise<void> {
  const unknown = (error: unknown): never => {
    throw new OutcomeUnknownError(
      `item ${id} may have been dropped as a duplicate: ${errorMessage(error, STORED_ERROR_CHARS_MAX)}`,
    );
  };
  const get = async (key: string): Promise<KeyValue | undefined> =>
    (await store.read(reading(key, { revision })).catch(unknown)).kvs[0];
  const getDelayed = async (): Promise<KeyValue | undefined> => {
    const delayed = await get(keys.delayed + id);
    const [timer] = delayed === undefined ? [] : await findTimers(store, keys, delayed, { revision }).catch(unknown);
    return timer === undefined ? undefined : await get(timer);
  };
  const refusal = (reason: string): IdInUseError =>
    new IdInUseError(
      `item ${id} was not added to queue ${name}, because ${reason}: give it a new ID, or use add() to skip it`,
    );
  const queued = await get(keys.items + id);
  const existing = queued ?? (await getDelayed());
  if (existing === undefined || compareBytes(existing.value, value) !== 0)
    throw refusal('an item with this ID and another value has not finished');
  if (due === undefined && queued === undefined && parseTimerKey(keys, decodeText(existing.key)).due > clocks.wall())
    throw refusal('the item with this ID is delayed, and would not run now');
  // A job that reschedules itself often passes its own value.
  if (due !== undefined && queued !== undefined && (await get(keys.taken + id)) !== undefined)
    throw refusal('it is delayed, but the item with this ID has already started');
}
