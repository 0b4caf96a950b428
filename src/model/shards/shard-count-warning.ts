/**
 * Detects shard counts that `crc64` fills badly. The low bits of CRC-64/ISO barely depend on a key's last
 * bytes, which affects even counts most, but also odd ones such as 257 and 65,535. No simple rule covers them all, so
 * a count is tried with sample keys.
 */
import { crc64Shard, SHARD_COUNT_MAX } from './shard-functions.ts';
import { DEFAULT_SHARD_COUNT } from './shard-map.ts';

/** The samples are small, because a leader tries them within one turn. */
const SAMPLE_SIZE = 1_000;
const KEY_PATTERNS: readonly ((id: number) => string)[] = [
  (id) => `${id}`,
  (id) => `user-${id}`,
  (id) => `order:${10_000_000 + id}`,
];
/** A count is bad if keys share a shard this many times as often as with a random hash. */
const BAD_CROWDING = 1.45;
/** The limit for a count that is suggested instead. */
const GOOD_CROWDING = 1.1;

interface Fill {
  /** How many keys are in the shard of an average key, relative to a random hash. */
  readonly crowding: number;
  readonly usedShards: number;
  readonly largestShard: number;
  readonly keys: readonly string[];
}

/**
 * Returns a warning about a resize if `crc64` fills `shardCount` shards badly. `resizedFrom` is the current count. The
 * default count is exempt, because the shards that it does fill are enough to spread keys over the nodes.
 */
export function shardCountWarning(shardCount: number, resizedFrom: number): string | undefined {
  if (shardCount === DEFAULT_SHARD_COUNT) return undefined;
  const samples = KEY_PATTERNS.map((pattern) => Array.from({ length: SAMPLE_SIZE }, (_, i) => pattern(i + 1)));
  const fill = findCrowded(samples, shardCount, BAD_CROWDING);
  if (fill === undefined) return undefined;
  const { usedShards, largestShard, keys } = fill;
  const better = nearestGoodCount(samples, shardCount, resizedFrom);
  return (
    `this cluster's hash, crc64, spreads similar keys unevenly over ${shardCount} shards: the keys "${keys[0]}" to ` +
    `"${keys.at(-1)}" use ${usedShards} of them, and ${largestShard} keys share one shard. Resize to ${better} shards instead`
  );
}

function findCrowded(samples: readonly (readonly string[])[], shardCount: number, limit: number): Fill | undefined {
  for (const keys of samples) {
    const fill = measureFill(keys, shardCount);
    if (fill.crowding >= limit) return fill;
  }
  return undefined;
}

function measureFill(keys: readonly string[], shardCount: number): Fill {
  const sizes = new Uint16Array(shardCount);
  let sumOfSquares = 0;
  let usedShards = 0;
  let largestShard = 0;
  for (const key of keys) {
    const shard = crc64Shard(key, shardCount);
    const size = (sizes[shard] as number) + 1;
    sizes[shard] = size;
    sumOfSquares += 2 * size - 1;
    if (size === 1) usedShards += 1;
    largestShard = Math.max(largestShard, size);
  }
  const expected = 1 + (keys.length - 1) / shardCount;
  return { crowding: sumOfSquares / keys.length / expected, usedShards, largestShard, keys };
}

/** Only primes are tried, because most of them are good, and they also spread regularly spaced integers. */
function nearestGoodCount(samples: readonly (readonly string[])[], shardCount: number, resizedFrom: number): number {
  // During a resize, both sets of shards count towards the limit.
  const highest = SHARD_COUNT_MAX - resizedFrom;
  for (let distance = 1; distance < shardCount; distance++)
    for (const count of [shardCount + distance, shardCount - distance]) {
      const isCandidate = count <= highest && count !== resizedFrom && isPrime(count);
      if (isCandidate && findCrowded(samples, count, GOOD_CROWDING) === undefined) return count;
    }
  return 1;
}

function isPrime(count: number): boolean {
  for (let divisor = 2; divisor * divisor <= count; divisor++) if (count % divisor === 0) return false;
  return count > 1;
}

/** Explains why a cluster with more than half of the possible shards can only shrink, if that. */
export function resizeLimitText(shardCount: number): string {
  const left = SHARD_COUNT_MAX - shardCount;
  const limit = left === 0 ? 'cannot be resized' : `can be resized to at most ${left}`;
  return `a cluster with ${shardCount} shards ${limit}, because the old and new shards together must not exceed ${SHARD_COUNT_MAX}`;
}
