/**
 * Measures the CPU time (across all threads) that a node needs to become Operational, and its memory usage at that
 * point. CPU time depends less on machine load than elapsed time does. A first start has neither data nor a compile
 * cache, and a restart has both. It also measures `funkctl status`, and an empty process as a baseline.
 *
 * Usage: `node dist/bench/start.js --trials 9`. Set `BESIDE=/path/to/cmd/funknode/start.js` to alternate with another
 * build, and to print the ratios of the pairs.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { listBuilds } from './lib/builds.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { Program, scratch } from './lib/program.ts';
import { print, printHead, printSpread, record } from './lib/report.ts';

const OWN = fileURLToPath(new URL('../cmd/funknode/start.js', import.meta.url));
/** A node has filled its compile cache after this long. */
const FILL_CACHE_MS = 4_000;

const flags = parseOptions({ trials: { fallback: 9, least: 1, most: 1_000 }, security: { choices: ['none', 'tls'] } });

/** The results of one trial, by the name of the measurement, which ends with its unit. */
type Trial = Map<string, number>;

/** Resolves when the node is Operational. */
function startNode(args: readonly string[]): Promise<Program> {
  return new Promise((resolve, reject) => {
    const node = new Program([process.execPath, ...args], (line) => {
      if (line.includes('"to":"Operational"')) resolve(node);
    });
    void node.ended.then(() => reject(new Error(`it ended: ${args.join(' ')}`)));
  });
}

/** Runs Node.js until it exits, and returns its CPU time. */
function cpuMsOf(...args: string[]): number {
  const script = 'TIMEFORMAT="%3U %3S"; { time "$@" >/dev/null 2>&1; } 2>&1';
  const seconds = execFileSync('bash', ['-c', script, 'bash', process.execPath, ...args], { encoding: 'latin1' });
  return seconds.split(' ').reduce((sum, part) => sum + 1_000 * Number(part), 0);
}

async function runTrial(main: string): Promise<Trial> {
  const home = mkdtempSync(join(scratch, 'home-'));
  Object.assign(process.env, { XDG_CONFIG_HOME: home, XDG_CACHE_HOME: home });
  const args = [main, '--interface', '127.0.0.1', '--bootstrap', '--data-dir', join(home, 'data')];
  args.push('--log-format', 'json', ...(flags.security === 'tls' ? ['--secure'] : []));
  const trial: Trial = new Map();
  for (const start of ['first start', 'restart']) {
    const node = await startNode(args);
    const { cpuMs, rssMiB } = node.use();
    trial.set(`${start}: CPU time, ms`, cpuMs).set(`${start}: memory (RSS), MiB`, rssMiB);
    if (start === 'restart')
      for (const run of ['first', 'later']) {
        const funkctl = [join(main, '../../funkctl/start.js'), '--endpoint', '127.0.0.1:7948', 'status'];
        trial.set(`funkctl status, ${run} run: CPU time, ms`, cpuMsOf(...funkctl));
      }
    if (start === 'first start') await sleep(FILL_CACHE_MS);
    node.signal('SIGTERM');
    await node.ended;
  }
  return trial.set('node alone: CPU time, ms', cpuMsOf('-e', ''));
}

await inOwnNetwork(async () => {
  printHead(`node startup: ${flags.trials} trials, security ${flags.security}`);
  const builds = listBuilds().map((main = OWN) => ({ main, trials: [] as Trial[] }));
  // Trial -1 populates the page cache and is not counted.
  for (let at = -1; at < flags.trials; at++)
    for (const { main, trials } of at % 2 === 0 ? builds : builds.toReversed()) {
      const trial = await runTrial(main);
      if (at >= 0) trials.push(trial);
    }
  for (const name of builds[0]?.trials[0]?.keys() ?? []) {
    const [own = [], beside] = builds.map(({ trials }) => trials.map((trial) => trial.get(name) ?? Number.NaN));
    print(name);
    record(name, ...own);
    printSpread('  this build', own, '');
    if (beside === undefined) continue;
    printSpread('  the other build', beside, '');
    const ratios = own.map((value, at) => value / (beside[at] ?? Number.NaN));
    printSpread('  ratio', ratios, '', 2);
  }
});
