/**
 * The key layout for a queue. A back-off is stored as a key in `taken/` that is attached to its own lease. The store
 * therefore times the back-off, and the processes' clocks are not involved.
 *
 * Consumers follow the keys from `items/` to `wants/` with one watch, so the alphabetical order of the names matters.
 */
import type { KeyValue, Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import { formatDue } from '../../model/workloads/recipe-keys.ts';
import type { Context } from '../context.ts';
import { created, decodeText, deleting, encodeText, unchanged } from '../store/store.ts';

/** The key prefixes. An item's ID is appended to a prefix to form its key. */
export interface QueueKeys {
  readonly all: string;
  /** The items' values. */
  readonly items: string;
  /** The items that a process has claimed, or that are waiting for their next attempt. */
  readonly taken: string;
  /** The attempt log (queue-log.ts) for each item that has been delivered, is large or has a rank. */
  readonly attempts: string;
  /** The values and attempt logs for items that have exhausted their attempts (dead-letters.ts). */
  readonly failed: string;
  readonly errors: string;
  /** The values of the delayed items (see {@link timerKey}). Consumers move them to `items/` when they are due. */
  readonly timers: string;
  /** The due time of each delayed item, which also marks its ID as used. Version 0.4.0 leaves the value empty. */
  readonly delayed: string;
  /** The number of items that each waiting process wants, by lease. */
  readonly wants: string;
}

export function queueKeys(context: Context, name: string): QueueKeys {
  const all = context.keyPrefix('queue', name);
  const under = (directory: string): string => `${all}${directory}/`;
  return {
    all,
    items: under('items'),
    taken: under('taken'),
    attempts: under('attempts'),
    failed: under('failed'),
    errors: under('errors'),
    timers: under('timers'),
    delayed: under('delayed'),
    wants: under('wants'),
  };
}

export function itemIdFromKey(kv: KeyValue, prefix: string): string {
  return decodeText(kv.key).slice(prefix.length);
}

export function timerKey({ timers }: QueueKeys, due: number, id: string): string {
  return `${timers}${formatDue(due)}/${id}`;
}

export function parseTimerKey({ timers }: QueueKeys, key: string): { readonly due: number; readonly id: string } {
  const slash = key.indexOf('/', timers.length);
  return { due: Number(key.slice(timers.length, slash)) || Number.POSITIVE_INFINITY, id: key.slice(slash + 1) };
}

/** Returns the conditions under which no waiting, delayed or active item has the ID. */
export function isUnusedId({ items, delayed }: QueueKeys, id: string): StoreCompare[] {
  return [created(items + id, 0), created(delayed + id, 0)];
}

/**
 * Returns the conditions under which no consumer has claimed the item after the claim with this token. Unlike the claim
 * itself, they still hold when its lease has expired.
 */
export function isLatestClaim({ attempts, taken }: QueueKeys, id: string, token: Revision): StoreCompare[] {
  return [unchanged(attempts + id, token), notWrittenAfter(taken + id, token)];
}

/** Returns a condition that holds if the key does not exist, or was last written at or before the revision. */
export function notWrittenAfter(key: string, revision: Revision): StoreCompare {
  return { key: encodeText(key), relation: 'less', target: 'modRevision', operand: revision + 1 };
}

/** Returns the operations that delete an item that is waiting, active or backing off. */
export function deletingItem({ items, attempts, taken }: QueueKeys, id: string): StoreOperation[] {
  return [deleting(items + id), deleting(attempts + id), deleting(taken + id)];
}
