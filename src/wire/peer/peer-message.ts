/**
 * Encodes the non-gossip messages between a cluster's nodes. A frame consists of an envelope and one message. The
 * envelope identifies the cluster, the sender and the receiver, so that a frame has no effect if it is sent to an
 * address that another node has taken over (I-30).
 */
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { ClusterClaim } from '../../model/cluster/cluster-claim.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, ShardId, Term } from '../../model/ids.ts';
import { isClusterId, isMemberId, isNodeId } from '../../model/ids.ts';
import type { Entry, SnapshotMeta } from '../../model/cluster/log.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import { LOAD_MAX, LOAD_SPAN_MS, LOAD_SPAN_MS_MAX, type LoadReport } from '../../model/shards/shard-load.ts';
import { readId, readOptionalId } from '../decoded.ts';
import { type ForwardedResponse, readResponse, writeResponse } from '../kv/reply.ts';
import { type ForwardedKvRequest, readForwardedRequest, writeForwardedRequest } from '../kv/request.ts';
import { decodeConfiguration, encodeConfiguration, readEntry, writeEntry } from '../raft/entry.ts';
import { readClaim, writeClaim } from './cluster-claim.ts';

/** Both sides reject larger frames. The limit fits the largest log entry. */
export const PEER_FRAME_BYTES_MAX: number = 12 * 1024 * 1024;
const ENTRIES_MAX = 10_000;
/**
 * The maximum number of state pieces in a frame. It is more than the number of one-byte pieces that fit in a handover
 * message (`HAND_OVER_MESSAGE_BYTES`).
 */
const PIECES_MAX = 65_536;
const VERSION = 1;

export interface Envelope {
  /**
   * The cluster ID, which is undefined while the sender does not belong to a cluster. Only `describe` may be sent
   * without one.
   */
  readonly clusterId: ClusterId | undefined;
  readonly from: MemberId;
  readonly to: MemberId;
}

export interface PeerFrame extends Envelope {
  readonly message: PeerMessage;
}

export type PeerMessage =
  /** `bytes` holds a `RaftMessage`. See wire/raft/rpc.ts. */
  | { readonly kind: 'raft'; readonly bytes: Uint8Array }
  /**
   * `bytes` holds a `LeaseMessage`. See wire/sharding/lease.ts. `relayFor` is set by the voter that forwards it (O-16).
   */
  | { readonly kind: 'lease'; readonly bytes: Uint8Array; readonly relayFor: NodeId | undefined }
  /**
   * Requests the committed entries after `appliedIndex`, and acknowledges the entries up to it. It is sent with each
   * lease renewal. `reads` is the highest log feature that the sender supports.
   */
  | { readonly kind: 'follow'; readonly appliedIndex: LogIndex; readonly reads: number }
  | {
      readonly kind: 'followEntries';
      readonly leader: NodeId | undefined;
      readonly term: Term;
      readonly commitIndex: LogIndex;
      /** A contiguous range of entries. If it is empty, the message serves only as a heartbeat. */
      readonly entries: readonly Entry[];
    }
  /**
   * A snapshot chunk, either for a Raft member that is behind (`forRaft`) or for a node that follows the log without
   * being a member.
   */
  | {
      readonly kind: 'snapshotChunk';
      readonly forRaft: boolean;
      readonly term: Term;
      readonly meta: SnapshotMeta;
      readonly offset: number;
      readonly size: number;
      readonly bytes: Uint8Array;
    }
  /** Requests the chunk at `offset`. An offset equal to the snapshot's size indicates that the transfer is complete. */
  | { readonly kind: 'snapshotAck'; readonly index: LogIndex; readonly offset: number }
  /**
   * Reports the hash of the sender's state after the entry at `index`, which the leader compares with its own.
   * `relayFor` is the originating node if a voter forwards the hash.
   */
  | {
      readonly kind: 'digest';
      readonly index: LogIndex;
      readonly digest: number;
      readonly relayFor: MemberId | undefined;
    }
  /** Reports that the voters' state has a different hash. The receiver's replica is corrupt, so it must stop. */
  | { readonly kind: 'digestDiffers'; readonly index: LogIndex; readonly digest: number }
  /**
   * Requests to the key-value store, forwarded to the leader by nodes that cannot serve them. `hops` is the number of
   * times that they have been forwarded.
   */
  | { readonly kind: 'kvRequests'; readonly hops: number; readonly requests: readonly ForwardedRequest[] }
  | { readonly kind: 'kvResponses'; readonly responses: readonly NumberedResponse[] }
  /** One chunk of a large response (`response-chunks.ts`), or an announcement without any bytes. */
  | {
      readonly kind: 'kvResponsePart';
      readonly id: number;
      readonly index: number;
      readonly state: (typeof PART_STATES)[number];
      readonly bytes: Uint8Array;
    }
  /** Requests a chunk. Requesting the one after the last lets the other node discard the response. */
  | { readonly kind: 'kvResponsePull'; readonly id: number; readonly index: number }
  /**
   * Transfers shards' application state, in pieces, from their current owner to their next owner. `version` identifies
   * the proposal that moves them. The message is resent until a `handOverAck` with the same `seq` arrives.
   */
  | {
      readonly kind: 'handOver';
      readonly version: LogIndex;
      readonly seq: number;
      readonly fromBoot: Boot;
      readonly toBoot: Boot;
      readonly pieces: readonly StatePiece[];
    }
  | { readonly kind: 'handOverAck'; readonly version: LogIndex; readonly seq: number }
  /** A node's load, for the leader. `relayFor` is the originating node if a voter forwards the report. */
  | { readonly kind: 'load'; readonly report: LoadReport; readonly relayFor: MemberId | undefined }
  | { readonly kind: 'request'; readonly id: number; readonly subject: PeerRequest }
  | { readonly kind: 'response'; readonly id: number; readonly response: PeerResponse };

