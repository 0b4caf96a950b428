/**
 * Lists, retries and removes a queue's dead letters. Several of them can have the same ID, of which all but one are set
 * aside under another name (see `ASIDE_MARK`).
 */
import type { KeyValue } from '../../model/kv/kv.ts';
import {
  type DeadLetterLocation,
  locateDeadLetter,
  removingDeadLetter,
  retryingDeadLetter,
} from '../../model/workloads/dead-letter-writes.ts';
import { asideName } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { IdInUseError } from '../errors.ts';
import { firstIn, getting, reading } from '../store/store.ts';
import { BATCH_PARTS_MAX } from '../store/write-batches.ts';
import type { QueueSettings } from './queue-delivery.ts';
import { itemIdFromKey, type QueueKeys } from './queue-keys.ts';
import { parseLog } from './queue-log.ts';
import { commitDeletion } from './queue-removal.ts';
import { SizeEstimate } from './queue-sizes.ts';

export interface DeadLetter extends DeadLetterLocation {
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
  const { compares, operations } = retryingDeadLetter(keys.all, letter, letter.value);
  if (await context.write(compares, operations)) return;
  const [unmoved] = await readAt(context, keys, [letter]);
  if (unmoved !== undefined)
    throw new IdInUseError(
      `dead letter ${letter.id} of queue ${queue} was not retried, because an unfinished item has its ID: retry it when that item has finished`,
    );
  const moved = await readAside(context, keys, letter);
  if (moved !== undefined) await retryDeadLetter(context, { keys, name: queue }, moved);
}

/** Does nothing if the dead letter no longer exists. */
export async function removeDeadLetter(context: Context, keys: QueueKeys, letter: DeadLetterLocation): Promise<void> {
  if ((await commitDeletion(context, removingDeadLetter(keys.all, letter))).succeeded) return;
  const moved = await readAside(context, keys, letter);
  if (moved !== undefined) await removeDeadLetter(context, keys, moved);
}

/** Reads dead letters in one request. A result is undefined if its dead letter is no longer stored under that name. */
async function readAt(
  { store }: Context,
  keys: QueueKeys,
  locations: readonly Omit<DeadLetterLocation, 'modRevision'>[],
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

/** Reads a dead letter that a client of version 0.11.0 has set aside since it was read under its plain ID. */
async function readAside(
  context: Context,
  keys: QueueKeys,
  previous: DeadLetterLocation,
): Promise<DeadLetter | undefined> {
  if (previous.name !== previous.id) return undefined;
  return (await readAt(context, keys, [{ ...previous, name: asideName(previous) }]))[0];
}

function toLocation({ failed }: QueueKeys, kv: KeyValue): DeadLetterLocation {
  return locateDeadLetter(itemIdFromKey(kv, failed), kv.modRevision);
}
