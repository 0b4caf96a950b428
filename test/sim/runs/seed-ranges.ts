/** Maps the seed of a test run to its own range of simulator seeds. */

/** The first generated seed. Smaller seeds are reserved for tests and schedules. */
const FIRST = 10_000_000;
/** The size of a range, which is the largest number of seeds that a test takes from it. */
const RANGE_SIZE = 10_000;
/** Random streams use 32-bit seeds (chance.ts). */
const RANGE_COUNT: number = Math.floor((2 ** 32 - FIRST) / RANGE_SIZE);

export function seedRangeStart(runSeed: number): number {
  return FIRST + (runSeed % RANGE_COUNT) * RANGE_SIZE;
}

/** Parses the simulator's `--from` option, which is a seed, or `now` for a range that the clock selects. */
export function firstSeed(wanted: string): number {
  return wanted === 'now' ? seedRangeStart(Math.floor(Date.now() / 1_000)) : Number(wanted);
}