export type KvMessage = Extract<PeerMessage, { kind: `kv${string}` }>;

export function isKvMessage(message: PeerMessage): message is KvMessage {
  const { kind } = message;
  return kind === 'kvRequests' || kind === 'kvResponses' || kind === 'kvResponsePart' || kind === 'kvResponsePull';
}

/**
 * `preparing` announces that a read is still running, and `ready` that its response can be pulled. The other states
 * indicate whether more chunks follow, or whether the chunk continues in the next part (`partial`).
 */
const PART_STATES = ['preparing', 'ready', 'more', 'last', 'partial'] as const;

export interface ForwardedRequest {
  /** A unique ID that the sender chooses and the response echoes. */
  readonly id: number;
  readonly request: ForwardedKvRequest;
}

export interface NumberedResponse {
  readonly id: number;
  readonly response: ForwardedResponse;
}

/** One piece of a shard's state. `epoch` is the epoch in which the sender served the shard. */
export interface StatePiece {
  readonly shard: ShardId;
  readonly epoch: LogIndex;
  /** The offset of this piece in the shard's state, and the total size of that state, in bytes. */
  readonly offset: number;
  readonly size: number;
  readonly bytes: Uint8Array;
}

export type PeerRequest =
  /** The sender is stopping and expects to be removed. It is a learner or a former sole voter (raft.md 9.6). */
  | 'retire'
  /** The sender is a voter that is stopping. The response is `done` if it was removed, and `voteKept` otherwise. */
  | 'stopping'
  /**
   * The sender is a leader that is stopping and has no node to assign shards to. If the receiver is also stopping, it
   * does not need to wait for its drain to finish. There is no response.
   */
  | 'endDrain'
  /** Requests a node's identity and state. This is also allowed between nodes of different clusters. */
  | 'describe'
  /**
   * Asks whether the receiver has abandoned the cluster named in the frame. It is sent by a remaining member of that
   * cluster, and the receiver responds only if it has.
   */
  | 'hasAbandoned'
  /** Requests the `ClusterClaim` of a node in another cluster with the same name. */
  | 'claim'
  /**
   * The sender is waiting for shards, and asks the leader whether they are being withheld because of repeated failures.
   * The leader responds only if they are.
   */
  | 'shardHold';

/** The codes are append-only. A node that does not recognize a code drops the frame and counts it. */
const REQUEST_CODES: Readonly<Record<PeerRequest, number>> = {
  retire: 1,
  describe: 2,
  hasAbandoned: 3,
  claim: 10,
  shardHold: 11,
  stopping: 12,
  endDrain: 13,
};

