/**
 * Encodes the messages between Raft peers. Each consists of a format byte, a kind byte, the sender's term, and the
 * fields for that kind. Kind numbers are append-only. The envelope around a message identifies the sender, the receiver
 * and the cluster. See raft.md section 2.
 */
import { unreachable } from '../../base/assert.ts';
import type { BytePool } from '../../base/byte-pool.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { Entry, LogId } from '../../model/cluster/log.ts';
import { tryDecode } from '../decoded.ts';
import { entrySize, readEntry, readLogId, writeEntry, writeLogId } from './entry.ts';

/** In every message, `term` is the sender's term. */
export type RaftMessage =
  | { readonly kind: 'preVoteReq'; readonly term: Term; readonly nextTerm: Term; readonly lastLog: LogId }
  | {
      readonly kind: 'preVoteResp';
      readonly term: Term;
      readonly nextTerm: Term;
      readonly granted: boolean;
      readonly reason: string;
    }
  | { readonly kind: 'voteReq'; readonly term: Term; readonly lastLog: LogId; readonly transferSeq: number }
  | { readonly kind: 'voteResp'; readonly term: Term; readonly granted: boolean; readonly reason: string }
  | AppendReq
  | { readonly kind: 'appendOk'; readonly term: Term; readonly match: LogIndex; readonly readSeq: number }
  | {
      readonly kind: 'appendRejected';
      readonly term: Term;
      readonly rejectedPrev: LogIndex;
      readonly hint: LogId;
      readonly readSeq: number;
    }
  | {
      readonly kind: 'heartbeat';
      readonly term: Term;
      readonly commit: LogIndex;
      readonly readSeq: number;
      readonly cancelledTransfers: number;
    }
  | { readonly kind: 'heartbeatResp'; readonly term: Term; readonly readSeq: number; readonly durableLast: LogIndex }
  /** Sent after a heartbeat response if the sender's acknowledgments are being delayed by its disk. */
  | { readonly kind: 'diskWait'; readonly term: Term }
  | { readonly kind: 'timeoutNow'; readonly term: Term; readonly transferSeq: number }
  | { readonly kind: 'readIndexReq'; readonly term: Term; readonly id: number }
  | {
      readonly kind: 'readIndexResp';
      readonly term: Term;
      readonly id: number;
      readonly index: LogIndex;
      readonly ok: boolean;
    };

export interface AppendReq {
  readonly kind: 'appendReq';
  readonly term: Term;
  readonly prev: LogId;
  /** The entries that directly follow `prev`. Their terms never decrease and do not exceed `term`. */
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
  readonly readSeq: number;
  readonly cancelledTransfers: number;
}

const FORMAT = 1;
/** The maximum number of entries accepted in one append. A leader sends at most 1,024. */
const ENTRIES_MAX = 4_096;
const REASON_BYTES_MAX = 256;
/** The writer's initial size. Most messages are a few dozen bytes, and appends get a larger buffer. */
const INITIAL_BYTES = 64;

const KIND_NUMBERS = {
  preVoteReq: 1,
  preVoteResp: 2,
  voteReq: 3,
  voteResp: 4,
  appendReq: 5,
  appendOk: 6,
  appendRejected: 7,
  heartbeat: 8,
  heartbeatResp: 9,
  timeoutNow: 10,
  readIndexReq: 11,
  readIndexResp: 12,
  diskWait: 13,
} as const satisfies Readonly<Record<RaftMessage['kind'], number>>;

export function isEncodedAppend(bytes: Uint8Array): boolean {
  return bytes[1] === KIND_NUMBERS.appendReq;
}

/** Returns true for the messages that writes and forwarded reads consist of. */
export function isEncodedStoreTraffic(bytes: Uint8Array): boolean {
  const kind = bytes[1];
  const { appendReq, appendOk, readIndexReq, readIndexResp } = KIND_NUMBERS;
  return kind === appendReq || kind === appendOk || kind === readIndexReq || kind === readIndexResp;
}

export function encodeRaftMessage(message: RaftMessage, pool?: Pick<BytePool, 'take'>): Uint8Array {
  const size = estimateMessageSize(message);
  const writer = new ByteWriter(pool?.take(size) ?? size)
    .u8(FORMAT)
    .u8(KIND_NUMBERS[message.kind])
    .varint(message.term);
  switch (message.kind) {
    case 'preVoteReq':
      writeLogId(writer.varint(message.nextTerm), message.lastLog);
      break;
    case 'preVoteResp':
      writer.varint(message.nextTerm).bool(message.granted).text(message.reason);
      break;
    case 'voteReq':
      writeLogId(writer, message.lastLog);
      writer.varint(message.transferSeq);
      break;
    case 'voteResp':
      writer.bool(message.granted).text(message.reason);
      break;
    case 'appendReq':
      writeAppend(writer, message);
      break;
    case 'appendOk':
      writer.varint(message.match).varint(message.readSeq);
      break;
    case 'appendRejected':
      writeLogId(writer.varint(message.rejectedPrev), message.hint);
      writer.varint(message.readSeq);
      break;
    case 'heartbeat':
      writer.varint(message.commit).varint(message.readSeq).varint(message.cancelledTransfers);
      break;
    case 'heartbeatResp':
      writer.varint(message.readSeq).varint(message.durableLast);
      break;
    case 'diskWait':
      break;
    case 'timeoutNow':
      writer.varint(message.transferSeq);
      break;
    case 'readIndexReq':
      writer.varint(message.id);
      break;
    case 'readIndexResp':
      writer.varint(message.id).varint(message.index).bool(message.ok);
      break;
    default:
      unreachable(message);
  }
  return writer.take();
}

