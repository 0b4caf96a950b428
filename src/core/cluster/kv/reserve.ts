/**
 * Decides which writes may use the reserve, which is the space above the quota. It lets a full store keep granting
 * locks and delivering queue items, so that consumers can free space. Nothing that adds application data may use it.
 */
import { binaryText, compareBytes, utf8 } from '../../../base/bytes.ts';
import { NO_LEASE } from '../../../model/kv/kv.ts';
import { BACK_OFF } from '../../../model/workloads/recipe-keys.ts';
import type { WriteChanges } from '../../kv/kv.ts';

const MIB = 1024 * 1024;
export const RESERVE_BYTES_MAX: number = 16 * MIB;
const LEASED_VALUE_BYTES_MAX = 1024;
const BACK_OFF_VALUE: Uint8Array = utf8(BACK_OFF);

/** Keys without a lease do not expire, so they leave the rest of the reserve to those that do. */
const DURABLE_SHARE = 1 / 2;
/** Locks and other leased keys leave the rest to claims, because only those lead to free space. */
const LEASED_SHARE = 3 / 4;
const CLAIM_SHARE = 1;

/** The kinds of recipes, as they appear in keys (src/recipes). */
const RECIPES = [
  'barrier',
  'counter',
  'counter-turn',
  'election',
  'ephemeral',
  'lock',
  'once',
  'queue',
  'read-write-lock',
  'schedule',
  'schedule-failed',
  'semaphore',
  'service',
  'singleton',
  'writes',
];
/** Only the first match counts, because the application chooses the rest of the key, such as an item's ID. */
const RECIPE_KEY = new RegExp(`/\\.(${RECIPES.join('|')})/`);
/** Matches `name/directory/`. */
const QUEUE_PATH = /^([^/]*\/)([a-z]+)\//;

type Put = WriteChanges['puts'][number]['put'];

export function reserveBytes(quotaBytes: number): number {
  return Math.min(RESERVE_BYTES_MAX, Math.max(MIB, Math.floor(quotaBytes / 16)));
}

/** Returns the fraction of the reserve up to which a write with these changes is accepted. */
export function reserveShare({ puts, deletions }: WriteChanges): number {
  const leased = puts.filter(({ put }) => isLeased(put) && compareBytes(put.value, BACK_OFF_VALUE) !== 0);
  const claims = new Set(leased.map(({ put }) => binaryText(put.key)));
  return puts.reduce((share, { put }) => Math.min(share, shareOf(put, claims, deletions)), 1);
}

function shareOf(put: Put, claims: ReadonlySet<string>, deletions: WriteChanges['deletions']): number {
  const key = binaryText(put.key);
  const match = RECIPE_KEY.exec(key);
  const recipe = match?.[1];
  // etcd's own locks are leased keys with empty values. `once` would run a job whose result it cannot record.
  if (match === null || recipe === 'once') return isLeased(put) && put.value.length === 0 ? LEASED_SHARE : 0;
  if (isLeased(put) && put.value.length <= LEASED_VALUE_BYTES_MAX)
    return recipe === 'queue' || recipe === 'writes' ? CLAIM_SHARE : LEASED_SHARE;
  if (recipe !== 'queue') return recipe === 'schedule' ? DURABLE_SHARE : 0;
  const nameAt = match.index + match[0].length;
  const [path = '', name, directory] = QUEUE_PATH.exec(key.slice(nameAt)) ?? [];
  const keyIn = (other: string): string => `${key.slice(0, nameAt)}${name}${other}/${key.slice(nameAt + path.length)}`;
  if (directory === 'attempts') return claims.has(keyIn('taken')) ? CLAIM_SHARE : DURABLE_SHARE;
  // A delayed or failed item may be moved to the back of its queue.
  const isMoved = directory === 'items' && (deletions.has(keyIn('delayed')) || deletions.has(keyIn('failed')));
  return isMoved || directory === 'errors' || directory === 'failed' ? DURABLE_SHARE : 0;
}

function isLeased({ lease = NO_LEASE }: Put): boolean {
  return lease !== NO_LEASE;
}