export type PeerResponse =
  | { readonly kind: 'done' }
  | { readonly kind: 'voteKept' }
  | { readonly kind: 'refused'; readonly reason: string; readonly leader: NodeId | undefined }
  | {
      readonly kind: 'description';
      readonly clusterId: ClusterId | undefined;
      readonly voters: number;
      readonly isEmpty: boolean;
    }
  /** The sender was the cluster's only voter, with the member ID `member`, and has abandoned the cluster. */
  | { readonly kind: 'abandoned'; readonly clusterId: ClusterId; readonly member: MemberId }
  /** A claim can also be sent without a request. */
  | { readonly kind: 'claim'; readonly claim: ClusterClaim }
  /**
   * The receiver has recently failed `deaths` times, and will not be assigned shards for another `leftMs` milliseconds.
   */
  | { readonly kind: 'shardHold'; readonly deaths: number; readonly leftMs: number }
  /**
   * The response to a `follow` from a node that supports some, but not all, of the enabled features. `since` is the
   * version that it must upgrade to.
   */
  | { readonly kind: 'tooOld'; readonly since: string };

export function encodePeerFrame(frame: PeerFrame): Uint8Array {
  const out = new ByteWriter().raw(encodeEnvelope(frame));
  writeMessage(out, frame.message);
  return out.take();
}

/** Decodes a frame. Throws {@link DecodeError} if it is malformed, and the caller counts these errors. */
export function decodePeerFrame(bytes: Uint8Array): PeerFrame {
  const reader = new ByteReader(bytes);
  return readFrame(readEnvelope(reader), reader);
}

export function encodeEnvelope({ clusterId, from, to }: Envelope): Uint8Array {
  return new ByteWriter()
    .u8(VERSION)
    .text(clusterId ?? '')
    .text(from)
    .text(to)
    .finish();
}

export function readEnvelope(reader: ByteReader): Envelope {
  const version = reader.u8();
  if (version !== VERSION) throw new DecodeError(`peer frame version ${version} is unknown`);
  return {
    clusterId: readOptionalId(reader, isClusterId),
    from: readId(reader, isMemberId),
    to: readId(reader, isMemberId),
  };
}

/** Reads the rest of a frame after its envelope. */
export function readFrame({ clusterId, from, to }: Envelope, reader: ByteReader): PeerFrame {
  const message = readMessage(reader);
  reader.end();
  return { clusterId, from, to, message };
}

export function writeMessage(out: ByteWriter, message: PeerMessage): void {
  switch (message.kind) {
    case 'raft':
      out.u8(1).blob(message.bytes);
      return;
    case 'lease':
      out
        .u8(2)
        .blob(message.bytes)
        .text(message.relayFor ?? '');
      return;
    case 'follow':
      out.u8(message.reads === 0 ? 3 : 13).varint(message.appliedIndex);
      if (message.reads > 0) out.varint(message.reads);
      return;
    case 'followEntries':
      out
        .u8(4)
        .text(message.leader ?? '')
        .varint(message.term)
        .varint(message.commitIndex)
        .varint(message.entries.length);
      for (const entry of message.entries) writeEntry(out, entry);
      return;
    case 'snapshotChunk':
      out.u8(5).bool(message.forRaft).varint(message.term);
      writeMeta(out, message.meta);
      out.varint(message.offset).varint(message.size).blob(message.bytes);
      return;
    case 'snapshotAck':
      out.u8(6).varint(message.index).varint(message.offset);
      return;
    case 'request':
      out.u8(7).varint(message.id).u8(REQUEST_CODES[message.subject]);
      return;
    case 'response':
      out.u8(8).varint(message.id);
      writePeerResponse(out, message.response);
      return;
    case 'digest':
      out
        .u8(9)
        .varint(message.index)
        .u32(message.digest)
        .text(message.relayFor ?? '');
      return;
    case 'digestDiffers':
      out.u8(10).varint(message.index).u32(message.digest);
      return;
    case 'kvRequests':
      out.u8(11).u8(message.hops).varint(message.requests.length);
      for (const { id, request } of message.requests) writeForwardedRequest(out.varint(id), request);
      return;
    case 'kvResponses':
      out.u8(12).varint(message.responses.length);
      for (const { id, response } of message.responses) writeResponse(out.varint(id), response);
      return;
    case 'kvResponsePart':
      out.u8(30).varint(message.id).varint(message.index).u8(PART_STATES.indexOf(message.state)).blob(message.bytes);
      return;
    case 'kvResponsePull':
      out.u8(31).varint(message.id).varint(message.index);
      return;
    case 'handOver':
      out.u8(20).varint(message.version).varint(message.seq).varint(message.fromBoot).varint(message.toBoot);
      out.varint(message.pieces.length);
      for (const { shard, epoch, offset, size, bytes } of message.pieces)
        out.varint(shard).varint(epoch).varint(offset).varint(size).blob(bytes);
      return;
    case 'handOverAck':
      out.u8(21).varint(message.version).varint(message.seq);
      return;
    case 'load':
      writeLoadReport(out.u8(22).text(message.relayFor ?? ''), message.report);
      return;
  }
}

