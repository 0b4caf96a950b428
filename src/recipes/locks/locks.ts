/** Locks, semaphores and read-write locks. Each of them waits for its turn in a wait queue. */
import type { Context, WaitOptions } from '../context.ts';
import type { Hold } from '../hold.ts';
import { takeTurn } from './wait-queue.ts';

/** An exclusive lock, which has one holder at a time. It also excludes the readers and writers of the same name. */
export function lock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  const prefixes = { keyPrefix: context.keyPrefix('lock', name), sibling: context.keyPrefix('read-write-lock', name) };
  return takeTurn(context, { what: `lock ${name}`, name, ...prefixes, value: context.me }, options);
}

/** A semaphore, which has at most `permits` holders at a time. */
export function semaphore(context: Context, name: string, permits: number, options?: WaitOptions): Promise<Hold> {
  const keyPrefix = context.keyPrefix('semaphore', name);
  return takeTurn(context, { what: `semaphore ${name}`, name, keyPrefix, permits, value: context.me }, options);
}

// A lock for either many readers or one writer. A reader waits for the writers ahead of it, and a writer waits for all
// readers and writers ahead of it.

export function readLock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  const all = context.keyPrefix('read-write-lock', name);
  const waiter = {
    keyPrefix: `${all}read/`,
    before: `${all}write/`,
    resource: all,
    sibling: context.keyPrefix('lock', name),
    value: context.me,
  };
  return takeTurn(context, { what: `read lock ${name}`, name, ...waiter }, options);
}

export function writeLock(context: Context, name: string, options?: WaitOptions): Promise<Hold> {
  const all = context.keyPrefix('read-write-lock', name);
  const waiter = {
    keyPrefix: `${all}write/`,
    before: all,
    resource: all,
    sibling: context.keyPrefix('lock', name),
    value: context.me,
  };
  return takeTurn(context, { what: `write lock ${name}`, name, ...waiter }, options);
}
