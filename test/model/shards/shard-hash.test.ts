import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shardCountWarning } from '../../../src/model/shards/shard-count-warning.ts';
import { shardOfKey } from '../../../src/index.ts';
import { lookUpKey } from '../../../src/servers/console/view/key-lookup.ts';
import { expectedShard } from '../../support/expected-shard.ts';

describe("a cluster's hash", () => {
  it('is rejected if it is unknown', () => {
    assert.throws(() => shardOfKey({ shardCount: 251, shardHash: 'xxh3' }, 'a'), /"xxh3" is not murmur3 or crc64/);
  });

  it('is never guessed', () => {
    for (const layout of [undefined, null]) assert.throws(() => shardOfKey(layout, 'a'), { code: 'FUNK_NO_SHARD_MAP' });
    assert.throws(() => shardOfKey({ shardCount: 251 }, 'a'), { code: 'FUNK_SHARD_KEY', message: /has no shardHash/ });
    assert.throws(() => shardOfKey('a' as never, 251), /layout/);
  });

  it("is used by the console's search box, which names the kind of key", () => {
    for (const shardHash of ['crc64', 'murmur3'] as const) {
      const map = { shardCount: 256, shardHash };
      const [text, integer] = ['12345', 12_345].map((key) => expectedShard(shardHash, key, 256));
      assert.deepEqual(lookUpKey(map, '12345', 'text'), { shard: text, note: `${shardHash}, text key` });
      assert.deepEqual(lookUpKey(map, '12345', 'integer'), { shard: integer, note: `${shardHash}, integer key` });
      assert.equal(lookUpKey(map, '42', 'shard').shard, 42);
      assert.equal(lookUpKey(map, '#42', 'text').shard, expectedShard(shardHash, '#42', 256));
      assert.equal(lookUpKey(map, '00fF2a', 'data').shard, expectedShard(shardHash, Uint8Array.of(0, 255, 42), 256));
      for (const bad of ['0', 'zz', '0x2a']) assert.equal(lookUpKey(map, bad, 'data').shard, undefined);
      for (const bad of ['-1', 'a', '1.5', `${2n ** 64n}`])
        assert.equal(lookUpKey(map, bad, 'integer').shard, undefined);
    }
  });
});

describe('the warning about a shard count', () => {
  it('is absent for the default, and for counts that crc64 fills well', () => {
    for (const count of [10_000, 1, 3, 7, 31, 251, 1_021, 10_007, 65_521])
      assert.equal(shardCountWarning(count, 0), undefined);
  });

  it('suggests a count nearby that other keys fill about as well as random ones', () => {
    const keys = Array.from({ length: 1_000 }, (_, i) => `t/${70_000 + i}`);
    for (const count of [2, 8, 16, 64, 100, 256, 257, 1_000, 1_024, 4_096, 65_535]) {
      const better = Number(/Resize to (\d+)/.exec(shardCountWarning(count, 0) ?? '')?.[1]);
      assert.ok(Math.abs(better - count) <= 20, `${better} instead of ${count}`);
      assert.equal(shardCountWarning(better, 0), undefined);
      const used = new Set(keys.map((key) => expectedShard('crc64', key, better))).size;
      assert.ok(used > 0.9 * better * (1 - Math.exp(-keys.length / better)), `${used} of ${better} shards are used`);
    }
  });

  it('suggests only a count that the cluster can be resized to', () => {
    assert.match(shardCountWarning(256, 251) ?? '', /Resize to (?!251)\d+ /);
    assert.match(shardCountWarning(16, 65_535 - 16) ?? '', /Resize to 13 /);
  });
});
