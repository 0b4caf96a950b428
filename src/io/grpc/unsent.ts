/** Messages of one reply that wait for the client to make room. */
import type { OutputBuffer } from './http2/output-buffer.ts';
import { PREFIX_BYTES } from './message-reader.ts';
import type { GrpcStatus } from './status.ts';

/** Smaller pieces are copied side by side, larger ones written from where they are. */
export const COPIED_BYTES_MAX = 8_192;

export class Unsent {
  /** How the reply ends after its last message; undefined while it may go on. */
  status: GrpcStatus | undefined;
  size = 0;
  /** When the client last took some of it. */
  movedAt: number;
  #pieces: Uint8Array[] = [];
  #first = 0;
  /** Of the first piece, what has been sent. */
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

  /** Dropped pieces leave the array in large steps: one by one, a long queue would be moved again and again. */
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

/** The five bytes before a message, no compression and its length, and then its `front`. Returns where the `restBytes` of it go. */
export function writePrefix(bytes: Buffer, at: number, restBytes: number, front: Uint8Array): number {
  bytes[at] = 0;
  bytes.writeUInt32BE(front.length + restBytes, at + 1);
  for (let i = 0; i < front.length; i++) bytes[at + PREFIX_BYTES + i] = front[i] as number;
  return at + PREFIX_BYTES + front.length;
}
