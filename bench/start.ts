/**
 * Measures the CPU time (across all threads) that a node needs to become Operational, and its memory usage at that
 * point, with and without `--secure`. CPU time depends less on machine load than elapsed time does. An empty process is
 * measured as a baseline.
 *
 * Usage: `node dist/bench/start.js --trials 9`. Set `BESIDE=/path/to/cmd/funknode/main.js` to alternate with another
 * build.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inOwnNetwork } from './lib/own-network.ts';
import { Program, scratch, type ResourceUsage } from './lib/program.ts';
import { print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const OWN = fileURLToPath(new URL('../cmd/funknode/start.js', import.meta.url));
const NOTHING = 'console.log(0); setInterval(() => undefined, 1e6)';

const flags = parseOptions({ trials: { fallback: 9, least: 1, most: 1_000 } });

/** Returns the resources that the program has used when it prints a line containing `sign`, and kills it. */
async function measureUsageAt(sign: string, args: readonly string[]): Promise<ResourceUsage> {
  let program: Program | undefined;
  const use = await new Promise<ResourceUsage>((resolve, reject) => {
    const started = new Program([process.execPath, ...args], (line) => {
      if (line.includes(sign)) resolve(started.use());
    });
    program = started;
    void started.ended.then(() => reject(new Error(`it ended: ${args.join(' ')}`)));
  });
  await program?.kill();
  return use;
}

// A secured node writes a credential to this directory.
process.env['XDG_CONFIG_HOME'] = scratch;

await inOwnNetwork(async () => {
  const beside = process.env['BESIDE'];
  const programs = new Map([
    ['funknode', [OWN]],
    ['funknode --secure', [OWN, '--secure']],
    ...(beside === undefined ? [] : [[beside, [beside]] as const]),
  ]);
  printHead(`node startup: ${flags.trials} trials, ${readFileSync('/proc/sys/kernel/osrelease', 'latin1').trim()}`);
  const uses = new Map<string, ResourceUsage[]>([...programs.keys(), 'node alone'].map((name) => [name, []]));
  // Trial -1 populates the page cache and is not counted.
  for (let trial = -1; trial < flags.trials; trial++) {
    for (const [name, program] of programs) {
      const data = join(scratch, `${[...programs.keys()].indexOf(name)}-${trial}`);
      const cluster = ['--interface', '127.0.0.1', '--bootstrap', '--data-dir', data, '--log-format', 'json'];
      const use = await measureUsageAt('"to":"Operational"', [...program, ...cluster]);
      if (trial >= 0) uses.get(name)?.push(use);
    }
    if (trial >= 0) uses.get('node alone')?.push(await measureUsageAt('0', ['-e', NOTHING]));
  }
  for (const [name, all] of uses) {
    print(name);
    printSpread(
      '  CPU time',
      all.map(({ cpuMs }) => cpuMs),
      'ms',
    );
    printSpread(
      '  memory (RSS)',
      all.map(({ rssMiB }) => rssMiB),
      'MiB',
    );
  }
});
