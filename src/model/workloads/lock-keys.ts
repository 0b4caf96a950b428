/** Recognizes the keys that the recipes and etcd clients keep for the holders and waiters of locks, elections and jobs. */
import { unescapeRecipeName } from './recipe-keys.ts';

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

/** Returns the kind of resource whose holders a key or prefix selects, if any. */
export function resourceKindIn(keyOrPrefix: string): string | undefined {
  const [start, , kind] =
    RESOURCE_KEY.exec(keyOrPrefix) ??
    RESOURCE_KEY.exec(`${keyOrPrefix}/*/`) ??
    RESOURCE_KEY.exec(`${keyOrPrefix}*/`) ??
    [];
  const rest = keyOrPrefix.slice(start?.length);
  return rest === '' || rest.startsWith(WAITER_KEYS[kind ?? ''] ?? '') ? kind : undefined;
}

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

/** Converts a lease ID to hexadecimal, as `etcdctl` shows it. Returns an empty string if there is no lease. */
export function leaseText(lease: string): string {
  return lease === '0' ? '' : BigInt.asUintN(64, BigInt(lease)).toString(16);
}
