/** Which keys a request to the store reads and writes, for {@link AccessControl}. */
import { unreachable } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { Need } from '../../model/access.ts';
import type { KvRequest, KvResult, LeaseId, StoreOperation } from '../../model/kv.ts';
import { NO_LEASE } from '../../model/kv.ts';

/** As in etcd, and besides for all that stands in transactions inside: previous values are read, and so is what a condition is about. */
export function needsOf(operation: StoreOperation): Need[] {
  switch (operation.kind) {
    case 'range':
      return [{ kind: 'readKeys', range: operation }];
    case 'put':
    case 'delete': {
      const range = { key: operation.key, rangeEnd: operation.kind === 'put' ? EMPTY_BYTES : operation.rangeEnd };
      const write: Need = { kind: 'writeKeys', range };
      return operation.prevKv ? [write, { kind: 'readKeys', range }] : [write];
    }
    case 'txn': {
      const compared = operation.compares.map(({ key, ...compare }): Need => {
        const rangeEnd = 'rangeEnd' in compare ? (compare.rangeEnd ?? EMPTY_BYTES) : EMPTY_BYTES;
        return { kind: 'readKeys', range: { key, rangeEnd } };
      });
      return [...compared, ...[...operation.success, ...operation.failure].flatMap(needsOf)];
    }
    default:
      return unreachable(operation);
  }
}

/** Of `funk.v1.Kv`. */
export function needsOfKvRequest(request: KvRequest): Need[] {
  switch (request.kind) {
    case 'read':
      return [{ kind: 'readKeys', range: request.query }];
    case 'mutate':
      return needsOf(request.mutation);
    case 'openSession':
    case 'closeSession':
      return [{ kind: 'known' }];
    default:
      return unreachable(request);
  }
}

/** To be told it. */
export function needsOfResult(result: KvResult): Need[] {
  if (result.kind === 'txn') return result.results.flatMap(needsOfResult);
  const told = result.kind === 'put' ? [result.prev] : result.kind === 'delete' ? result.prevs : [];
  const kvs = result.kind === 'range' ? result.kvs : told;
  return kvs.flatMap((kv) => (kv ? [{ kind: 'readKeys', range: { key: kv.key, rangeEnd: EMPTY_BYTES } }] : []));
}

/** The leases to which the operation ties keys. */
export function leasesOf(operation: StoreOperation): LeaseId[] {
  if (operation.kind === 'txn') return [...operation.success, ...operation.failure].flatMap(leasesOf);
  const lease = operation.kind === 'put' ? (operation.lease ?? NO_LEASE) : NO_LEASE;
  return lease === NO_LEASE ? [] : [lease];
}
