/**
 * Encodes Raft log commands, each of which is a type byte followed by a body. Type numbers are append-only, because new
 * versions must read old logs.
 */
import { present } from '../../base/assert.ts';
import { ByteReader, ByteWriter, concatBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { FEATURES, LAST_FEATURE } from '../../model/cluster/features.ts';
import type { Boot, LogIndex, MemberId, NodeId } from '../../model/ids.ts';
import { isMemberId, isNodeId } from '../../model/ids.ts';
import { PAUSE_HOLDER_BYTES_MAX, PAUSE_REASON_BYTES_MAX } from '../../model/cluster/pause.ts';
import { PERMIT_HOLDER_BYTES_MAX } from '../../model/cluster/restart-permit.ts';
import type { Timing, TimingRecord } from '../../model/cluster/timing.ts';
import type { ShardHash } from '../../model/shards/shard-hash.ts';
import { readId } from '../decoded.ts';
import { writeKvBatch } from '../kv/batch.ts';
import {
  readTiming,
  readTimingRecord,
  SET_TIMING,
  SET_TIMING_SINCE,
  writeTiming,
  writeTimingRecord,
} from './timing-record.ts';

const CREATE = 1;
/** The body is defined in wire/sharding/map-entry.ts. */
const SHARD = 2;
const EXCLUDE = 3;
const INCLUDE = 4;
const ACQUIRE_PERMIT = 10;
const RELEASE_PERMIT = 11;
/** The body is defined in wire/kv/batch.ts. Types 17 to 31 are reserved for the key-value store. */
const KV = 16;
/** The same as `CREATE`, plus the timing settings that all nodes use. */
const CREATE_TIMED = 32;

/**
 * Commands with this type number or higher start with the version that introduced them, as text (`0.2.0`), so that an
 * older node can report which version to install. The version does not affect the command's meaning.
 */
const WITH_VERSION = 64;
const VERSION_BYTES_MAX = 32;
/** Enables a feature (model/cluster/features.ts). The version is the first one that supports the feature. */
const FEATURE = 64;
/** These commands also start with the version. */
const PAUSE = 65;
const RESUME = 66;
const PAUSE_SINCE = '0.2.0';
// Type 67 is defined in timing-record.ts.
/**
 * Creates a cluster whose shard hash is `murmur3`, and enables that feature. The version is followed by a whole
 * `CREATE` or `CREATE_TIMED` command.
 */
const CREATE_MURMUR3 = 68;
const CREATE_MURMUR3_SINCE = '0.6.0';
/**
 * Creates a cluster whose fencing tokens start at the floors for its creation time, and enables the feature
 * `token-floor`. The version is followed by one of the other commands that create a cluster.
 */
const CREATE_RAISED = 69;
/** This command requires the feature `token-floor`. */
const RAISE_EPOCHS = 70;
const TOKEN_FLOOR_SINCE = '0.11.0';
/**
 * Commands with this type number or higher are safe to skip. They do not change the replicated state, so a member that
 * cannot read one ignores it.
 */
const HARMLESS = 192;

/** Indicates that the data was written by a newer version. */
export class NewerVersionError extends DecodeError {
  /** The first version that can read the data, if known. */
  readonly since: string | undefined;

  constructor(message: string, since: string | undefined) {
    super(message);
    this.since = since;
  }
}

export type Command =
  | {
      readonly kind: 'create';
      readonly clusterName: string;
      readonly createdMs: number;
      readonly shardCount: number;
      readonly timing?: Timing;
      readonly shardHash?: ShardHash | undefined;
      readonly raisesTokens?: boolean | undefined;
    }
  /** Makes `floor` the lowest epoch that later shard maps can assign. */
  | { readonly kind: 'raiseEpochs'; readonly floor: LogIndex }
  | { readonly kind: 'shard'; readonly bytes: Uint8Array }
  | { readonly kind: 'kv'; readonly bytes: Uint8Array }
  /** Records that an operator has removed this member, so that it is not added again automatically. */
  | { readonly kind: 'exclude'; readonly member: MemberId }
  /** Records that an operator has allowed a removed member to be added again. */
  | { readonly kind: 'include'; readonly member: MemberId }
  /**
   * Acquires the restart permit. `boot` is the boot ID of the `node` process that will be restarted, or 0 if it is
   * unknown.
   */
  | {
      readonly kind: 'takePermit';
      readonly holder: string;
      readonly node: NodeId;
      readonly boot: Boot;
      readonly leaseMs: number;
    }
  /** Releases the permit that was acquired at log index `index`. */
  | { readonly kind: 'givePermit'; readonly index: LogIndex }
  /** Enables a feature, which allows the log to contain its entry types from this point on. */
  | { readonly kind: 'feature'; readonly number: number }
  /**
   * Pauses voluntary moves until `endsAt`. `timeMs` is the time at which the leader wrote the command. Both are in
   * milliseconds since the Unix epoch.
   */
  | {
      readonly kind: 'pause';
      readonly holder: string;
      readonly timeMs: number;
      readonly reason: string;
      readonly endsAt: number;
      readonly voters: number;
    }
  | { readonly kind: 'resume'; readonly holder: string; readonly timeMs: number }
  /** Changes the cluster's timing (docs/internals/ownership.md section 12). */
  | { readonly kind: 'timing'; readonly record: TimingRecord }
  /** A command from a newer version, which is skipped. `bytes` holds everything after the type byte. */
  | { readonly kind: 'harmless'; readonly type: number; readonly bytes: Uint8Array };

export function encodeCommand(command: Command): Uint8Array {
  switch (command.kind) {
    case 'create': {
      const { clusterName, createdMs, shardCount, timing } = command;
      const out = new ByteWriter(64);
      if (command.raisesTokens === true) out.u8(CREATE_RAISED).text(TOKEN_FLOOR_SINCE);
      if (command.shardHash === 'murmur3') out.u8(CREATE_MURMUR3).text(CREATE_MURMUR3_SINCE);
      out.u8(timing === undefined ? CREATE : CREATE_TIMED);
      out.text(clusterName).u64(createdMs).varint(shardCount);
      if (timing !== undefined) writeTiming(out, timing);
      return out.finish();
    }
    case 'raiseEpochs':
      return new ByteWriter(32).u8(RAISE_EPOCHS).text(TOKEN_FLOOR_SINCE).varint(command.floor).finish();
    case 'shard':
      return concatBytes([Uint8Array.of(SHARD), command.bytes]);
    case 'kv':
      return concatBytes([Uint8Array.of(KV), command.bytes]);
    case 'exclude':
      return new ByteWriter(64).u8(EXCLUDE).text(command.member).finish();
    case 'include':
      return new ByteWriter(64).u8(INCLUDE).text(command.member).finish();
    case 'takePermit':
      return new ByteWriter(128)
        .u8(ACQUIRE_PERMIT)
        .text(command.holder)
        .text(command.node)
        .varint(command.boot)
        .varint(command.leaseMs)
        .finish();
    case 'givePermit':
      return new ByteWriter(16).u8(RELEASE_PERMIT).varint(command.index).finish();
    case 'feature': {
      const out = new ByteWriter(16).u8(FEATURE);
      writeFeature(out, command.number);
      return out.finish();
    }
    case 'pause': {
      const { holder, timeMs, reason, endsAt, voters } = command;
      const out = new ByteWriter(256).u8(PAUSE).text(PAUSE_SINCE).text(holder).u64(timeMs);
      return out.text(reason).u64(endsAt).varint(voters).finish();
    }
    case 'resume':
      return new ByteWriter(128).u8(RESUME).text(PAUSE_SINCE).text(command.holder).u64(command.timeMs).finish();
    case 'timing': {
      const out = new ByteWriter(64).u8(SET_TIMING).text(SET_TIMING_SINCE);
      writeTimingRecord(out, command.record);
      return out.finish();
    }
    case 'harmless':
      return concatBytes([Uint8Array.of(command.type), command.bytes]);
  }
}

/** Encodes a `kv` command in a single pass, because these commands are very frequent. */
export function encodeKvCommand(timeMs: number, items: readonly Uint8Array[]): Uint8Array {
  let size = 32;
  for (const item of items) size += item.length + 4;
  const out = new ByteWriter(size).u8(KV);
  writeKvBatch(out, timeMs, items);
  return out.take();
}

export function isKvCommand(bytes: Uint8Array): boolean {
  return bytes[0] === KV;
}

/** Decodes a command. Throws {@link DecodeError} if it is malformed or unknown. */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes);
  const type = reader.u8();
  switch (type) {
    case CREATE:
    case CREATE_TIMED:
    case CREATE_MURMUR3:
      return readCreate(reader, type);
    case CREATE_RAISED:
      readVersion(reader);
      return { ...readCreate(reader, reader.u8()), raisesTokens: true };
    case RAISE_EPOCHS:
      readVersion(reader);
      return { kind: 'raiseEpochs', floor: reader.varint() as LogIndex };
    case SHARD:
      return { kind: 'shard', bytes: reader.raw(reader.left) };
    case KV:
      return { kind: 'kv', bytes: reader.raw(reader.left) };
    case EXCLUDE:
      return { kind: 'exclude', member: readId(reader, isMemberId) };
    case INCLUDE:
      return { kind: 'include', member: readId(reader, isMemberId) };
    case ACQUIRE_PERMIT:
      return {
        kind: 'takePermit',
        holder: reader.text(PERMIT_HOLDER_BYTES_MAX),
        node: readId(reader, isNodeId),
        boot: reader.varint() as Boot,
        leaseMs: reader.varint(),
      };
    case RELEASE_PERMIT:
      return { kind: 'givePermit', index: reader.varint() as LogIndex };
    case FEATURE:
      return { kind: 'feature', number: readFeature(reader) };
    case PAUSE:
      readVersion(reader);
      return {
        kind: 'pause',
        holder: reader.text(PAUSE_HOLDER_BYTES_MAX),
        timeMs: reader.u64(),
        reason: reader.text(PAUSE_REASON_BYTES_MAX),
        endsAt: reader.u64(),
        voters: reader.varint(),
      };
    case RESUME:
      readVersion(reader);
      return { kind: 'resume', holder: reader.text(PAUSE_HOLDER_BYTES_MAX), timeMs: reader.u64() };
    case SET_TIMING:
      readVersion(reader);
      return { kind: 'timing', record: readTimingRecord(reader) };
    default: {
      if (type >= HARMLESS) return { kind: 'harmless', type, bytes: reader.raw(reader.left) };
      const since = type >= WITH_VERSION ? readVersion(reader) : undefined;
      throw new NewerVersionError(`command type ${type} is unknown`, since);
    }
  }
}

