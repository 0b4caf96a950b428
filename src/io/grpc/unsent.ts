/** Queues the messages of one reply until the client can accept more data. */
import type { OutputBuffer } from './http2/output-buffer.ts';
import { PREFIX_BYTES } from './message-reader.ts';
import type { GrpcStatus } from './status.ts';

/** Pieces up to this size are copied into one buffer. Larger ones are written without copying. */
export const COPIED_BYTES_MAX = 8_192;

export class Unsent {
  /** The status to send after the last message, or undefined while more messages may follow. */
  status: GrpcStatus | undefined;
  size = 0;
  /** The time at which the client last accepted some of the data. */
  movedAt: number;
  #pieces: Uint8Array[] = [];
  #first = 0;
  /** The number of bytes already sent from the first piece. */
  #offset = 0;

  constructor(now: number) {
    this.movedAt = now;
  }

  push(message: Uint8Array, front: Uint8Array): void {
    const isCopied = message.length <= COPIED_BYTES_MAX;
    const prefixed = Buffer.allocUnsafe(PREFIX_BYTES + front.length + (isCopied ? message.length : 0));
    const at = writePrefix(prefixed, 0, message.length, front);
    if (isCopied) prefixed.set(message, at);
    this.#pieces.push(prefixed);
    if (!isCopied) this.#pieces.push(message);
    this.size += at + message.length;
  }

  /** Appends bytes that are part of a message. */
  pushChunk(chunk: Uint8Array): void {
    this.#pieces.push(chunk);
    this.size += chunk.length;
  }

  /** Moves the next `count` bytes to `output`. */
  moveTo(output: OutputBuffer, count: number): void {
    this.size -= count;
    let left = count;
    while (left > 0) {
      const piece = this.#pieces[this.#first] as Uint8Array;
      const part = piece.subarray(this.#offset, this.#offset + left);
      if (part.length > COPIED_BYTES_MAX) output.share(part);
      else {
        const at = output.reserve(part.length);
        output.bytes.set(part, at);
      }
      left -= part.length;
      this.#offset += part.length;
      if (this.#offset === piece.length) this.#dropFirst();
    }
  }

  /**
   * Drops the first piece. The array is compacted in batches, because removing pieces one at a time would repeatedly
   * shift a long queue.
   */
  #dropFirst(): void {
    this.#pieces[this.#first] = EMPTY;
    this.#first += 1;
    this.#offset = 0;
    if (this.#first * 2 < this.#pieces.length) return;
    this.#pieces = this.#pieces.slice(this.#first);
    this.#first = 0;
  }
}

const EMPTY: Uint8Array = new Uint8Array(0);

/**
 * Writes the five-byte message prefix (the no-compression flag and the length), followed by `front`. Returns the offset
 * for the remaining `restBytes` of the message.
 */
export function writePrefix(bytes: Buffer, at: number, restBytes: number, front: Uint8Array): number {
  bytes[at] = 0;
  bytes.writeUInt32BE(front.length + restBytes, at + 1);
  for (let i = 0; i < front.length; i++) bytes[at + PREFIX_BYTES + i] = front[i] as number;
  return at + PREFIX_BYTES + front.length;
}
