/** The commands of the Raft log: one type byte, then the body. Numbers are only ever added: new versions read old logs. */
import { present } from '../../base/assert.ts';
import { ByteReader, ByteWriter, concatBytes } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { FEATURES, LAST_FEATURE } from '../../model/features.ts';
import type { Boot, LogIndex, MemberId, NodeId } from '../../model/ids.ts';
import { isMemberId, isNodeId } from '../../model/ids.ts';
import { PAUSE_HOLDER_BYTES_MAX, PAUSE_REASON_BYTES_MAX } from '../../model/pause.ts';
import { PERMIT_HOLDER_BYTES_MAX } from '../../model/restart-permit.ts';
import type { Timing } from '../../model/timing.ts';
import { readId } from '../decoded.ts';
import { writeKvBatch } from '../kv/batch.ts';

const CREATE = 1;
/** Body: wire/sharding/map-entry.ts. */
const SHARD = 2;
const EXCLUDE = 3;
const INCLUDE = 4;
const TAKE_PERMIT = 10;
const GIVE_PERMIT = 11;
/** Body: wire/kv/batch.ts. 17 to 31 are kept for the key-value store. */
const KV = 16;
/** Like `CREATE`, with the timing that all nodes use. */
const CREATE_TIMED = 32;

/**
 * A command from this number on begins with the version that introduced it, as text (`0.2.0`), so that an older node can say which version to
 * install. The version is not part of the command's meaning.
 */
const WITH_VERSION = 64;
const VERSION_BYTES_MAX = 32;
/** Turns a feature on (model/features.ts). The version is the first that reads the feature. */
const FEATURE = 64;
/** These begin with the version, too. */
const PAUSE = 65;
const RESUME = 66;
const PAUSE_SINCE = '0.2.0';
/**
 * A command from this number on is harmless: it changes nothing in the state that all replicas share, so a member that cannot read it skips it.
 * Members of version 0.1.0 stop at it: it may only be written once a feature is on.
 */
const HARMLESS = 192;

/** A newer version wrote it. */
export class NewerVersionError extends DecodeError {
  /** The first version that reads it, where that is known. */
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
    }
  | { readonly kind: 'shard'; readonly bytes: Uint8Array }
  | { readonly kind: 'kv'; readonly bytes: Uint8Array }
  /** An operator removed this member: it is not added again automatically. */
  | { readonly kind: 'exclude'; readonly member: MemberId }
  /** An operator allows the removed member to be added again. */
  | { readonly kind: 'include'; readonly member: MemberId }
  /** `boot`: the process of `node` that is to be restarted; 0 when none is known. */
  | {
      readonly kind: 'takePermit';
      readonly holder: string;
      readonly node: NodeId;
      readonly boot: Boot;
      readonly leaseMs: number;
    }
  /** The permit that was taken at `index` ends. */
  | { readonly kind: 'givePermit'; readonly index: LogIndex }
  /** From here on the log may hold entries of this feature. */
  | { readonly kind: 'feature'; readonly number: number }
  /** Voluntary moves are paused until `endsAt`. `timeMs`: when the leader wrote it; both in milliseconds since 1970. */
  | {
      readonly kind: 'pause';
      readonly holder: string;
      readonly timeMs: number;
      readonly reason: string;
      readonly endsAt: number;
      readonly voters: number;
    }
  | { readonly kind: 'resume'; readonly holder: string; readonly timeMs: number }
  /** Of a newer version, and to be skipped. `bytes`: what follows the type. */
  | { readonly kind: 'harmless'; readonly type: number; readonly bytes: Uint8Array };

export function encodeCommand(command: Command): Uint8Array {
  switch (command.kind) {
    case 'create': {
      const { clusterName, createdMs, shardCount, timing } = command;
      const out = new ByteWriter(64).u8(timing === undefined ? CREATE : CREATE_TIMED);
      out.text(clusterName).u64(createdMs).varint(shardCount);
      if (timing !== undefined) writeTiming(out, timing);
      return out.finish();
    }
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
        .u8(TAKE_PERMIT)
        .text(command.holder)
        .text(command.node)
        .varint(command.boot)
        .varint(command.leaseMs)
        .finish();
    case 'givePermit':
      return new ByteWriter(16).u8(GIVE_PERMIT).varint(command.index).finish();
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
    case 'harmless':
      return concatBytes([Uint8Array.of(command.type), command.bytes]);
  }
}

