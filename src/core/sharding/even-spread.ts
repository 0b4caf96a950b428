/**
 * Distributes shards that have equal costs and no placement rules. This is the common case, and is optimized because a
 * plan is computed whenever a node joins or leaves. It moves only as many shards as the quotas require (measured by
 * bench/shards.ts).
 */
import { assert } from '../../base/assert.ts';
import type { Target } from './targets.ts';

/** The value for "no target". Valid target indexes never have the highest bit set. */
const NO_TARGET = 0xffff;
const NO_TARGET_BIT = 0x8000;

export interface EvenSpread {
  readonly targets: readonly Target[];
  readonly quotas: readonly number[];
  readonly shardCount: number;
  /** The previous assignment, or undefined if the shards do not have owners yet. */
  readonly before:
    | {
        readonly ownerOf: Uint16Array;
        /** The number of shards per owner. */
        readonly loads: Uint32Array;
        /**
         * The standbys, ordered by rank. A standby already has the shard's state, so it is the first choice for the
         * next owner.
         */
        readonly standbys: readonly Uint16Array[];
      }
    | undefined;
}

/** Returns the target of each shard. */
export function spreadEvenly(spread: EvenSpread): Uint16Array {
  const { before, targets, quotas, shardCount } = spread;
  if (before === undefined) {
    const ownerOf = new Uint16Array(shardCount);
    assignUnowned(ownerOf, undefined, [...quotas]);
    return ownerOf;
  }
  const isBalanced =
    targets.length === before.loads.length &&
    targets.every(({ from }, i) => from === i && before.loads[i] === quotas[i]);
  const ownerOf = before.ownerOf.slice();
  if (isBalanced) return ownerOf;
  const lacks = targets.map(({ from }, i) => {
    const quota = quotas[i] as number;
    return quota - Math.min(quota, from < 0 ? 0 : (before.loads[from] as number));
  });
  const surplus = keepWithinQuotas(ownerOf, before.loads, targets, quotas);
  const rest = before.standbys.length === 0 ? surplus : promote({ ownerOf, surplus, lacks, targets }, before);
  assignUnowned(ownerOf, rest, lacks);
  return ownerOf;
}

/**
 * Replaces each shard's previous owner with the corresponding target, in place and within the quotas. Returns the
 * shards that need a new owner, in ascending order.
 */
function keepWithinQuotas(
  ownerOf: Uint16Array,
  loads: Uint32Array,
  targets: readonly Target[],
  quotas: readonly number[],
): number[] {
  const targetOf: number[] = new Array<number>(loads.length).fill(NO_TARGET);
  const excess: number[] = [...loads];
  for (let i = 0; i < targets.length; i++) {
    const from = (targets[i] as Target).from;
    if (from < 0) continue;
    targetOf[from] = i;
    excess[from] = Math.max(0, (loads[from] as number) - (quotas[i] as number));
  }
  // An owner that is above its quota gives up its lowest-numbered shards until it meets the quota.
  const staysAt = Uint16Array.from(targetOf);
  for (let from = 0; from < excess.length; from++) if ((excess[from] as number) > 0) staysAt[from] = NO_TARGET;
  return sortShards(ownerOf, { staysAt, targetOf, excess });
}

/**
 * Separates the shards that stay from those that move, in a single pass over all shards. Maps are large and most shards
 * stay, so it works in place, and handles two shards at a time as long as both stay. The result does not depend on the
 * byte order.
 */
function sortShards(
  ownerOf: Uint16Array,
  tables: { readonly staysAt: Uint16Array; readonly targetOf: readonly number[]; readonly excess: number[] },
): number[] {
  const { staysAt, targetOf, excess } = tables;
  const surplus: number[] = [];
  const count = ownerOf.length;
  const pairCount = count >> 1;
  const pairs = new Uint32Array(ownerOf.buffer, ownerOf.byteOffset, pairCount);
  for (let i = 0; i <= pairCount; i++) {
    if (i < pairCount) {
      const both = pairs[i] as number;
      const low = staysAt[both & 0xffff] as number;
      const high = staysAt[both >>> 16] as number;
      if (((low | high) & NO_TARGET_BIT) === 0) {
        pairs[i] = low | (high << 16);
        continue;
      }
    }
    for (let shard = 2 * i; shard < 2 * i + 2 && shard < count; shard++) {
      const from = ownerOf[shard] as number;
      const target = staysAt[from] as number;
      ownerOf[shard] = target;
      if (target !== NO_TARGET) continue;
      surplus.push(shard);
      const left = (excess[from] as number) - 1;
      excess[from] = left;
      if (left === 0) staysAt[from] = targetOf[from] as number;
    }
  }
  return surplus;
}

/** Assigns shards to their standbys as long as those are below their quotas. Returns the remaining shards, in order. */
function promote(
  given: {
    readonly ownerOf: Uint16Array;
    readonly surplus: readonly number[];
    readonly lacks: number[];
    readonly targets: readonly Target[];
  },
  before: NonNullable<EvenSpread['before']>,
): number[] {
  const { ownerOf, lacks, targets } = given;
  const targetOf: number[] = new Array<number>(before.loads.length).fill(-1);
  for (const [i, { from }] of targets.entries()) if (from >= 0) targetOf[from] = i;
  let rest = [...given.surplus];
  for (const column of before.standbys) {
    rest = rest.filter((shard) => {
      const target = targetOf[column[shard] as number] ?? -1;
      if (target < 0 || (lacks[target] as number) === 0) return true;
      lacks[target] = (lacks[target] as number) - 1;
      ownerOf[shard] = target;
      return false;
    });
  }
  return rest;
}

/**
 * Assigns the unowned shards to the targets that are below their quotas. If `surplus` is undefined, all shards are
 * unowned.
 */
function assignUnowned(ownerOf: Uint16Array, surplus: readonly number[] | undefined, lacks: readonly number[]): void {
  let next = 0;
  for (let i = 0; i < lacks.length; i++) {
    const end = next + (lacks[i] as number);
    if (surplus === undefined) ownerOf.fill(i, next, end);
    else for (let at = next; at < end; at++) ownerOf[surplus[at] as number] = i;
    next = end;
  }
  assert(next === (surplus?.length ?? ownerOf.length), 'every shard must have an owner');
}