function readMessage(reader: ByteReader): PeerMessage {
  const kind = reader.u8();
  switch (kind) {
    case 1:
      return { kind: 'raft', bytes: reader.blob() };
    case 2:
      return { kind: 'lease', bytes: reader.blob(), relayFor: readOptionalId(reader, isNodeId) };
    case 3:
      return { kind: 'follow', appliedIndex: reader.varint() as LogIndex, reads: 0 };
    case 4: {
      const leader = readOptionalId(reader, isNodeId);
      const term = reader.varint() as Term;
      const commitIndex = reader.varint() as LogIndex;
      const count = reader.varint();
      if (count > ENTRIES_MAX) throw new DecodeError(`too many entries in one frame: ${count}`);
      const entries = Array.from({ length: count }, () => readEntry(reader));
      const isInOrder = entries.every((entry, i) => entry.index === (entries[0]?.index ?? 0) + i);
      if (!isInOrder) throw new DecodeError('replicated entries must have consecutive indexes');
      return { kind: 'followEntries', leader, term, commitIndex, entries };
    }
    case 5: {
      const forRaft = reader.bool();
      const term = reader.varint() as Term;
      const meta = readMeta(reader);
      return {
        kind: 'snapshotChunk',
        forRaft,
        term,
        meta,
        offset: reader.varint(),
        size: reader.varint(),
        bytes: reader.blob(),
      };
    }
    case 6:
      return { kind: 'snapshotAck', index: reader.varint() as LogIndex, offset: reader.varint() };
    case 7:
      return { kind: 'request', id: reader.varint(), subject: readRequest(reader) };
    case 8:
      return { kind: 'response', id: reader.varint(), response: readPeerResponse(reader) };
    case 9: {
      const index = reader.varint() as LogIndex;
      return { kind: 'digest', index, digest: reader.u32(), relayFor: readOptionalId(reader, isMemberId) };
    }
    case 10:
      return { kind: 'digestDiffers', index: reader.varint() as LogIndex, digest: reader.u32() };
    case 11:
      return { kind: 'kvRequests', hops: reader.u8(), requests: readList(reader, readNumberedRequest) };
    case 12:
      return { kind: 'kvResponses', responses: readList(reader, readForwardedResponse) };
    case 13:
      return { kind: 'follow', appliedIndex: reader.varint() as LogIndex, reads: reader.varint() };
    case 20:
      return readHandOver(reader);
    case 21:
      return { kind: 'handOverAck', version: reader.varint() as LogIndex, seq: reader.varint() };
    case 22:
      return { kind: 'load', relayFor: readOptionalId(reader, isMemberId), report: readLoadReport(reader) };
    case 30:
      return {
        kind: 'kvResponsePart',
        id: reader.varint(),
        index: reader.varint(),
        state: readPartState(reader),
        bytes: reader.blob(),
      };
    case 31:
      return { kind: 'kvResponsePull', id: reader.varint(), index: reader.varint() };
    default:
      throw new DecodeError(`peer message kind ${kind} is unknown`);
  }
}

function readPartState(reader: ByteReader): (typeof PART_STATES)[number] {
  const state = PART_STATES[reader.u8()];
  if (state === undefined) throw new DecodeError('unknown state in a part of a key-value response');
  return state;
}

function readNumberedRequest(reader: ByteReader): ForwardedRequest {
  return { id: reader.varint(), request: readForwardedRequest(reader) };
}

function readForwardedResponse(reader: ByteReader): NumberedResponse {
  return { id: reader.varint(), response: readResponse(reader) };
}

function readList<T>(reader: ByteReader, readOne: (reader: ByteReader) => T): T[] {
  const count = reader.varint();
  if (count > ENTRIES_MAX) throw new DecodeError(`too many requests in one frame: ${count}`);
  const list: T[] = [];
  for (let i = 0; i < count; i++) list.push(readOne(reader));
  return list;
}

function readHandOver(reader: ByteReader): PeerMessage {
  const version = reader.varint() as LogIndex;
  const seq = reader.varint();
  const fromBoot = reader.varint() as Boot;
  const toBoot = reader.varint() as Boot;
  const count = reader.varint();
  if (count > PIECES_MAX) throw new DecodeError(`too many shard state chunks in one frame: ${count}`);
  const pieces = Array.from({ length: count }, (): StatePiece => {
    const shard = reader.varint() as ShardId;
    return {
      shard,
      epoch: reader.varint() as LogIndex,
      offset: reader.varint(),
      size: reader.varint(),
      bytes: reader.blob(),
    };
  });
  return { kind: 'handOver', version, seq, fromBoot, toBoot, pieces };
}

