/** A growable list of record addresses, which takes four bytes per key and can be sorted in steps. */
import type { Steps, Work } from '../../base/steps.ts';
import type { CellAddress } from './cells.ts';

/** V8 allocates a typed array of up to 64 bytes on the heap, which is much faster. */
const CAPACITY_MIN = 16;

/** Compares two records, and subtracts the cost of the comparison from `work`. */
export type CompareRecords = (a: CellAddress, b: CellAddress, work: Work) => number;

/** The progress of merging two adjacent sorted runs. */
interface Merge {
  left: number;
  readonly middle: number;
  right: number;
  readonly end: number;
}

export class AddressList {
  #addresses: Uint32Array = new Uint32Array(CAPACITY_MIN);
  /** The number of addresses. Lowering it truncates the list. */
  length = 0;

  /** The allocated memory. */
  get bytes(): number {
    return this.#addresses.length * Uint32Array.BYTES_PER_ELEMENT;
  }

  at(position: number): CellAddress {
    return this.#addresses[position] as CellAddress;
  }

  push(address: CellAddress): void {
    if (this.length === this.#addresses.length) {
      const grown = new Uint32Array(this.length < 4_096 ? this.length * 8 : this.length * 2);
      grown.set(this.#addresses);
      this.#addresses = grown;
    }
    this.#addresses[this.length++] = address;
  }

  slice(from: number, to: number): CellAddress[] {
    const addresses: CellAddress[] = [];
    for (let at = from; at < to && at < this.length; at++) addresses.push(this.at(at));
    return addresses;
  }

  /** Sorts the list with a stable, bottom-up merge sort. */
  *sort(compare: CompareRecords, work: Work): Steps<void> {
    const { length } = this;
    if (length < 2) return;
    let source = this.#addresses;
    let target: Uint32Array = new Uint32Array(length);
    for (let width = 1; width < length; width *= 2) {
      for (let left = 0; left < length; left += 2 * width) {
        const middle = Math.min(length, left + width);
        const merge: Merge = { left, middle, right: middle, end: Math.min(length, middle + width) };
        // Runs are often in order already, because keys tend to be written in key order.
        const isOrdered =
          middle === merge.end || compare(source[middle - 1] as CellAddress, source[middle] as CellAddress, work) <= 0;
        while (!isOrdered && !mergeSome(merge, source, target, compare, work)) yield;
        copyRest(merge, source, target);
        if (work.left <= 0) yield;
      }
      [source, target] = [target, source];
    }
    if (source !== this.#addresses) this.#addresses.set(source);
  }
}

/** Merges until one run is exhausted and returns true, or until `work` is spent and returns false. */
function mergeSome(
  merge: Merge,
  source: Uint32Array,
  target: Uint32Array,
  compare: CompareRecords,
  work: Work,
): boolean {
  const { middle, end } = merge;
  let { left, right } = merge;
  do {
    const a = source[left] as CellAddress;
    const b = source[right] as CellAddress;
    const isLeft = compare(a, b, work) <= 0;
    target[left + right - middle] = isLeft ? a : b;
    if (isLeft) left += 1;
    else right += 1;
  } while (left < middle && right < end && work.left > 0);
  merge.left = left;
  merge.right = right;
  return left === middle || right === end;
}

function copyRest({ left, middle, right, end }: Merge, source: Uint32Array, target: Uint32Array): void {
  let to = left + right - middle;
  for (let at = left; at < middle; at++) target[to++] = source[at] as CellAddress;
  for (let at = right; at < end; at++) target[to++] = source[at] as CellAddress;
}
