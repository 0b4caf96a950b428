/** Runs seeds on several cores. Each worker is a separate process that receives a few seeds at a time. */
import { fork, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { ScriptCoverage } from './marks/block-coverage.ts';
import type { SimulationOptions } from './options.ts';
import type { RunReport } from './swarm.ts';

/** The batch size, which is small so that all workers finish at about the same time. */
const SEEDS_AT_A_TIME = 4;

/** `--max-semi-space-size` is deliberately not set. See testing.md 10. */
const WORKER_FLAGS: string[] = ['--enable-source-maps'];

export interface SeedSettings {
  readonly longer: number;
  readonly overrides: Partial<SimulationOptions>;
}

export interface SeedJob extends SeedSettings {
  readonly seeds: readonly number[];
}

/**
 * A run report that, with marks enabled, also lists the code that the process loaded and the code that the seed ran.
 */
export interface SeedReport extends RunReport {
  readonly loaded?: readonly ScriptCoverage[] | undefined;
  readonly ran?: readonly ScriptCoverage[];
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
export async function runParallel(run: ParallelRun): Promise<void> {
  let next = run.from;
  const nextSeeds = (): number[] => {
    const seeds: number[] = [];
    while (seeds.length < SEEDS_AT_A_TIME && !run.isEnough(next - run.from)) seeds.push(next++);
    return seeds;
  };
  const path = fileURLToPath(new URL('seed-worker.js', import.meta.url));
  const workers = Array.from({ length: run.workers }, () =>
    fork(path, run.hasMarks === true ? ['--marks'] : [], { serialization: 'advanced', execArgv: WORKER_FLAGS }),
  );
  try {
    await Promise.all(workers.map((worker) => driveWorker(worker, run, nextSeeds)));
  } finally {
    for (const worker of workers) worker.kill();
  }
}

function driveWorker(worker: ChildProcess, run: ParallelRun, nextSeeds: () => readonly number[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let seeds: readonly number[] = [];
    const giveMore = (): void => {
      seeds = nextSeeds();
      if (seeds.length === 0) resolve();
      else worker.send({ seeds, ...run.settings } satisfies SeedJob);
    };
    worker.on('error', reject);
    worker.on('exit', (code) =>
      reject(new Error(`a worker exited with ${code} while running the seeds ${seeds.join(' ')}`)),
    );
    worker.on('message', (message: SeedReport | 'done') => {
      if (message === 'done') giveMore();
      else run.onReport(message);
    });
  });
}
