/**
 * A growable ring buffer that holds the addresses of the records in the retained history, in the order in which they
 * were written.
 */
import type { Revision } from '../../model/kv/kv.ts';
import type { CellAddress } from './cells.ts';
import type { Records } from './records.ts';

const CAPACITY_MIN = 64;

export class EventLog {
  readonly #records: Records;
  #ring: Uint32Array = new Uint32Array(CAPACITY_MIN);
  #head = 0;
  #size = 0;
  /** The number of records that have been removed from the front. */
  shifted = 0;

  constructor(records: Records) {
    this.#records = records;
  }

  get size(): number {
    return this.#size;
  }

  /** Returns the address of the `i`th oldest record. */
  at(i: number): CellAddress {
    return this.#ring[(this.#head + i) & (this.#ring.length - 1)] as CellAddress;
  }

  push(address: CellAddress): void {
    if (this.#size === this.#ring.length) this.#resize(this.#size * 2);
    this.#ring[(this.#head + this.#size) & (this.#ring.length - 1)] = address;
    this.#size += 1;
  }

  /** Removes the newest record. */
  pop(): void {
    this.#size -= 1;
  }

  /** Removes the oldest record. */
  shift(): void {
    this.#head = (this.#head + 1) & (this.#ring.length - 1);
    this.#size -= 1;
    this.shifted += 1;
    if (this.#size * 8 < this.#ring.length && this.#ring.length > CAPACITY_MIN) this.#resize(this.#ring.length / 4);
  }

  /** Returns the position of the first record at or after `revision`. */
  positionOf(revision: Revision): number {
    let low = 0;
    let high = this.#size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#records.modRevision(this.at(middle)) < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #resize(capacity: number): void {
    const ring = new Uint32Array(Math.max(CAPACITY_MIN, capacity));
    const front = this.#ring.subarray(this.#head, this.#head + this.#size);
    ring.set(front);
    ring.set(this.#ring.subarray(0, this.#size - front.length), front.length);
    this.#ring = ring;
    this.#head = 0;
  }
}
