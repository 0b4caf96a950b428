/**
 * Adds and removes the envelopes around the gossip messages in a datagram. From the outside in, the layers are the
 * label and encryption (both in guard.ts), the checksum, and then compression and compound messages, nested in any
 * order. See serf-wire.md sections 4 and 5.
 */
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.ts';
import { ByteReader, ByteWriter } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { lzwCompress, lzwDecompress } from '../lzw.ts';
import { MsgpackReader } from '../msgpack/reader.ts';
import type { DecodeFailure, DecodeReason } from './failure.ts';
import { type GossipGuard, NO_GUARD, openPacket } from './guard.ts';
import {
  TYPE_COMPOUND,
  TYPE_COMPRESS,
  TYPE_CRC,
  TYPE_ENCRYPT,
  decodeDatagramMessage,
  encodeCompress,
  readCompress,
} from './messages.ts';
import type { DatagramMessage } from './messages.ts';

/**
 * The maximum number of parts in a compound message. Old peers misread messages with 128 or more (serf-wire.md 4.3).
 */
const COMPOUND_PARTS_MAX = 127;
/** The size of the type and count bytes. */
export const COMPOUND_HEADER_BYTES = 2;
/** The size of each part's entry in the length table. */
export const COMPOUND_PART_BYTES = 2;
/** The size of the type byte and the checksum. */
export const CRC_BYTES = 5;

/**
 * The maximum nesting depth. The deepest useful nesting is a compound message inside a compressed message inside
 * another compound message.
 */
const NESTING_MAX = 4;
/**
 * The maximum number of messages in one datagram. This is fifteen times the number that fit in our own packets, and
 * more than the number of pings that fit in a 64 KiB datagram.
 */
const MESSAGES_MAX = 2_048;
/** The maximum number of failures reported for one datagram. */
const FAILURES_MAX = 16;
/**
 * The maximum total decompressed size of one datagram. Senders compress at most one packet's worth of data, which is 64
 * KiB.
 */
const DECOMPRESSED_BYTES_MAX = 256 * 1_024;
/** Smaller messages are not compressed, because the envelope would add more bytes than compression saves. */
const COMPRESS_BYTES_MIN = 48;

export interface DecodedPacket {
  readonly messages: readonly DatagramMessage[];
  readonly failures: readonly DecodeFailure[];
}

/**
 * Returns all readable messages in a datagram, along with a failure for each unreadable one. It never throws. The
 * messages share memory with `bytes`.
 */
export function decodePacket(bytes: Uint8Array, guard: GossipGuard = NO_GUARD): DecodedPacket {
  const unpacker = new Unpacker();
  const opened = openPacket(bytes, guard);
  if ('failure' in opened) unpacker.fail(opened.failure.reason, opened.failure.detail);
  else if (opened.plain.length >= CRC_BYTES && opened.plain[0] === TYPE_CRC) unpackChecked(opened.plain, unpacker);
  else unpacker.unpack(opened.plain, 0);
  return unpacker;
}

/**
 * Packs several messages into a compound message, and leaves a single message unchanged. More than
 * {@link COMPOUND_PARTS_MAX} messages are split across several packets.
 */
export function packMessages(messages: readonly Uint8Array[]): Uint8Array[] {
  const packets: Uint8Array[] = [];
  for (let from = 0; from < messages.length; from += COMPOUND_PARTS_MAX) {
    const parts = messages.slice(from, from + COMPOUND_PARTS_MAX);
    packets.push(parts.length === 1 ? (parts[0] as Uint8Array) : makeCompound(parts));
  }
  return packets;
}

export function makeCompound(parts: readonly Uint8Array[]): Uint8Array {
  assert(parts.length > 0 && parts.length <= COMPOUND_PARTS_MAX, 'a compound message must have 1 to 127 parts');
  const writer = new ByteWriter().u8(TYPE_COMPOUND).u8(parts.length);
  for (const part of parts) {
    assert(
      part.length > 0 && part.length <= 0xffff,
      'a part of a compound message must be neither empty nor larger than 64 KiB',
    );
    writer.u16(part.length);
  }
  for (const part of parts) writer.raw(part);
  return writer.finish();
}

export interface PacketOptions {
  readonly compression: boolean;
  /**
   * Whether to add a checksum. Use this only for peers whose protocol version supports checksums (serf-wire.md 4.2).
   */
  readonly checksum: boolean;
}

/** Applies compression and the checksum to a single or compound message. `guardPacket` adds the outermost layers. */
export function encodePacket(message: Uint8Array, options: PacketOptions): Uint8Array {
  const body = options.compression ? compressIfShorter(message) : message;
  if (!options.checksum) return body;
  return new ByteWriter(body.length + CRC_BYTES).u8(TYPE_CRC).u32(crc32(body)).raw(body).finish();
}

