/**
 * The keys of one queue. Processes of 0.2.0 know `items/` and `taken/` only. They respect a back-off all the same, because it is a key in `taken/` that
 * is attached to a lease of its own. So the store measures it, and no clock of a process matters.
 */
import { utf8 } from '../base/bytes.ts';
import { entryOf } from '../api/kv/kv-entries.ts';
import type { KeyValue } from '../model/kv.ts';
import type { Context } from './context.ts';
import { isInteger, parseDetails } from './run-record.ts';

export interface AttemptLog {
  /** How often the item was delivered. */
  readonly attempts: number;
  /** Why the last delivery did not finish, if that is known. */
  readonly error: string;
}

/** Prefixes, which an item's ID completes. */
export interface QueueKeys {
  readonly all: string;
  /** The values. */
  readonly items: string;
  /** Items that a process has, or that wait for their next attempt. */
  readonly taken: string;
  /** The {@link AttemptLog} of each item that was delivered. */
  readonly attempts: string;
  /** The values of items that were given up, and their logs. */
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

export function idIn(kv: KeyValue, prefix: string): string {
  return entryOf(kv).keyText.slice(prefix.length);
}

export function formatLog(log: AttemptLog): Uint8Array {
  return utf8(JSON.stringify(log));
}

export function parseLog(kv: KeyValue | undefined): AttemptLog {
  const { attempts, error } = kv === undefined ? {} : parseDetails(entryOf(kv).text);
  return { attempts: isInteger(attempts) ? attempts : 0, error: typeof error === 'string' ? error : '' };
}
