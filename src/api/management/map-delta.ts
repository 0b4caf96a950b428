/**
 * Pure functions that compute and apply the difference between two shard maps, for watchers that already have the
 * earlier map.
 */
import { checkCall, fields, kind, wholeNumber } from '../../base/arguments.ts';
import type { ShardChange } from '../../gen/funk/v1/ShardChange.ts';
import type { ShardMap__Output } from '../../gen/funk/v1/ShardMap.ts';
import type { ShardMapDelta } from '../../gen/funk/v1/ShardMapDelta.ts';
import type { ShardMapDelta__Output } from '../../gen/funk/v1/ShardMapDelta.ts';
import type { ShardOwner__Output } from '../../gen/funk/v1/ShardOwner.ts';
import { NO_STANDBY, type ShardMap, sharedShards, slotCount } from '../../model/shards/shard-map.ts';

const list = kind('an array', Array.isArray);
const MAP = fields({ version: wholeNumber(), owners: list, ownerOf: list, epochs: list });
const DELTA = fields({ sinceVersion: wholeNumber(), removedOwners: list, addedOwners: list, changes: list });

/**
 * Returns the delta between two maps, or undefined if their hashes or numbers of shards or standbys differ, in which
 * case the full map must be sent.
 */
export function shardMapDelta(map: ShardMap, before: ShardMap): ShardMapDelta | undefined {
  const isSameShape =
    map.shardHash === before.shardHash &&
    map.nextShardCount === before.nextShardCount &&
    map.standbys?.length === before.standbys?.length &&
    sharedShards(before, map).length === (map.nextShardCount === undefined ? 1 : 2);
  if (!isSameShape) return undefined;
  const indexByOwner = new Map(map.owners.map((owner, at) => [`${owner.node} ${owner.boot} ${owner.workerId}`, at]));
  const numbers = before.owners.map((owner) => indexByOwner.get(`${owner.node} ${owner.boot} ${owner.workerId}`) ?? -1);
  const kept = new Set(numbers);
  const added = map.owners.flatMap((owner, at) =>
    kept.has(at) ? [] : [{ nodeId: owner.node, boot: owner.boot, workerId: owner.workerId }],
  );
  return {
    sinceVersion: before.version,
    version: map.version,
    committedAt: map.committedAt,
    removedOwners: numbers.flatMap((ownerIndex, at) => (ownerIndex < 0 ? [at] : [])),
    addedOwners: added,
    changes: ownerChanges(map, before, numbers),
    standbyChanges: (map.standbys ?? []).map((column, rank) =>
      standbyChange(column, before.standbys?.[rank] ?? column, { numbers, rank }),
    ),
  };
}

/**
 * Returns the ownership changes, grouped by epoch. A shard that moved away and back has a new epoch, so it is included.
 */
function ownerChanges(map: ShardMap, before: ShardMap, numbers: readonly number[]): ShardChange[] {
  const changes = new Map<number, { epoch: number; gaps: number[]; owners: number[]; next: number }>();
  for (let slot = 0; slot < slotCount(map); slot++) {
    const epoch = map.epochs[slot] as number;
    const owner = map.ownerOf[slot] as number;
    if (epoch === before.epochs[slot] && numbers[before.ownerOf[slot] as number] === owner) continue;
    const change = changes.get(epoch) ?? { epoch, gaps: [], owners: [], next: 0 };
    changes.set(epoch, change);
    change.gaps.push(slot - change.next);
    change.owners.push(owner);
    change.next = slot + 1;
  }
  return [...changes.values()].map(({ epoch, gaps, owners }) => ({ epoch, gaps, owners }));
}

function standbyChange(
  column: Uint16Array,
  before: Uint16Array,
  { numbers, rank }: { readonly numbers: readonly number[]; readonly rank: number },
): ShardChange {
  const gaps: number[] = [];
  const owners: number[] = [];
  let next = 0;
  for (let slot = 0; slot < column.length; slot++) {
    const ownerIndex = column[slot] as number;
    const was = before[slot] as number;
    const value = ownerIndex === NO_STANDBY ? 0 : ownerIndex + 1;
    if (value === (was === NO_STANDBY ? 0 : (numbers[was] ?? -1) + 1)) {
      // Both the sender and the receiver treat a removed standby as no standby.
      continue;
    }
    gaps.push(slot - next);
    owners.push(value);
    next = slot + 1;
  }
  return { rank, gaps, owners };
}

/**
 * Applies a delta and returns the new map, exactly as `Watch` would have sent it in full. Throws a `RangeError` if the
 * delta is for a different map, in which case you should restart the watch.
 */
export function withDelta(map: ShardMap__Output, delta: ShardMapDelta__Output): ShardMap__Output {
  checkCall({ map: MAP, delta: DELTA }, map, delta);
  if (delta.sinceVersion !== map.version)
    throw new RangeError(`the delta applies to map ${delta.sinceVersion}, not to map ${map.version}`);
  const removed = new Set(delta.removedOwners);
  const kept = map.owners.filter((_, at) => !removed.has(at));
  const owners = [...kept, ...delta.addedOwners].sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
  const indexByOwner = new Map<ShardOwner__Output, number>(owners.map((owner, at) => [owner, at]));
  const numbers = map.owners.map((owner) => indexByOwner.get(owner) ?? -1);
  const ownerOf = map.ownerOf.map((at) => numbers[at] ?? -1);
  const epochs = [...map.epochs];
  for (const change of delta.changes) {
    eachChange(change, ownerOf.length, (slot, owner) => {
      ownerOf[slot] = owner;
      epochs[slot] = change.epoch;
    });
  }
  const standbys = map.standbys.map((column) => ({
    ownerOf: column.ownerOf.map((at) => (at === 0 ? 0 : (numbers[at - 1] ?? -1) + 1)),
  }));
  for (const change of delta.standbyChanges) {
    const column = standbys[change.rank]?.ownerOf ?? [];
    eachChange(change, column.length, (slot, owner) => {
      column[slot] = owner;
    });
  }
  if (ownerOf.some((at) => at < 0 || at >= owners.length))
    throw new RangeError('the delta leaves a shard without an owner');
  const counts = new Array<number>(owners.length).fill(0);
  for (const at of ownerOf) counts[at] = (counts[at] ?? 0) + 1;
  return {
    ...map,
    version: delta.version,
    committedAt: delta.committedAt,
    owners: owners.map((owner, at) => ({ ...owner, shardCount: counts[at] ?? 0 })),
    ownerOf,
    epochs,
    standbys,
  };
}

function eachChange(
  { gaps, owners }: { readonly gaps: readonly number[]; readonly owners: readonly number[] },
  slots: number,
  change: (slot: number, owner: number) => void,
): void {
  let slot = -1;
  for (const [at, gap] of gaps.entries()) {
    slot += gap + 1;
    const owner = owners[at];
    if (owner === undefined || slot >= slots) throw new RangeError('the delta refers to a shard that does not exist');
    change(slot, owner);
  }
}
