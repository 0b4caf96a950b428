/** How many shards each target gets: its share by weight, rounded up or down so that the fewest shards move. */
import { assert } from '../../base/assert.ts';

/** Shares are quotients: a share this close to a whole number counts as whole. */
const ROUNDING = 1e-9;

export interface ShareRequest {
  /** Per target: 0 if it may get nothing. */
  readonly weights: readonly number[];
  /** Per target: the load that it certainly keeps. */
  readonly floors: ArrayLike<number>;
  /** The whole load, floors included. */
  readonly total: number;
}

/**
 * Shares by weight. A target whose floor is above its share gets its floor, and the others share the rest; repeated until no floor is above
 * its share.
 */
export function sharesOf({ weights, floors, total }: ShareRequest): number[] {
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
  /** Per target: how many of its present shards it may keep. */
  readonly held: ArrayLike<number>;
  /** Per target: for how many shards without an owner it is the first standby. */
  readonly wanted?: ArrayLike<number>;
}

/**
 * Shares, rounded to whole numbers. First all are rounded down; the shards that are left over go to targets that have them already, then to their
 * standbys, then to the largest fractions, then in order.
 */
export function quotasOf({ shares, total, held, wanted }: QuotaRequest): number[] {
  const quotas = shares.map((share) => Math.floor(share + ROUNDING));
  let odd = total;
  for (const quota of quotas) odd -= quota;
  const open: number[] = [];
  for (let i = 0; i < quotas.length; i++) {
    const quota = quotas[i] as number;
    if ((shares[i] as number) - quota <= ROUNDING) continue;
    if (odd > 0 && (held[i] as number) > quota) {
      quotas[i] = quota + 1;
      odd -= 1;
    } else open.push(i);
  }
  if (odd > 0) {
    for (const i of inOrder(open, { shares, quotas, held, wanted }).slice(0, odd))
      quotas[i] = (quotas[i] as number) + 1;
    odd -= Math.min(odd, open.length);
  }
  assert(odd === 0, 'the quotas must add up to the number of shards');
  return quotas;
}

/** The order in which targets get a shard that is left over. Usually all fractions are equal, and nothing needs sorting. */
function inOrder(
  open: number[],
  {
    shares,
    quotas,
    held,
    wanted,
  }: Pick<QuotaRequest, 'shares' | 'held'> & {
    readonly quotas: readonly number[];
    readonly wanted: ArrayLike<number> | undefined;
  },
): number[] {
  const first = shares[open[0] ?? 0];
  if (wanted === undefined && open.every((i) => shares[i] === first)) return open;
  const fraction = (i: number): number => (shares[i] as number) - (quotas[i] as number);
  const lacks = (i: number): number => Math.max(0, (quotas[i] as number) - (held[i] as number));
  const pull = (i: number): number => ((wanted?.[i] ?? 0) > lacks(i) ? 1 : 0);
  return open.sort((a, b) => {
    const byFraction = fraction(b) - fraction(a);
    return pull(b) - pull(a) || (Math.abs(byFraction) > ROUNDING ? byFraction : a - b);
  });
}
