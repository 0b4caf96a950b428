/**
 * A slab allocator that stores many small byte strings outside the JavaScript heap. As objects, they would take three
 * times as much memory, and the garbage collector would visit each one. Each page is divided into cells of the same
 * size. A page is released when none of its cells is in use.
 */
import { assert } from '../../base/assert.ts';

/** A cell's page number and its offset within the page, in units of 8 bytes. {@link NO_CELL} is the null address. */
export type CellAddress = number;
export const NO_CELL: CellAddress = 0;

const OFFSET_BITS = 17;
const OFFSET_MASK: number = 2 ** OFFSET_BITS - 1;
const PAGES_MAX: number = 2 ** (32 - OFFSET_BITS);
/** The first page of each size class is small. Each additional page is as large as all earlier ones combined. */
const PAGE_BYTES_MIN = 4 * 1024;
const PAGE_BYTES_MAX: number = 8 * 2 ** OFFSET_BITS;
/** Larger cells get a dedicated page. */
const SHARED_BYTES_MAX: number = PAGE_BYTES_MAX / 4;

/** A store that is larger than this takes its further pages from arenas. */
const ARENAS_FROM_BYTES: number = 8 * 1024 * 1024;

/** Three views of the same memory. */
export interface Page {
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  readonly numbers: Float64Array;
}

interface CellPage extends Page {
  readonly number: number;
  readonly cellBytes: number;
  readonly capacity: number;
  used: number;
  /** The index of the first cell that has never been used. */
  fresh: number;
  /** The head of the free list. The first word of each freed cell holds the address of the cell freed before it. */
  freed: CellAddress;
}

/** The pages that share one cell size. */
interface SizeClass {
  bytes: number;
  readonly pagesWithSpace: CellPage[];
}

export class Cells {
  /** The pages, indexed by number. Page 0 is never used, so that no address equals {@link NO_CELL}. */
  readonly #pages: (CellPage | undefined)[] = [undefined];
  readonly #unusedNumbers: number[] = [];
  readonly #classes: Map<number, SizeClass> = new Map();
  readonly #arenas: Arenas = new Arenas();
  #bytes = 0;

  /** The total size of all pages. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Allocates a cell of at least `bytes` bytes. Its previous contents are not cleared. */
  allocate(bytes: number): CellAddress {
    const cellBytes = cellBytesFor(bytes);
    const sizeClass = this.#classOf(cellBytes);
    const page = sizeClass.pagesWithSpace.at(-1) ?? this.#addPage(sizeClass, cellBytes);
    page.used += 1;
    if (page.used === page.capacity) sizeClass.pagesWithSpace.pop();
    if (page.freed === NO_CELL) {
      const cellOffset = (page.fresh * cellBytes) / 8;
      page.fresh += 1;
      return page.number * (OFFSET_MASK + 1) + cellOffset;
    }
    const address = page.freed;
    page.freed = page.words[offsetInPage(address) * 2] as number;
    return address;
  }

  free(address: CellAddress): void {
    const page = this.pageOf(address) as CellPage;
    const sizeClass = this.#classOf(page.cellBytes);
    if (page.used === page.capacity) sizeClass.pagesWithSpace.push(page);
    page.used -= 1;
    page.words[offsetInPage(address) * 2] = page.freed;
    page.freed = address;
    if (page.used > 0 || isWorthKeeping(page, sizeClass)) return;
    this.#dropPage(sizeClass, page);
    // An empty page that was kept earlier is no longer needed if it is now the only one.
    const [last] = sizeClass.pagesWithSpace;
    if (last?.used === 0 && !isWorthKeeping(last, sizeClass)) this.#dropPage(sizeClass, last);
  }

  pageOf(address: CellAddress): Page {
    const page = this.#pages[address >>> OFFSET_BITS];
    assert(page !== undefined, 'a cell address must point to an allocated page');
    return page;
  }

  #classOf(cellBytes: number): SizeClass {
    const sizeClass = this.#classes.getOrInsertComputed(cellBytes, () => ({ bytes: 0, pagesWithSpace: [] }));
    return sizeClass;
  }

  #addPage(sizeClass: SizeClass, cellBytes: number): CellPage {
    const wanted = Math.min(PAGE_BYTES_MAX, Math.max(PAGE_BYTES_MIN, sizeClass.bytes));
    const capacity = cellBytes > SHARED_BYTES_MAX ? 1 : Math.floor(wanted / cellBytes) || 1;
    const size = capacity * cellBytes;
    const bytes =
      this.#bytes >= ARENAS_FROM_BYTES && size <= ARENA_BYTES ? this.#arenas.allocate(size) : new Uint8Array(size);
    const number = this.#unusedNumbers.pop() ?? this.#pages.length;
    assert(number < PAGES_MAX, "the page count must not exceed the maximum for the store's size limit");
    const page: CellPage = {
      bytes,
      words: new Uint32Array(bytes.buffer, bytes.byteOffset, size / 4),
      numbers: new Float64Array(bytes.buffer, bytes.byteOffset, size / 8),
      number,
      cellBytes,
      capacity,
      used: 0,
      fresh: 0,
      freed: NO_CELL,
    };
    this.#pages[number] = page;
    sizeClass.bytes += size;
    this.#bytes += size;
    sizeClass.pagesWithSpace.push(page);
    return page;
  }

  #dropPage(sizeClass: SizeClass, page: CellPage): void {
    sizeClass.pagesWithSpace.splice(sizeClass.pagesWithSpace.indexOf(page), 1);
    sizeClass.bytes -= page.bytes.length;
    this.#bytes -= page.bytes.length;
    this.#pages[page.number] = undefined;
    this.#unusedNumbers.push(page.number);
    this.#arenas.free(page.bytes);
  }
}

/**
 * Returns true if an empty page should be kept, because the next allocation of this size would otherwise have to create
 * it again. If it is the only page in its size class, it is not kept, because a small page is cheap to create.
 */
function isWorthKeeping({ bytes, capacity }: CellPage, sizeClass: SizeClass): boolean {
  return capacity > 1 && sizeClass.pagesWithSpace.length === 1 && sizeClass.bytes > bytes.length;
}

/** Returns the cell's offset within its page, in units of 8 bytes. */
export function offsetInPage(address: CellAddress): number {
  return address & OFFSET_MASK;
}

/**
 * Returns the cell size for `bytes`. The size is rounded up to a multiple of 8, with a step of at most 1/32 of
 * the size for larger cells.
 */
function cellBytesFor(bytes: number): number {
  const step = 1 << Math.max(3, 31 - Math.clz32(bytes) - 5);
  return Math.ceil(bytes / step) * step;
}

/** Above glibc's largest threshold for `mmap`, which is 32 MiB. Memory that was never written to is not resident. */
export const ARENA_BYTES: number = 33 * 1024 * 1024;

interface Extent {
  start: number;
  end: number;
}

/**
 * Allocates the pages of a large store from a few large buffers. The C library maps a buffer of this size directly, so
 * its memory returns to the operating system when it is freed. Smaller buffers would be scattered among the process's
 * other allocations, and would stay resident.
 */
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
