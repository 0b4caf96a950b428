/**
 * Assigns worker IDs. A process keeps its ID as long as it is in the map, and a new process gets the next one. An ID is
 * reused only after all others have been used (clusterfunk's rule) and its quarantine has expired.
 */
import { assert } from '../../../base/assert.ts';
import type { Owner } from '../../../model/shards/shard-map.ts';
import { WORKER_ID_MAX, WORKER_ID_MIN } from '../../../wire/sharding/owner-table.ts';
import { indexOfOwner } from '../map-state.ts';
import type { Target } from './targets.ts';

/** Determines which IDs are free. */
export interface WorkerIdPool {
  /** The ID that was assigned most recently. */
  readonly last: number;
  /** The owners in the pending map. A process keeps the ID that it was assigned in that map. */
  readonly promised?: readonly Owner[];
  /** Returns true if an ID may not be assigned yet. */
  readonly isQuarantined?: (workerId: number) => boolean;
}

interface WorkerIds extends WorkerIdPool {
  /** The active map's owners, sorted by node ID. */
  readonly before: readonly Owner[];
}

/** Assigns each target its worker ID. If there are not enough free IDs, the remaining targets are dropped. */
export function assignWorkerIds(
  targets: readonly Target[],
  ids: WorkerIds,
): { readonly targets: Target[]; readonly owners: Owner[] } {
  const assigned = targets.map(({ pair, from }) => {
    const same = ids.before[from];
    if (same?.boot === pair.boot) return same;
    return ids.promised?.[indexOfOwner(ids.promised, pair)];
  });
  const unassignedCount = assigned.reduce((count, owner) => count + (owner === undefined ? 1 : 0), 0);
  if (unassignedCount === 0) return { targets: targets as Target[], owners: assigned as Owner[] };
  const fresh = freshWorkerIds(unassignedCount, ids);
  let next = 0;
  const owners = assigned.map((owner, i) => {
    const workerId = owner?.workerId ?? fresh[next++];
    const { node, boot } = (targets[i] as Target).pair;
    return workerId === undefined ? undefined : (owner ?? { node, boot, workerId });
  });
  const present = owners.filter((owner) => owner !== undefined);
  const left = present.length === targets.length ? targets : targets.filter((_, i) => owners[i] !== undefined);
  assert(left.length === present.length, 'every owner must have a worker id');
  return { targets: left as Target[], owners: present };
}

/** Returns up to `count` unused IDs. */
function freshWorkerIds(count: number, ids: WorkerIds): number[] {
  const fresh: number[] = [];
  const taken = new Set([...ids.before, ...(ids.promised ?? [])].map((owner) => owner.workerId));
  let last = ids.last;
  for (let tried = WORKER_ID_MIN; tried <= WORKER_ID_MAX && fresh.length < count; tried++) {
    last = last >= WORKER_ID_MAX ? WORKER_ID_MIN : last + 1;
    if (!taken.has(last) && ids.isQuarantined?.(last) !== true) fresh.push(last);
  }
  return fresh;
}
