/** Writes a new bbolt database from sorted entries, by filling the leaves first and then each level of branches. */
import { present } from '../../base/assert.ts';
import { compareBytes, EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import {
  BOLT_MAGIC,
  BOLT_VERSION,
  type BoltEntry,
  BUCKET_ELEMENT,
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  META,
  metaChecksum,
  PAGE_FLAGS,
  PAGE_HEADER_BYTES,
  viewBytes,
} from './bolt-format.ts';

const PAGE_BYTES = 4_096;
const FREELIST_PAGE = 2;
/** When bbolt deletes keys, it requires every branch to have at least two children. */
const ELEMENTS_MIN = 2;

interface Element extends BoltEntry {
  /** The child page, if this is a branch element. */
  readonly page?: number;
}

/** Returns the pages of a database with the given buckets. The entries of each bucket must be sorted by key. */
export function encodeBolt(buckets: Readonly<Record<string, Iterable<BoltEntry>>>): Uint8Array[] {
  const pages = new Pages();
  const headers = Object.entries(buckets).map(([name, entries]) => {
    const value = new Uint8Array(BUCKET_HEADER_BYTES);
    viewBytes(value).setUint32(0, pages.addTree(entries, 0), true);
    return { key: utf8(name), value };
  });
  headers.sort((a, b) => compareBytes(a.key, b.key));
  const root = pages.addTree(headers, BUCKET_ELEMENT);
  const metas = [0, 1].map((id) => encodeMeta(id, root, pages.nextId));
  return [...metas, newPage(FREELIST_PAGE, PAGE_FLAGS.freelist, 0, PAGE_BYTES), ...pages.all];
}

class Pages {
  readonly all: Uint8Array[] = [];
  nextId: number = FREELIST_PAGE + 1;

  /** Returns the root page. */
  addTree(entries: Iterable<BoltEntry>, leafFlags: number): number {
    let level = this.#addLevel(entries, leafFlags);
    while (level.length > 1) level = this.#addLevel(level, 0);
    return present(level[0]?.page, 'every level has a page');
  }

  /** Returns the elements of the next higher level. */
  #addLevel(elements: Iterable<Element>, leafFlags: number): Element[] {
    const parents: Element[] = [];
    let group: Element[] = [];
    let bytes = PAGE_HEADER_BYTES;
    let fitting = 0;
    for (const element of elements) {
      group.push(element);
      bytes += measure(element);
      if (bytes <= PAGE_BYTES || group.length <= ELEMENTS_MIN) fitting = group.length;
      // A page is written only when enough elements are left over for the next one.
      if (group.length - fitting < ELEMENTS_MIN) continue;
      parents.push(this.#addPage(group.slice(0, fitting), leafFlags));
      group = group.slice(fitting);
      bytes = measurePage(group);
      fitting = group.length;
    }
    parents.push(this.#addPage(group, leafFlags));
    return parents;
  }

  #addPage(elements: readonly Element[], leafFlags: number): Element {
    const id = this.nextId;
    const flags = elements[0]?.page === undefined ? PAGE_FLAGS.leaf : PAGE_FLAGS.branch;
    const page = newPage(id, flags, elements.length, measurePage(elements));
    const view = viewBytes(page);
    let keyAt = PAGE_HEADER_BYTES + elements.length * ELEMENT_BYTES;
    for (const [i, { key, value, page: child }] of elements.entries()) {
      const at = PAGE_HEADER_BYTES + i * ELEMENT_BYTES;
      const words =
        child === undefined ? [leafFlags, keyAt - at, key.length, value.length] : [keyAt - at, key.length, child];
      for (const [n, word] of words.entries()) view.setUint32(at + 4 * n, word, true);
      page.set(key, keyAt);
      page.set(value, keyAt + key.length);
      keyAt += key.length + value.length;
    }
    this.all.push(page);
    this.nextId += page.length / PAGE_BYTES;
    return { key: elements[0]?.key ?? EMPTY_BYTES, value: EMPTY_BYTES, page: id };
  }
}

function measure({ key, value }: BoltEntry): number {
  return ELEMENT_BYTES + key.length + value.length;
}

function measurePage(elements: readonly BoltEntry[]): number {
  return elements.reduce((sum, element) => sum + measure(element), PAGE_HEADER_BYTES);
}

function newPage(id: number, flags: number, count: number, bytes: number): Uint8Array {
  const pages = Math.ceil(bytes / PAGE_BYTES);
  const page = new Uint8Array(pages * PAGE_BYTES);
  const view = viewBytes(page);
  view.setUint32(0, id, true);
  view.setUint16(8, flags, true);
  view.setUint16(10, count, true);
  view.setUint32(12, pages - 1, true);
  return page;
}

function encodeMeta(id: number, root: number, pageCount: number): Uint8Array {
  const page = newPage(id, PAGE_FLAGS.meta, 0, PAGE_BYTES);
  const view = viewBytes(page);
  view.setUint32(META.magic, BOLT_MAGIC, true);
  view.setUint32(META.version, BOLT_VERSION, true);
  view.setUint32(META.pageSize, PAGE_BYTES, true);
  view.setUint32(META.root, root, true);
  view.setUint32(META.freelist, FREELIST_PAGE, true);
  view.setUint32(META.pageCount, pageCount, true);
  view.setUint32(META.transaction, id, true);
  view.setBigUint64(META.checksum, metaChecksum(page), true);
  return page;
}
