/** The program that seed-process.ts starts. It runs the seeds that it receives, and reports each result. */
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

process.on('message', (job: SeedJob) => void run(job));

// Messages sent before a listener exists are lost, so the parent waits for this one.
process.send?.('ready');

async function run({ seed, longer, overrides }: SeedJob): Promise<void> {
  const report = runSeed(seed, { overrides: { ...extendFaultPeriod(seed, longer), ...overrides } });
  const marked: SeedReport = coverage === undefined ? report : { ...report, loaded, ran: await coverage.take() };
  loaded = undefined;
  process.send?.(marked);
}
