/** Reads the holders of locks, elections and jobs, and the time left on their leases, for the console. */
import { type ReadRange, summarizeJobs, SURVEYED_KEYS, surveyStore } from '../../api/recipe-survey.ts';
import { utf8 } from '../../base/bytes.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import {
  type Waiter,
  type Resource,
  findResources,
  type ResourcesMessage,
  type ReportedWaiter,
  type ReportedResource,
} from './view/lock-resources.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { type LeaseId, NO_LEASE } from '../../model/kv/kv.ts';
import { callStore, readKeys } from './store-reads.ts';

const RESOURCES_MAX = 100;
/** The maximum number of holders and waiters shown per resource. */
const WAITERS_MAX = 8;
/**
 * The maximum length of a displayed value. Processes normally store their name as the value, but it can be anything.
 */
const TEXT_MAX = 200;

/** Reads the resources and their holders. Rejects with an error whose message can be shown to users. */
export async function readHeldResources(
  store: StoreAccess,
  canReadLeases: boolean,
  now: number,
): Promise<ResourcesMessage> {
  const read: ReadRange = (query) => readKeys(store, query);
  const survey = await surveyStore(read);
  const keys = survey.keys.map(({ key, createRevision, lease }) => ({
    key: decodeText(key),
    createRevision,
    lease: lease ?? NO_LEASE,
  }));
  const found = findResources(keys);
  const resources = found.slice(0, RESOURCES_MAX);
  const leaseIds = resources.flatMap(({ places }) => places.slice(0, WAITERS_MAX).map(({ lease }) => lease));
  const shown = new Set(canReadLeases ? leaseIds : []);
  // A process uses one lease for everything that it holds.
  const leases = new Map(
    await Promise.all([...shown].map(async (id) => [id, await readLeaseTime(store, id)] as const)),
  );
  const described = await Promise.all(resources.map((resource) => describeResource(store, resource, leases)));
  const jobs = await summarizeJobs(read, survey, now, true);
  const isComplete = survey.isComplete && resources.length === found.length;
  return { rooms: described, ...jobs, firstKeys: isComplete ? 0 : SURVEYED_KEYS };
}

interface LeaseTime {
  readonly leftSeconds: number;
  readonly ttlSeconds: number;
}

async function describeResource(
  store: StoreAccess,
  { prefix, places, ...resource }: Resource,
  leases: ReadonlyMap<LeaseId, LeaseTime | undefined>,
): Promise<ReportedResource> {
  const query = { limit: WAITERS_MAX + 1, target: 'createRevision', order: 'ascend' } as const;
  const { kvs } = await readKeys(store, { ...prefixRange(utf8(prefix)), ...query, keysOnly: false, countOnly: false });
  const values = new Map(kvs.map(({ key, value }) => [decodeText(key), decodeText(value).slice(0, TEXT_MAX)]));
  const describeWaiter = ({ key, createRevision: token, standing, lease }: Waiter): ReportedWaiter => ({
    key,
    token,
    standing,
    by: values.get(key) ?? '',
    leftSeconds: leases.get(lease)?.leftSeconds,
    ttlSeconds: leases.get(lease)?.ttlSeconds,
  });
  return {
    ...resource,
    places: places.slice(0, WAITERS_MAX).map(describeWaiter),
    more: Math.max(0, places.length - WAITERS_MAX),
    lastRun: values.get(`${prefix}last`) ?? '',
  };
}

/**
 * Returns a lease's remaining time, which the leader tracks. Returns undefined if there is no leader or the lease has
 * just expired.
 */
async function readLeaseTime(store: StoreAccess, id: LeaseId): Promise<LeaseTime | undefined> {
  const response = await callStore(store, { kind: 'readLease', id, withKeys: false }).catch(() => undefined);
  const lease = response?.result;
  if (lease?.kind !== 'lease' || lease.remainingSeconds < 0) return undefined;
  return { leftSeconds: lease.remainingSeconds, ttlSeconds: lease.ttlSeconds };
}

function decodeText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
