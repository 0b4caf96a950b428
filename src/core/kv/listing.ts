/**
 * Interprets the filters and the sort order of a range request. This matches etcd, including its quirk when a limit is
 * given without a sort order.
 */
import { unreachable } from '../../base/assert.ts';
import type { Work } from '../../base/steps.ts';
import type { StoreQuery } from '../../model/kv/kv.ts';
import type { CompareRecords } from './address-list.ts';
import type { CellAddress } from './cells.ts';
import type { Records } from './records.ts';

/** Comparing this many bytes of two values takes about as long as examining one key. */
const BYTES_PER_UNIT = 32;

/**
 * Returns true if the limit is applied to the keys in key order. etcd also does this when a sort target is given
 * without a sort order. In that case, it sorts only the first keys in the range instead of finding the keys with the
 * smallest target values.
 */
export function isLimitedFirst(query: StoreQuery): boolean {
  const { limit, order, target = 'key' } = query;
  return limit > 0 && (target === 'key' || (order === undefined && !hasFilter(query)));
}

/** Returns a function that applies the revision filters, or undefined if the query has none. */
export function filterOf(query: StoreQuery, records: Records): ((address: CellAddress) => boolean) | undefined {
  if (!hasFilter(query)) return undefined;
  const { minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
  return (address) => {
    const mod = records.modRevision(address);
    const create = records.createRevision(address);
    const isModInside = mod >= minModRevision && (maxModRevision === 0 || mod <= maxModRevision);
    return isModInside && create >= minCreateRevision && (maxCreateRevision === 0 || create <= maxCreateRevision);
  };
}

/** Returns the comparison for the sort order, or undefined if the query sorts by key. */
export function orderOf({ target = 'key', order }: StoreQuery, records: Records): CompareRecords | undefined {
  if (target === 'key') return undefined;
  const direction = order === 'descend' ? -1 : 1;
  return (a, b, work) => {
    work.left -= 1;
    return direction * compareByTarget(a, b, target, records, work);
  };
}

function hasFilter(query: StoreQuery): boolean {
  const { minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

function compareByTarget(
  a: CellAddress,
  b: CellAddress,
  target: Exclude<StoreQuery['target'], 'key' | undefined>,
  records: Records,
  work: Work,
): number {
  switch (target) {
    case 'version':
      return records.version(a) - records.version(b);
    case 'createRevision':
      return records.createRevision(a) - records.createRevision(b);
    case 'modRevision':
      return records.modRevision(a) - records.modRevision(b);
    case 'value': {
      const difference = records.compareValues(a, b);
      work.left -= records.equal / BYTES_PER_UNIT;
      return difference;
    }
    default:
      return unreachable(target);
  }
}
