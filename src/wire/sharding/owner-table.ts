/**
 * Encodes the parts shared by shard map log entries and snapshot images: the table of owners, and the columns that hold
 * one small number per shard.
 */
import { assert } from '../../base/assert.ts';
import type { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { isNodeId } from '../../model/ids.ts';
import type { Boot } from '../../model/ids.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import { NO_STANDBY, type Owner, type ShardMap, slotCount } from '../../model/shards/shard-map.ts';
import { REPLICAS_MAX } from '../../model/shards/shard-settings.ts';
import { readId } from '../decoded.ts';

/** As in clusterfunk, worker IDs are below 2^14, and 0 and 1 are never assigned. */
export const WORKER_ID_MIN = 2;
export const WORKER_ID_MAX = 16_383;
/** The maximum number of owners, which is limited because each one needs its own worker ID. */
export const OWNERS_MAX: number = WORKER_ID_MAX - WORKER_ID_MIN + 1;

/** The content of a map without its versions. */
export type MapColumns = Pick<
  ShardMap,
  'shardCount' | 'nextShardCount' | 'owners' | 'ownerOf' | 'standbys' | 'taskTable'
>;

/** The column encodings. These numbers are append-only. */
const BYTE_EACH = 1;
const TWO_BYTES_EACH = 2;
const RUNS = 3;

/** Writes the owners, which must be sorted by node ID with each node listed once. */
export function writeOwners(writer: ByteWriter, owners: readonly Owner[]): void {
  assert(owners.length <= OWNERS_MAX, 'a map must not have more owners than there are worker ids');
  writer.varint(owners.length);
  for (const owner of owners) writer.text(owner.node).varint(owner.boot).varint(owner.workerId);
}

export function readOwners(reader: ByteReader): Owner[] {
  const count = reader.varint();
  if (count > OWNERS_MAX) throw new DecodeError(`a shard map has ${count} owners, but the limit is ${OWNERS_MAX}`);
  const owners: Owner[] = [];
  for (let i = 0; i < count; i++) {
    const node = readId(reader, isNodeId);
    const before = owners[i - 1];
    if (before !== undefined && before.node >= node) throw new DecodeError('shard map owners must be sorted');
    const boot = reader.varint() as Boot;
    const workerId = reader.varint();
    if (workerId < WORKER_ID_MIN || workerId > WORKER_ID_MAX) throw new DecodeError('a worker id is out of bounds');
    owners.push({ node, boot, workerId });
  }
  return owners;
}

export function readShardCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count === 0 || count > SHARD_COUNT_MAX) throw new DecodeError(`shard count ${count} is out of bounds`);
  return count;
}

/** Writes the full content of a map. */
export function writeMap(writer: ByteWriter, map: MapColumns): void {
  const { owners, ownerOf, standbys = [] } = map;
  writer.varint(map.shardCount).varint(map.nextShardCount ?? 0);
  writeOwners(writer, owners);
  writeColumn(writer, ownerOf, owners.length);
  writer.u8(standbys.length);
  for (const column of standbys) writeColumn(writer, toWireStandbys(column), owners.length + 1);
}

/** Reads the full content of a map. Throws {@link DecodeError} if it is invalid. */
export function readMap(reader: ByteReader): MapColumns {
  const shardCount = readShardCount(reader);
  const nextShardCount = reader.varint();
  const slots = slotCount({ shardCount, nextShardCount });
  if (slots > SHARD_COUNT_MAX || nextShardCount === shardCount)
    throw new DecodeError(`invalid resize from ${shardCount} to ${nextShardCount} shards`);
  const owners = readOwners(reader);
  const ownerOf = readColumn(reader, slots, owners.length);
  const replicas = reader.u8();
  if (replicas > REPLICAS_MAX) throw new DecodeError(`standby count ${replicas} is out of bounds`);
  const standbys: Uint16Array[] = [];
  for (let rank = 0; rank < replicas; rank++)
    standbys.push(fromWireStandbys(readColumn(reader, slots, owners.length + 1)));
  return {
    shardCount,
    ...(nextShardCount > 0 && { nextShardCount }),
    owners,
    ownerOf,
    ...(replicas > 0 && { standbys }),
  };
}

