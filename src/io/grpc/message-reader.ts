/** Puts the messages of a call together: each has a flag and its length in front, and comes in any number of frames. */
import { type GrpcStatus, STATUS } from './status.ts';

export const PREFIX_BYTES = 5;
/** etcd accepts that much more from the network than it stores, and refuses the rest with another text. */
const OVERHEAD_BYTES: number = 512 * 1_024;
const NOTHING: Buffer = Buffer.alloc(0);

export class MessageReader {
  /** Why the call must end; nothing more is read afterwards. */
  problem: GrpcStatus | undefined;
  readonly #bytesMax: number;
  /** Unread bytes are those between `#at` and `#end`. */
  #bytes: Buffer = NOTHING;
  #at = 0;
  #end = 0;
  /** `#bytes` is memory of this reader, with room behind `#end`; else it belongs to a frame. */
  #isOwn = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Bytes that have come and are in no message yet. */
  get unread(): number {
    return this.#end - this.#at;
  }

  /** Bytes that the message which has begun still needs; 0 when none has. */
  get missing(): number {
    if (this.unread === 0) return 0;
    const wanted = this.unread < PREFIX_BYTES ? PREFIX_BYTES : PREFIX_BYTES + this.#length();
    return Math.max(0, wanted - this.unread);
  }

  append(bytes: Buffer, from: number, to: number): void {
    if (this.unread === 0) {
      this.#bytes = bytes;
      this.#at = from;
      this.#end = to;
      this.#isOwn = false;
      return;
    }
    this.#own(to - from);
    bytes.copy(this.#bytes, this.#end, from, to);
    this.#end += to - from;
  }

  /** The next message that is complete, in memory that nobody changes. Undefined when there is none, or {@link problem} is set. */
  next(): Uint8Array | undefined {
    if (this.unread < PREFIX_BYTES || this.problem !== undefined) return undefined;
    const length = this.#length();
    this.problem = problemOf(this.#bytes[this.#at] as number, length, this.#bytesMax);
    if (this.problem !== undefined || this.unread < PREFIX_BYTES + length) return undefined;
    const from = this.#at + PREFIX_BYTES;
    this.#at = from + length;
    return this.#bytes.subarray(from, this.#at);
  }

  /** Copies what is left of a frame: a few bytes would keep all of its memory. */
  keep(): void {
    if (this.unread === 0) this.#bytes = NOTHING;
    if (this.unread === 0) this.#at = this.#end = 0;
    else this.#own(0);
  }

  #length(): number {
    return this.#bytes.readUInt32BE(this.#at + 1);
  }

  /** Room for `count` bytes more. It grows fourfold, up to the end of the message, so that memory follows what has come, not what was announced. */
  #own(count: number): void {
    if (this.#isOwn && this.#end + count <= this.#bytes.length) return;
    const needed = this.unread + count;
    const room = this.missing >= count ? Math.min(this.missing - count, 3 * needed) : needed;
    const renewed = Buffer.allocUnsafeSlow(needed + room);
    this.#end = this.#bytes.copy(renewed, 0, this.#at, this.#end);
    this.#at = 0;
    this.#bytes = renewed;
    this.#isOwn = true;
  }
}

/** The texts are those of etcd and of its gRPC library. */
function problemOf(flag: number, length: number, bytesMax: number): GrpcStatus | undefined {
  if (flag === 1)
    return { code: STATUS.internal, message: 'grpc: compressed flag set with identity or empty encoding' };
  if (flag !== 0) return { code: STATUS.internal, message: `grpc: received unexpected payload format ${flag}` };
  if (length > bytesMax + OVERHEAD_BYTES) {
    const message = `grpc: received message larger than max (${length} vs. ${bytesMax + OVERHEAD_BYTES})`;
    return { code: STATUS.resourceExhausted, message };
  }
  return length > bytesMax ? { code: STATUS.invalidArgument, message: 'etcdserver: request is too large' } : undefined;
}
