/**
 * The two functions that map a key to its shard. Neither may ever change, because that would change the owner of nearly
 * every key. shard-hash.ts selects the one that a cluster was created with.
 */
import { describeValue } from '../../base/arguments.ts';
import { FunkError } from '../../base/errors.ts';
import { crc64IsoOfBytes, crc64IsoOfText } from '../../base/crc64.ts';
import { murmur32OfBytes, murmur32OfText, murmur32OfWords } from '../../base/murmur3.ts';
import type { ShardId } from '../ids.ts';

const TWO_32 = 0x1_0000_0000;
const UINT64_MAX = 0xffff_ffff_ffff_ffffn;

/** A key that a hash function maps to a shard. It can be a string, bytes or an integer. */
export type ShardKey = string | Uint8Array | number | bigint;

/** The key, the number of shards or the hash is invalid. */
export class ShardKeyError extends FunkError {
  readonly code = 'FUNK_SHARD_KEY';
}

/**
 * Scales the key's MurmurHash3 (x86, 32 bits, seed 0) to the shard count. An integer is hashed as eight bytes in
 * little-endian order.
 */
export function murmur3Shard(key: ShardKey, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key === 'string') return scaled(murmur32OfText(key), shardCount);
  if (key instanceof Uint8Array) return scaled(murmur32OfBytes(key), shardCount);
  checkInteger(key);
  if (typeof key === 'number') return scaled(murmur32OfWords(key | 0, (key / TWO_32) | 0), shardCount);
  return scaled(murmur32OfWords(Number(key & 0xffff_ffffn), Number(key >> 32n)), shardCount);
}

/** Matches clusterfunk, which takes an integer key, or the CRC-64/ISO of a string or bytes, modulo the shard count. */
export function crc64Shard(key: ShardKey, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key === 'string' || key instanceof Uint8Array) {
    const { high, low } = typeof key === 'string' ? crc64IsoOfText(key) : crc64IsoOfBytes(key);
    return remainder(high, low, shardCount);
  }
  checkInteger(key);
  if (typeof key === 'bigint') return Number(key % BigInt(shardCount)) as ShardId;
  const low = key >>> 0;
  // This is a fast path. The remainder takes one instruction for a 32-bit integer, but a library call for a double.
  if (low === key) return (low % shardCount) as ShardId;
  return remainder((key - low) / TWO_32, low, shardCount);
}

/** Returns true if `shard` is an integer from 0 to `shardCount` - 1. */
export function isShardOf(shard: number, shardCount: number): shard is ShardId {
  return Number.isInteger(shard) && shard >= 0 && shard < shardCount;
}

/**
 * Computes the remainder of an unsigned 64-bit number that is given as two halves. The result is exact, because a
 * remainder shifted left by 32 bits is below 2^48.
 */
function remainder(high: number, low: number, shardCount: number): ShardId {
  const whole = ((high >>> 0) % shardCount) * TWO_32 + low;
  return (whole - Math.floor(whole / shardCount) * shardCount) as ShardId;
}

/**
 * Scales a 32-bit hash to the shard count. The distribution is as even as with a remainder, but no division is needed.
 * The result is exact, because the product is below 2^48.
 */
function scaled(hash: number, shardCount: number): ShardId {
  return Math.floor((hash * shardCount) / TWO_32) as ShardId;
}

function checkCount(shardCount: number): void {
  if (Number.isInteger(shardCount) && shardCount > 0 && shardCount <= SHARD_COUNT_MAX) return;
  throw new ShardKeyError(`the number of shards must be from 1 to ${SHARD_COUNT_MAX}, not ${String(shardCount)}`);
}

function checkInteger(key: number | bigint): void {
  if (typeof key !== 'number' && typeof key !== 'bigint')
    throw new ShardKeyError(`the key must be text, bytes or an integer, not ${key === null ? 'null' : typeof key}`);
  if (key < 0 || (typeof key === 'number' ? !Number.isSafeInteger(key) : key > UINT64_MAX))
    throw new ShardKeyError(`${describeValue(key)} is not an integer from 0 to 2^53 - 1 (bigint: 2^64 - 1)`);
}

/** The maximum number of shards. Shard numbers must fit in 16 bits. */
export const SHARD_COUNT_MAX = 65_535;
