/**
 * Defines and encodes the shard map's log entries. See docs/internals/ownership.md sections 2 and 10. Type numbers are
 * append-only, because new versions must read old logs. The encoded entry is the body of a `shard` command
 * (wire/command/command.ts).
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { Owner } from '../../model/shards/shard-map.ts';
import type { ShardSettings } from '../../model/shards/shard-settings.ts';
import type { TaskTable } from '../../model/workloads/task-table.ts';
import { tryDecode } from '../decoded.ts';
import { canEncodeAsDelta, readMapChange, writeMapChange } from './map-change.ts';
import {
  type MapColumns,
  readColumn,
  readMap,
  readOwners,
  readShardCount,
  writeColumn,
  writeMap,
  writeOwners,
} from './owner-table.ts';
import { readSettings, writeSettings } from './settings.ts';
import { readTaskTable, writeTaskTable } from './task-table.ts';

export interface ShardPropose {
  readonly kind: 'shardPropose';
  /**
   * The term of the leader that wrote the proposal. The state machine drops the proposal if the entry's term differs.
   */
  readonly term: Term;
  /**
   * The leader's wall-clock time in Unix milliseconds, which is used to time worker ID quarantines. It is absent in
   * entries from old versions.
   */
  readonly atMs?: number;
  readonly shardCount: number;
  /** The new number of shards during a resize. In the lists below, the new shards follow the existing ones. */
  readonly nextShardCount?: number;
  /** The owners, sorted by node ID, with each node listed once. */
  readonly owners: readonly Owner[];
  /** The index into `owners` for each shard. */
  readonly ownerOf: Uint16Array;
  /** The index into `owners`, or `NO_STANDBY`, for each rank and shard. It is absent if no standbys are configured. */
  readonly standbys?: readonly Uint16Array[];
  readonly taskTable?: TaskTable;
}

/** Commits a proposal. It has no effect unless `version` is the pending version. */
export interface ShardCommit {
  readonly kind: 'shardCommit';
  readonly term: Term;
  readonly version: LogIndex;
  /** Whether every shard gets a new epoch, even if it keeps its owner (O-40). */
  readonly renewsEpochs?: boolean;
}

/** Replaces the settings. It has no effect unless `expects` is the version of the current settings. */
export interface ShardConfigure {
  readonly kind: 'shardConfigure';
  readonly term: Term;
  readonly expects: LogIndex;
  /** The new settings. Their version is the entry's log index. */
  readonly settings: ShardSettings;
}

/**
 * A delta that is based on a map other than the active one. It has no effect, because the leader that wrote it had a
 * different log.
 */
export interface ShardStale {
  readonly kind: 'shardStale';
  readonly term: Term;
}

export type WrittenShardCommand = ShardPropose | ShardCommit | ShardConfigure;

export type ShardCommand = WrittenShardCommand | ShardStale;

/** The active map, which serves as the base for entries that are encoded as deltas. */
export type BaseMap = MapColumns & { readonly version: LogIndex };

/** These type numbers are append-only. */
const PROPOSE_UNTIMED = 1;
const COMMIT = 2;
const PROPOSE = 3;
const PROPOSE_CHANGE = 4;
const CONFIGURE = 5;
/** Settings that select placement by load. This type requires the feature `load`. */
const CONFIGURE_BY_LOAD = 6;
/** A commit that renews all epochs. This type requires the feature `resize`. */
const COMMIT_RENEWING = 7;
/** A task table, followed by a proposal of another type. This type requires the feature `task-table`. */
const WITH_TASKS = 8;

const FEW_OWNERS = 5;

/**
 * Encodes a shard command. `base` is the map that will be active when the entry is applied. If it is given, a proposal
 * may be encoded as a delta from it.
 */
export function encodeShardCommand(command: WrittenShardCommand, base?: BaseMap): Uint8Array {
  switch (command.kind) {
    case 'shardCommit':
      return new ByteWriter(16)
        .u8(command.renewsEpochs === true ? COMMIT_RENEWING : COMMIT)
        .varint(command.term)
        .varint(command.version)
        .finish();
    case 'shardConfigure': {
      const kind = command.settings.balance === 'load' ? CONFIGURE_BY_LOAD : CONFIGURE;
      const writer = new ByteWriter(256).u8(kind).varint(command.term).varint(command.expects);
      writeSettings(writer, command.settings);
      return writer.finish();
    }
    case 'shardPropose': {
      const proposal = encodePropose(command, base);
      if (command.taskTable === undefined) return proposal;
      const writer = new ByteWriter(256 + proposal.length).u8(WITH_TASKS);
      return writeTaskTable(writer, command.taskTable).raw(proposal).finish();
    }
  }
}

