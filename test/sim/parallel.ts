/**
 * Runs seeds on several cores. Each worker is a separate process that receives one seed at a time. A seed that fails
 * is run again in a new process, because the fault may lie in the worker's V8 heap (testing.md 10). The simulator is
 * deterministic, so a failure that belongs to the seed happens again.
 */
import type { ScriptCoverage } from './marks/block-coverage.ts';
import type { SimulationOptions } from './options.ts';
import { SeedProcess } from './seed-process.ts';
import type { RunReport } from './swarm.ts';

export interface SeedSettings {
  readonly longer: number;
  readonly overrides: Partial<SimulationOptions>;
}

export interface SeedJob extends SeedSettings {
  readonly seed: number;
}

/**
 * A run report that, with marks enabled, also lists the code that the process loaded and the code that the seed ran.
 */
export interface SeedReport extends RunReport {
  readonly loaded?: readonly ScriptCoverage[] | undefined;
  readonly ran?: readonly ScriptCoverage[];
  /** The failure of the first run, if the seed then passed in a new process. */
  readonly unrepeatedFailure?: string;
}

export interface SeedWorker {
  run(job: SeedJob): Promise<SeedReport>;
  stop(): void;
}

export interface ParallelRun {
  readonly from: number;
  readonly workers: number;
  readonly settings: SeedSettings;
  readonly onReport: (report: SeedReport) => void;
  /** Whether reports include the code blocks in the cores that ran. */
  readonly hasMarks?: boolean;
  /** Returns true when no more seeds should be started. `begun` is the number started so far. */
  readonly isEnough: (begun: number) => boolean;
}

/** Runs consecutive seeds starting at `from` until enough have run. Rejects if a worker crashes. */
export async function runParallel(
  run: ParallelRun,
  startWorker: () => SeedWorker = () => new SeedProcess(run.hasMarks === true),
): Promise<void> {
  let next = run.from;
  let isOver = false;
  const workers = Array.from({ length: run.workers }, startWorker);
  const runConfirmed = async (place: number, job: SeedJob): Promise<SeedReport> => {
    const worker = workers[place] as SeedWorker;
    const first = await worker.run(job);
    if (first.failure === undefined || isOver) return first;
    worker.stop();
    const replacement = startWorker();
    workers[place] = replacement;
    const second = await replacement.run(job);
    return second.failure === undefined ? { ...second, unrepeatedFailure: first.failure } : second;
  };
  const drive = async (place: number): Promise<void> => {
    while (!run.isEnough(next - run.from)) run.onReport(await runConfirmed(place, { seed: next++, ...run.settings }));
  };
  try {
    await Promise.all(workers.map((_, place) => drive(place)));
  } finally {
    isOver = true;
    for (const worker of workers) worker.stop();
  }
}
