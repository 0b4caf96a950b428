/** Defines and encodes the messages between the holder of a shard lease and the leader. See ownership.md section 2. */
import { present } from '../../base/assert.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { isNodeId } from '../../model/ids.ts';
import type { Boot, LogIndex, NodeId, ShardId, Term } from '../../model/ids.ts';
import { tryDecode, readId } from '../decoded.ts';

/**
 * The reason why a renewal was refused.
 *
 * - `behind`: the holder must apply the map first (O-11).
 * - `leftOut`: the holder has not released its shards in time (O-12).
 * - `idInUse`: another process with this node ID is running (O-13).
 */
export type LeaseRefusalReason = 'behind' | 'leftOut' | 'idInUse';

export interface LeaseRenew {
  readonly kind: 'renew';
  readonly node: NodeId;
  readonly boot: Boot;
  /** The sequence number. It starts at 1 in each process, and increases by one with each renewal. */
  readonly seq: number;
  readonly appliedIndex: LogIndex;
  /**
   * The version of the latest proposal for which this holder has released its outgoing shards, or 0 if there is none.
   */
  readonly releasedVersion: LogIndex;
  /** Set while the holder's application is releasing shards slowly (O-30). */
  readonly isReleasing?: boolean;
  /** Set if that release only has to send state again for a newer proposal (O-41). */
  readonly isResending?: boolean;
  /** Set if the holder or its application is stopping, so that the move cap does not apply (PL-6). */
  readonly isStopping?: boolean;
  /**
   * An earlier process of this node that has exited, which the sender knows because it holds the same lock (O-13). It
   * is encoded in place of `respondedSeq`, which must be 0.
   */
  readonly exitedBoot?: Boot;
  /** Whether the leader should assign shards to the node. This is false with `--no-shards` and while draining. */
  readonly wantsShards: boolean;
  /**
   * The term and sequence number of the latest response that this process has received, or 0 for both if there is none.
   */
  readonly respondedTerm: Term;
  readonly respondedSeq: number;
  /**
   * Set by a former leader that has just been deposed. It is the length of the series of incidents that this ended,
   * from 1 to {@link INCIDENTS_MAX} (docs/internals/ownership.md section 12).
   */
  readonly incidents?: number;
}

export interface LeaseGrant {
  readonly kind: 'grant';
  readonly node: NodeId;
  readonly boot: Boot;
  readonly seq: number;
  readonly term: Term;
  /** The leader's monotonic time when it responded. */
  readonly leaderNow: number;
  /**
   * The duration of the lease (O-24). It is absent while the cluster has the timing that it was created with.
   */
  readonly leaseMs?: number;
}

export interface LeaseRefusal {
  readonly kind: 'refusal';
  readonly node: NodeId;
  readonly boot: Boot;
  readonly seq: number;
  readonly term: Term;
  readonly reason: LeaseRefusalReason;
}

/** Releases a lease. The sender is stopping and will not serve any shards again. */
export interface LeaseRelease {
  readonly kind: 'release';
  readonly node: NodeId;
  readonly boot: Boot;
}

/** Lists the shards that a slow release is still waiting for (O-33). It follows a renewal. */
export interface LeaseHolds {
  readonly kind: 'holds';
  readonly node: NodeId;
  readonly boot: Boot;
  readonly shards: readonly ShardId[];
}

/** Reports that the holder's attached application was this late with a renewal. */
export interface LeaseStall {
  readonly kind: 'stall';
  readonly node: NodeId;
  readonly boot: Boot;
  readonly ms: number;
}

/** Announces to every voter that a process is exiting without a graceful stop. It may still work on its shards (O-45). */
export interface LeaseExit {
  readonly kind: 'exit';
  readonly node: NodeId;
  readonly boot: Boot;
  /** The names of the TCP connections to the voters that are closed when the process has ended. */
  readonly connections: readonly string[];
  /** If the process leads this term, the voter that campaigns after its end. */
  readonly succession?: { readonly term: Term; readonly to: NodeId };
}

export const EXIT_CONNECTIONS_MAX = 32;
export const HELD_SHARDS_MAX = 8_192;

export type LeaseMessage = LeaseRenew | LeaseGrant | LeaseRefusal | LeaseRelease | LeaseExit | LeaseHolds | LeaseStall;

/** These type numbers are append-only. */
const RENEW = 1;
const GRANT = 2;
const REFUSAL = 3;
const RELEASE = 4;
const TIMED_GRANT = 5;
const HOLDS = 6;
const STALL = 7;
/** Version 0.11.0 sends this. It names no connections, so the shards wait for the lease. */
const BARE_EXIT = 8;
const EXIT = 9;
const REASON_NUMBERS: Readonly<Record<LeaseRefusalReason, number>> = { behind: 1, leftOut: 2, idInUse: 3 };
const REASONS: readonly (LeaseRefusalReason | undefined)[] = [undefined, 'behind', 'leftOut', 'idInUse'];
/** Flag 1 is unused. */
const WANTS_SHARDS = 2;
/** The number of incidents is stored in the next two bits of the flags. */
const INCIDENTS_SHIFT = 2;
export const INCIDENTS_MAX = 3;
const IS_RELEASING = 16;
const HAS_EXITED_BOOT = 32;
const IS_RESENDING = 64;
const IS_STOPPING = 128;

export function encodeLeaseMessage(message: LeaseMessage): Uint8Array {
  const writer = new ByteWriter(64);
  writeLeaseMessage(writer, message);
  return writer.finish();
}

/** Returns the message, or a `DecodeError` if it is invalid. */
export function decodeLeaseMessage(bytes: Uint8Array): LeaseMessage | DecodeError {
  return tryDecode(() => {
    const reader = new ByteReader(bytes);
    const message = readLeaseMessage(reader);
    reader.end();
    return message;
  });
}

