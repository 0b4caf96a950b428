/** Tests how the console displays the keys in the store. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { prefixRange } from '../../../../src/model/kv/prefix-range.ts';
import { type KeyPair, groupByDirectory } from '../../../../src/servers/console/view/keys.ts';

function pairs(...keys: readonly string[]): KeyPair[] {
  return keys.map((key, at) => ({ key, createRevision: at + 2, modRevision: at + 2, version: 1, lease: '0' }));
}

describe('keys in the store', () => {
  it('are shown as folders, one level at a time', () => {
    const all = pairs('/registry/a', '/registry/b', 'plain', 'shop/carts/1', 'shop/carts/2');
    const { directories, keys } = groupByDirectory(all, '');
    assert.deepEqual(directories, [
      { prefix: '/registry/', count: 2 },
      { prefix: 'shop/', count: 2 },
    ]);
    assert.deepEqual(
      keys.map(({ key }) => key),
      ['plain'],
    );
    assert.deepEqual(groupByDirectory(all.slice(3), 'shop/carts/').keys.length, 2);
  });

  it('are read as the range from their prefix to the next prefix', () => {
    const bytes = (text: string): number[] => [...prefixRange(new TextEncoder().encode(text)).rangeEnd];
    assert.deepEqual(bytes('shop/'), [...new TextEncoder().encode('shop0')]);
    assert.deepEqual(prefixRange(Uint8Array.of()), { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });
    assert.deepEqual(prefixRange(Uint8Array.of(7, 255)).rangeEnd, Uint8Array.of(8));
    assert.deepEqual(prefixRange(Uint8Array.of(255)).rangeEnd, Uint8Array.of(0));
  });
});
