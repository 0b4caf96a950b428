/**
 * Filters and sorts the keys of a range for a response. This matches etcd 3.4, including its quirk when a limit is
 * given without a sort order.
 */
import { unreachable } from '../../base/assert.ts';
import { compareBytes } from '../../base/bytes.ts';
import type { StoreQuery } from '../../model/kv.ts';
import type { CellAddress } from './cells.ts';
import type { Records } from './records.ts';

/**
 * Returns true if the limit is applied first, to the keys in key order. etcd also does this when a sort target is given
 * without a sort order. In that case, it sorts only the first keys in the range instead of finding the keys with the
 * smallest target values.
 */
export function isLimitedFirst(query: StoreQuery): boolean {
  return query.limit > 0 && query.order === undefined && !hasFilter(query);
}

/** Returns true if every key in the range must be examined to find the few that the response contains. */
export function needsFullScan(query: StoreQuery): boolean {
  return hasFilter(query) || (query.limit > 0 && query.order !== undefined);
}

export function filterAndSort(found: readonly CellAddress[], query: StoreQuery, records: Records): CellAddress[] {
  const { minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
  const { target = 'key', order } = query;
  const kept = hasFilter(query)
    ? found.filter((address) => {
        const mod = records.modRevision(address);
        const create = records.createRevision(address);
        const isModInside = mod >= minModRevision && (maxModRevision === 0 || mod <= maxModRevision);
        return isModInside && create >= minCreateRevision && (maxCreateRevision === 0 || create <= maxCreateRevision);
      })
    : [...found];
  if (target !== 'key') {
    const direction = order === 'descend' ? -1 : 1;
    kept.sort((a, b) => direction * compareByTarget(a, b, target, records));
  } else if (order === 'descend') kept.reverse();
  return kept;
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
): number {
  switch (target) {
    case 'version':
      return records.version(a) - records.version(b);
    case 'createRevision':
      return records.createRevision(a) - records.createRevision(b);
    case 'modRevision':
      return records.modRevision(a) - records.modRevision(b);
    case 'value':
      return compareBytes(records.valueView(a), records.valueView(b));
    default:
      return unreachable(target);
  }
}
