import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { ByteReader, ByteWriter, utf8 } from '../../src/base/bytes.ts';
import { crc32c } from '../../src/base/crc32c.ts';
import { DeadlineHeap } from '../../src/base/deadline-heap.ts';
import { DecodeError } from '../../src/base/errors.ts';
import { SeededRandom } from '../../src/base/random.ts';
import { formatEndpoint, parseEndpoint } from '../../src/model/endpoint.ts';

describe('base utilities', () => {
  it('computes checksums with the Castagnoli polynomial', () => {
    assert.equal(crc32c(utf8('123456789')).toString(16), 'e3069283');
    const whole = utf8('a longer text that spans more than one slice of eight bytes');
    assert.equal(crc32c(whole.subarray(11), crc32c(whole.subarray(0, 11))), crc32c(whole));
    // Long inputs may use the runtime's implementation, and single bytes never do.
    const long = Uint8Array.from({ length: 1_000 }, (_, at) => at * 7).subarray(3);
    assert.equal(
      crc32c(long, 0xfedc_ba98),
      long.reduce((sum, byte) => crc32c(Uint8Array.of(byte), sum), 0xfedc_ba98),
    );
  });

  it('round-trips integers and rejects truncated input', async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), (value) => {
        const bytes = new ByteWriter(1).u64(value).varint(value).text('ö').finish();
        const reader = new ByteReader(bytes);
        assert.equal(reader.u64(), value);
        assert.equal(reader.varint(), value);
        assert.equal(reader.text(), 'ö');
        reader.end();
        assert.throws(() => new ByteReader(bytes.subarray(0, 7)).u64(), DecodeError);
      }),
    );
  });

  it('orders deadlines by time, and equal deadlines by when they were last set', async () => {
    await fc.assert(
      fc.property(fc.array(fc.record({ key: fc.nat(20), at: fc.nat(3), drop: fc.boolean() })), (steps) => {
        const heap = new DeadlineHeap<number>();
        const model = new Map<number, number>();
        for (const { key, at, drop } of steps) {
          if (drop) assert.equal(heap.delete(key), model.delete(key));
          else {
            heap.set(key, at);
            model.delete(key);
            model.set(key, at);
          }
          assert.equal(heap.next(), Math.min(Number.POSITIVE_INFINITY, ...model.values()));
        }
        const popped: number[] = [];
        for (let key = heap.popDue(100); key !== undefined; key = heap.popDue(100)) popped.push(key);
        // A Map keeps the order of insertion, and the sort is stable.
        const expected = [...model].sort(([, a], [, b]) => a - b).map(([key]) => key);
        assert.deepEqual(popped, expected);
      }),
    );
  });

  it('generates the same random numbers from the same seed', () => {
    const draw = (seed: number): number[] =>
      Array.from(
        { length: 5 },
        (
          (r) => () =>
            r.next()
        )(new SeededRandom(seed)),
      );
    assert.deepEqual(draw(7), draw(7));
    assert.notDeepEqual(draw(7), draw(8));
    assert.ok(draw(9).every((x) => x >= 0 && x < 1));
  });

  it('parses endpoints in the common notations', () => {
    assert.deepEqual(parseEndpoint('10.0.0.1:80'), { host: '10.0.0.1', port: 80 });
    assert.deepEqual(parseEndpoint('[fe80::1]:80'), { host: 'fe80::1', port: 80 });
    assert.deepEqual(parseEndpoint('seed.example', 7946), { host: 'seed.example', port: 7946 });
    for (const host of ['fd00:99::1', '::1', 'fe80::1%eth0', '1:2:3:4:5:6:7:8', '::ffff:10.0.0.1'])
      assert.deepEqual(parseEndpoint(host, 7946), { host, port: 7946 });
    for (const bad of ['1:2:3', 'fd00::1::2', '1:2:3:4:5:6:7:8:9', 'fd00:12345::1', '10.0.0.1:x', 'fe80::1%a\0b'])
      assert.equal(parseEndpoint(bad, 7946), undefined, bad);
    for (const bad of ['', ':80', 'a:b', 'a:70000', 'fe80::1:80', 'a b:1', 'a\0b:1'])
      assert.equal(parseEndpoint(bad), undefined, bad);
    assert.equal(formatEndpoint({ host: 'fe80::1', port: 80 }), '[fe80::1]:80');
  });
});