/** Returns the message in a compression envelope if that is shorter, and otherwise returns it unchanged. */
export function compressIfShorter(message: Uint8Array): Uint8Array {
  if (message.length < COMPRESS_BYTES_MIN) return message;
  const envelope = encodeCompress({ algorithm: 0, buffer: lzwCompress(message) });
  return envelope.length < message.length ? envelope : message;
}

/** Returns the decompressed content of a compress struct. Throws {@link DecodeError}. */
export function decompress(reader: MsgpackReader, outputBytesMax: number): Uint8Array {
  const { algorithm, buffer } = readCompress(reader);
  if (algorithm !== 0) throw new DecodeError(`compression algorithm ${algorithm} is unknown`);
  if (buffer === undefined) throw new DecodeError('a compressed message has no content');
  const output = lzwDecompress(buffer, outputBytesMax);
  if (output.length === 0) throw new DecodeError('a compressed message is empty after decompression');
  return output;
}

function unpackChecked(bytes: Uint8Array, unpacker: Unpacker): void {
  const body = bytes.subarray(CRC_BYTES);
  if (new ByteReader(bytes.subarray(1)).u32() !== crc32(body))
    unpacker.fail('badChecksum', 'the checksum does not match');
  else unpacker.unpack(body, 0);
}

class Unpacker implements DecodedPacket {
  readonly messages: DatagramMessage[] = [];
  readonly failures: DecodeFailure[] = [];
  #decompressedLeft = DECOMPRESSED_BYTES_MAX;
  /**
   * The number of parts seen. Unreadable parts count too, so that the limit also applies to compound messages that are
   * full of garbage.
   */
  #seen = 0;

  fail(reason: DecodeReason, detail: string): void {
    if (this.failures.length < FAILURES_MAX) this.failures.push({ reason, detail });
  }

  unpack(bytes: Uint8Array, depth: number): void {
    this.#seen += 1;
    if (this.#seen > MESSAGES_MAX) return;
    if (this.#seen === MESSAGES_MAX)
      this.fail('tooManyMessages', `the packet contains more than ${MESSAGES_MAX} messages`);
    else if (bytes.length === 0) this.fail('empty', 'a message is missing its type byte');
    else if (depth > NESTING_MAX) this.fail('nestedTooDeep', `nested more than ${NESTING_MAX} levels deep`);
    else if (bytes[0] === TYPE_COMPOUND) this.#unpackCompound(bytes, depth);
    else if (bytes[0] === TYPE_COMPRESS) this.#unpackCompressed(bytes, depth);
    else this.#readMessage(bytes);
  }

  #unpackCompound(bytes: Uint8Array, depth: number): void {
    const count = bytes[1] ?? 0;
    const table = COMPOUND_HEADER_BYTES + count * COMPOUND_PART_BYTES;
    if (count === 0 || bytes.length < table) {
      this.fail('truncatedCompound', `a compound message with ${count} parts does not fit in ${bytes.length} bytes`);
      return;
    }
    let at = table;
    for (let i = 0; i < count; i++) {
      const entry = COMPOUND_HEADER_BYTES + i * COMPOUND_PART_BYTES;
      const size = ((bytes[entry] as number) << 8) | (bytes[entry + 1] as number);
      if (at + size > bytes.length) {
        this.fail('truncatedCompound', `${count - i} of ${count} parts are truncated`);
        return;
      }
      this.unpack(bytes.subarray(at, at + size), depth + 1);
      at += size;
    }
  }

  #unpackCompressed(bytes: Uint8Array, depth: number): void {
    const content = this.#attempt('badCompression', () => {
      return decompress(new MsgpackReader(bytes, 1, bytes.length), this.#decompressedLeft);
    });
    if (content === undefined) return;
    this.#decompressedLeft -= content.length;
    this.unpack(content, depth + 1);
  }

  #readMessage(bytes: Uint8Array): void {
    const type = bytes[0] as number;
    if (!DATAGRAM_TYPES.has(type)) {
      // A checksum, a label or an encrypted message is not accepted inside another layer (serf-wire.md 4, step 4).
      this.fail(type === TYPE_ENCRYPT ? 'encrypted' : 'unknownType', `message type ${type}`);
      return;
    }
    const message = this.#attempt('badMessage', () => decodeDatagramMessage(bytes));
    if (message !== undefined) this.messages.push(message);
  }

  /** Converts a decoder's exception to a failure. */
  #attempt<T>(reason: DecodeReason, read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.fail(reason, error.message);
      return undefined;
    }
  }
}

const DATAGRAM_TYPES: ReadonlySet<number> = new Set([0, 1, 2, 3, 4, 5, 8, 11]);
