/**
 * Encodes and decodes the messages in the body of a gRPC call. Each consists of a compression flag byte, a 32-bit size,
 * and the message itself (gRPC over HTTP/2, "Length-Prefixed-Message").
 */

const HEAD_BYTES = 5;
const NO_BYTES: Buffer = Buffer.alloc(0);

/** Indicates that the body is not a valid sequence of messages, and so cannot be forwarded. */
export class FrameError extends Error {}

export function encodeGrpcFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + message.length);
  frame[0] = 0;
  frame.writeUInt32BE(message.length, 1);
  frame.set(message, HEAD_BYTES);
  return frame;
}

export class FrameReader {
  readonly #messageBytesMax: number;
  #parts: Buffer[] = [];
  #held = 0;

  constructor(messageBytesMax: number) {
    this.#messageBytesMax = messageBytesMax;
  }

  /**
   * Returns the messages that this chunk completes.
   *
   * @throws {FrameError} if a message is too long or compressed.
   */
  push(chunk: Buffer): Buffer[] {
    this.#parts.push(chunk);
    this.#held += chunk.length;
    const messages: Buffer[] = [];
    for (let message = this.#take(); message !== undefined; message = this.#take()) messages.push(message);
    return messages;
  }

  /** Whether the data received so far ends in the middle of a message. */
  get hasPartialMessage(): boolean {
    return this.#held > 0;
  }

  #take(): Buffer | undefined {
    if (this.#held < HEAD_BYTES) return undefined;
    if ((this.#parts[0] as Buffer).length < HEAD_BYTES) this.#parts = [Buffer.concat(this.#parts)];
    const head = this.#parts[0] as Buffer;
    if (head[0] !== 0) throw new FrameError('received a compressed message, but compression was not requested');
    const size = head.readUInt32BE(1);
    if (size > this.#messageBytesMax)
      throw new FrameError(`received a message of ${size} bytes; the limit is ${this.#messageBytesMax}`);
    const end = HEAD_BYTES + size;
    if (this.#held < end) return undefined;
    const whole = this.#parts.length === 1 ? head : Buffer.concat(this.#parts);
    this.#held -= end;
    this.#parts = this.#held === 0 ? [] : [whole.subarray(end)];
    return size === 0 ? NO_BYTES : whole.subarray(HEAD_BYTES, end);
  }
}