/** A `kv` command in one go: these are many. */
export function encodeKvCommand(timeMs: number, items: readonly Uint8Array[]): Uint8Array {
  let size = 32;
  for (const item of items) size += item.length + 4;
  const out = new ByteWriter(size).u8(KV);
  writeKvBatch(out, timeMs, items);
  return out.take();
}

/** Throws {@link DecodeError}. */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes);
  const type = reader.u8();
  switch (type) {
    case CREATE:
      return { kind: 'create', clusterName: reader.text(256), createdMs: reader.u64(), shardCount: reader.varint() };
    case CREATE_TIMED:
      return {
        kind: 'create',
        clusterName: reader.text(256),
        createdMs: reader.u64(),
        shardCount: reader.varint(),
        timing: readTiming(reader),
      };
    case SHARD:
      return { kind: 'shard', bytes: reader.raw(reader.left) };
    case KV:
      return { kind: 'kv', bytes: reader.raw(reader.left) };
    case EXCLUDE:
      return { kind: 'exclude', member: readId(reader, isMemberId) };
    case INCLUDE:
      return { kind: 'include', member: readId(reader, isMemberId) };
    case TAKE_PERMIT:
      return {
        kind: 'takePermit',
        holder: reader.text(PERMIT_HOLDER_BYTES_MAX),
        node: readId(reader, isNodeId),
        boot: reader.varint() as Boot,
        leaseMs: reader.varint(),
      };
    case GIVE_PERMIT:
      return { kind: 'givePermit', index: reader.varint() as LogIndex };
    case FEATURE:
      return { kind: 'feature', number: readFeature(reader) };
    case PAUSE:
      versionIn(reader);
      return {
        kind: 'pause',
        holder: reader.text(PAUSE_HOLDER_BYTES_MAX),
        timeMs: reader.u64(),
        reason: reader.text(PAUSE_REASON_BYTES_MAX),
        endsAt: reader.u64(),
        voters: reader.varint(),
      };
    case RESUME:
      versionIn(reader);
      return { kind: 'resume', holder: reader.text(PAUSE_HOLDER_BYTES_MAX), timeMs: reader.u64() };
    default: {
      if (type >= HARMLESS) return { kind: 'harmless', type, bytes: reader.raw(reader.left) };
      const since = type >= WITH_VERSION ? versionIn(reader) : undefined;
      throw new NewerVersionError(`command type ${type} is unknown`, since);
    }
  }
}

/** With the first version that reads it, for those that do not. */
export function writeFeature(out: ByteWriter, number: number): void {
  const { since } = present(FEATURES[number - 1], 'only known features may be written');
  out.text(since).varint(number);
}

/** Throws {@link DecodeError}, also for a feature that this version lacks. */
export function readFeature(reader: ByteReader): number {
  const since = versionIn(reader);
  const number = reader.varint();
  if (since === undefined || number === 0) throw new DecodeError('a feature is malformed');
  if (number > LAST_FEATURE) throw new NewerVersionError(`feature ${number} is unknown`, since);
  return number;
}

/** Undefined when the text is not a version. */
function versionIn(reader: ByteReader): string | undefined {
  try {
    return /^\d+\.\d+\.\d+$/.exec(reader.text(VERSION_BYTES_MAX))?.[0];
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

const MILLIONTHS = 1_000_000;
const TIMING_MS_MAX = 3_600_000;

export function writeTiming(out: ByteWriter, { leaseMs, clockDrift, heartbeatMs, electionMs }: Timing): void {
  out
    .varint(leaseMs)
    .varint(Math.round(clockDrift * MILLIONTHS))
    .varint(heartbeatMs)
    .varint(electionMs);
}

/** Throws {@link DecodeError} for times that are out of range. */
export function readTiming(reader: ByteReader): Timing {
  const leaseMs = reader.varint();
  const millionths = reader.varint();
  const heartbeatMs = reader.varint();
  const electionMs = reader.varint();
  const isUsable =
    Math.max(leaseMs, heartbeatMs, electionMs) <= TIMING_MS_MAX &&
    Math.min(leaseMs, heartbeatMs, electionMs) >= 1 &&
    millionths < MILLIONTHS / 2;
  if (!isUsable) throw new DecodeError('a timing is out of range');
  return { leaseMs, clockDrift: millionths / MILLIONTHS, heartbeatMs, electionMs };
}
