/** Memory for short-lived messages, cut from larger blocks: a buffer of its own costs more than it does to fill it. */

const BLOCK_BYTES = 16_384;
/** Larger pieces have memory of their own. */
const POOLED_BYTES_MAX = 4_096;

/** Nothing is given out twice. A piece keeps its whole block alive, and must not be transferred to another thread. */
export class BytePool {
  #block: ArrayBuffer = new ArrayBuffer(0);
  #used: number = BLOCK_BYTES;

  take(size: number): Uint8Array {
    if (size > POOLED_BYTES_MAX) return new Uint8Array(size);
    if (this.#used + size >= BLOCK_BYTES) {
      this.#block = new ArrayBuffer(BLOCK_BYTES);
      this.#used = 0;
    }
    this.#used += size;
    return new Uint8Array(this.#block, this.#used - size, size);
  }
}
