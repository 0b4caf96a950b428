/**
 * Encodes the replicated shard map for a snapshot. The image contains the active map, the pending map, and the last
 * assigned worker ID. Format 2 adds the settings, the latest time in the log, and the quarantined worker IDs. Format
 * 3 has the same fields, and means that shards are placed by load. A map's task table follows it if a flag says so.
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import { type ShardMap, slotCount } from '../../model/shards/shard-map.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../model/shards/shard-settings.ts';
import { tryDecode } from '../decoded.ts';
import {
  type MapColumns,
  OWNERS_MAX,
  readColumn,
  readMap,
  readOwners,
  readShardCount,
  WORKER_ID_MAX,
  WORKER_ID_MIN,
  writeColumn,
  writeMap,
  writeOwners,
} from './owner-table.ts';
import { readSettings, writeSettings } from './settings.ts';
import { readTaskTable, writeTaskTable } from './task-table.ts';

/** A map that has been proposed but not yet committed. */
export interface PendingMap extends MapColumns {
  /** The log index of its `ShardPropose` entry. */
  readonly version: LogIndex;
  /** The term in which it was proposed. */
  readonly term: Term;
}

export interface MapImage {
  readonly active: ShardMap | undefined;
  readonly pending: PendingMap | undefined;
  readonly lastWorkerId: number;
  readonly settings: ShardSettings;
  /** The latest wall-clock time in any log entry, in Unix milliseconds, or 0 if there is none yet. */
  readonly logTimeMs: number;
  /** For each quarantined worker ID, the log time at which its process was removed from the map. */
  readonly quarantined: ReadonlyMap<number, number>;
}

const FORMAT_PLAIN = 1;
const FORMAT = 2;
const FORMAT_BY_LOAD = 3;
const HAS_ACTIVE = 1;
const HAS_PENDING = 2;
/** These flags require the feature `task-table`. */
const HAS_ACTIVE_TASKS = 4;
const HAS_PENDING_TASKS = 8;

export function encodeMapImage(image: MapImage): Uint8Array {
  const { active, pending } = image;
  const format = image.settings.balance === 'load' ? FORMAT_BY_LOAD : isPlain(image) ? FORMAT_PLAIN : FORMAT;
  const writer = new ByteWriter(1024).u8(format).varint(image.lastWorkerId);
  const tasks = (active?.taskTable ? HAS_ACTIVE_TASKS : 0) | (pending?.taskTable ? HAS_PENDING_TASKS : 0);
  writer.u8((active === undefined ? 0 : HAS_ACTIVE) | (pending === undefined ? 0 : HAS_PENDING) | tasks);
  const write = format === FORMAT_PLAIN ? writePlainMap : writeMap;
  if (active !== undefined) {
    writer.varint(active.version).varint(active.committedAt);
    write(writer, active);
    if (active.taskTable !== undefined) writeTaskTable(writer, active.taskTable);
    writeEpochs(writer, active.epochs);
  }
  if (pending !== undefined) {
    writer.varint(pending.version).varint(pending.term);
    write(writer, pending);
    if (pending.taskTable !== undefined) writeTaskTable(writer, pending.taskTable);
  }
  if (format !== FORMAT_PLAIN) {
    writer.varint(image.settings.version);
    writeSettings(writer, image.settings);
    writer.varint(image.logTimeMs).varint(image.quarantined.size);
    for (const [workerId, since] of [...image.quarantined].sort((a, b) => a[0] - b[0])) {
      writer.varint(workerId).varint(since);
    }
  }
  return writer.finish();
}

/** Encodes only the active map, in the compact form that clients of the management service can request. */
export function encodeMap(map: ShardMap): Uint8Array {
  const writer = new ByteWriter(1024).u8(FORMAT).varint(map.version).varint(map.committedAt);
  writeMap(writer, map);
  writeEpochs(writer, map.epochs);
  return writer.finish();
}

/** Returns the map, or a `DecodeError` if it is invalid. */
export function decodeMap(bytes: Uint8Array): ShardMap | DecodeError {
  return tryDecode(() => {
    const reader = new ByteReader(bytes);
    const format = reader.u8();
    if (format !== FORMAT) throw new DecodeError(`shard map format ${format} is unknown`);
    const map = readActive(reader, readMap);
    reader.end();
    return map;
  });
}

/** Returns the image, or a `DecodeError` if it is invalid. */
export function decodeMapImage(bytes: Uint8Array): MapImage | DecodeError {
  return tryDecode(() => readImage(new ByteReader(bytes)));
}

/**
 * Returns whether the image can be written in format 1, which does not include settings and is readable by older
 * versions.
 */