/** Adds 1 to each owner index, so that 0 can represent no standby. */
function toWireStandbys(column: Uint16Array): Uint16Array {
  return shifted(column, 1);
}

function fromWireStandbys(column: Uint16Array): Uint16Array {
  return shifted(column, -1);
}

/** Adds `by` to each value. The 16-bit values wrap around between `NO_STANDBY` and 0. */
function shifted(column: Uint16Array, by: number): Uint16Array {
  const result = new Uint16Array(column.length);
  for (let i = 0; i < column.length; i++) result[i] = ((column[i] as number) + by) & NO_STANDBY;
  return result;
}

/**
 * Writes a column whose values are all below `bound`. It chooses the shortest encoding, which is run-length, one byte
 * per value, or two bytes per value.
 */
export function writeColumn(writer: ByteWriter, column: Uint16Array, bound: number): void {
  const flatSize = column.length * (bound <= 256 ? 1 : 2);
  const runs = countRuns(column);
  // A run takes two or three bytes and is slower to decode, so run-length encoding is used only if it roughly halves
  // the size.
  if (runs * 4 < flatSize) {
    const start = writer.size;
    writer.u8(RUNS).varint(runs);
    writeRuns(writer, column);
    assert(writer.size - start <= runs * 7 + 6, 'a run-length entry must not exceed seven bytes');
    return;
  }
  if (bound <= 256) {
    writer.u8(BYTE_EACH).raw(new Uint8Array(column));
    return;
  }
  const bytes = new Uint8Array(column.length * 2);
  for (let i = 0; i < column.length; i++) {
    const value = column[i] as number;
    bytes[2 * i] = value >>> 8;
    bytes[2 * i + 1] = value;
  }
  writer.u8(TWO_BYTES_EACH).raw(bytes);
}

export function readColumn(reader: ByteReader, length: number, bound: number): Uint16Array {
  const form = reader.u8();
  switch (form) {
    case BYTE_EACH:
      return checkBounds(new Uint16Array(reader.raw(length)), bound);
    case TWO_BYTES_EACH: {
      const bytes = reader.raw(length * 2);
      const column = new Uint16Array(length);
      for (let i = 0; i < length; i++) column[i] = ((bytes[2 * i] as number) << 8) | (bytes[2 * i + 1] as number);
      return checkBounds(column, bound);
    }
    case RUNS:
      return readRuns(reader, length, bound);
    default:
      throw new DecodeError(`unknown shard map column encoding ${form}`);
  }
}

function countRuns(column: Uint16Array): number {
  let runs = 0;
  let before = -1;
  for (let i = 0; i < column.length; i++) {
    const value = column[i] as number;
    if (value !== before) runs += 1;
    before = value;
  }
  return runs;
}

function writeRuns(writer: ByteWriter, column: Uint16Array): void {
  let start = 0;
  for (let i = 1; i <= column.length; i++) {
    if (i < column.length && column[i] === column[start]) continue;
    writer.varint(column[start] as number).varint(i - start);
    start = i;
  }
}

function readRuns(reader: ByteReader, length: number, bound: number): Uint16Array {
  const runs = reader.varint();
  if (runs > length) throw new DecodeError('a shard map column has more run-length entries than shards');
  const column = new Uint16Array(length);
  let at = 0;
  for (let i = 0; i < runs; i++) {
    const value = reader.varint();
    const count = reader.varint();
    if (value >= bound) throw new DecodeError('a shard refers to an owner that is not in the table');
    if (count === 0 || count > length - at)
      throw new DecodeError('a run-length entry is empty or extends past the last shard');
    column.fill(value, at, at + count);
    at += count;
  }
  if (at !== length) throw new DecodeError("a shard map column's run-length entries do not cover all shards");
  return column;
}

function checkBounds(column: Uint16Array, bound: number): Uint16Array {
  let highest = -1;
  for (let i = 0; i < column.length; i++) {
    const value = column[i] as number;
    if (value > highest) highest = value;
  }
  if (highest >= bound) throw new DecodeError('a shard refers to an owner that is not in the table');
  return column;
}
