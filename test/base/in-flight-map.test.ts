/** Tests that `InFlightMap` behaves like a `Map`, even when it replaces its underlying map. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { InFlightMap } from '../../src/base/in-flight-map.ts';
import { randomBelow, SeededRandom } from '../../src/base/random.ts';

describe('InFlightMap', () => {
  it('has the same entries in the same order as a Map', () => {
    const random = new SeededRandom(1);
    const ours = new InFlightMap<number, string>();
    const plain = new Map<number, string>();
    for (let id = 0; id < 20_000; id++) {
      const gone = id - randomBelow(random, 50);
      for (const map of [ours, plain]) {
        map.set(id, `request ${id}`);
        map.delete(gone);
        map.delete(id - 100);
      }
      assert.equal(ours.get(id - 20), plain.get(id - 20));
    }
    assert.deepEqual([...ours.entries()], [...plain]);
    assert.equal(ours.size, plain.size);
  });

  it('skips entries that are deleted during iteration, regardless of how many are added', () => {
    const map = new InFlightMap<number, number>();
    for (const id of [1, 2, 3]) map.set(id, id);
    const seen: number[] = [];
    for (const value of map.values()) {
      seen.push(value);
      for (let id = 10; id < 10_000; id++) {
        map.set(id, id);
        map.delete(id);
      }
      map.delete(2);
    }
    assert.deepEqual(seen, [1, 3]);
  });
});
