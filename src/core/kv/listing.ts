/** Which of the keys in a range an answer lists, and in which order: as etcd 3.4 does it, with its oddity about a limit without an order. */
import { unreachable } from '../../base/assert.ts';
import { compareBytes } from '../../base/bytes.ts';
import type { StoreQuery } from '../../model/kv.ts';
import type { CellAddress } from './cells.ts';
import type { Records } from './records.ts';

/**
 * Whether the limit is applied to the keys in their order, before anything else. etcd does so when a target is named without an order, too: then the
 * first keys are sorted, not the smallest targets found.
 */
export function isLimitedFirst(query: StoreQuery): boolean {
  return query.limit > 0 && query.order === undefined && !hasFilter(query);
}

/** Returns whether every key of the range must be examined to find the few that the answer lists. */
export function needsFullScan(query: StoreQuery): boolean {
  return hasFilter(query) || (query.limit > 0 && query.order !== undefined);
}

export function listed(found: readonly CellAddress[], query: StoreQuery, records: Records): CellAddress[] {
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
    kept.sort((a, b) => direction * compared(a, b, target, records));
  } else if (order === 'descend') kept.reverse();
  return kept;
}

function hasFilter(query: StoreQuery): boolean {
  const { minModRevision = 0, maxModRevision = 0, minCreateRevision = 0, maxCreateRevision = 0 } = query;
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0;
}

function compared(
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