function isPlain({ active, pending, settings, logTimeMs, quarantined }: MapImage): boolean {
  const isSimple = (map: MapColumns | undefined): boolean =>
    map === undefined || (map.nextShardCount === undefined && map.standbys === undefined);
  return settings.version === 0 && logTimeMs === 0 && quarantined.size === 0 && isSimple(active) && isSimple(pending);
}

function readImage(reader: ByteReader): MapImage {
  const format = reader.u8();
  if (format < FORMAT_PLAIN || format > FORMAT_BY_LOAD)
    throw new DecodeError(`shard map image format ${format} is unknown`);
  const lastWorkerId = readWorkerId(reader);
  const flags = reader.u8();
  const read = (tasksFlag: number): MapColumns => {
    const map = format === FORMAT_PLAIN ? readPlainMap(reader) : readMap(reader);
    return (flags & tasksFlag) === 0 ? map : { ...map, taskTable: readTaskTable(reader) };
  };
  const active = (flags & HAS_ACTIVE) === 0 ? undefined : readActive(reader, () => read(HAS_ACTIVE_TASKS));
  const pending = (flags & HAS_PENDING) === 0 ? undefined : readPending(reader, () => read(HAS_PENDING_TASKS));
  const rest =
    format !== FORMAT_PLAIN
      ? {
          settings: readSettings(reader, reader.varint() as LogIndex, format === FORMAT_BY_LOAD),
          logTimeMs: reader.varint(),
          quarantined: readQuarantined(reader),
        }
      : { settings: DEFAULT_SHARD_SETTINGS, logTimeMs: 0, quarantined: new Map<number, number>() };
  reader.end();
  return { active, pending, lastWorkerId, ...rest };
}

function writePlainMap(writer: ByteWriter, { shardCount, owners, ownerOf }: MapColumns): void {
  writer.varint(shardCount);
  writeOwners(writer, owners);
  writeColumn(writer, ownerOf, owners.length);
}

function readPlainMap(reader: ByteReader): MapColumns {
  const shardCount = readShardCount(reader);
  const owners = readOwners(reader);
  return { shardCount, owners, ownerOf: readColumn(reader, shardCount, owners.length) };
}

function readActive(reader: ByteReader, read: (reader: ByteReader) => MapColumns): ShardMap {
  const version = reader.varint() as LogIndex;
  const committedAt = reader.varint() as LogIndex;
  const map = read(reader);
  return { version, committedAt, ...map, epochs: readEpochs(reader, slotCount(map)) };
}

function readPending(reader: ByteReader, read: (reader: ByteReader) => MapColumns): PendingMap {
  const version = reader.varint() as LogIndex;
  const term = reader.varint() as Term;
  return { version, term, ...read(reader) };
}

function readQuarantined(reader: ByteReader): Map<number, number> {
  const count = reader.varint();
  if (count > OWNERS_MAX) throw new DecodeError('too many quarantined worker ids');
  const quarantined = new Map<number, number>();
  let last = 0;
  for (let i = 0; i < count; i++) {
    const workerId = readWorkerId(reader);
    if (workerId <= last) throw new DecodeError('quarantined worker ids must be sorted');
    last = workerId;
    quarantined.set(workerId, reader.varint());
  }
  return quarantined;
}

function readWorkerId(reader: ByteReader): number {
  const workerId = reader.varint();
  if (workerId < WORKER_ID_MIN || workerId > WORKER_ID_MAX) throw new DecodeError('a worker id is out of bounds');
  return workerId;
}

function writeEpochs(writer: ByteWriter, epochs: Float64Array): void {
  const table: number[] = [];
  const indexByEpoch = new Map<number, number>();
  const column = new Uint16Array(epochs.length);
  for (let shard = 0; shard < epochs.length; shard++) {
    const epoch = epochs[shard] as number;
    let epochIndex = indexByEpoch.get(epoch);
    if (epochIndex === undefined) {
      epochIndex = table.length;
      indexByEpoch.set(epoch, epochIndex);
      table.push(epoch);
    }
    column[shard] = epochIndex;
  }
  writer.varint(table.length);
  for (const epoch of table) writer.varint(epoch);
  writeColumn(writer, column, table.length);
}

function readEpochs(reader: ByteReader, slots: number): Float64Array {
  const tableSize = reader.varint();
  if (tableSize > SHARD_COUNT_MAX) throw new DecodeError('a shard map has too many epochs');
  const table: number[] = [];
  for (let i = 0; i < tableSize; i++) table.push(reader.varint());
  const column = readColumn(reader, slots, tableSize);
  const epochs = new Float64Array(slots);
  for (let shard = 0; shard < slots; shard++) epochs[shard] = table[column[shard] as number] as number;
  return epochs;
}
