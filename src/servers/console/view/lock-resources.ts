/**
 * Derives the holders and waiters of locks, elections and jobs from the keys that the recipes (`src/recipes`) and etcd
 * clients keep in the store.
 */
import type { Resource } from '../../../model/workloads/lock-keys.ts';

/**
 * Whether a process holds a resource or is waiting for it. `perhaps` is used for semaphores, because the number of
 * permits is known only to the processes that use them.
 */
export type HoldStatus = 'has' | 'waits' | 'perhaps';

/** A lock and a read-write lock with the same name wait for each other. Returns the prefix of the other one. */
export function siblingPrefixOf(kind: string, prefix: string): string | undefined {
  const other = kind === 'lock' ? 'read-write-lock' : kind === 'read-write-lock' ? 'lock' : undefined;
  return other && prefix.replace(/\/\.[a-z-]+(\/[^/]+\/)$/s, `/.${other}$1`);
}

/** `keys` are a resource's keys without their prefix, oldest first, which is the order in which they acquire it. */
export function holdStatuses(kind: string, keys: readonly string[]): readonly HoldStatus[] {
  // Readers share the lock, but a reader waits for the writers ahead of it.
  const areReaders = (count: number): boolean =>
    kind === 'read-write-lock' && keys.slice(0, count).every((key) => key.startsWith('read/'));
  return keys.map((_, at) => (at === 0 || areReaders(at + 1) ? 'has' : kind === 'semaphore' ? 'perhaps' : 'waits'));
}

export interface ReportedResource extends Resource {
  /** The first holders and waiters. */
  readonly places: readonly ReportedWaiter[];
  /** The number of further keys with the prefix. */
  readonly more: number;
}

export interface ReportedWaiter {
  readonly key: string;
  readonly keyBase64: string;
  /** The fencing token. */
  readonly token: number;
  readonly standing: HoldStatus;
  /** The process's self-reported name. */
  readonly by: string;
  /** The seconds until the store deletes the key if its lease is not renewed. Absent while there is no leader. */
  readonly leftSeconds?: number;
  readonly ttlSeconds?: number;
}
