/**
 * Compares the ordered index with a sorted list as blocks fill, split and merge. The keys share long prefixes, are
 * prefixes of each other, or contain zero bytes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { binaryText } from '../../../src/base/bytes.ts';
import { type Random, randomBelow, SeededRandom } from '../../../src/base/random.ts';
import { type CellAddress, NO_CELL } from '../../../src/core/kv/cells.ts';
import { KeyIndex } from '../../../src/core/kv/key-index.ts';
import { Records } from '../../../src/core/kv/records.ts';

const PREFIXES: readonly string[] = ['', '/registry/pods/default/', '/registry/pods/kube-system/', '\0\0\0', 'ÿÿÿÿÿÿ'];
const CHARACTERS = '\0\x01aÿ';

function randomKey(random: Random): string {
  let key = PREFIXES[randomBelow(random, PREFIXES.length)] as string;
  for (let left = randomBelow(random, 9); left > 0; left--) key += CHARACTERS[randomBelow(random, CHARACTERS.length)];
  return key;
}

function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}

test('keys are found, counted and listed in order, regardless of their common prefixes', () => {
  const random = new SeededRandom(7);
  const records = new Records();
  const index = new KeyIndex(records);
  const addresses: Map<string, CellAddress> = new Map();
  const record = { value: bytesOf('v'), createRevision: 2, modRevision: 2, version: 1, lease: '0' };
  for (let round = 0; round < 6; round++) {
    const isGrowing = round % 2 === 0;
    for (let step = 0; step < 4_000; step++) {
      const name = randomKey(random);
      const position = index.find(bytesOf(name));
      assert.equal(position.newest, addresses.get(name) ?? NO_CELL);
      assert.equal(index.newest(bytesOf(name)), position.newest);
      if (position.newest !== NO_CELL && !isGrowing) {
        index.remove(position);
        records.free(position.newest);
        addresses.delete(name);
      } else if (position.newest === NO_CELL && isGrowing) {
        const address = records.add({ ...record, key: bytesOf(name) }, NO_CELL);
        index.insert(position, address);
        addresses.set(name, address);
      }
    }
    const sorted = [...addresses.keys()].sort();
    assert.equal(index.live, sorted.length);
    for (let i = 0; i < 50; i++) {
      const from = randomKey(random);
      const end = i % 5 === 0 ? undefined : randomKey(random);
      const expected = sorted.filter((name) => name >= from && (end === undefined || name < end));
      const found: number[] = [];
      index.visit(
        bytesOf(from),
        end === undefined ? undefined : bytesOf(end),
        (address) => found.push(address) < 1_000,
      );
      assert.deepEqual(
        found.map((address) => binaryText(records.keyView(address))),
        expected.slice(0, 1_000),
      );
      assert.equal(index.count(bytesOf(from), end === undefined ? undefined : bytesOf(end)), expected.length);
    }
  }
});