function writeLeaseMessage(writer: ByteWriter, message: LeaseMessage): void {
  switch (message.kind) {
    case 'renew': {
      writer.u8(RENEW).text(message.node).varint(message.boot).varint(message.seq);
      writer.varint(message.appliedIndex).varint(message.releasedVersion);
      const releasing = message.isReleasing === true ? IS_RELEASING : 0;
      const resending = message.isResending === true ? IS_RESENDING : 0;
      const stopping = message.isStopping === true ? IS_STOPPING : 0;
      const exited = message.exitedBoot === undefined ? 0 : HAS_EXITED_BOOT;
      const incidents = (message.incidents ?? 0) << INCIDENTS_SHIFT;
      writer.u8((message.wantsShards ? WANTS_SHARDS : 0) | incidents | releasing | resending | stopping | exited);
      writer.varint(message.respondedTerm).varint(message.exitedBoot ?? message.respondedSeq);
      return;
    }
    case 'grant':
      writer.u8(message.leaseMs === undefined ? GRANT : TIMED_GRANT);
      writer.text(message.node).varint(message.boot).varint(message.seq);
      writer.varint(message.term).f64(message.leaderNow);
      if (message.leaseMs !== undefined) writer.varint(message.leaseMs);
      return;
    case 'refusal':
      writer.u8(REFUSAL).text(message.node).varint(message.boot).varint(message.seq);
      writer
        .varint(message.term)
        .u8(present(REASON_NUMBERS[message.reason], 'every refusal reason must have a numeric code'));
      return;
    case 'holds':
      writer.u8(HOLDS).text(message.node).varint(message.boot).varint(message.shards.length);
      for (const shard of message.shards) writer.varint(shard);
      return;
    case 'stall':
      writer.u8(STALL).text(message.node).varint(message.boot).varint(message.ms);
      return;
    case 'exit':
      writer.u8(EXIT).text(message.node).varint(message.boot).varint(message.connections.length);
      for (const name of message.connections) writer.text(name);
      writer.varint(message.succession?.term ?? 0);
      if (message.succession !== undefined) writer.text(message.succession.to);
      return;
    case 'release':
      writer.u8(RELEASE).text(message.node).varint(message.boot);
  }
}

function readLeaseMessage(reader: ByteReader): LeaseMessage {
  const kind = reader.u8();
  const node = readId(reader, isNodeId);
  const boot = reader.varint() as Boot;
  switch (kind) {
    case RENEW:
      return readRenew(reader, node, boot);
    case GRANT:
    case TIMED_GRANT: {
      const seq = reader.varint();
      const term = reader.varint() as Term;
      const leaderNow = reader.f64();
      if (!Number.isFinite(leaderNow)) throw new DecodeError("a grant's timestamp must be a finite number");
      if (kind === GRANT) return { kind: 'grant', node, boot, seq, term, leaderNow };
      return { kind: 'grant', node, boot, seq, term, leaderNow, leaseMs: reader.varint() };
    }
    case REFUSAL: {
      const seq = reader.varint();
      const term = reader.varint() as Term;
      const reason = REASONS[reader.u8()];
      if (reason === undefined) throw new DecodeError('a lease refusal has an unknown reason');
      return { kind: 'refusal', node, boot, seq, term, reason };
    }
    case HOLDS: {
      const length = reader.varint();
      if (length > HELD_SHARDS_MAX) throw new DecodeError(`a release holds more than ${HELD_SHARDS_MAX} shards`);
      return { kind: 'holds', node, boot, shards: Array.from({ length }, () => reader.varint() as ShardId) };
    }
    case STALL:
      return { kind: 'stall', node, boot, ms: reader.varint() };
    case BARE_EXIT:
      return { kind: 'exit', node, boot, connections: [] };
    case EXIT:
      return readExit(reader, node, boot);
    case RELEASE:
      return { kind: 'release', node, boot };
    default:
      throw new DecodeError(`lease message kind ${kind} is unknown`);
  }
}

function readExit(reader: ByteReader, node: NodeId, boot: Boot): LeaseExit {
  const length = reader.varint();
  if (length > EXIT_CONNECTIONS_MAX) throw new DecodeError(`an exit has more than ${EXIT_CONNECTIONS_MAX} connections`);
  const exit = { kind: 'exit', node, boot, connections: Array.from({ length }, () => reader.text()) } as const;
  const term = reader.varint() as Term;
  return term === 0 ? exit : { ...exit, succession: { term, to: readId(reader, isNodeId) } };
}

function readRenew(reader: ByteReader, node: NodeId, boot: Boot): LeaseRenew {
  const seq = reader.varint();
  if (seq === 0) throw new DecodeError("a renewal's sequence number must not be 0");
  const appliedIndex = reader.varint() as LogIndex;
  const releasedVersion = reader.varint() as LogIndex;
  const flags = reader.u8();
  const respondedTerm = reader.varint() as Term;
  const seqOrBoot = reader.varint();
  const incidents = (flags >> INCIDENTS_SHIFT) & INCIDENTS_MAX;
  return {
    kind: 'renew',
    node,
    boot,
    seq,
    appliedIndex,
    releasedVersion,
    ...((flags & IS_RELEASING) !== 0 && { isReleasing: true }),
    ...((flags & IS_RESENDING) !== 0 && { isResending: true }),
    ...((flags & IS_STOPPING) !== 0 && { isStopping: true }),
    wantsShards: (flags & WANTS_SHARDS) !== 0,
    respondedTerm,
    ...((flags & HAS_EXITED_BOOT) === 0
      ? { respondedSeq: seqOrBoot }
      : { respondedSeq: 0, exitedBoot: seqOrBoot as Boot }),
    ...(incidents > 0 && { incidents }),
  };
}
