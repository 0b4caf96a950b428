/**
 * A ring buffer of recently seen events or queries, indexed by Lamport time. It ensures that each one is handled only
 * once, and that those older than the buffer are not handled at all (serf-wire.md 15.2, 16.2).
 */
import { assert } from '../../base/assert.ts';

export interface RecentSlot<Item> {
  readonly lamportTime: number;
  readonly items: readonly Item[];
}

/** The result of `remember`. `full` means that there are too many items with the same Lamport time. */
export type RememberResult = 'new' | 'seen' | 'tooOld' | 'full';

export interface RecentRingLimits<Item> {
  readonly times: number;
  readonly itemsPerTime: number;
  /** If the items take more than `max` in total, the oldest slots are dropped, and their times count as seen. */
  readonly bytes?: { readonly max: number; readonly of: (item: Item) => number };
}

export class RecentRing<Item> {
  readonly #limits: RecentRingLimits<Item>;
  readonly #isSame: (a: Item, b: Item) => boolean;
  /** The slots, indexed by Lamport time modulo the length of the array. */
  readonly #slots: ({ lamportTime: number; items: Item[] } | undefined)[];
  #minTime = 0;
  #bytes = 0;

  constructor(limits: RecentRingLimits<Item>, isSame: (a: Item, b: Item) => boolean) {
    this.#limits = limits;
    this.#isSame = isSame;
    this.#slots = new Array<undefined>(limits.times).fill(undefined);
  }

  /** Treats items before `time` as `seen` from now on. */
  forgetBefore(time: number): void {
    this.#minTime = Math.max(this.#minTime, time);
  }

  /** Remembers `item` if it is new. `clock` is the clock's time after it has witnessed `lamportTime`. */
  remember(lamportTime: number, clock: number, item: Item): RememberResult {
    if (lamportTime < this.#minTime) return 'seen';
    if (clock > this.#limits.times && lamportTime < clock - this.#limits.times) return 'tooOld';
    const at = lamportTime % this.#limits.times;
    const slot = this.#slots[at];
    if (slot?.lamportTime !== lamportTime) {
      this.#drop(at);
      this.#slots[at] = { lamportTime, items: [item] };
    } else if (slot.items.some((held) => this.#isSame(held, item))) return 'seen';
    else if (slot.items.length >= this.#limits.itemsPerTime) return 'full';
    else slot.items.push(item);
    this.#bytes += this.#limits.bytes?.of(item) ?? 0;
    while (this.#bytes > (this.#limits.bytes?.max ?? 0)) {
      const oldest = this.filled().reduce((time, one) => Math.min(time, one.lamportTime), Infinity);
      this.#drop(oldest % this.#limits.times);
      this.forgetBefore(oldest + 1);
    }
    return 'new';
  }

  #drop(at: number): void {
    for (const item of this.#slots[at]?.items ?? []) this.#bytes -= this.#limits.bytes?.of(item) ?? 0;
    this.#slots[at] = undefined;
  }

  /** Returns the slots that contain items. */
  filled(): RecentSlot<Item>[] {
    return this.#slots.filter((slot) => slot !== undefined);
  }

  check(): void {
    this.#slots.forEach((slot, at) => {
      if (slot === undefined) return;
      assert(slot.lamportTime % this.#limits.times === at, 'items in one slot must share a Lamport time');
      assert(slot.items.length <= this.#limits.itemsPerTime, 'the number of items in a slot must not exceed its limit');
    });
  }
}