function writeLoadReport(out: ByteWriter, { shardCount, spanMs, shards, loads }: LoadReport): void {
  out.varint(shardCount).varint(spanMs).varint(shards.length);
  for (const [i, shard] of shards.entries()) out.u16(shard).f64(loads[i] as number);
}

function readLoadReport(reader: ByteReader): LoadReport {
  const shardCount = reader.varint();
  const spanMs = reader.varint();
  const count = reader.varint();
  const isTooLarge = shardCount > SHARD_COUNT_MAX || count > shardCount;
  if (isTooLarge || spanMs < LOAD_SPAN_MS || spanMs > LOAD_SPAN_MS_MAX)
    throw new DecodeError('the size or the duration of a load report is out of bounds');
  const shards = new Uint16Array(count);
  const loads = new Float64Array(count);
  for (let i = 0; i < count; i++) {
    const shard = reader.u16();
    const load = reader.f64();
    if (shard >= shardCount || !(load >= 0 && load <= LOAD_MAX))
      throw new DecodeError('a shard or its load is out of bounds');
    shards[i] = shard;
    loads[i] = load;
  }
  return { shardCount, spanMs, shards, loads };
}

function writeMeta(out: ByteWriter, meta: SnapshotMeta): void {
  out.text(meta.clusterId).varint(meta.lastLog.term).varint(meta.lastLog.index);
  out.blob(encodeConfiguration(meta.configuration)).varint(meta.configurationIndex);
}

function readMeta(reader: ByteReader): SnapshotMeta {
  const clusterId = readId(reader, isClusterId);
  const lastLog = { term: reader.varint() as Term, index: reader.varint() as LogIndex };
  const configuration = decodeConfiguration(reader.blob());
  return { clusterId, lastLog, configuration, configurationIndex: reader.varint() as LogIndex };
}

function readRequest(reader: ByteReader): PeerRequest {
  const code = reader.u8();
  if (code === 1) return 'retire';
  if (code === 2) return 'describe';
  if (code === 3) return 'hasAbandoned';
  if (code === 10) return 'claim';
  if (code === 11) return 'shardHold';
  if (code === 12) return 'stopping';
  if (code === 13) return 'endDrain';
  throw new DecodeError(`unknown peer request type ${code}`);
}

function writePeerResponse(out: ByteWriter, response: PeerResponse): void {
  switch (response.kind) {
    case 'done':
      out.u8(1);
      return;
    case 'refused':
      out
        .u8(2)
        .text(response.reason)
        .text(response.leader ?? '');
      return;
    case 'description':
      out
        .u8(3)
        .text(response.clusterId ?? '')
        .varint(response.voters)
        .bool(response.isEmpty);
      return;
    case 'abandoned':
      out.u8(4).text(response.clusterId).text(response.member);
      return;
    case 'claim':
      out.u8(10).section((section) => writeClaim(section, response.claim));
      return;
    case 'shardHold':
      out.u8(11).varint(response.deaths).varint(response.leftMs);
      return;
    case 'tooOld':
      out.u8(12).text(response.since);
      return;
    case 'voteKept':
      out.u8(13);
      return;
  }
}

function readPeerResponse(reader: ByteReader): PeerResponse {
  const code = reader.u8();
  switch (code) {
    case 1:
      return { kind: 'done' };
    case 2:
      return { kind: 'refused', reason: reader.text(1024), leader: readOptionalId(reader, isNodeId) };
    case 3:
      return {
        kind: 'description',
        clusterId: readOptionalId(reader, isClusterId),
        voters: reader.varint(),
        isEmpty: reader.bool(),
      };
    case 4: {
      const clusterId = readId(reader, isClusterId);
      return { kind: 'abandoned', clusterId, member: readId(reader, isMemberId) };
    }
    case 10:
      return { kind: 'claim', claim: readClaim(new ByteReader(reader.section())) };
    case 11:
      return { kind: 'shardHold', deaths: reader.varint(), leftMs: reader.varint() };
    case 12:
      return { kind: 'tooOld', since: reader.text(32) };
    case 13:
      return { kind: 'voteKept' };
    default:
      throw new DecodeError(`unknown peer response type ${code}`);
  }
}
