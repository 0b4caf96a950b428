/**
 * Decides which shards move, once it is known how many (ownership.md PL-14).
 *
 * Real keys fill the shards in patterns: row IDs use neighboring shards, and CRC-64 sends similar strings to every
 * sixteenth. Ranges of shards would put the former on one node, and dealing shards in turn the latter. Nodes therefore
 * get ranges of a *scattered order*, in which shard `s` has the position `s * m mod count`. With `m / count` close to
 * the golden ratio, neighboring and regularly spaced shards cover the positions evenly, as in Fibonacci hashing.
 */
import { assert } from '../../../base/assert.ts';
import { NO_STANDBY } from '../../../model/shards/shard-map.ts';

/**
 * The last digit is chosen for the default of 10,000 shards, where it spreads the CRC-64 of similar strings better than
 * chance would (test/core/sharding/placement/key-spread.test.ts).
 */
const RATIO = 0.6187;

/** Returns all shards in the scattered order. */
export function scatteredOrder(count: number): Uint16Array {
  let multiplier = Math.round(count * RATIO);
  while (greatestCommonDivisor(multiplier, count) !== 1) multiplier += 1;
  const order = new Uint16Array(count);
  for (let shard = 0, position = 0; shard < count; shard++) {
    order[position] = shard;
    position += position + multiplier < count ? multiplier : multiplier - count;
  }
  return order;
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}

export interface Exchange {
  /** Interchangeable shards, in the scattered order. */
  readonly shards: ArrayLike<number>;
  /** How many of them each target has, and how many it should have. */
  readonly counts: ArrayLike<number>;
  readonly quotas: ArrayLike<number>;
  /** For each rank and shard, the target that is its standby, or `NO_STANDBY`. */
  readonly standbys: readonly Uint16Array[];
}

/**
 * Moves as few shards as the quotas require. In `ownerOf`, `NO_STANDBY` means unowned. It prefers shards that can move
 * to a standby, which already has their state, and then those that can move *home*, to their owner in a new map. That
 * keeps the ranges from breaking up over time, and gives a restarted node its former shards.
 */
export function exchangeShards(ownerOf: Uint16Array, { shards, counts, quotas, standbys }: Exchange): void {
  const gains = new Int32Array(quotas.length);
  let left = 0;
  for (let target = 0; target < gains.length; target++) {
    gains[target] = (quotas[target] as number) - (counts[target] as number);
    left += Math.max(0, gains[target] as number);
  }
  const offer = (shard: number, to: number): void => {
    const from = ownerOf[shard] as number;
    const isFull = to === NO_STANDBY || (gains[to] as number) <= 0;
    if (isFull) return;
    const keepsShards = from !== NO_STANDBY && (gains[from] as number) >= 0;
    if (keepsShards) return;
    if (from !== NO_STANDBY) gains[from] = (gains[from] as number) + 1;
    gains[to] = (gains[to] as number) - 1;
    ownerOf[shard] = to;
    left -= 1;
  };
  for (const column of standbys)
    for (let i = 0; left > 0 && i < shards.length; i++)
      offer(shards[i] as number, column[shards[i] as number] as number);
  for (let home = 0, start = 0; left > 0 && home < gains.length; home++) {
    const end = start + (quotas[home] as number);
    for (let i = start; i < end && (gains[home] as number) > 0; i++) offer(shards[i] as number, home);
    start = end;
  }
  for (let to = 0, i = 0; left > 0 && to < gains.length; to++)
    while (i < shards.length && (gains[to] as number) > 0) offer(shards[i++] as number, to);
  assert(left === 0, 'every shard must have an owner');
}
