/** Decides which client writes the leader rejects while an alarm is raised. The rules are the same as in etcd. */
import type { Alarm } from '../../../model/kv/alarm.ts';
import type { StoreOperation } from '../../../model/kv/kv.ts';
import { decodeKvItem, type KvItem } from '../../../wire/kv/batch.ts';
import { STORE_ERRORS } from '../../../wire/kv/store-errors.ts';
import { invalid, type OpenRequest, refused } from './pending-requests.ts';
import type { StoreResponse } from '../../../model/kv/store-request.ts';

const KEY_AND_LEASE_WRITES: readonly KvItem['kind'][] = ['mutate', 'store', 'compact', 'grantLease', 'revokeLease'];

/** Returns a refusal if an alarm prevents the write. The leader's own writes, such as lease expiry, always proceed. */
export function refusalByAlarm(alarms: readonly Alarm[], { caller, request }: OpenRequest): StoreResponse | undefined {
  if (alarms.length === 0 || caller.kind === 'nobody' || request.kind !== 'item') return undefined;
  const item = decodeKvItem(request.item);
  const type = alarms.some((alarm) => alarm.type === 'CORRUPT') ? 'CORRUPT' : 'NOSPACE';
  if (!(type === 'CORRUPT' ? KEY_AND_LEASE_WRITES.includes(item.kind) : addsData(item))) return undefined;
  // A write in a session must not get the store's own error codes, which imply that no earlier attempt took effect.
  if (type === 'CORRUPT' && item.kind !== 'mutate') return invalid(STORE_ERRORS.corrupt);
  return refused('STORAGE_FULL', `an etcd client has raised the ${type} alarm: clear it with "etcdctl alarm disarm"`);
}

function addsData(item: KvItem): boolean {
  if (item.kind === 'mutate') return containsPut(item.mutation);
  return item.kind === 'store' ? containsPut(item.operation) : item.kind === 'grantLease';
}

function containsPut(operation: StoreOperation): boolean {
  if (operation.kind !== 'txn') return operation.kind === 'put';
  return operation.success.some(containsPut) || operation.failure.some(containsPut);
}
