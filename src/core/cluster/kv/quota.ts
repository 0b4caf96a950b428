/**
 * Enforces the operator's quota for keys and values, and the reserve above it. Both are lower than the fixed limit that
 * all replicas check. They come from the leader's own settings and version, so the leader must reject a write before it
 * enters the log.
 */
import { binaryText } from '../../../base/bytes.ts';
import { END_OF_KEYS, type KeyRange, type StoreCompare, type StoreOperation } from '../../../model/kv/kv.ts';
import { decodeKvItem, isEtcd35Item } from '../../../wire/kv/batch.ts';
import type { ForwardedKvRequest } from '../../../wire/kv/request.ts';
import { KEY_OVERHEAD_BYTES, type Kv } from '../../kv/kv.ts';
import type { OpenRequest } from './pending-requests.ts';
import { reserveBytes, reserveShare } from './reserve.ts';

/** The maximum amount by which a transaction with 128 operations can grow the store beyond the size of its request. */
const OVERHEAD_BYTES_MAX = 16 * 1024;

export interface QuotaState {
  readonly quotaBytes: number;
  /** If it is given, the history counts toward the quota, so replacing or deleting a value does not free any space. */
  readonly historyBytes?: number | undefined;
  /** The requests that are in the log but not yet applied. Without them, a burst of writes would use up the reserve. */
  readonly unapplied?: Iterable<{ readonly requests: readonly OpenRequest[] }>;
}

interface Cost {
  readonly growth: number;
  /** The fraction of the reserve that the request may use. */
  readonly share: number;
}

/** Returns the requests that would exceed the quota, or the part of the reserve that they may use. */
export function beyondQuota(
  kv: Kv,
  requests: readonly OpenRequest[],
  { quotaBytes, historyBytes, unapplied = [] }: QuotaState,
): readonly OpenRequest[] {
  const { bytes, bytesMax: fixedLimit = quotaBytes } = kv.stats;
  // The replicas enforce the fixed limit exactly.
  if (historyBytes === undefined && quotaBytes >= fixedLimit) return [];
  let free = quotaBytes - bytes - (historyBytes ?? 0);
  const earlier = [...unapplied].map((batch) => batch.requests);
  // If the store is far from the quota, nothing needs to be decoded.
  if (earlier.reduce((sum, batch) => sum + maxGrowthBy(batch), maxGrowthBy(requests)) <= free) return [];
  const changing = new ChangingKeys();
  const costOf = ({ request }: OpenRequest): Cost => {
    const item = request.kind === 'item' ? decodeKvItem(request.item) : undefined;
    if (item?.kind !== 'mutate' && item?.kind !== 'store') return { growth: 0, share: 0 };
    const operation = item.kind === 'mutate' ? item.mutation : item.operation;
    const cost = measure(kv, operation, changing, historyBytes !== undefined);
    changing.add(operation);
    return cost;
  };
  for (const open of earlier.flat()) free -= Math.max(0, costOf(open).growth);
  return requests.filter((open) => {
    const { growth, share } = costOf(open);
    if (growth > 0 && growth > free + share * reserveBytes(quotaBytes)) return true;
    free -= Math.max(0, growth);
    return false;
  });
}

/** The keys that earlier requests may still change. */
class ChangingKeys {
  readonly #keys: Set<string> = new Set();
  /** The smallest range that contains all ranges that are being deleted. */
  #deleted: { readonly start: string; readonly end: string } | undefined;

  add(operation: StoreOperation): void {
    if (operation.kind === 'txn') for (const part of [...operation.success, ...operation.failure]) this.add(part);
    else if (operation.kind === 'delete' && operation.rangeEnd.length > 0) this.#addRange(operation);
    else if (operation.kind !== 'range') this.#keys.add(binaryText(operation.key));
  }

  mayAffect({ key, rangeEnd }: StoreCompare): boolean {
    if (rangeEnd !== undefined && rangeEnd.length > 0) return this.#keys.size > 0 || this.#deleted !== undefined;
    const text = binaryText(key);
    return (
      this.#keys.has(text) || (this.#deleted !== undefined && this.#deleted.start <= text && text < this.#deleted.end)
    );
  }

  #addRange({ key, rangeEnd }: KeyRange): void {
    const start = binaryText(key);
    const end = binaryText(rangeEnd) === '\0' ? END_OF_KEYS : binaryText(rangeEnd);
    const known = this.#deleted ?? { start, end };
    this.#deleted = { start: start < known.start ? start : known.start, end: end > known.end ? end : known.end };
  }
}

/** The applied state cannot decide a comparison of a key that is about to change, so both branches count. */
function worstCase(operation: StoreOperation, changing: ChangingKeys): StoreOperation {
  if (operation.kind !== 'txn') return operation;
  const success = operation.success.map((part) => worstCase(part, changing));
  const failure = operation.failure.map((part) => worstCase(part, changing));
  const compares = operation.compares.filter((compare) => !changing.mayAffect(compare));
  const isUndecided = compares.length < operation.compares.length;
  return { kind: 'txn', compares, success: isUndecided ? [...success, ...failure] : success, failure };
}

function countsBothBranches(operation: StoreOperation, changing: ChangingKeys): boolean {
  if (operation.kind !== 'txn') return false;
  const { compares, success, failure } = operation;
  if (failure.some(({ kind }) => kind !== 'range') && compares.some((compare) => changing.mayAffect(compare)))
    return true;
  return [...success, ...failure].some((part) => countsBothBranches(part, changing));
}

function measure(kv: Kv, operation: StoreOperation, changing: ChangingKeys, chargesHistory: boolean): Cost {
  const changes = kv.changesBy(worstCase(operation, changing));
  if (changes === undefined) return { growth: putBytes(operation), share: 0 };
  if (chargesHistory) return { growth: putBytes(operation), share: reserveShare(changes) };
  const share = reserveShare({ ...changes, puts: changes.puts.filter(({ growth }) => growth > 0) });
  // A put that shrinks a value may be in the branch that is not taken.
  const floor = countsBothBranches(operation, changing) ? 0 : Number.NEGATIVE_INFINITY;
  let growth = changes.puts.reduce((sum, put) => sum + Math.max(floor, put.growth), 0);
  // Other writes get no credit for deletions, or a producer would take over the reserve that an acknowledgement in the
  // same batch frees.
  if (share > 0) for (const size of changes.deletions.values()) growth -= size;
  return { growth, share };
}

export function maxGrowthBy(requests: readonly OpenRequest[]): number {
  return requests.reduce((sum, { request }) => sum + sizeOf(request) + OVERHEAD_BYTES_MAX, 0);
}

/** Returns the size of the versions that an operation adds. For a transaction, it assumes the larger branch. */
function putBytes(operation: StoreOperation): number {
  if (operation.kind === 'put') return operation.key.length + operation.value.length + KEY_OVERHEAD_BYTES;
  if (operation.kind !== 'txn') return 0;
  return Math.max(branchBytes(operation.success), branchBytes(operation.failure));
}

function branchBytes(branch: readonly StoreOperation[]): number {
  return branch.reduce((total, part) => total + putBytes(part), 0);
}

function sizeOf(request: ForwardedKvRequest): number {
  if (request.kind !== 'item') return 0;
  // A transaction with more operations has more overhead, so it must always be measured.
  return isEtcd35Item(request.item) ? Number.POSITIVE_INFINITY : request.item.length;
}
