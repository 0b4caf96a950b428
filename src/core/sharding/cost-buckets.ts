/** Collections of shards, grouped by cost, in which the most expensive shard up to a limit can be found quickly. */

export class CostBuckets {
  /** The costs of the buckets, in ascending order. No bucket is empty. */
  readonly #costs: number[] = [];
  readonly #buckets: number[][] = [];

  /** The number of buckets. */
  get length(): number {
    return this.#costs.length;
  }

  costAt(index: number): number {
    return this.#costs[index] as number;
  }

  bucketAt(index: number): number[] {
    return this.#buckets[index] as number[];
  }

  /** Returns the index of the most expensive bucket whose cost is at most `limit`, or -1. */
  indexUpTo(limit: number): number {
    let low = 0;
    let high = this.#costs.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#costs[middle] as number) <= limit) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Returns the bucket for `cost`, to which the caller must add a shard. */
  open(cost: number): number[] {
    const index = this.indexUpTo(cost);
    if (index >= 0 && this.#costs[index] === cost) return this.bucketAt(index);
    const bucket: number[] = [];
    this.#costs.splice(index + 1, 0, cost);
    this.#buckets.splice(index + 1, 0, bucket);
    return bucket;
  }

  /** Must be called after a shard was removed from a bucket. */
  closeIfEmpty(index: number): void {
    if (this.bucketAt(index).length > 0) return;
    this.#costs.splice(index, 1);
    this.#buckets.splice(index, 1);
  }
}

/** Adds a value to a binary min-heap. */
export function pushHeap(heap: number[], value: number): void {
  let at = heap.length;
  heap.push(value);
  for (; at > 0 && (heap[(at - 1) >> 1] as number) > value; at = (at - 1) >> 1)
    heap[at] = heap[(at - 1) >> 1] as number;
  heap[at] = value;
}

/** Removes and returns the value at `index` in a binary min-heap. The smallest value is at index 0. */
export function removeFromHeap(heap: number[], index: number): number {
  const removed = heap[index] as number;
  // Move the gap to the root, and then let the last value sink from there.
  for (let at = index; at > 0; at = (at - 1) >> 1) heap[at] = heap[(at - 1) >> 1] as number;
  const last = heap.pop() as number;
  if (heap.length === 0) return removed;
  let at = 0;
  for (let child = 1; child < heap.length; child = 2 * at + 1) {
    if (child + 1 < heap.length && (heap[child + 1] as number) < (heap[child] as number)) child += 1;
    if ((heap[child] as number) >= last) break;
    heap[at] = heap[child] as number;
    at = child;
  }
  heap[at] = last;
  return removed;
}
