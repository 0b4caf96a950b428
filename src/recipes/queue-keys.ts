/**
 * The key layout for a queue. Processes that run version 0.2.0 know only `items/` and `taken/`. They still respect a
 * back-off, because it is stored as a key in `taken/` that is attached to its own lease. The store therefore times the
 * back-off, and the processes' clocks are not involved.
 *
 * Consumers follow the keys from `items/` to `wants/` with one watch, so the alphabetical order of the names matters.
 */
import { utf8 } from '../base/bytes.ts';
import type { KeyValue, StoreCompare } from '../model/kv.ts';
import { formatDue } from '../model/recipe-keys.ts';
import type { Context } from './context.ts';
import { isInteger, parseDetails } from './run-record.ts';
import { created, decodeText } from './store.ts';

export interface AttemptLog {
  /** The number of times that the item has been delivered. */
  readonly attempts: number;
  /** The reason why the last delivery did not complete, if it is known. */
  readonly error: string;
}

/** The key prefixes. An item's ID is appended to a prefix to form its key. */
export interface QueueKeys {
  readonly all: string;
  /** The items' values. */
  readonly items: string;
  /** The items that a process has claimed, or that are waiting for their next attempt. */
  readonly taken: string;
  /** The {@link AttemptLog} for each item that has been delivered. */
  readonly attempts: string;
  /** The values and attempt logs for items that have exhausted their attempts. */
  readonly failed: string;
  readonly errors: string;
  /** The values of the delayed items (see {@link timerKey}). Consumers move them to `items/` when they are due. */
  readonly timers: string;
  /** An empty key for each delayed item, which marks its ID as used. */
  readonly delayed: string;
  /** The number of items that each waiting process wants, by lease. */
  readonly wants: string;
}

export function queueKeys(context: Context, name: string): QueueKeys {
  const all = context.room('queue', name);
  const under = (folder: string): string => `${all}${folder}/`;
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

/** Returns the conditions under which no item has the ID, in any state. */
export function isUnusedId({ items, delayed, failed }: QueueKeys, id: string): StoreCompare[] {
  return [created(items + id, 0), created(delayed + id, 0), created(failed + id, 0)];
}

export function formatLog(log: AttemptLog): Uint8Array {
  return utf8(JSON.stringify(log));
}

export function parseLog(kv: KeyValue | undefined): AttemptLog {
  const { attempts, error } = kv === undefined ? {} : parseDetails(decodeText(kv.value));
  return { attempts: isInteger(attempts) ? attempts : 0, error: typeof error === 'string' ? error : '' };
}
