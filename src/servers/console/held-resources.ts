/** The console's list of locks, elections and running jobs, with their holders and the time left on their leases. */
import { toText } from '../../api/recipe-survey.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { binaryText } from '../../base/bytes.ts';
import { type KeyValue, type LeaseId, NO_LEASE } from '../../model/kv/kv.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import { parseResourceKey, type Resource } from '../../model/workloads/lock-keys.ts';
import { displayed, jobOf } from './store-lists.ts';
import { type ListRequest, type ListRules, readPage, toBytes } from './store-pages.ts';
import { callStore, readKeys } from './store-reads.ts';
import type { ListPage } from './view/lists.ts';
import { holdStatuses, type ReportedResource, type ReportedWaiter, siblingPrefixOf } from './view/lock-resources.ts';

/** The maximum number of holders and waiters shown per resource. The Keys view lists all of them. */
const WAITERS_MAX = 8;
/**
 * The maximum length of a displayed value. Processes normally store their name as the value, but it can be anything.
 */
const TEXT_MAX = 200;

type LeaseTime = Pick<ReportedWaiter, 'leftSeconds' | 'ttlSeconds'>;

export function listHeldResources(request: ListRequest, canReadLeases: boolean): Promise<ListPage<ReportedResource>> {
  const { store, find } = request;
  const queueOf = (key: string): string | undefined => {
    const job = jobOf(key);
    return job?.kind === 'queue' ? job.prefix : undefined;
  };
  const rules: ListRules = {
    itemOf: (key, { lease = NO_LEASE }) => {
      const resource = parseResourceKey(key, lease);
      // A queue's consumers have keys that end in their lease ID, like those of an etcd lock.
      if (resource === undefined || queueOf(key) !== undefined) return undefined;
      return `${resource.namespace}/${resource.name}`.includes(find) ? resource.prefix : undefined;
    },
    skipOf: queueOf,
  };
  // A process uses one lease for everything that it holds.
  const leases = new Map<LeaseId, Promise<LeaseTime>>();
  const timeOf = (id: LeaseId): Promise<LeaseTime> => {
    const time = leases.get(id) ?? (canReadLeases ? readLeaseTime(store, id) : Promise.resolve({}));
    leases.set(id, time);
    return time;
  };
  return readPage(request, rules, ({ kv: { key, lease = NO_LEASE } }) =>
    describeResource(store, parseResourceKey(binaryText(key), lease) as Resource, timeOf),
  );
}

async function describeResource(
  store: StoreAccess,
  { kind, namespace, name, prefix }: Resource,
  timeOf: (id: LeaseId) => Promise<LeaseTime>,
): Promise<ReportedResource> {
  const oldestFirst = { limit: WAITERS_MAX, target: 'createRevision', order: 'ascend' } as const;
  const query = { ...prefixRange(toBytes(prefix)), ...oldestFirst, keysOnly: false, countOnly: false };
  const { kvs, count } = await readKeys(store, query);
  const sibling = siblingPrefixOf(kind, prefix);
  const others = sibling ? await readKeys(store, { ...query, ...prefixRange(toBytes(sibling)), limit: 1 }) : undefined;
  const blockedAfter = others?.kvs[0]?.createRevision ?? Number.POSITIVE_INFINITY;
  const statuses = holdStatuses(
    kind,
    kvs.map(({ key }) => binaryText(key).slice(prefix.length)),
  );
  // The prefix of an etcd lock also covers the locks and keys whose names continue it. Its clients wait for those too.
  const waiters = kvs.filter(
    ({ key, lease = NO_LEASE }) => parseResourceKey(binaryText(key), lease)?.prefix === prefix,
  );
  const describeWaiter = async (kv: KeyValue): Promise<ReportedWaiter> => ({
    key: toText(kv.key),
    keyBase64: Buffer.from(kv.key).toString('base64'),
    token: kv.createRevision,
    standing: kv.createRevision > blockedAfter ? 'waits' : (statuses[kvs.indexOf(kv)] ?? 'waits'),
    by: toText(kv.value.subarray(0, TEXT_MAX)),
    ...(await timeOf(kv.lease ?? NO_LEASE)),
  });
  return {
    kind,
    namespace: displayed(namespace),
    name: displayed(name),
    prefix: displayed(prefix),
    places: await Promise.all(waiters.map(describeWaiter)),
    more: count - kvs.length,
  };
}

/** The leader tracks a lease's remaining time. It is unknown if there is no leader or the lease has just expired. */
async function readLeaseTime(store: StoreAccess, id: LeaseId): Promise<LeaseTime> {
  const response = await callStore(store, { kind: 'readLease', id, withKeys: false }).catch(() => undefined);
  const lease = response?.result;
  if (lease?.kind !== 'lease' || lease.remainingSeconds < 0) return {};
  return { leftSeconds: lease.remainingSeconds, ttlSeconds: lease.ttlSeconds };
}
