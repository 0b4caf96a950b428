/**
 * The cost of each part of a write. Cores cannot read a clock, so they count work instead. One unit is the cost of
 * examining one key, which takes about 0.1 µs.
 */
export const COST = {
  /** Decoding a request, looking up its session and building its reply. */
  request: 20,
  /** Writing a key, or undoing that. */
  put: 20,
  /** Deleting one key of a range. */
  deletion: 5,
  /** Freeing a compacted record. */
  free: 8,
  /** Copying a key and its value into a result or an event. */
  copy: 8,
  /** The additional cost of each byte that is copied or hashed. */
  byte: 0.01,
} as const;

/** The work in one slice, which takes about 4 ms. */
export const SLICE_WORK = 40_000;
