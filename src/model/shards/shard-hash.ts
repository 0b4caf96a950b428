/** A cluster's hash selects the function that maps keys to shards. It is fixed when the cluster is created. */
import { assert } from '../../base/assert.ts';
import { FunkError } from '../../base/errors.ts';
import type { ShardId } from '../ids.ts';
import { crc64Shard, murmur3Shard, type ShardKey, ShardKeyError } from './shard-functions.ts';

export type { ShardKey };

/** The hash of a new cluster. Never assume it for an existing one. */
export const DEFAULT_SHARD_HASH: ShardHash = 'murmur3';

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

/** Makes a shard a type error where a key is expected, because its number would be hashed as an integer key. */
export type KeyOnly<Key extends ShardKey> = Key & (Key extends ShardId ? never : unknown);

/** The part of a shard map that determines a key's shard. Every shard map that a node or a client returns has it. */
export interface KeyLayout {
  readonly shardCount: number;
  /** The cluster's hash, `murmur3` or `crc64`. A key's shard cannot be computed without it. */
  readonly shardHash?: string | undefined;
}

/** Returns the hash of a map that has left the core, which adds it to every map (cluster-hash.ts). */
export function hashOf({ shardHash }: { readonly shardHash?: ShardHash | undefined }): ShardHash {
  assert(shardHash !== undefined, 'a published shard map must have its hash');
  return shardHash;
}

/** Returns a key's shard. Throws {@link ShardKeyError} if the key is invalid, or the hash is missing or unknown. */
export function shardIn(layout: KeyLayout, key: ShardKey, shardCount: number = layout.shardCount): ShardId {
  const { shardHash } = layout;
  if (shardHash === 'murmur3') return murmur3Shard(key, shardCount);
  if (typeof shardHash !== 'string')
    throw new ShardKeyError("the layout has no shardHash: pass the cluster's shard map, such as reader.shardMap");
  if (shardHash === 'crc64') return crc64Shard(key, shardCount);
  throw new ShardKeyError(
    `the shard hash ${JSON.stringify(shardHash)} is not murmur3 or crc64: if it is the cluster's, upgrade funknode`,
  );
}

/** Throws {@link ShardKeyError} for an invalid key or count, so that they fail in the same way before there is a map. */
export function checkShardKey(key: ShardKey, shardCount = 1): void {
  murmur3Shard(key, shardCount);
}

/** Parses a decimal integer key. Returns undefined unless it is from 0 to 2^64 - 1. */
export function parseIntegerKey(text: string): bigint | undefined {
  return /^\d{1,20}$/.test(text) && BigInt(text) < 2n ** 64n ? BigInt(text) : undefined;
}

/** The kinds of key, under their names in `LocateKey`. */
export type KeyType = 'text' | 'integer' | 'data';

/** Parses a key that a person has typed, with bytes in hexadecimal. Returns undefined if it is not of the type. */
export function parseTypedKey(text: string, type: KeyType): ShardKey | undefined {
  if (type !== 'data') return type === 'text' ? text : parseIntegerKey(text);
  if (!/^(?:[\da-f]{2})+$/i.test(text)) return undefined;
  return Uint8Array.from(text.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** The hash that maps a cluster's keys to shards. `murmur3` is the default, and `crc64` matches clusterfunk. */
export type ShardHash = 'crc64' | 'murmur3';
