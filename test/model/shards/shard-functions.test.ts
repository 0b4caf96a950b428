import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '../../../src/base/bytes.ts';
import { crc64IsoOfBytes, crc64IsoOfText, type Crc64 } from '../../../src/base/crc64.ts';
import { murmur32OfBytes, murmur32OfText } from '../../../src/base/murmur3.ts';
import { crc64Shard, isShardOf, murmur3Shard, ShardKeyError } from '../../../src/model/shards/shard-functions.ts';

/** Computes the checksum bit by bit from the polynomial, following the definition. */
function crc64Slowly(bytes: Uint8Array): bigint {
  let sum = 0xffff_ffff_ffff_ffffn;
  for (const byte of bytes) {
    sum ^= BigInt(byte);
    for (let bit = 0; bit < 8; bit++) sum = (sum >> 1n) ^ (sum & 1n ? 0xd800_0000_0000_0000n : 0n);
  }
  return sum ^ 0xffff_ffff_ffff_ffffn;
}

/**
 * Each vector is a string and its shard for 50, 10,000 and 65,535 shards. The values come from an independent
 * implementation of the definition.
 */
const VECTORS: readonly (readonly [string, number, number, number])[] = [
  ['', 0, 0, 0],
  ['a', 14, 3_664, 13_344],
  ['123456789', 27, 977, 38_262],
  ['0123456789abcdef', 24, 2_374, 3_054],
  ['zażółć gęślą jaźń', 5, 8_105, 17_805],
  ['device/17fh0a0b2c', 13, 5_763, 54_108],
];

/** Test vectors that are published with the reference implementation and its many ports. */
const MURMUR: readonly (readonly [string, number])[] = [
  ['', 0],
  ['hello', 0x248bfa47],
  ['hello, world', 0x149bbb7f],
  ['The quick brown fox jumps over the lazy dog.', 0xd5c48bfc],
];

function whole({ high, low }: Crc64): bigint {
  return (BigInt(high) << 32n) | BigInt(low);
}

const counts = fc.integer({ min: 1, max: 65_535 });
/** Strings of arbitrary UTF-16 code units, including lone surrogates. */
const texts = fc.uint16Array({ maxLength: 24 }).map((units) => String.fromCharCode(...units));
const refused = (act: () => unknown): void =>
  assert.throws(act, (error) => error instanceof ShardKeyError && error.code === 'FUNK_SHARD_KEY');

describe('shard functions', () => {
  it('compute CRC-64/ISO, matching the catalog’s check value and the bitwise definition', async () => {
    assert.equal(whole(crc64IsoOfText('123456789')), 0xb909_56c7_75a4_1001n);
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) =>
        assert.equal(whole(crc64IsoOfBytes(bytes)), crc64Slowly(bytes)),
      ),
    );
    await fc.assert(fc.property(texts, (text) => assert.equal(whole(crc64IsoOfText(text)), crc64Slowly(utf8(text)))));
  });

  it('match clusterfunk’s shards, which are the unsigned 64-bit checksum modulo the shard count', async () => {
    for (const [text, of50, of10000, of65535] of VECTORS) {
      assert.deepEqual(
        [50, 10_000, 65_535].map((count) => crc64Shard(text, count)),
        [of50, of10000, of65535],
        text,
      );
    }
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), counts, (bytes, count) =>
        assert.equal(crc64Shard(bytes, count), Number(crc64Slowly(bytes) % BigInt(count))),
      ),
    );
  });

  it('map an integer to its remainder, whether it is a number or a bigint', async () => {
    assert.equal(crc64Shard(10_000, 10_000), 0);
    assert.equal(crc64Shard(Number.MAX_SAFE_INTEGER, 10_000), 991);
    assert.equal(crc64Shard(2n ** 64n - 1n, 10_000), 1_615);
    await fc.assert(
      fc.property(fc.maxSafeNat(), counts, (key, count) => {
        assert.equal(crc64Shard(key, count), key % count);
        assert.equal(crc64Shard(BigInt(key), count), key % count);
      }),
    );
  });

  it('compute MurmurHash3, with equal results for a string and its bytes, and for a number and a bigint', async () => {
    for (const [text, hash] of MURMUR) assert.equal(murmur32OfText(text), hash, text);
    await fc.assert(
      fc.property(texts, fc.maxSafeNat(), counts, (text, key, count) => {
        assert.equal(murmur32OfText(text), murmur32OfBytes(utf8(text)));
        assert.equal(murmur3Shard(text, count), murmur3Shard(utf8(text), count));
        assert.equal(murmur3Shard(key, count), murmur3Shard(BigInt(key), count));
        const eight = new Uint8Array(8);
        new DataView(eight.buffer).setBigUint64(0, BigInt(key), true);
        assert.equal(murmur3Shard(key, count), murmur3Shard(eight, count));
        assert.ok(isShardOf(murmur3Shard(text, count), count));
      }),
    );
  });

  it('spread keys that are multiples of the shard count only when they are hashed', () => {
    const keys = Array.from({ length: 20_000 }, (_, at) => at * 100);
    const loads = new Uint32Array(100);
    for (const key of keys) (loads[murmur3Shard(key, 100)] as number) += 1;
    // Each shard should get 200 keys. Five standard deviations of a uniform distribution are 70.
    assert.ok(Math.min(...loads) > 130 && Math.max(...loads) < 270, `${loads}`);
    assert.equal(new Set(keys.map((key) => crc64Shard(key, 100))).size, 1);
  });

  it('reject invalid keys and counts with an error code', () => {
    for (const key of [
      -1,
      1.5,
      Number.NaN,
      Number.POSITIVE_INFINITY,
      2 ** 53,
      -1n,
      2n ** 64n,
      ['a'],
      new String('a'),
      new ArrayBuffer(2),
      null,
      undefined,
      {},
    ]) {
      refused(() => crc64Shard(key as number, 10));
      refused(() => murmur3Shard(key as number, 10));
    }
    for (const count of [0, -1, 1.5, Number.NaN, 65_536, '10' as unknown as number]) {
      refused(() => crc64Shard(1, count));
      refused(() => crc64Shard('a', count));
      refused(() => murmur3Shard(utf8('a'), count));
    }
    // The count itself is not a valid shard, although clusterfunk accepted it.
    assert.ok(isShardOf(9, 10) && !isShardOf(10, 10) && !isShardOf(-1, 10) && !isShardOf(0.5, 10));
  });
});
