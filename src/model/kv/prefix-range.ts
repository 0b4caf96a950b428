/** The key range that matches a prefix, in etcd's notation, and the key at which a listing continues. */
import { concatBytes } from '../../base/bytes.ts';
import type { KeyRange } from './kv.ts';

/** Returns the range of all keys that start with `prefix`. The result does not share memory with `prefix`. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  // Keys are never empty, so a single zero byte is the lowest key.
  const key = prefix.length === 0 ? Uint8Array.of(0) : new Uint8Array(prefix);
  const at = prefix.findLastIndex((byte) => byte < 0xff);
  // A `rangeEnd` of a single zero byte means that the range has no upper bound.
  if (at === -1) return { key, rangeEnd: Uint8Array.of(0) };
  const rangeEnd = key.slice(0, at + 1);
  rangeEnd[at] = (prefix[at] as number) + 1;
  return { key, rangeEnd };
}

/** Returns the lowest key that is above the given one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return concatBytes([key, Uint8Array.of(0)]);
}
