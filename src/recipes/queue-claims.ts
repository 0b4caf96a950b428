/** Claims several queue items with one write. */
import type { KeyValue, Revision, StoreCompare, StoreOperation } from '../model/kv.ts';
import type { Context } from './context.ts';
import type { Claim, QueueSettings } from './queue-delivery.ts';
import { formatLog, parseLog, type QueueKeys } from './queue-keys.ts';
import type { ListedItem } from './queue-view.ts';
import type { Session } from './session.ts';
import { created, encodeText, firstIn, getting, putting, unchanged } from './store.ts';

const FIRST_ATTEMPT: Uint8Array = formatLog({ attempts: 1, error: '' });
const CONSUMER_LOST_MESSAGE = 'its consumer died or lost its lease';

export interface ClaimRequest {
  readonly session: Session;
  readonly keys: QueueKeys;
  readonly items: readonly ListedItem[];
  /** The consumer of each item. */
  readonly consumers: readonly { readonly settings: QueueSettings }[];
  /** Further operations to perform in the same write. */
  readonly also: readonly StoreOperation[];
}

/**
 * Claims all of the items or none. The attempts are counted immediately, so that an item that crashes its consumers
 * also reaches the attempt limit. A claim is undefined if its item has been deleted since.
 */
export async function claimItems(
  context: Context,
  { session, keys, items, consumers, also }: ClaimRequest,
): Promise<{ readonly revision: Revision; readonly claims: readonly (Claim | undefined)[] } | undefined> {
  const hasLogs = items.some(({ wasDelivered }) => wasDelivered);
  const logs = hasLogs ? await readEach(context, keys.attempts, items) : [];
  const me = encodeText(context.me);
  const compares: StoreCompare[] = [];
  const reads: StoreOperation[] = [];
  const writes: StoreOperation[] = [];
  const planned = items.map(({ id, createRevision }, at) => {
    const [item, taken, log] = [
      encodeText(keys.items + id),
      encodeText(keys.taken + id),
      encodeText(keys.attempts + id),
    ];
    const { attempts, error } = parseLog(logs[at]);
    compares.push(created(taken, 0), created(item, createRevision), unchanged(log, logs[at]?.modRevision ?? 0));
    reads.push(getting(item));
    writes.push(putting(taken, me, session.lease));
    if (attempts >= (consumers[at]?.settings.maxAttempts ?? 0))
      return { id, attempt: attempts, finalError: error || CONSUMER_LOST_MESSAGE };
    writes.push(putting(log, attempts === 0 ? FIRST_ATTEMPT : formatLog({ attempts: attempts + 1, error: '' })));
    return { id, attempt: attempts + 1, finalError: undefined };
  });
  const write = { compares, operations: [...reads, ...writes, ...also], subject: keys.all };
  const { succeeded, revision, results } = await session.write(write);
  if (!succeeded) return undefined;
  const giveUp = ({ id }: { readonly id: string }): undefined => void session.remove(keys.taken + id, revision);
  try {
    const stored = results.length > 0 ? results.map(firstIn) : await readEach(context, keys.items, items);
    const claims = planned.map(({ id, attempt, finalError }, at) => {
      const value = stored[at]?.value;
      return value === undefined ? giveUp({ id }) : { id, attempt, finalError, value, session, token: revision };
    });
    return { revision, claims };
  } catch (error) {
    for (const item of items) giveUp(item);
    throw error;
  }
}

async function readEach(
  { store }: Context,
  prefix: string,
  items: readonly ListedItem[],
): Promise<(KeyValue | undefined)[]> {
  const success = items.map(({ id }) => getting(prefix + id));
  return (await store.txn({ kind: 'txn', compares: [], success, failure: [] })).results.map(firstIn);
}
