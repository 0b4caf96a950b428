/**
 * Allocates the pages of a large store from a few large buffers. The C library maps a buffer of this size directly, so
 * its memory returns to the operating system when it is freed. Smaller buffers would be scattered among the process's
 * other allocations, and would stay resident.
 */
import { assert } from '../../base/assert.ts';

/** Above glibc's largest threshold for `mmap`, which is 32 MiB. Memory that was never written to is not resident. */
export const ARENA_BYTES: number = 33 * 1024 * 1024;

interface Extent {
  start: number;
  end: number;
}

export class Arenas {
  /** The free extents of each arena, in ascending order. The arenas are in the order of their creation. */
  readonly #free: Map<ArrayBufferLike, Extent[]> = new Map();

  /** Returns the first free space that fits, so that later arenas can drain. `size` must be a multiple of 8. */
  allocate(size: number): Uint8Array {
    assert(size <= ARENA_BYTES, 'a page must fit in an arena');
    for (const [buffer, extents] of this.#free) {
      const at = extents.findIndex(({ start, end }) => end - start >= size);
      const extent = extents[at];
      if (extent === undefined) continue;
      extent.start += size;
      if (extent.start === extent.end) extents.splice(at, 1);
      return new Uint8Array(buffer, extent.start - size, size);
    }
    this.#free.set(new ArrayBuffer(ARENA_BYTES), [{ start: 0, end: ARENA_BYTES }]);
    return this.allocate(size);
  }

  /** Frees a page. It does nothing if the page does not come from an arena. */
  free({ buffer, byteOffset, length }: Uint8Array): void {
    const extents = this.#free.get(buffer);
    if (extents === undefined) return;
    const freed = { start: byteOffset, end: byteOffset + length };
    let at = extents.findLastIndex(({ end }) => end <= freed.start) + 1;
    if (extents[at]?.start === freed.end) freed.end = (extents.splice(at, 1)[0] as Extent).end;
    if (extents[at - 1]?.end === freed.start) freed.start = (extents.splice(--at, 1)[0] as Extent).start;
    extents.splice(at, 0, freed);
    if (freed.end - freed.start < ARENA_BYTES) return;
    this.#free.delete(buffer);
    // Move the memory to a new object, which the next minor collection frees. An idle node runs no full collections.
    structuredClone(buffer, { transfer: [buffer as ArrayBuffer] });
  }
}
