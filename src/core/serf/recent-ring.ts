/**
 * A ring buffer of recently seen events or queries, indexed by Lamport time. It ensures that each one is handled only
 * once, and that those older than the buffer are not handled at all (serf-wire.md 15.2, 16.2).
 */
import { assert } from '../../base/assert.ts';

export interface RecentSlot<Item> {
  readonly lamportTime: number;
  readonly items: readonly Item[];
}

export type RememberResult = 'new' | 'seen' | 'tooOld';

export interface RecentRingOptions<Item> {
  readonly times: number;
  /** If the items take more than this in total, the oldest slots are dropped, and their times are too old. */
  readonly bytesMax: number;
  readonly bytesOf: (item: Item) => number;
  /** Two items with the same Lamport time are the same if their keys are equal. */
  readonly keyOf: (item: Item) => string | number;
}

interface Slot<Item> {
  readonly lamportTime: number;
  /** Members that send at the same moment use the same time, so a slot can have an item from each of them. */
  readonly items: Map<string | number, Item>;
}

export class RecentRing<Item> {
  readonly #options: RecentRingOptions<Item>;
  /** The slots, indexed by Lamport time modulo the length of the array. */
  readonly #slots: (Slot<Item> | undefined)[];
  #minTime = 0;
  /** The slots before this time have been dropped for lack of space. */
  #keptFrom = 0;
  #bytes = 0;

  constructor(options: RecentRingOptions<Item>) {
    this.#options = options;
    this.#slots = new Array<undefined>(options.times).fill(undefined);
  }

  /** Treats items before `time` as `seen` from now on. */
  forgetBefore(time: number): void {
    this.#minTime = Math.max(this.#minTime, time);
  }

  /** Remembers `item` if it is new. `clock` is the clock's time after it has witnessed `lamportTime`. */
  remember(lamportTime: number, clock: number, item: Item): RememberResult {
    const { times, bytesMax, bytesOf, keyOf } = this.#options;
    if (lamportTime < this.#minTime) return 'seen';
    if (lamportTime < Math.max(this.#keptFrom, clock - times)) return 'tooOld';
    const at = lamportTime % times;
    if (this.#slots[at]?.lamportTime !== lamportTime) this.#drop(at);
    this.#slots[at] ??= { lamportTime, items: new Map() };
    const { items } = this.#slots[at];
    const key = keyOf(item);
    if (items.has(key)) return 'seen';
    items.set(key, item);
    this.#bytes += bytesOf(item);
    while (this.#bytes > bytesMax) {
      const oldest = this.#slots.reduce((time, slot) => Math.min(time, slot?.lamportTime ?? time), Infinity);
      this.#drop(oldest % times);
      this.#keptFrom = oldest + 1;
    }
    return 'new';
  }

  #drop(at: number): void {
    for (const item of this.#slots[at]?.items.values() ?? []) this.#bytes -= this.#options.bytesOf(item);
    this.#slots[at] = undefined;
  }

  /** Returns the slots that contain items. */
  filled(): RecentSlot<Item>[] {
    return this.#slots.flatMap((slot) => (slot === undefined ? [] : { ...slot, items: [...slot.items.values()] }));
  }

  check(): void {
    this.#slots.forEach((slot, at) => {
      if (slot !== undefined)
        assert(slot.lamportTime % this.#options.times === at, 'items in one slot must share a Lamport time');
    });
  }
}
