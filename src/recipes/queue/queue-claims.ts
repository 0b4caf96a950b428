/** Claims several queue items with one write, and undoes the claims whose items never reach the application. */
import { compareBytes } from '../../base/bytes.ts';
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import type { KeyValue, KvResult, Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import type { Context } from '../context.ts';
import { retryDuringOutage } from '../store/outage-retry.ts';
import type { Seat } from './queue-isolation.ts';
import { isLatestClaim, type QueueKeys } from './queue-keys.ts';
import { type AttemptLog, claimedLog, finalErrorOf, formatLog, NO_LOG, parseLog, type StoredLog } from './queue-log.ts';
import type { ListedItem } from './queue-view.ts';
import type { Session } from '../session.ts';
import { created, deleting, encodeText, firstIn, getting, putting, unchanged } from '../store/store.ts';

export interface ClaimedItem {
  readonly item: ListedItem;
  /** The attempt log that the item is expected to have. */
  readonly previous: StoredLog;
  readonly maxAttempts: number;
  readonly seat: Seat;
}

export interface ClaimRequest {
  readonly session: Session;
  readonly keys: QueueKeys;
  readonly chosen: readonly ClaimedItem[];
  /** Further operations to perform in the same write. */
  readonly also: readonly StoreOperation[];
  /** Called for each claim that is being undone in the background. */
  readonly onUndo: (id: string, undoing: Promise<unknown>) => void;
}

export interface ClaimResult {
  readonly revision: Revision;
  readonly claims: readonly (Claim | undefined)[];
  /** The result of the last operation, unless the response was lost. */
  readonly last: KvResult | undefined;
}

interface PlannedClaim extends Omit<Claim, 'value' | 'token'> {
  /** The attempt log as the claim writes it, which no other claim does. */
  readonly written: Uint8Array;
}

/** Reads the items' attempt logs, and stores them in the items. */
export async function readLogs(context: Context, keys: QueueKeys, items: readonly ListedItem[]): Promise<void> {
  const logs = await readEach(
    context,
    items.map(({ id }) => keys.attempts + id),
  );
  for (const [at, item] of items.entries()) {
    const kv = logs[at];
    item.log = kv === undefined ? NO_LOG : { kv, log: parseLog(kv) };
  }
}

/**
 * Claims all of the items or none. The attempts are counted immediately, so that an item that crashes its consumers
 * also reaches the attempt limit. A claim is undefined if its item has been deleted since. The seats of the items that
 * are not returned are released.
 */
export async function claimItems(
  context: Context,
  { session, keys, chosen, also, onUndo }: ClaimRequest,
): Promise<ClaimResult | undefined> {
  const me = encodeText(context.me);
  const compares: StoreCompare[] = [];
  const reads: StoreOperation[] = [];
  const writes: StoreOperation[] = [];
  const planned = chosen.map(({ item: { id, createRevision }, previous, maxAttempts, seat }): PlannedClaim => {
    const item = encodeText(keys.items + id);
    const taken = encodeText(keys.taken + id);
    const logKey = encodeText(keys.attempts + id);
    const finalError = finalErrorOf(previous.log, maxAttempts);
    const log = finalError === undefined ? claimedLog(previous.log) : previous.log;
    compares.push(created(taken, 0), created(item, createRevision), unchanged(logKey, previous.kv?.modRevision ?? 0));
    reads.push(getting(item));
    const written = formatLog({ ...log, claim: session.newKey('') });
    writes.push(putting(taken, me, session.lease), putting(logKey, written));
    return { id, attempt: log.attempts, finalError, log, previous, seat, session, written };
  });
  let claims: readonly (Claim | undefined)[] = [];
  let token: Revision | undefined;
  try {
    const write = { compares, operations: [...reads, ...writes, ...also], subject: keys.all, isContended: true };
    const { succeeded, revision, results } = await session.write(write);
    if (!succeeded) return undefined;
    token = revision;
    const itemKeys = (): string[] => planned.map(({ id }) => keys.items + id);
    const stored = results.length > 0 ? results.map(firstIn) : await readEach(context, itemKeys());
    claims = planned.map((claim, at) => {
      const value = stored[at]?.value;
      if (value !== undefined) return { ...claim, value, token: revision };
      return void session.remove(keys.taken + claim.id, revision);
    });
    return { revision, claims, last: results[write.operations.length - 1] };
  } catch (error) {
    for (const claim of planned) {
      if (token !== undefined) onUndo(claim.id, undoClaim(context, keys, { ...claim, token }));
      else if (error instanceof OutcomeUnknownError) onUndo(claim.id, undoDoubtfulClaim(context, keys, claim));
    }
    throw error;
  } finally {
    for (const [at, { seat }] of planned.entries()) if (claims[at] === undefined) seat.leave();
  }
}

/**
 * Returns an item to the queue with its previous log, even if the lease has expired, unless another consumer has
 * claimed it since. Resolves with the revision of the write, or with 0. Never rejects.
 */
export async function undoClaim(
  context: Context,
  keys: QueueKeys,
  { id, token, session, previous: { kv } }: Pick<Claim, 'id' | 'token' | 'session' | 'previous'>,
): Promise<Revision> {
  const taken = keys.taken + id;
  const log = keys.attempts + id;
  const operations = [deleting(taken), kv === undefined ? deleting(log) : putting(log, kv.value)];
  const write = { compares: isLatestClaim(keys, id, token), operations, subject: taken };
  // If the store rejects the write, the attempt remains counted.
  const committed = await retryDuringOutage(context, () => context.commit(write)).catch(() => undefined);
  // The watch reports only the deletion of the claim, which may have expired already.
  if (committed?.succeeded === true) return session.held() ? committed.revision : 0;
  await session.remove(taken, token);
  return 0;
}

/**
 * Undoes a claim whose response never arrived, if it has taken effect. Otherwise, another consumer may have delivered the
 * item with the same attempt number and lost its lease since, and that attempt must remain counted. Never rejects.
 */
async function undoDoubtfulClaim(context: Context, keys: QueueKeys, claim: PlannedClaim): Promise<void> {
  const read = () => readEach(context, [keys.attempts + claim.id]);
  // If the store rejects the read, the attempt remains counted.
  const [log] = (await retryDuringOutage(context, read).catch(() => undefined)) ?? [];
  if (log?.version !== (claim.previous.kv?.version ?? 0) + 1 || compareBytes(log.value, claim.written) !== 0) return;
  await undoClaim(context, keys, { ...claim, token: log.modRevision });
}

async function readEach({ store }: Context, keys: readonly string[]): Promise<(KeyValue | undefined)[]> {
  const success = keys.map((key) => getting(key));
  return (await store.txn({ kind: 'txn', compares: [], success, failure: [] })).results.map(firstIn);
}

export interface Claim {
  readonly id: string;
  readonly value: Uint8Array;
  readonly attempt: number;
  /** The last error, if the item had already exhausted its attempts. */
  readonly finalError: string | undefined;
  readonly session: Session;
  /** The revision that created the item's key in `taken/`. */
  readonly token: Revision;
  /** The attempt log as of this claim, and the one that it has replaced. */
  readonly log: AttemptLog;
  readonly previous: StoredLog;
  readonly seat: Seat;
}
