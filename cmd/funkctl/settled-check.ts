/** Repeats the checks until their grade has settled, because shard moves and leader elections are routine. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type CheckResult, type Grade, worstGrade } from './check-report.ts';

const SETTLING_MS = 2_000;
/** The third reading is for a cluster with a lasting warning, in which an election coincides with the second. */
const READINGS_MAX = 3;

interface Checked {
  readonly findings: readonly Pick<CheckResult, 'grade'>[];
}

/** Returns the first result that is OK or no worse than the previous one, or else the last one. */
export async function settledCheck<T extends Checked>(
  check: (isFirst: boolean) => Promise<T>,
  settlingMs: number = SETTLING_MS,
): Promise<T> {
  let previous: Grade = 'ok';
  for (let readings = 1; ; readings++) {
    const result = await check(readings === 1);
    const worst = worstGrade([{ grade: previous }, ...result.findings]);
    if (worst === previous || readings === READINGS_MAX) return result;
    previous = worst;
    await sleep(settlingMs);
  }
}
