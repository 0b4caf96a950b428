/**
 * The checks that the leader performs on a write before it enters the log. Replicas cannot perform these checks when
 * they apply an entry, because they must reach the same state whatever their own limits are.
 */
import { DecodeError } from '../../../base/errors.ts';
import type { Steps, Work } from '../../../base/steps.ts';
import type { StoreOperation } from '../../../model/kv/kv.ts';
import { validateAuthChange } from '../../../wire/kv/auth-checks.ts';
import { decodeKvItem, type KvItem } from '../../../wire/kv/batch.ts';
import { KV_REQUEST_BYTES_MAX, KV_RESULT_BYTES_MAX } from '../../../wire/kv/limits.ts';
import type { Kv, ResultLimits } from '../../kv/kv.ts';
import { invalid, refused } from './pending-requests.ts';
import type { StoreResponse } from '../../../model/kv/store-request.ts';

/**
 * The fraction of the limits that is charged for a put with `ignoreValue`. Such a put takes only a few bytes in the
 * log, but copies a value of any size into every replica's history.
 */
const SHARE_OF_COPY: number = KV_REQUEST_BYTES_MAX / KV_RESULT_BYTES_MAX;

/**
 * Returns a refusal if the encoded write must be rejected. Otherwise returns its cost as a fraction of the limits,
 * estimated from the applied state.
 */
export function* assessWrite(
  kv: Kv,
  encoded: Uint8Array,
  limits: ResultLimits,
  work: Work,
): Steps<StoreResponse | number> {
  let item: KvItem;
  try {
    item = decodeKvItem(encoded);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    // Every replica would crash on this entry, and again on every restart.
    return invalid(`the request is malformed: ${error.message}`);
  }
  if (item.kind === 'auth') {
    const problem = validateAuthChange(item.change);
    return problem === undefined ? 0 : invalid(problem);
  }
  if (item.kind === 'grantLease' && kv.leaseCount >= limits.keysMax)
    return invalid(`etcdserver: too many leases: the limit is ${limits.keysMax}`);
  if (item.kind !== 'mutate' && item.kind !== 'store') return 0;
  const budget = yield* kv.estimate(item, limits, work);
  if (budget.isExceeded) return refused('TOO_LARGE', budget.problem);
  return limits.shareOf(budget) + (item.kind === 'store' ? countCopies(item.operation) * SHARE_OF_COPY : 0);
}

function countCopies(operation: StoreOperation): number {
  if (operation.kind !== 'txn') return Number(operation.kind === 'put' && operation.ignoreValue === true);
  const countIn = (branch: readonly StoreOperation[]): number =>
    branch.reduce((sum, part) => sum + countCopies(part), 0);
  return Math.max(countIn(operation.success), countIn(operation.failure));
}
