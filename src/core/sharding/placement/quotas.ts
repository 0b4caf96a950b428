/**
 * Computes how many shards each target gets. Each quota is the target's weighted share, rounded up or down so that the
 * fewest shards move.
 */
import { assert } from '../../../base/assert.ts';

/** Shares are floating-point quotients, so a share this close to an integer is treated as that integer. */
const ROUNDING = 1e-9;

export interface ShareRequest {
  /** The weight of each target, or 0 if it must not get any shards. */
  readonly weights: readonly number[];
  /** The load that each target is guaranteed to keep. */
  readonly floors: ArrayLike<number>;
  /** The total load, including the floors. */
  readonly total: number;
}

/**
 * Computes weighted shares. A target whose floor exceeds its share gets its floor, and the others divide the rest. This
 * is repeated until no floor exceeds its share.
 */
export function computeShares({ weights, floors, total }: ShareRequest): number[] {
  const shares = weights.map((_, i) => floors[i] as number);
  const isFull = weights.map((weight) => weight === 0);
  for (;;) {
    let rest = total;
    let weight = 0;
    for (let i = 0; i < weights.length; i++) {
      if (isFull[i] === true) rest -= floors[i] as number;
      else weight += weights[i] as number;
    }
    let hasChanged = false;
    for (let i = 0; i < weights.length; i++) {
      if (isFull[i] === true) continue;
      const share = (rest * (weights[i] as number)) / weight;
      isFull[i] = share < (floors[i] as number) - ROUNDING;
      if (isFull[i] === true) hasChanged = true;
      shares[i] = isFull[i] === true ? (floors[i] as number) : share;
    }
    if (!hasChanged) return shares;
  }
}

export interface QuotaRequest {
  readonly shares: readonly number[];
  readonly total: number;
  /** For each target, the number of its current shards that it may keep. */
  readonly held: ArrayLike<number>;
}

/**
 * Rounds the shares to integers. All are rounded down first. The leftover shards then go to the targets that already
 * have them, then to the targets with the largest fractions, and finally in index order.
 */
export function computeQuotas({ shares, total, held }: QuotaRequest): number[] {
  const quotas = shares.map((share) => Math.floor(share + ROUNDING));
  let leftover = total;
  for (const quota of quotas) leftover -= quota;
  const open: number[] = [];
  for (let i = 0; i < quotas.length; i++) {
    const quota = quotas[i] as number;
    if ((shares[i] as number) - quota <= ROUNDING) continue;
    if (leftover > 0 && (held[i] as number) > quota) {
      quotas[i] = quota + 1;
      leftover -= 1;
    } else open.push(i);
  }
  if (leftover > 0) {
    for (const i of rankForLeftovers(open, shares, quotas).slice(0, leftover)) quotas[i] = (quotas[i] as number) + 1;
    leftover -= Math.min(leftover, open.length);
  }
  assert(leftover === 0, 'the quotas must add up to the number of shards');
  return quotas;
}

/**
 * Returns the order in which targets receive leftover shards. Usually all fractions are equal, so no sorting is needed.
 */
function rankForLeftovers(open: number[], shares: readonly number[], quotas: readonly number[]): number[] {
  const first = shares[open[0] ?? 0];
  if (open.every((i) => shares[i] === first)) return open;
  const fraction = (i: number): number => (shares[i] as number) - (quotas[i] as number);
  return open.sort((a, b) => {
    const byFraction = fraction(b) - fraction(a);
    return Math.abs(byFraction) > ROUNDING ? byFraction : a - b;
  });
}
