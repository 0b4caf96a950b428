/**
 * Chooses a range of untried seeds. Each commit has its own seeds, so a new commit tries new ones, and rerunning a
 * commit repeats them so that a failure can be reproduced. `FUNKNODE_SIM_FROM=4711` starts at a seed from another run.
 * `FUNKNODE_SIM_FROM=now` and the long test run use seeds that even this commit has not tried.
 */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { budget } from '../budget.ts';

/** The limit on elapsed time, as a multiple of the requested CPU time. It includes time spent waiting for a CPU. */
const ELAPSED_TIME_FACTOR = 3;
/** The first generated seed. Smaller seeds are reserved for tests and schedules. */
const FIRST = 10_000_000;
/** The distance between seed ranges, which exceeds the number of seeds that any run of one commit tries. */
const APART = 1_000;
/** The number of seed ranges. Random streams use 32-bit seeds (chance.ts). */
const SEED_RANGE_COUNT: number = Math.floor((2 ** 32 - FIRST) / APART);

/** Yields seeds until `cpuSeconds` of CPU time have been used. */
export function* seedsFor(cpuSeconds: number): Generator<number> {
  const first = firstSeedOfTests();
  const cpuAtStart = process.cpuUsage().user;
  const startedAt = performance.now();
  for (let seed = first; ; seed++) {
    const isOver = process.cpuUsage().user - cpuAtStart >= cpuSeconds * 1e6;
    if (isOver || performance.now() - startedAt >= ELAPSED_TIME_FACTOR * cpuSeconds * 1_000) return;
    yield seed;
  }
}

/** Returns the first seed for this test run. */
export function firstSeedOfTests(): number {
  return firstSeed(process.env['FUNKNODE_SIM_FROM'] ?? budget({ full: 'commit', long: 'now' }));
}

export function firstSeed(wanted: string): number {
  if (wanted === 'now') return seedRangeStart(Math.floor(Date.now() / 1_000));
  return wanted === 'commit' ? seedRangeStart(Number.parseInt(commit().slice(0, 12), 16)) : Number(wanted);
}

function seedRangeStart(number: number): number {
  return FIRST + (number % SEED_RANGE_COUNT) * APART;
}

/** Returns the checked-out commit, or the date if there is no repository. */
function commit(): string {
  try {
    const cwd = fileURLToPath(new URL('.', import.meta.url));
    const args = ['-c', 'safe.directory=*', 'rev-parse', '--verify', 'HEAD'];
    return execFileSync('git', args, { cwd, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] });
  } catch {
    return Math.floor(Date.now() / 86_400_000).toString(16);
  }
}

const third = Math.floor(firstSeedOfTests() / APART) % 3;

/**
 * Returns whether the bug at this index in its list is planted in this run. Each commit plants a third of each list,
 * and the long test run plants all of them.
 */
export function isPlantedNow(place: number): boolean {
  return budget({ full: place % 3 === third, long: true });
}
