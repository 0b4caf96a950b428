/**
 * Derives the holders and waiters of locks, elections and jobs from the keys that the recipes (`src/recipes`) and etcd
 * clients keep in the store.
 */
import { unescapeRecipeName } from '../../../model/workloads/recipe-keys.ts';

/**
 * Whether a process holds a resource or is waiting for it. `perhaps` is used for semaphores, because the number of
 * permits is known only to the processes that use them.
 */
export type HoldStatus = 'has' | 'waits' | 'perhaps';

export interface Resource {
  readonly kind: string;
  /** The namespace, or an empty string if the name alone identifies the resource. */
  readonly namespace: string;
  readonly name: string;
  /** The prefix of the keys of all holders and waiters. */
  readonly prefix: string;
}

const RESOURCE_KEY = /^(.*)\/\.(lock|election|singleton|semaphore|read-write-lock|schedule|once)\/([^/]+)\//s;
/** These recipes also have keys that record earlier runs. The keys of holders and waiters continue with this text. */
const WAITER_KEYS: Readonly<Record<string, string>> = { schedule: 'running', once: 'line/' };

/** Returns the resource that a key holds or waits for, if any. `lease` is in decimal, and `0` means none. */
export function parseResourceKey(key: string, lease: string): Resource | undefined {
  if (lease === '0') return undefined;
  const [start, namespace = '', kind = '', name = ''] = RESOURCE_KEY.exec(key) ?? [];
  if (start !== undefined) {
    const prefix = start + (WAITER_KEYS[kind] ?? '');
    return key.startsWith(prefix) ? { kind, namespace, name: unescapeRecipeName(name), prefix } : undefined;
  }
  // `etcdctl lock`, `etcdctl elect` and etcd's client libraries append the lease ID to the name.
  const end = `/${leaseText(lease)}`;
  if (!key.endsWith(end) || key.length === end.length) return undefined;
  const etcdName = key.slice(0, -end.length);
  return { kind: 'etcd', namespace: '', name: etcdName, prefix: `${etcdName}/` };
}

/** A lock and a read-write lock with the same name wait for each other. Returns the prefix of the other one. */
export function siblingPrefixOf(kind: string, prefix: string): string | undefined {
  const other = kind === 'lock' ? 'read-write-lock' : kind === 'read-write-lock' ? 'lock' : undefined;
  return other && prefix.replace(/\/\.[a-z-]+(\/[^/]+\/)$/s, `/.${other}$1`);
}

/** Converts a lease ID to hexadecimal, as `etcdctl` shows it. Returns an empty string if there is no lease. */
export function leaseText(lease: string): string {
  return lease === '0' ? '' : BigInt.asUintN(64, BigInt(lease)).toString(16);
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
