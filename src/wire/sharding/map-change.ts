/**
 * Encodes the difference between two maps. Most log entries contain a delta instead of a full map, because few shards
 * move at a time. Owners that remain are identified by their position, and only shards whose owner or standby has
 * changed are listed. See docs/internals/ownership.md section 10.
 */
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { NO_STANDBY, type Owner } from '../../model/shards/shard-map.ts';
import { type MapColumns, OWNERS_MAX, readOwners, writeOwners } from './owner-table.ts';

/**
 * Returns whether `map` can be encoded as a delta from `before`, which requires both to have the same number of shards
 * and standbys.
 */
export function canEncodeAsDelta(map: MapColumns, before: MapColumns): boolean {
  return (
    map.shardCount === before.shardCount &&
    map.nextShardCount === before.nextShardCount &&
    (map.standbys?.length ?? 0) === (before.standbys?.length ?? 0)
  );
}

/** Writes `map` as a delta from `before`. The caller must first check that this is possible with `canEncodeAsDelta`. */
export function writeMapChange(writer: ByteWriter, map: MapColumns, before: MapColumns): void {
  const { removed, added, numbers } = compareOwners(before.owners, map.owners);
  writer.varint(removed.length);
  let last = -1;
  for (const at of removed) {
    writer.varint(at - last);
    last = at;
  }
  writeOwners(writer, added);
  writeColumnChange(writer, map.ownerOf, { before: before.ownerOf, numbers });
  for (const [rank, column] of (map.standbys ?? []).entries()) {
    writeColumnChange(writer, column, { before: before.standbys?.[rank] as Uint16Array, numbers });
  }
}

/** Reads a delta and returns the resulting map. Throws {@link DecodeError} if the data is invalid. */
export function readMapChange(reader: ByteReader, before: MapColumns): MapColumns {
  const removed = readRemoved(reader, before.owners.length);
  const added = readOwners(reader);
  const owners = mergeOwners(
    before.owners.filter((_, i) => !removed.has(i)),
    added,
  );
  if (owners.length === 0 || owners.length > OWNERS_MAX)
    throw new DecodeError(`shard map owner count ${owners.length} is out of bounds`);
  const { numbers } = compareOwners(before.owners, owners);
  const ownerOf = readColumnChange(reader, { before: before.ownerOf, numbers, bound: owners.length });
  const standbys = (before.standbys ?? []).map((column) =>
    readColumnChange(reader, { before: column, numbers, bound: owners.length, isStandby: true }),
  );
  if (ownerOf.includes(NO_STANDBY)) throw new DecodeError('a shard map change leaves a shard without an owner');
  const { shardCount, nextShardCount } = before;
  return {
    shardCount,
    ...(nextShardCount !== undefined && { nextShardCount }),
    owners,
    ownerOf,
    ...(standbys.length > 0 && { standbys }),
  };
}

interface OwnerChange {
  /** The indexes of the removed owners in the old table, in ascending order. */
  readonly removed: readonly number[];
  readonly added: readonly Owner[];
  /** The index of each old owner in the new table, or `NO_STANDBY` if it was removed. It also maps `NO_STANDBY`. */
  readonly numbers: Uint16Array;
}

function compareOwners(before: readonly Owner[], after: readonly Owner[]): OwnerChange {
  const removed: number[] = [];
  const numbers = new Uint16Array(NO_STANDBY + 1).fill(NO_STANDBY);
  const isOld = new Uint8Array(after.length);
  let at = 0;
  for (let i = 0; i < before.length; i++) {
    const owner = before[i] as Owner;
    while (at < after.length && (after[at] as Owner).node < owner.node) at += 1;
    const other = after[at];
    const isSame = other?.node === owner.node && other.boot === owner.boot && other.workerId === owner.workerId;
    if (isSame) {
      numbers[i] = at;
      isOld[at] = 1;
    } else removed.push(i);
  }
  return { removed, added: after.filter((_, i) => isOld[i] === 0), numbers };
}

function mergeOwners(kept: readonly Owner[], added: readonly Owner[]): Owner[] {
  const owners = [...kept, ...added].sort((a, b) => (a.node < b.node ? -1 : 1));
  for (let i = 1; i < owners.length; i++) {
    if ((owners[i - 1] as Owner).node === (owners[i] as Owner).node)
      throw new DecodeError('a shard map change lists a node twice');
  }
  return owners;
}

function readRemoved(reader: ByteReader, ownerCount: number): ReadonlySet<number> {
  const count = reader.varint();
  if (count > ownerCount) throw new DecodeError('a shard map change removes more owners than the map has');
  const removed = new Set<number>();
  let at = -1;
  for (let i = 0; i < count; i++) {
    const step = reader.varint();
    at += step;
    if (step === 0 || at >= ownerCount)
      throw new DecodeError('a shard map change removes an owner that does not exist');
    removed.add(at);
  }
  return removed;
}

interface ColumnBefore {
  readonly before: Uint16Array;
  readonly numbers: Uint16Array;
}

/**
 * Writes runs of adjacent shards with the same new value. Each run consists of the preceding gap, its length, and the
 * value plus one (0 for none).
 */
function writeColumnChange(writer: ByteWriter, column: Uint16Array, { before, numbers }: ColumnBefore): void {
  const runs = new Uint16Array(3 * column.length);
  let size = 0;
  let next = 0;
  for (let i = 0; i < column.length; i++) {
    const value = column[i] as number;
    if (numbers[before[i] as number] === value) continue;
    let end = i + 1;
    while (end < column.length && column[end] === value && numbers[before[end] as number] !== value) end += 1;
    runs[size++] = i - next;
    runs[size++] = end - i;
    runs[size++] = value === NO_STANDBY ? 0 : value + 1;
    next = end;
    i = end - 1;
  }
  writer.varint(size / 3);
  for (let i = 0; i < size; i++) writer.varint(runs[i] as number);
}

function readColumnChange(
  reader: ByteReader,
  given: ColumnBefore & { readonly bound: number; readonly isStandby?: boolean },
): Uint16Array {
  const { before, numbers, bound } = given;
  const column = new Uint16Array(before.length);
  for (let i = 0; i < before.length; i++) column[i] = numbers[before[i] as number] as number;
  const runs = reader.varint();
  if (runs > before.length) throw new DecodeError('a shard map change has more run-length entries than shards');
  let at = 0;
  for (let i = 0; i < runs; i++) {
    at += reader.varint();
    const count = reader.varint();
    const value = reader.varint();
    if (count === 0 || count > before.length - at)
      throw new DecodeError('a run-length entry is empty or extends past the last shard');
    if (value > bound || (value === 0 && given.isStandby !== true))
      throw new DecodeError('a shard refers to an owner that is not in the table');
    column.fill(value === 0 ? NO_STANDBY : value - 1, at, at + count);
    at += count;
  }
  return column;
}
