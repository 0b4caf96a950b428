/**
 * Estimates each shard's demand from noisy measurements (ownership.md PL-10). With many shards and few requests, a
 * shard that happened to be hit looks busy, and all others look idle. A measurement is therefore used as it is only if
 * it stands out clearly. The other shards form a *pool*, in which differences count only as far as noise cannot explain
 * them (the James-Stein estimator). With little evidence, all shards come out equal.
 */
import type { ShardSettings } from '../../../model/shards/shard-settings.ts';
import type { Sliced } from './slices.ts';
import { sumCosts } from './spread.ts';

/** The number of standard errors by which one shard must stand out. It is high, because there are so many shards. */
const OUTSTANDING = 6;
/** The same for differences within the pool. */
const SIGNIFICANT = 4;
/** The same for an owner to be quiet. It is lower, because a mistake only delays moves. */
const QUIET = 3;
/** The noise is itself an estimate, so differences in the pool count only if they exceed it by this factor. */
const NOISE_MARGIN = 1.3;
/** Each pass takes the shards that stand out from the pool, which may reveal more. */
const POOL_PASSES = 3;
/** The cost of a shard with the average load, and so the factor for costs that are set by hand. */
const AVERAGE_COST = 100;
/** A shard with a lower cost is idle, and never moves for load. */
const IDLE_COST = 5;

export interface Measurement {
  readonly shares: Float64Array;
  /** The variance of each share. */
  readonly variances: Float64Array;
}

interface Pool {
  /** The highest share that does not stand out. */
  readonly limit: number;
  readonly mean: number;
  /** The mean variance. */
  readonly noise: number;
}

/** Returns each shard's estimated share of the demand. */
export function* estimateShares(measurement: Measurement, ownerOf: Uint16Array, owners: number): Sliced<Float64Array> {
  const { shares } = measurement;
  let pool = poolUpTo(Number.POSITIVE_INFINITY, measurement);
  for (let pass = 0; pass < POOL_PASSES && pool.mean > 0; pass++) {
    // The square root of a count has the same standard error, whatever the count is.
    const error = Math.sqrt(pool.noise / pool.mean) / 2;
    pool = poolUpTo((Math.sqrt(pool.mean) + OUTSTANDING * error) ** 2, measurement);
    yield 3 * shares.length;
  }
  const { limit, mean, noise } = pool;
  const pooledOwnerOf = ownerOf.map((owner, shard) => ((shares[shard] as number) <= limit ? owner : owners));
  const counts = sumCosts(pooledOwnerOf, undefined, owners);
  const means = sumCosts(pooledOwnerOf, shares, owners).map((sum, owner) => sum / (counts[owner] || 1));
  yield 5 * shares.length;
  // An owner's total can be significant even if none of its shards is.
  const differ = means.some((its, owner) => (its - mean) ** 2 * (counts[owner] as number) > SIGNIFICANT ** 2 * noise);
  const expected = shares.map((share, shard) =>
    share > limit ? share : differ ? (means[ownerOf[shard] as number] as number) : mean,
  );
  yield 5 * shares.length;
  const spread = shares.reduce((sum, share, shard) => sum + (share - (expected[shard] as number)) ** 2, 0);
  const size = counts.reduce((sum, count) => sum + count, 0);
  // With fewer requests than shards, it is the requests that limit the evidence.
  const evidence = noise > mean ** 2 ? (size * mean ** 2) / noise : size;
  const isReal = spread > noise * size * (NOISE_MARGIN + SIGNIFICANT * Math.sqrt(2 / evidence));
  const trust = isReal ? 1 - (noise * size) / spread : 0;
  return expected.map((its, shard) => its + trust * ((shares[shard] as number) - its));
}

function poolUpTo(limit: number, { shares, variances }: Measurement): Pool {
  let size = 0;
  let sum = 0;
  let noise = 0;
  for (let shard = 0; shard < shares.length; shard++) {
    if ((shares[shard] as number) > limit) continue;
    size += 1;
    sum += shares[shard] as number;
    noise += variances[shard] as number;
  }
  return { limit, mean: sum / (size || 1), noise: noise / (size || 1) };
}

/**
 * Returns, for each owner, whether it is *quiet*: its shards have less load than a random choice of shards would. Keys
 * are scattered, so the likely cause is the owner. Square roots keep a few hot shards from hiding that.
 */
export function findQuietOwners(shares: Float64Array, ownerOf: Uint16Array, owners: number): boolean[] {
  const roots = sumCosts(ownerOf, shares.map(Math.sqrt), owners);
  const mean = roots.reduce((sum, root) => sum + root, 0) / shares.length;
  const variance = Math.max(0, 1 / shares.length - mean ** 2);
  return sumCosts(ownerOf, undefined, owners).map((count, owner) => {
    const error = Math.sqrt(variance * count * (1 - count / shares.length));
    return count > 0 && (roots[owner] === 0 || (roots[owner] as number) < count * mean - QUIET * error);
  });
}

/**
 * Scales up the shares of each owner that is below the median. It may be failing or saturated, which only a trial can
 * check, so no other plan may rely on its spare capacity (PL-15).
 */
export function raiseToMedian(shares: Float64Array, ownerOf: Uint16Array, weights: readonly number[]): Float64Array {
  const loads = sumCosts(ownerOf, shares, weights.length);
  const counts = sumCosts(ownerOf, undefined, weights.length);
  const levels = loads.flatMap((load, owner) => (load > 0 && weights[owner] ? [load / weights[owner]] : []));
  levels.sort((a, b) => a - b);
  // The lowest level is the most doubtful one, so it does not count.
  const middle = levels[levels.length >> 1] ?? 0;
  const median = (middle + (levels[(levels.length + 1) >> 1] ?? middle)) / 2;
  return shares.map((share, shard) => {
    const owner = ownerOf[shard] as number;
    const load = loads[owner] as number;
    const assumed = median * (weights[owner] as number);
    return load === 0 ? assumed / (counts[owner] as number) : share * Math.max(1, assumed / load);
  });
}

/** Scales the shares so that the shards without a cost in the settings have `AVERAGE_COST` on average. */
export function toCosts(shares: Float64Array, { shardCosts }: ShardSettings): Uint32Array {
  const costs = new Uint32Array(shares.length);
  for (const { from, to, cost } of shardCosts) costs.fill(cost * AVERAGE_COST, from, to + 1);
  let sum = 0;
  let count = 0;
  for (let shard = 0; shard < costs.length; shard++) {
    if (costs[shard] !== 0) continue;
    sum += shares[shard] as number;
    count += 1;
  }
  for (let shard = 0; shard < costs.length; shard++) {
    const cost = AVERAGE_COST * (sum === 0 ? 1 : ((shares[shard] as number) / sum) * count);
    if (costs[shard] === 0 && cost >= IDLE_COST) costs[shard] = Math.round(cost);
  }
  return costs;
}
