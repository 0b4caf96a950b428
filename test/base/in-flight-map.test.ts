/** The map of what is under way answers like a `Map`, also across the exchanges of its own. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { InFlightMap } from '../../src/base/in-flight-map.ts';
import { randomBelow, SeededRandom } from '../../src/base/random.ts';

describe('the map of what is in flight', () => {
  it('has the entries of a Map, in its order', () => {
    const random = new SeededRandom(1);
    const [ours, plain] = [new InFlightMap<number, string>(), new Map<number, string>()];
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

  it('leaves out what is deleted while it is gone through, however much is added meanwhile', () => {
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
