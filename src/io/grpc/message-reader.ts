/**
 * Reassembles the messages of a call. Each message is prefixed with a flag and its length, and can span any number of
 * frames.
 */
import { type GrpcStatus, STATUS } from './status.ts';

export const PREFIX_BYTES = 5;
/**
 * etcd accepts messages that exceed its request limit by this much, and rejects larger ones with a different error
 * message.
 */
const OVERHEAD_BYTES: number = 512 * 1_024;
const NOTHING: Buffer = Buffer.alloc(0);

export class MessageReader {
  /** The error status that the call must fail with. Once it is set, nothing more is read. */
  problem: GrpcStatus | undefined;
  readonly #bytesMax: number;
  /** The unread bytes are between `#at` and `#end`. */
  #bytes: Buffer = NOTHING;
  #at = 0;
  #end = 0;
  /** Whether `#bytes` is this reader's own buffer, with free space after `#end`. Otherwise it belongs to a frame. */
  #isOwn = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of received bytes that have not been returned as a message yet. */
  get unread(): number {
    return this.#end - this.#at;
  }

  /** The number of bytes needed to complete the partial message, or 0 if there is none. */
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

  /**
   * Returns the next complete message. Its memory is never modified afterward. Returns undefined if no complete message
   * is available, or if {@link problem} is set.
   */
  next(): Uint8Array | undefined {
    if (this.unread < PREFIX_BYTES || this.problem !== undefined) return undefined;
    const length = this.#length();
    this.problem = validatePrefix(this.#bytes[this.#at] as number, length, this.#bytesMax);
    if (this.problem !== undefined || this.unread < PREFIX_BYTES + length) return undefined;
    const from = this.#at + PREFIX_BYTES;
    this.#at = from + length;
    return this.#bytes.subarray(from, this.#at);
  }

  /**
   * Copies the unread part of a frame, because a few leftover bytes would otherwise keep the frame's whole buffer in
   * memory.
   */
  keep(): void {
    if (this.unread === 0) this.#bytes = NOTHING;
    if (this.unread === 0) {
      this.#at = 0;
      this.#end = 0;
    } else this.#own(0);
  }

  #length(): number {
    return this.#bytes.readUInt32BE(this.#at + 1);
  }

  /**
   * Ensures space for `count` more bytes. The buffer grows fourfold, up to the message size, so that memory use depends
   * on the data received and not on the announced length. Its last step is a whole one, which saves a copy.
   */
  #own(count: number): void {
    if (this.#isOwn && this.#end + count <= this.#bytes.length) return;
    const needed = this.unread + count;
    let size = this.missing >= count ? this.unread + this.missing : 2 * needed;
    while (size > 4 * needed) size = Math.ceil(size / 4);
    const renewed = Buffer.allocUnsafeSlow(size);
    this.#end = this.#bytes.copy(renewed, 0, this.#at, this.#end);
    this.#at = 0;
    this.#bytes = renewed;
    this.#isOwn = true;
  }
}

/** Validates a message prefix, using the same error messages as etcd and its gRPC library. */
function validatePrefix(flag: number, length: number, bytesMax: number): GrpcStatus | undefined {
  if (flag === 1)
    return { code: STATUS.internal, message: 'grpc: compressed flag set with identity or empty encoding' };
  if (flag !== 0) return { code: STATUS.internal, message: `grpc: received unexpected payload format ${flag}` };
  if (length > bytesMax + OVERHEAD_BYTES) {
    const message = `grpc: received message larger than max (${length} vs. ${bytesMax + OVERHEAD_BYTES})`;
    return { code: STATUS.resourceExhausted, message };
  }
  return length > bytesMax ? { code: STATUS.invalidArgument, message: 'etcdserver: request is too large' } : undefined;
}
