/**
 * Lists, retries and removes a queue's dead letters. Several of them can have the same ID, of which all but one are set
 * aside under another name (see `ASIDE_MARK`).
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { KeyValue, Revision, StoreOperation } from '../../model/kv/kv.ts';
import { asideName, type DeadLetterIdentity, identifyDeadLetter } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { IdInUseError } from '../errors.ts';
import { deleting, firstIn, getting, putting, reading, unchanged } from '../store/store.ts';
import { BATCH_PARTS_MAX } from '../store/write-batches.ts';
import type { QueueSettings } from './queue-delivery.ts';
import { isUnusedId, itemIdFromKey, type QueueKeys } from './queue-keys.ts';
import { parseLog, puttingItem } from './queue-log.ts';
import { commitDeletion } from './queue-removal.ts';
import { SizeEstimate } from './queue-sizes.ts';

/** A dead letter, and where it was stored when it was read. */
interface Location extends DeadLetterIdentity {
  readonly name: string;
  readonly modRevision: Revision;
}

export interface DeadLetter extends Location {
  readonly value: Uint8Array;
  readonly attempts: number;
  readonly error: string;
}

/** Returns the oldest dead letters, or all of them. */
export async function listDeadLetters(context: Context, keys: QueueKeys, limit?: number): Promise<DeadLetter[]> {
  // The store cannot sort them, because a dead letter that is set aside gets a new key.
  const { kvs } = await context.store.read(reading({ prefix: keys.failed }, { keysOnly: true }));
  const listed = kvs.map((kv) => toLocation(keys, kv)).sort((a, b) => a.failedAt - b.failedAt);
  const wanted = listed.slice(0, limit);
  const sizes = new SizeEstimate();
  const letters: DeadLetter[] = [];
  for (let from = 0; from < wanted.length;) {
    const page = wanted.slice(from, from + Math.min(sizes.batchItems, BATCH_PARTS_MAX / 2));
    const found = await readAt(context, keys, page);
    sizes.observe(found.map((letter) => letter?.value.length ?? 0));
    for (const [at, location] of page.entries()) {
      const letter = found[at] ?? (await readAside(context, keys, location));
      if (letter !== undefined) letters.push(letter);
    }
    from += page.length;
  }
  return letters;
}

/** Does nothing if the dead letter no longer exists. */
export async function retryDeadLetter(
  context: Context,
  { keys, name: queue }: Pick<QueueSettings, 'keys' | 'name'>,
  letter: DeadLetter,
): Promise<void> {
  const { id, name, modRevision, value } = letter;
  if (name !== id) await setAside(context, keys, id);
  const compares = [unchanged(keys.failed + name, modRevision), ...isUnusedId(keys, id)];
  if (await context.write(compares, [...deletingAt(keys, name), ...puttingItem(keys, id, value)])) return;
  const [unmoved] = await readAt(context, keys, [letter]);
  if (unmoved !== undefined)
    throw new IdInUseError(
      `dead letter ${id} of queue ${queue} was not retried, because an unfinished item has its ID: retry it when that item has finished`,
    );
  const moved = await readAside(context, keys, letter);
  if (moved !== undefined) await retryDeadLetter(context, { keys, name: queue }, moved);
}

/** Does nothing if the dead letter no longer exists. */
export async function removeDeadLetter(context: Context, keys: QueueKeys, letter: Location): Promise<void> {
  const { name, modRevision } = letter;
  const write = { compares: [unchanged(keys.failed + name, modRevision)], operations: deletingAt(keys, name) };
  if ((await commitDeletion(context, write)).succeeded) return;
  const moved = await readAside(context, keys, letter);
  if (moved !== undefined) await removeDeadLetter(context, keys, moved);
}

/** Renames the dead letter that is stored under the plain ID, if there is one. */
async function setAside(context: Context, keys: QueueKeys, id: string): Promise<void> {
  const [item] = (await context.store.read(reading(keys.failed + id))).kvs;
  if (item === undefined) return;
  const [log] = (await context.store.read(reading(keys.errors + id))).kvs;
  const name = asideName({ id, failedAt: item.modRevision });
  const copying = [putting(keys.failed + name, item.value), putting(keys.errors + name, log?.value ?? EMPTY_BYTES)];
  await context.write([unchanged(item.key, item.modRevision)], [...deletingAt(keys, id), ...copying]);
}

/** Reads dead letters in one request. A result is undefined if its dead letter is no longer stored under that name. */
async function readAt(
  { store }: Context,
  keys: QueueKeys,
  locations: readonly Omit<Location, 'modRevision'>[],
): Promise<(DeadLetter | undefined)[]> {
  const success = locations.flatMap(({ name }) => [getting(keys.failed + name), getting(keys.errors + name)]);
  const found = (await store.txn({ kind: 'txn', compares: [], success, failure: [] })).results.map(firstIn);
  return locations.map(({ failedAt }, at) => {
    const kv = found[2 * at];
    if (kv === undefined) return undefined;
    const location = toLocation(keys, kv);
    const { attempts, error } = parseLog(found[2 * at + 1]);
    return location.failedAt === failedAt ? { ...location, value: kv.value, attempts, error } : undefined;
  });
}

/** Reads a dead letter that has been set aside since it was read under its plain ID. */
async function readAside(context: Context, keys: QueueKeys, previous: Location): Promise<DeadLetter | undefined> {
  if (previous.name !== previous.id) return undefined;
  return (await readAt(context, keys, [{ ...previous, name: asideName(previous) }]))[0];
}

function toLocation({ failed }: QueueKeys, kv: KeyValue): Location {
  const name = itemIdFromKey(kv, failed);
  return { ...identifyDeadLetter(name, kv.modRevision), name, modRevision: kv.modRevision };
}

function deletingAt({ failed, errors }: QueueKeys, name: string): StoreOperation[] {
  return [deleting(failed + name), deleting(errors + name)];
}
