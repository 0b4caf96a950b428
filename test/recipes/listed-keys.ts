/** A read-only store with many keys, which is cheaper to build than a real one. */
import type { ReadRange } from '../../src/api/recipe-survey.ts';

export function readerOf(keys: readonly string[]): ReadRange {
  const sorted = keys.toSorted();
  return ({ key, rangeEnd, limit, countOnly }) => {
    const from = Buffer.from(key).toString();
    const end = Buffer.from(rangeEnd).toString();
    const found = sorted.filter((text) => text >= from && (end === '\0' || text < end));
    const kvs = found.slice(0, countOnly ? 0 : limit || undefined).map((text) => ({
      key: Buffer.from(text),
      value: Buffer.alloc(0),
      createRevision: 2,
      modRevision: 2,
      version: 1,
    }));
    return Promise.resolve({ kvs, count: found.length });
  };
}
