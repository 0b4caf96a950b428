/**
 * Derives the holders and waiters of locks, elections and jobs from the keys that the recipes (`src/recipes`) and etcd
 * clients keep in the store.
 */
import type { JobSummaries } from '../../../model/workloads/recipe-keys.ts';

export interface LeasedKey {
  readonly key: string;
  readonly createRevision: number;
  /** The lease ID in decimal, or `0` if the key has no lease. */
  readonly lease: string;
}

/**
 * Whether a process holds a resource or is waiting for it. `perhaps` is used for semaphores, because the number of
 * permits is known only to the processes that use them.
 */
export type HoldStatus = 'has' | 'waits' | 'perhaps';

export interface Waiter extends LeasedKey {
  readonly standing: HoldStatus;
}

export interface Resource {
  readonly kind: string;
  /** The namespace, or an empty string if the name alone identifies the resource. */
  readonly namespace: string;
  readonly name: string;
  /** The prefix of all keys that belong to the resource. */
  readonly prefix: string;
  /** The holders and waiters, oldest first, which is the order in which they acquire the resource. */
  readonly places: readonly Waiter[];
}

const RESOURCE_KEY = /^((.*)\/\.(lock|election|singleton|semaphore|read-write-lock|schedule|once)\/([^/]+)\/)(.+)$/s;

interface ParsedResourceKey extends Pick<Resource, 'kind' | 'namespace' | 'name' | 'prefix'> {
  readonly rest: string;
}

export function findResources(keys: readonly LeasedKey[]): readonly Resource[] {
  const resources = new Map<string, Resource>();
  for (const key of [...keys].sort((a, b) => a.createRevision - b.createRevision)) {
    const found = parseResourceKey(key);
    if (found === undefined) continue;
    const { rest, ...named } = found;
    const { places } = resources.get(named.prefix) ?? { places: [] };
    const isWaiter = key.lease !== '0';
    // Keys without a lease are records of earlier runs.
    if (!isWaiter && named.kind !== 'schedule') continue;
    const waiter: Waiter = { ...key, standing: deriveHoldStatus(named.kind, rest, places) };
    resources.set(named.prefix, { ...named, places: isWaiter ? [...places, waiter] : places });
  }
  return [...resources.values()];
}

function parseResourceKey({ key, lease }: LeasedKey): ParsedResourceKey | undefined {
  const [, prefix = '', namespace = '', kind, name = '', rest = ''] = RESOURCE_KEY.exec(key) ?? [];
  if (kind !== undefined) return { kind, namespace, name: decodedName(name), prefix, rest };
  // `etcdctl lock`, `etcdctl elect` and etcd's client libraries append the lease ID to the name.
  const end = `/${BigInt.asUintN(64, BigInt(lease)).toString(16)}`;
  if (lease === '0' || !key.endsWith(end) || key.length === end.length) return undefined;
  const etcdName = key.slice(0, -end.length);
  return { kind: 'etcd', namespace: '', name: etcdName, prefix: `${etcdName}/`, rest: '' };
}

function deriveHoldStatus(kind: string, rest: string, before: readonly Waiter[]): HoldStatus {
  if (before.length === 0) return 'has';
  if (kind === 'semaphore') return 'perhaps';
  // Readers share the lock, but a reader waits for the writers ahead of it.
  const isReader = kind === 'read-write-lock' && rest.startsWith('read/');
  return isReader && before.every(({ key, standing }) => standing === 'has' && !/\/write\/[^/]+$/.test(key))
    ? 'has'
    : 'waits';
}

/** Decodes a name. Recipes encode slashes in names as `%2F`. */
function decodedName(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** The node's response to a request for the list of resources. */
export interface ResourcesMessage extends JobSummaries {
  readonly rooms: readonly ReportedResource[];
  /** The number of keys that were scanned if the scan was truncated, or 0 if all keys were scanned. */
  readonly firstKeys: number;
}

export interface ReportedResource extends Omit<Resource, 'places' | 'prefix'> {
  readonly places: readonly ReportedWaiter[];
  /** The number of additional waiters that are not listed. */
  readonly more: number;
  /**
   * For a scheduled job, the time that its last run was scheduled for, and whether that run is `done`. It is empty if
   * the job has never run.
   */
  readonly lastRun: string;
}

export interface ReportedWaiter {
  readonly key: string;
  /** The fencing token. */
  readonly token: number;
  readonly standing: HoldStatus;
  /** The process's self-reported name. */
  readonly by: string;
  /**
   * The seconds until the store deletes the key if the process does not renew its lease. Undefined while there is no
   * leader.
   */
  readonly leftSeconds: number | undefined;
  readonly ttlSeconds: number | undefined;
}
