/** Splits a connection's byte stream into frames, regardless of how the network has segmented it. */
import { ERROR, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, Http2Fault } from './protocol.ts';

export interface FrameSink {
  /** Receives a frame whose payload is the range of `bytes` from `from` to `to`. */
  onFrame(type: number, flags: number, id: number, bytes: Buffer, from: number, to: number): void;
}

const NOTHING: Buffer = Buffer.alloc(0);

export class FrameReader {
  readonly #sink: FrameSink;
  /**
   * A copy of a partially received frame. The buffer is sized for the header at first, and then for the whole frame.
   */
  #partial: Buffer = NOTHING;
  #filled = 0;

  constructor(sink: FrameSink) {
    this.#sink = sink;
  }

  /** Consumes received bytes. Throws {@link Http2Fault} for an oversized frame, without waiting for its payload. */
  read(bytes: Buffer): void {
    let at = this.#filled === 0 ? 0 : this.#complete(bytes);
    while (bytes.length - at >= FRAME_HEADER_BYTES) {
      const end = at + FRAME_HEADER_BYTES + payloadBytes(bytes, at);
      if (end > bytes.length) break;
      this.#emit(bytes, at, end);
      at = end;
    }
    if (at < bytes.length) this.#startPartial(bytes, at);
  }

  #startPartial(bytes: Buffer, at: number): void {
    const isHeaderWhole = bytes.length - at >= FRAME_HEADER_BYTES;
    this.#partial = Buffer.allocUnsafe(FRAME_HEADER_BYTES + (isHeaderWhole ? payloadBytes(bytes, at) : 0));
    this.#filled = bytes.copy(this.#partial, 0, at);
  }

  /** Appends to the partial frame, and returns the offset at which the next frame starts. */
  #complete(bytes: Buffer): number {
    let at = 0;
    while (at < bytes.length || this.#filled === this.#partial.length) {
      const copied = bytes.copy(this.#partial, this.#filled, at);
      at += copied;
      this.#filled += copied;
      if (this.#filled < this.#partial.length) return at;
      const size = FRAME_HEADER_BYTES + payloadBytes(this.#partial, 0);
      if (this.#filled === size) {
        const frame = this.#partial;
        this.#partial = NOTHING;
        this.#filled = 0;
        this.#emit(frame, 0, size);
        return at;
      }
      const whole = Buffer.allocUnsafe(size);
      this.#partial.copy(whole);
      this.#partial = whole;
    }
    return at;
  }

  #emit(bytes: Buffer, at: number, end: number): void {
    const id = bytes.readUInt32BE(at + 5) & 0x7fff_ffff;
    this.#sink.onFrame(bytes[at + 3] as number, bytes[at + 4] as number, id, bytes, at + FRAME_HEADER_BYTES, end);
  }
}

function payloadBytes(bytes: Buffer, at: number): number {
  const size = ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number);
  if (size > FRAME_BYTES_MAX) throw new Http2Fault(ERROR.frameSize, `invalid frame size of ${size} bytes`);
  return size;
}
