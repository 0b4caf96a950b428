/** The program that seed-process.ts starts. It runs the seeds that it receives, and reports each result. */
import { BlockCoverage } from '../marks/block-coverage.ts';
import { extendFaultPeriod } from './options.ts';
import type { SeedJob, SeedReport } from './parallel.ts';

/** The number of earlier seeds that a failure lists. */
const LISTED_SEEDS_MAX = 64;

const coverage: BlockCoverage | undefined = process.argv.includes('--marks') ? new BlockCoverage() : undefined;
await coverage?.begin();
const { runSeed } = await import('./swarm.ts');
let loaded = await coverage?.take();
const earlierSeeds: number[] = [];

process.on('message', (job: SeedJob) => void run(job));

// Messages sent before a listener exists are lost, so the parent waits for this one.
process.send?.('ready');

async function run({ seed, longer, overrides }: SeedJob): Promise<void> {
  const result = runSeed(seed, { overrides: { ...extendFaultPeriod(seed, longer), ...overrides } });
  const report = result.failure === undefined ? result : { ...result, failure: `${result.failure}\n${diagnostics()}` };
  earlierSeeds.push(seed);
  const marked: SeedReport = coverage === undefined ? report : { ...report, loaded, ran: await coverage.take() };
  loaded = undefined;
  process.send?.(marked);
}

/** Describes the state of this process, which is the only evidence if the failed seed passes when it runs alone. */
function diagnostics(): string {
  const omitted = earlierSeeds.length > LISTED_SEEDS_MAX ? '... ' : '';
  const seeds = earlierSeeds.slice(-LISTED_SEEDS_MAX).join(' ') || 'none';
  return `Earlier seeds in this worker (Node.js ${process.version}): ${omitted}${seeds}`;
}