function encodePropose(command: ShardPropose, base: BaseMap | undefined): Uint8Array {
  const { term, atMs, owners, ownerOf } = command;
  if (atMs === undefined) {
    const writer = new ByteWriter(64 + owners.length * 32 + command.shardCount);
    writer.u8(PROPOSE_UNTIMED).varint(term).varint(command.shardCount);
    writeOwners(writer, owners);
    writeColumn(writer, ownerOf, owners.length);
    return writer.finish();
  }
  const whole = (): Uint8Array => {
    const writer = new ByteWriter(64 + owners.length * 32 + ownerOf.length * (1 + (command.standbys?.length ?? 0)));
    writer.u8(PROPOSE).varint(term).varint(atMs);
    writeMap(writer, command);
    return writer.finish();
  };
  if (base === undefined || !canEncodeAsDelta(command, base)) return whole();
  // A scattered move takes three bytes, so if one of a few owners is gone, a delta saves little and delays the
  // failover.
  if (owners.length < base.owners.length && base.owners.length <= FEW_OWNERS) return whole();
  const writer = new ByteWriter(1_024).u8(PROPOSE_CHANGE).varint(term).varint(atMs).varint(base.version);
  writeMapChange(writer, command, base);
  const change = writer.finish();
  // Skip encoding the full map if the delta is clearly smaller. Without run-length encoding, a full map takes at least
  // one byte per shard.
  if (change.length * 2 < ownerOf.length) return change;
  const full = whole();
  return change.length < full.length ? change : full;
}

/** Returns the fully validated command, or a `DecodeError` if it is invalid. `base` is the active map. */
export function decodeShardCommand(bytes: Uint8Array, base?: BaseMap): ShardCommand | DecodeError {
  return tryDecode(() => readShardCommand(new ByteReader(bytes), base));
}

function readShardCommand(reader: ByteReader, base: BaseMap | undefined): ShardCommand {
  const first = reader.u8();
  const taskTable = first === WITH_TASKS ? readTaskTable(reader) : undefined;
  const kind = taskTable === undefined ? first : reader.u8();
  const term = reader.varint() as Term;
  if (term === 0) throw new DecodeError('a shard command has no term');
  const command = readBody(kind, { reader, term, base });
  if (command.kind !== 'shardStale') reader.end();
  return command.kind === 'shardPropose' && taskTable !== undefined ? { ...command, taskTable } : command;
}

function readBody(
  kind: number,
  { reader, term, base }: { readonly reader: ByteReader; readonly term: Term; readonly base: BaseMap | undefined },
): ShardCommand {
  switch (kind) {
    case PROPOSE_UNTIMED: {
      const shardCount = readShardCount(reader);
      const owners = readOwners(reader);
      const ownerOf = readColumn(reader, shardCount, owners.length);
      return { kind: 'shardPropose', term, shardCount, owners, ownerOf };
    }
    case PROPOSE: {
      const atMs = reader.varint();
      return { kind: 'shardPropose', term, atMs, ...readMap(reader) };
    }
    case PROPOSE_CHANGE: {
      const atMs = reader.varint();
      const of = reader.varint();
      if (base?.version !== of) return { kind: 'shardStale', term };
      return { kind: 'shardPropose', term, atMs, ...readMapChange(reader, base) };
    }
    case COMMIT:
    case COMMIT_RENEWING: {
      const version = reader.varint() as LogIndex;
      if (version === 0) throw new DecodeError('a shard commit has no version');
      return { kind: 'shardCommit', term, version, ...(kind === COMMIT_RENEWING && { renewsEpochs: true }) };
    }
    case CONFIGURE:
    case CONFIGURE_BY_LOAD: {
      const expects = reader.varint() as LogIndex;
      const settings = readSettings(reader, 0 as LogIndex, kind === CONFIGURE_BY_LOAD);
      return { kind: 'shardConfigure', term, expects, settings };
    }
    default:
      throw new DecodeError(`shard command kind ${kind} is unknown`);
  }
}
