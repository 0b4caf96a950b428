/**
 * Writes the header blocks for replies. The two fields that occur in every reply are added to the peer's dynamic table
 * once. After that, a block needs only one or two bytes.
 */
import { assert } from '../../base/assert.ts';
import { FLAG, FRAME, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, writeFrameHeader } from './http2/protocol.ts';
import type { OutputBuffer } from './http2/output-buffer.ts';
import { encodeStatusMessage, type GrpcStatus, STATUS } from './status.ts';

/**
 * In the static table, `:status 200` has index 8 and `content-type` has index 31. The newest entry of the dynamic table
 * has index 62.
 */
const STATUS_200 = 0x88;
const CONTENT_TYPE: readonly [string, string] = ['content-type', 'application/grpc'];
const GRPC_STATUS_OK: readonly [string, string] = ['grpc-status', '0'];
const NEWEST = 0x80 | 62;
/**
 * The dynamic table space that the two fields need, which is the length of their names and values plus 32 bytes each.
 */
const TABLE_BYTES_NEEDED = 104;
const TABLE_BYTES_DEFAULT = 4_096;

const LITERAL = 0x00;
const LITERAL_INDEXED = 0x40;
const TABLE_SIZE = 0x20;

/** These sizes include the frame headers. A DATA frame adds its own header and the message prefix. */
const HEAD_BYTES = FRAME_HEADER_BYTES + 2;
const TRAILERS_BYTES = FRAME_HEADER_BYTES + 1;

export class ReplyHeaders {
  readonly #output: OutputBuffer;
  /** How many of the two fields are in the peer's table. `content-type` is added first. */
  #indexedCount = 0;
  #tableBytes = TABLE_BYTES_DEFAULT;
  #isTableSizeDue = false;

  constructor(output: OutputBuffer) {
    this.#output = output;
  }

  /**
   * Whether both fields are in the peer's table, so that {@link writeShortHead} and {@link writeShortTrailers} can be
   * used.
   */
  get isShort(): boolean {
    return this.#indexedCount === 2 && !this.#isTableSizeDue;
  }

  /**
   * Applies the peer's table size limit. A smaller limit must be confirmed in the next block, and a larger one is
   * ignored.
   */
  limitTable(bytes: number): void {
    if (bytes >= this.#tableBytes) return;
    this.#tableBytes = bytes;
    this.#isTableSizeDue = true;
    if (bytes < TABLE_BYTES_NEEDED) this.#indexedCount = 0;
  }

  writeHead(id: number): void {
    this.#write(id, FLAG.endHeaders, [this.#tableSize(), Buffer.from([STATUS_200]), this.#contentType()]);
  }

  writeTrailers(id: number, status: GrpcStatus): void {
    this.#write(id, FLAG.endHeaders | FLAG.endStream, [this.#tableSize(), ...this.#statusFields(status)]);
  }

  /** Writes a reply that has no message. */
  writeTrailersOnly(id: number, status: GrpcStatus): void {
    const head = [this.#tableSize(), Buffer.from([STATUS_200]), this.#contentType()];
    this.#write(id, FLAG.endHeaders | FLAG.endStream, [...head, ...this.#statusFields(status)]);
  }

  /** Writes the response to a request that is not a gRPC call. */
  writeHttpStatus(id: number, httpStatus: number): void {
    const fields = [this.#tableSize(), field(LITERAL, ':status', String(httpStatus))];
    this.#write(id, FLAG.endHeaders | FLAG.endStream, fields);
  }

  /** Writes the headers at offset `at`, and returns the offset of the next frame. */
  writeShortHead(bytes: Buffer, at: number, id: number): number {
    writeFrameHeader(bytes, at, { type: FRAME.headers, flags: FLAG.endHeaders, id, length: 2 });
    bytes[at + FRAME_HEADER_BYTES] = STATUS_200;
    bytes[at + FRAME_HEADER_BYTES + 1] = NEWEST + 1;
    return at + HEAD_BYTES;
  }

  writeShortTrailers(bytes: Buffer, at: number, id: number): void {
    writeFrameHeader(bytes, at, { type: FRAME.headers, flags: FLAG.endHeaders | FLAG.endStream, id, length: 1 });
    bytes[at + FRAME_HEADER_BYTES] = NEWEST;
  }

  static readonly shortBytes: number = HEAD_BYTES + TRAILERS_BYTES;

  #tableSize(): Buffer {
    if (!this.#isTableSizeDue) return Buffer.alloc(0);
    this.#isTableSizeDue = false;
    return integer(TABLE_SIZE, 5, this.#tableBytes);
  }

  #contentType(): Buffer {
    if (this.#indexedCount > 0) return Buffer.from([NEWEST + this.#indexedCount - 1]);
    if (this.#tableBytes < TABLE_BYTES_NEEDED) return field(LITERAL, ...CONTENT_TYPE);
    this.#indexedCount = 1;
    return field(LITERAL_INDEXED, ...CONTENT_TYPE);
  }

  #statusFields({ code, message, trailers = {} }: GrpcStatus): Buffer[] {
    const others = Object.entries(trailers).map(([name, value]) => field(LITERAL, name, value));
    const text = message === '' ? [] : [field(LITERAL, 'grpc-message', encodeStatusMessage(message))];
    const status = code === STATUS.ok ? this.#statusOk() : field(LITERAL, 'grpc-status', String(code));
    return [status, ...text, ...others];
  }

  #statusOk(): Buffer {
    if (this.#indexedCount === 2) return Buffer.from([NEWEST]);
    if (this.#indexedCount === 0) return field(LITERAL, ...GRPC_STATUS_OK);
    this.#indexedCount = 2;
    return field(LITERAL_INDEXED, ...GRPC_STATUS_OK);
  }

  #write(id: number, flags: number, fields: readonly Buffer[]): void {
    const length = fields.reduce((sum, { length: bytes }) => sum + bytes, 0);
    assert(length <= FRAME_BYTES_MAX, 'status trailers must fit in one frame');
    let at = this.#output.reserve(FRAME_HEADER_BYTES + length);
    writeFrameHeader(this.#output.bytes, at, { type: FRAME.headers, flags, id, length });
    at += FRAME_HEADER_BYTES;
    for (const bytes of fields) at += bytes.copy(this.#output.bytes, at);
  }
}

function field(kind: number, name: string, value: string): Buffer {
  const nameBytes = Buffer.from(name, 'latin1');
  const valueBytes = Buffer.from(value, 'latin1');
  const sizes = [integer(0, 7, nameBytes.length), integer(0, 7, valueBytes.length)] as const;
  return Buffer.concat([Buffer.from([kind]), sizes[0], nameBytes, sizes[1], valueBytes]);
}

/** Encodes an integer (RFC 7541 5.1). */
function integer(kind: number, prefixBits: number, value: number): Buffer {
  const prefixMax = (1 << prefixBits) - 1;
  if (value < prefixMax) return Buffer.from([kind | value]);
  const bytes = [kind | prefixMax];
  let rest = value - prefixMax;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest & 0x7f) | 0x80);
  return Buffer.from([...bytes, rest]);
}
