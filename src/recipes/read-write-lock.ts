/**
 * A lock for either many readers or one writer. A reader waits for the writers ahead of it, and a writer waits for all
 * readers and writers ahead of it.
 */
import type { Context } from './context.ts';
import type { Hold } from './hold.ts';
import { takeTurn } from './wait-queue.ts';
import type { WaitOptions } from './waiting.ts';

export function readLock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  const all = context.room('read-write-lock', name);
  const waiter = { room: `${all}read/`, before: `${all}write/`, resource: all, value: context.me };
  return takeTurn(context, { what: `read lock ${name}`, name, ...waiter }, options);
}

export function writeLock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  const all = context.room('read-write-lock', name);
  const waiter = { room: `${all}write/`, before: all, resource: all, value: context.me };
  return takeTurn(context, { what: `write lock ${name}`, name, ...waiter }, options);
}
