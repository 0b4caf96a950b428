/**
 * The key layout for a queue. Processes that run version 0.2.0 know only `items/` and `taken/`. They still respect a
 * back-off, because it is stored as a key in `taken/` that is attached to its own lease. The store therefore times the
 * back-off, and the processes' clocks are not involved.
 */
import { utf8 } from '../base/bytes.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { KeyValue } from '../model/kv.ts';
import type { Context } from './context.ts';
import { isInteger, parseDetails } from './run-record.ts';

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
  };
}

export function itemIdFromKey(kv: KeyValue, prefix: string): string {
  return toKvEntry(kv).keyText.slice(prefix.length);
}

export function formatLog(log: AttemptLog): Uint8Array {
  return utf8(JSON.stringify(log));
}

export function parseLog(kv: KeyValue | undefined): AttemptLog {
  const { attempts, error } = kv === undefined ? {} : parseDetails(toKvEntry(kv).text);
  return { attempts: isInteger(attempts) ? attempts : 0, error: typeof error === 'string' ? error : '' };
}
