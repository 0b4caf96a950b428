/** A cluster's hash selects the functions that map keys to shards. It is fixed when the cluster is created. */
import { FunkError } from '../../base/errors.ts';
import type { ShardId } from '../ids.ts';
import {
  fastShardOfBytes,
  fastShardOfInteger,
  fastShardOfString,
  ShardKeyError,
  shardOfBytes,
  shardOfInteger,
  shardOfString,
} from './shard-functions.ts';
import type { ShardHash } from './shard-map.ts';

export const DEFAULT_SHARD_HASH: ShardHash = 'crc64';

/** A key that a hash function maps to a shard. It can be a string, bytes or an integer. */
export type ShardKey = string | Uint8Array | number | bigint;

export interface ShardNumbering {
  /**
   * Selects a shard numbering by its shard count. During a resize, there are two numberings, and the shards in both
   * have owners. Default: the old numbering, until the resize is complete.
   */
  readonly shardCount?: number;
}

/** The call needs the cluster's hash and number of shards, which are not known without a shard map. */
export class NoShardMapError extends FunkError {
  readonly code = 'FUNK_NO_SHARD_MAP';
}

/** The part of a shard map, or of a message that describes one, that determines a key's shard. */
export interface KeyLayout {
  readonly shardCount: number;
  /** If it is absent or empty, as in the messages of versions before 0.6.0, the hash is the default. */
  readonly shardHash?: string | undefined;
}

/** Returns a key's shard. Throws {@link ShardKeyError} if the key is invalid, or the hash is from a newer version. */
export function shardOfKey(layout: KeyLayout, key: ShardKey, shardCount: number = layout.shardCount): ShardId {
  const hash = layout.shardHash || DEFAULT_SHARD_HASH;
  const isFast = hash === 'murmur3';
  if (!isFast && hash !== 'crc64')
    throw new ShardKeyError(`the cluster's shard hash ${JSON.stringify(hash)} requires a newer version of funknode`);
  if (typeof key === 'string') return (isFast ? fastShardOfString : shardOfString)(key, shardCount);
  if (typeof key === 'number' || typeof key === 'bigint')
    return (isFast ? fastShardOfInteger : shardOfInteger)(key, shardCount);
  if (key instanceof Uint8Array) return (isFast ? fastShardOfBytes : shardOfBytes)(key, shardCount);
  throw new ShardKeyError(`the key must be text, bytes or an integer, not ${key === null ? 'null' : typeof key}`);
}

/** Parses a decimal integer key. Returns undefined unless it is from 0 to 2^64 - 1. */
export function parseIntegerKey(text: string): bigint | undefined {
  return /^\d{1,20}$/.test(text) && BigInt(text) < 2n ** 64n ? BigInt(text) : undefined;
}
