/**
 * Measures how long the worst shard plans stall a node's thread at 65,535 shards, in CPU time.
 *
 * `--on core` runs each case in a new process, with a leader's sharding core and up to 1,000 simulated holders: the
 * first map, a `shards plan` report, the change of settings, and a node's failure. `--on nodes` runs `funkctl` commands
 * against four real processes, and also counts elections and lost leases.
 *
 *   node dist/bench/plans.js [--on core|nodes] [--beside DIRECTORY-OF-ANOTHER-BUILD]
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { whenSettled } from './lib/cluster.ts';
import { Funknode } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  on: { choices: ['core', 'nodes'] },
  cases: { text: 'a comma-separated list of cases (all)' },
  sizes: { text: 'a comma-separated list of node counts (4,100,1000)' },
  beside: { text: 'the directory of another build' },
});

const OWN_BUILD = fileURLToPath(new URL('../..', import.meta.url));
const PROBE = new URL('./lib/stall-probe.js', import.meta.url).href;
const CASES = 'plain,standbys,avoid-half,costs,everything,resize';
/** The time after which a case of the other build is given up. */
const BESIDE_LIMIT_MS = 20_000;
const OWN_LIMIT_MS = 60_000;
const OBSERVE_MS = 4_000;
const AVOID = '0-32767=disk!=ssd';
const COMMANDS: readonly (readonly string[])[] = [
  ['shards', 'set', '--replicas', '2'],
  ['shards', 'plan', '--with-avoid', AVOID],
  ['shards', 'set', '--avoid', AVOID],
  ['shards', 'set', '--replicas', '4', '--pin', '0-65534=n4'],
];

const run = promisify(execFile);

async function measureCore(build: string, name: string, size: string, timeout: number): Promise<string> {
  const script = fileURLToPath(new URL('./lib/plan-cases.js', import.meta.url));
  try {
    const { stdout } = await run(process.execPath, [script, build, name, size], { timeout });
    const { longestMs, reportMs, changeMs, failureMs, proposalBytes } = JSON.parse(stdout) as Record<string, number>;
    return [longestMs, reportMs, changeMs, failureMs, proposalBytes]
      .map((ms) => (ms ?? 0).toFixed(0).padStart(8))
      .join('');
  } catch (error) {
    if ((error as { readonly killed?: boolean }).killed !== true) throw error;
    return `    not finished in ${timeout / 1_000} s`;
  }
}

async function onCore(): Promise<void> {
  const columns = '   stall  report  change failure   bytes';
  print(`case         nodes${columns}${flags.beside ? `  |${columns}` : ''}`);
  for (const name of (flags.cases || CASES).split(',')) {
    for (const size of (flags.sizes || '4,100,1000').split(',')) {
      const own = await measureCore(OWN_BUILD, name, size, OWN_LIMIT_MS);
      const other = flags.beside ? `  |${await measureCore(flags.beside, name, size, BESIDE_LIMIT_MS)}` : '';
      print(`${name.padEnd(12)}${size.padStart(6)}${own}${other}`);
    }
  }
}

async function onNodes(build: string, cluster: string): Promise<void> {
  print(`# ${build}`);
  const peers = [1, 2, 3, 4].map((at) => `127.0.0.${at}:7946`).join();
  const nodes = [1, 2, 3, 4].map((at) => {
    const own = ['--interface', `127.0.0.${at}`, '--tag', `disk=${at === 1 ? 'ssd' : 'hdd'}`];
    const args = [...own, '--shards', '65535', '--bootstrap-expect', '3', '--join', peers];
    const main = join(build, 'dist/cmd/funknode/start.js');
    return new Funknode({ id: `n${at}`, cluster, args, main, nodeArgs: ['--import', PROBE] });
  });
  await whenSettled(nodes, { owners: nodes, voters: 3, ms: 10_000 });
  await sleep(OBSERVE_MS / 2);
  const funkctl = [join(OWN_BUILD, 'dist/cmd/funkctl/start.js'), '--timeout', '4s'];
  for (const command of COMMANDS) {
    const from = performance.now();
    const endpoint = ['--endpoint', nodes[0]?.endpoint('ep.clusterfunk.management') ?? ''];
    const failure = await run(process.execPath, [...funkctl, ...endpoint, ...command]).then(
      () => '',
      (error: { readonly stderr: string }) => `; ${error.stderr.trim()}`,
    );
    await sleep(OBSERVE_MS);
    const reports = nodes.map(({ lines }) => lines.filter(({ event, at }) => event === 'stallProbe' && at >= from));
    const longestMs = Math.max(...reports.flat().map(({ fields }) => Number(fields['longestMs'])));
    const stalled = reports.filter((own) => (own.at(-1)?.at ?? from) < performance.now() - 1_000).length;
    const count = (event: string): number => nodes.reduce((sum, node) => sum + node.count(event, from), 0);
    print(
      `${command.join(' ')}: longest stall ${longestMs.toFixed(0)} ms, nodes still stalled ${stalled}, ` +
        `maps applied ${count('shardMapChanged')}, leader changes seen ${count('leaderChanged')}, ` +
        `leases lost ${count('leaseLost')}${failure}`,
    );
  }
  await Promise.all(nodes.map((node) => node.kill()));
}

await inOwnNetwork(async () => {
  printHead('shard plans at 65,535 shards, in milliseconds of CPU time');
  if (flags.on === 'core') return await onCore();
  await onNodes(OWN_BUILD, `plans-${process.pid}`);
  if (flags.beside) await onNodes(flags.beside, `plans-beside-${process.pid}`);
});
