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

/** Larger buffers are rare, and are not kept. */
const SCRATCH_BYTES_MAX = 1024 * 1024;

/**
 * Provides memory for a message that is copied before the next one is built. Large buffers cause full garbage
 * collections, however briefly they are used.
 */
export class Scratch {
  #bytes: Uint8Array = new Uint8Array(0);

  take(size: number): Uint8Array {
    if (size > SCRATCH_BYTES_MAX) return new Uint8Array(size);
    if (size > this.#bytes.length) this.#bytes = new Uint8Array(Math.min(SCRATCH_BYTES_MAX, 2 * size));
    return this.#bytes;
  }
}
