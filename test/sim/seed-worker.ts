/** A worker process for parallel.ts. It runs the seeds that it receives, and reports each result. */
import { getPriority, setPriority } from 'node:os';
import { BlockCoverage } from './marks/block-coverage.ts';
import { extendFaultPeriod } from './options.ts';
import type { SeedJob, SeedReport } from './parallel.ts';

/** The nice value, which gives priority to timing-sensitive tests that run concurrently. */
const NICE = 10;

setPriority(Math.max(NICE, getPriority()));
const coverage: BlockCoverage | undefined = process.argv.includes('--marks') ? new BlockCoverage() : undefined;
await coverage?.begin();
const { runSeed } = await import('./swarm.ts');
let loaded = await coverage?.take();
const tell = (report: SeedReport): boolean | undefined => process.send?.(report);

process.on('message', (job: SeedJob) => void runAll(job));

// Messages sent before a listener exists are lost, so the worker requests its first seeds in the same way as later
// ones.
process.send?.('done');

async function runAll({ seeds, longer, overrides }: SeedJob): Promise<void> {
  for (const seed of seeds) {
    const report = runSeed(seed, { overrides: { ...extendFaultPeriod(seed, longer), ...overrides } });
    tell(coverage === undefined ? report : { ...report, loaded, ran: await coverage.take() });
    loaded = undefined;
  }
  process.send?.('done');
}
