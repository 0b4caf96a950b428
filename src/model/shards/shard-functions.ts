/**
 * Functions that map a key to its shard. The default functions match clusterfunk's. They compute an integer key, or the
 * CRC-64/ISO of a string or bytes, modulo the shard count. The fast functions are specific to funknode. They scale
 * MurmurHash3 (x86, 32 bits, seed 0) to the shard count, which also spreads regular sequences of integers evenly.
 *
 * A service must keep using the same function, because switching changes the owner of nearly every key.
 * shard-hash.ts selects the functions that a cluster was created with.
 */
import { FunkError } from '../../base/errors.ts';
import { crc64IsoOfBytes, crc64IsoOfText } from '../../base/crc64.ts';
import { murmur32OfBytes, murmur32OfText, murmur32OfWords } from '../../base/murmur3.ts';
import type { ShardId } from '../ids.ts';
import { SHARD_COUNT_MAX } from './shard-map.ts';

const TWO_32 = 0x1_0000_0000;
const UINT64_MAX = 0xffff_ffff_ffff_ffffn;

/** The key or the number of shards is invalid. */
export class ShardKeyError extends FunkError {
  readonly code = 'FUNK_SHARD_KEY';
}

/**
 * Returns the shard for an integer key, which is `key` modulo `shardCount`. The key must be a non-negative safe
 * integer, or a bigint from 0 to 2^64 - 1. `shardCount` must be from 1 to 65,535.
 * @throws {ShardKeyError} if the key is negative, not an integer, out of range, or of another type.
 */
export function shardOfInteger(key: number | bigint, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key === 'number') {
    if (!Number.isSafeInteger(key) || key < 0) throw badInteger(key);
    const low = key >>> 0;
    // This is a fast path. The remainder takes one instruction for a 32-bit integer, but a library call for a double.
    if (low === key) return (low % shardCount) as ShardId;
    return remainder((key - low) / TWO_32, low, shardCount);
  }
  return Number(checkedBigint(key) % BigInt(shardCount)) as ShardId;
}

/**
 * Returns the shard for a string key, using the CRC-64/ISO of its UTF-8 encoding. A lone surrogate is treated as
 * U+FFFD. `shardCount` must be from 1 to 65,535.
 * @throws {ShardKeyError} if the key is not a string.
 */
export function shardOfString(key: string, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key !== 'string') throw badType(key, 'a string');
  const { high, low } = crc64IsoOfText(key);
  return remainder(high, low, shardCount);
}

/**
 * Returns the shard for a binary key, using CRC-64/ISO. `shardCount` must be from 1 to 65,535.
 * @throws {ShardKeyError} if the key is not a `Uint8Array`.
 */
export function shardOfBytes(key: Uint8Array, shardCount: number): ShardId {
  checkCount(shardCount);
  if (!(key instanceof Uint8Array)) throw badType(key, 'a Uint8Array');
  const { high, low } = crc64IsoOfBytes(key);
  return remainder(high, low, shardCount);
}

/**
 * Returns the shard for an integer key, using the MurmurHash3 of its eight bytes in little-endian order. It accepts the
 * same arguments as {@link shardOfInteger}.
 */
export function fastShardOfInteger(key: number | bigint, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key === 'number') {
    if (!Number.isSafeInteger(key) || key < 0) throw badInteger(key);
    return scaled(murmur32OfWords(key | 0, (key / TWO_32) | 0), shardCount);
  }
  const whole = checkedBigint(key);
  return scaled(murmur32OfWords(Number(whole & 0xffff_ffffn), Number(whole >> 32n)), shardCount);
}

/**
 * Returns the shard for a string key, using the MurmurHash3 of its UTF-8 encoding. It accepts the same arguments as
 * {@link shardOfString}.
 */
export function fastShardOfString(key: string, shardCount: number): ShardId {
  checkCount(shardCount);
  if (typeof key !== 'string') throw badType(key, 'a string');
  return scaled(murmur32OfText(key), shardCount);
}

/** Returns the shard for a binary key, using MurmurHash3. It accepts the same arguments as {@link shardOfBytes}. */
export function fastShardOfBytes(key: Uint8Array, shardCount: number): ShardId {
  checkCount(shardCount);
  if (!(key instanceof Uint8Array)) throw badType(key, 'a Uint8Array');
  return scaled(murmur32OfBytes(key), shardCount);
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

function checkedBigint(key: bigint): bigint {
  if (typeof key !== 'bigint') throw badType(key, 'an integer');
  if (key < 0n || key > UINT64_MAX) throw badInteger(key);
  return key;
}

function badInteger(key: number | bigint): ShardKeyError {
  return new ShardKeyError(`${String(key)} is not an integer from 0 to 2^53 - 1 (bigint: 2^64 - 1)`);
}

function badType(key: unknown, wanted: string): ShardKeyError {
  return new ShardKeyError(`the key must be ${wanted}, not ${key === null ? 'null' : typeof key}`);
}