/** Returns a buffer size that is large enough for the whole message, so that entries are copied only once. */
function estimateMessageSize(message: RaftMessage): number {
  if (message.kind !== 'appendReq') return INITIAL_BYTES;
  return message.entries.reduce((sum, entry) => sum + entrySize(entry), INITIAL_BYTES);
}

/**
 * Returns the message, or a `DecodeError` if it is invalid. Entries are views into `bytes`, which must not be modified
 * afterward.
 */
export function decodeRaftMessage(bytes: Uint8Array): RaftMessage | DecodeError {
  return tryDecode(() => {
    const reader = new ByteReader(bytes);
    const format = reader.u8();
    if (format !== FORMAT) throw new DecodeError(`Raft message format ${format} is unknown`);
    const message = readMessage(reader, reader.u8());
    reader.end();
    return message;
  });
}

function readMessage(reader: ByteReader, kind: number): RaftMessage {
  const term = readTerm(reader);
  switch (kind) {
    case KIND_NUMBERS.preVoteReq:
      return { kind: 'preVoteReq', term, nextTerm: readTerm(reader), lastLog: readLogId(reader) };
    case KIND_NUMBERS.preVoteResp:
      return {
        kind: 'preVoteResp',
        term,
        nextTerm: readTerm(reader),
        granted: reader.bool(),
        reason: reader.text(REASON_BYTES_MAX),
      };
    case KIND_NUMBERS.voteReq:
      return { kind: 'voteReq', term, lastLog: readLogId(reader), transferSeq: reader.varint() };
    case KIND_NUMBERS.voteResp:
      return { kind: 'voteResp', term, granted: reader.bool(), reason: reader.text(REASON_BYTES_MAX) };
    case KIND_NUMBERS.appendReq:
      return readAppend(reader, term);
    case KIND_NUMBERS.appendOk:
      return { kind: 'appendOk', term, match: readIndex(reader), readSeq: reader.varint() };
    case KIND_NUMBERS.appendRejected:
      return {
        kind: 'appendRejected',
        term,
        rejectedPrev: readIndex(reader),
        hint: readLogId(reader),
        readSeq: reader.varint(),
      };
    case KIND_NUMBERS.heartbeat:
      return {
        kind: 'heartbeat',
        term,
        commit: readIndex(reader),
        readSeq: reader.varint(),
        cancelledTransfers: reader.varint(),
      };
    case KIND_NUMBERS.heartbeatResp:
      return { kind: 'heartbeatResp', term, readSeq: reader.varint(), durableLast: readIndex(reader) };
    case KIND_NUMBERS.diskWait:
      return { kind: 'diskWait', term };
    case KIND_NUMBERS.timeoutNow:
      return { kind: 'timeoutNow', term, transferSeq: reader.varint() };
    case KIND_NUMBERS.readIndexReq:
      return { kind: 'readIndexReq', term, id: reader.varint() };
    case KIND_NUMBERS.readIndexResp:
      return { kind: 'readIndexResp', term, id: reader.varint(), index: readIndex(reader), ok: reader.bool() };
    default:
      throw new DecodeError(`Raft message kind ${kind} is unknown`);
  }
}

function writeAppend(writer: ByteWriter, message: AppendReq): void {
  writeLogId(writer, message.prev);
  writer.varint(message.commit).varint(message.readSeq).varint(message.cancelledTransfers);
  writer.varint(message.entries.length);
  for (const entry of message.entries) writeEntry(writer, entry);
}

function readAppend(reader: ByteReader, term: Term): AppendReq {
  const prev = readLogId(reader);
  const commit = readIndex(reader);
  const readSeq = reader.varint();
  const cancelledTransfers = reader.varint();
  const count = reader.varint();
  if (count > ENTRIES_MAX) throw new DecodeError(`an append request has too many entries: ${count}`);
  const entries: Entry[] = [];
  let before = prev;
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader);
    if (entry.index !== before.index + 1) throw new DecodeError('entries in an append request must be contiguous');
    if (entry.term < before.term) throw new DecodeError('entry terms in an append request must not decrease');
    entries.push(entry);
    before = entry;
  }
  if (before.term > term) throw new DecodeError("entry terms in an append request must not exceed the sender's term");
  return { kind: 'appendReq', term, prev, entries, commit, readSeq, cancelledTransfers };
}

/**
 * The highest term accepted from a peer. It leaves room for further elections, because the next term must still be a
 * safe integer.
 */
export const TERM_MAX: number = 2 ** 53 - 2 ** 32;

function readTerm(reader: ByteReader): Term {
  const term = reader.varint();
  if (term > TERM_MAX) throw new DecodeError(`term ${term} is too large`);
  return term as Term;
}

function readIndex(reader: ByteReader): LogIndex {
  return reader.varint() as LogIndex;
}
