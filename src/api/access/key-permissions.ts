/** Determines which keys a store request reads and writes, for {@link AccessControl}. */
import { unreachable } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { AccessRequirement } from '../../model/security/access.ts';
import type { KvRequest, KvResult, LeaseId, StoreOperation } from '../../model/kv/kv.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';

/**
 * Returns the permissions that an operation requires. The rules match etcd's, and also apply to nested transactions.
 * Returning previous values requires read access, and so does comparing a key.
 */
export function permissionsForOperation(operation: StoreOperation): AccessRequirement[] {
  switch (operation.kind) {
    case 'range':
      return [{ kind: 'readKeys', range: operation }];
    case 'put':
    case 'delete': {
      const range = { key: operation.key, rangeEnd: operation.kind === 'put' ? EMPTY_BYTES : operation.rangeEnd };
      const write: AccessRequirement = { kind: 'writeKeys', range };
      return operation.prevKv ? [write, { kind: 'readKeys', range }] : [write];
    }
    case 'txn': {
      const compared = operation.compares.map(({ key, ...compare }): AccessRequirement => {
        const rangeEnd = 'rangeEnd' in compare ? (compare.rangeEnd ?? EMPTY_BYTES) : EMPTY_BYTES;
        return { kind: 'readKeys', range: { key, rangeEnd } };
      });
      return [...compared, ...[...operation.success, ...operation.failure].flatMap(permissionsForOperation)];
    }
    default:
      return unreachable(operation);
  }
}

/** Returns the permissions that a `funk.v1.Kv` request requires. */
export function permissionsForKvRequest(request: KvRequest): AccessRequirement[] {
  switch (request.kind) {
    case 'read':
      return [{ kind: 'readKeys', range: request.query }];
    case 'mutate':
      return permissionsForOperation(request.mutation);
    case 'openSession':
    case 'closeSession':
      return [{ kind: 'known' }];
    default:
      return unreachable(request);
  }
}

/** Returns the permissions that are required to receive the result. */
export function permissionsForResult(result: KvResult): AccessRequirement[] {
  if (result.kind === 'txn') return result.results.flatMap(permissionsForResult);
  const previous = result.kind === 'put' ? [result.prev] : result.kind === 'delete' ? result.prevs : [];
  const kvs = result.kind === 'range' ? result.kvs : previous;
  return kvs.flatMap((kv) => (kv ? [{ kind: 'readKeys', range: { key: kv.key, rangeEnd: EMPTY_BYTES } }] : []));
}

/** Returns the leases that the operation attaches keys to. */
export function leasesOf(operation: StoreOperation): LeaseId[] {
  if (operation.kind === 'txn') return [...operation.success, ...operation.failure].flatMap(leasesOf);
  const lease = operation.kind === 'put' ? (operation.lease ?? NO_LEASE) : NO_LEASE;
  return lease === NO_LEASE ? [] : [lease];
}
