/** Runs seeds on several cores. Each worker is a separate process that receives one seed at a time. */
import type { ScriptCoverage } from '../marks/block-coverage.ts';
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
  const workers = Array.from({ length: run.workers }, startWorker);
  const drive = async (worker: SeedWorker): Promise<void> => {
    while (!run.isEnough(next - run.from)) run.onReport(await worker.run({ seed: next++, ...run.settings }));
  };
  try {
    await Promise.all(workers.map(drive));
  } finally {
    for (const worker of workers) worker.stop();
  }
}