function readCreate(reader: ByteReader, type: number): Extract<Command, { kind: 'create' }> {
  if (type !== CREATE_MURMUR3) return readCreationRecord(reader, type);
  readVersion(reader);
  return { ...readCreationRecord(reader, reader.u8()), shardHash: 'murmur3' };
}

function readCreationRecord(reader: ByteReader, type: number): Extract<Command, { kind: 'create' }> {
  if (type !== CREATE && type !== CREATE_TIMED) throw new DecodeError(`command type ${type} does not create a cluster`);
  const fields = { clusterName: reader.text(256), createdMs: reader.u64(), shardCount: reader.varint() };
  return { kind: 'create', ...fields, ...(type === CREATE_TIMED && { timing: readTiming(reader) }) };
}

/** Writes a feature along with the first version that supports it, so that older versions can report that version. */
export function writeFeature(out: ByteWriter, number: number): void {
  const { since } = present(FEATURES[number - 1], 'a feature number must be known before it can be encoded');
  out.text(since).varint(number);
}

/** Reads a feature. Throws {@link DecodeError} if it is malformed or this version does not support it. */
export function readFeature(reader: ByteReader): number {
  const since = readVersion(reader);
  const number = reader.varint();
  if (since === undefined || number === 0)
    throw new DecodeError('a command contains an invalid feature number or version');
  if (number > LAST_FEATURE) throw new NewerVersionError(`feature ${number} is unknown`, since);
  return number;
}

/** Reads a version string. Returns undefined if it is invalid. */
function readVersion(reader: ByteReader): string | undefined {
  try {
    return /^\d+\.\d+\.\d+$/.exec(reader.text(VERSION_BYTES_MAX))?.[0];
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
