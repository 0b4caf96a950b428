/**
 * Allocates memory for short-lived messages from larger blocks, because allocating a separate buffer costs more than
 * filling it.
 */

const BLOCK_BYTES = 16_384;
/** Larger allocations get their own buffer. */
const POOLED_BYTES_MAX = 4_096;

/**
 * A pool that never reuses memory. Each allocation keeps its whole block from being garbage collected, and must not be
 * transferred to another thread.
 */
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
