/**
 * Overloads three applications with embedded nodes and default options, and reports how long the cluster takes to
 * settle. Together, the applications keep `--load` threads busy for each CPU that the benchmark may use. No node fails,
 * so every lost lease, election and shard move is a false alarm.
 *
 *   node dist/bench/overload.js [--seconds 180] [--load 10] [--beside DIRECTORY-OF-ANOTHER-BUILD]
 */
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { formatDurations } from '../src/model/text/timing-text.ts';
import type { TimingView } from '../src/model/timing.ts';
import { dataDirectoryFor } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program } from './lib/program.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  seconds: { fallback: 180, least: 10, most: 1_800 },
  load: { fallback: 10, least: 1, most: 100 },
  beside: { text: 'the directory of another build' },
});

const APPLICATION = fileURLToPath(new URL('lib/overloaded-application.js', import.meta.url));
const THIS_BUILD = fileURLToPath(new URL('../..', import.meta.url));
const NODES = ['n1', 'n2', 'n3'];
const SHARDS = 1_000;
const FORM_MS = 60_000;
/** The load starts when no shard has moved for this long, which exceeds the delay before a failed move is retried. */
const QUIET_MS = 6_000;
const DISTURBANCES: Readonly<Record<string, string>> = {
  leaseLost: 'lost leases',
  leaderChanged: 'elections',
  shardMapChanged: 'shard maps',
  held: 'nodes held as flapping',
};

interface Reported {
  readonly node: string;
  readonly at: number;
  readonly kind: string;
  readonly owners?: number;
  readonly timing?: TimingView;
}

async function measure(name: string, build: string): Promise<void> {
  const cluster = `overload-${process.pid}-${name.replaceAll(' ', '-')}`;
  const threads = Math.ceil((flags.load * availableParallelism()) / NODES.length);
  const events: Reported[] = [];
  const programs = NODES.map((node) => {
    const dataDir = dataDirectoryFor(cluster, node);
    const options = {
      nodeId: node,
      clusterName: cluster,
      dataDir,
      interface: '127.0.0.1',
      zeroconf: true,
      shards: SHARDS,
    };
    const args = [join(build, 'dist/src/index.js'), JSON.stringify(options), `${threads}`, `${flags.seconds * 1_000}`];
    return new Program([process.execPath, APPLICATION, ...args], (line, at) => {
      if (line.startsWith('{')) events.push({ node, at, ...(JSON.parse(line) as Omit<Reported, 'node' | 'at'>) });
      else print(`  ${node}: ${line}`);
    });
  });
  const owners = (node: string): number | undefined =>
    events.findLast((event) => event.node === node && event.kind === 'shardMapChanged')?.owners;
  const deadline = performance.now() + FORM_MS;
  const isQuiet = (): boolean =>
    performance.now() - (events.findLast(({ kind }) => kind.startsWith('shardMap'))?.at ?? 0) > QUIET_MS;
  while (NODES.some((node) => owners(node) !== NODES.length) || !isQuiet()) {
    if (performance.now() > deadline || programs.some(({ hasEnded }) => hasEnded))
      throw new Error(`${name}: the cluster did not form`);
    await sleep(100);
  }
  const from = performance.now();
  for (const program of programs) program.signal('SIGUSR2');
  await sleep(flags.seconds * 1_000);
  await killAll();
  print(`${name}, ${threads} busy threads in each process:`);
  report(events.map((event) => ({ ...event, at: (event.at - from) / 1_000 })));
  print(`  owners at the end: ${NODES.map(owners).join(', ')}`);
}

/** `at` is in seconds since the load started. Events that all nodes report are counted on the first node. */
function report(events: readonly Reported[]): void {
  const counted = events.filter(({ node, kind }) => kind === 'leaseLost' || kind === 'held' || node === NODES[0]);
  for (const [kind, label] of Object.entries(DISTURBANCES)) {
    const times = counted.filter((event) => event.kind === kind && event.at >= 0).map(({ at }) => at);
    const last =
      times.length === 0
        ? ''
        : `, ${times.filter((at) => at > 60).length} after the first minute, the last at ${times.at(-1)?.toFixed(0)} s`;
    print(`  ${label}: ${times.length}${last}`);
  }
  for (const { at, timing } of counted)
    if (timing !== undefined) print(`  at ${at.toFixed(0)} s: ${formatDurations(timing)} (${timing.cause})`);
}

async function main(): Promise<void> {
  printHead(`overload: ${flags.load} busy threads for each of ${availableParallelism()} CPUs, ${flags.seconds} s`);
  await measure('this build', THIS_BUILD);
  if (flags.beside) await measure('other build', flags.beside);
}

await inOwnNetwork(main);
