/**
 * Starts many default `--zeroconf` nodes at once, and compares their CPU time with a single start's. It then kills a
 * third of the nodes. `--log yes` prints all nodes' logs.
 *
 * Usage: `node dist/bench/mass-start.js --nodes 30`. Set `BESIDE` to repeat the run with another build.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBuild } from './lib/builds.ts';
import { formatLastStates, printLogs, startCluster, whenOperational } from './lib/cluster.ts';
import type { Funknode, Line } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { computeSpread, print, printHead } from './lib/report.ts';

const WITHIN_MS = 150_000;
const SINGLE_STARTS = 3;

const flags = parseOptions({
  nodes: { fallback: 30, least: 6, most: 100 },
  // The seconds between the start and the kills.
  after: { fallback: 10, least: 0, most: 600 },
  log: { choices: ['no', 'yes'] },
});

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
const cpuMsOf = (nodes: readonly Funknode[]): number => nodes.reduce((sum, node) => sum + node.use().cpuMs, 0);

/** Returns the lines of the node that has logged this event most often, because a node misses what precedes its join. */
function linesOf(nodes: readonly Funknode[], event: string): Line[] {
  const all = nodes.map(({ lines }) => lines.filter((line) => line.event === event));
  return all.reduce((most, lines) => (lines.length > most.length ? lines : most));
}

async function measureSingleStart(cluster: string, main: string | undefined): Promise<number> {
  const cpuMs: number[] = [];
  for (let trial = 0; trial < SINGLE_STARTS; trial++) {
    const nodes = startCluster(`${cluster}-${trial}`, { voters: 1 }, main);
    await whenOperational(nodes, 1, WITHIN_MS);
    cpuMs.push(cpuMsOf(nodes));
    await killAll();
  }
  return computeSpread(cpuMs).median;
}

async function run(main: string | undefined): Promise<void> {
  const cluster = `mass-${process.pid}-${main === undefined ? 'own' : 'beside'}`;
  const singleMs = await measureSingleStart(cluster, main);
  const startedAt = performance.now();
  const nodes = startCluster(cluster, { voters: flags.nodes }, main);
  const formedAt = await whenOperational(nodes, nodes.length, WITHIN_MS);
  if (formedAt === undefined) return print(`the cluster did not form\n${formatLastStates(nodes)}`);
  const cpuMs = cpuMsOf(nodes);
  const ratio = (cpuMs / singleMs / nodes.length).toFixed(2);
  print(`Operational after ${seconds(formedAt - startedAt)}`);
  print(`CPU time: ${seconds(cpuMs)}, or ${ratio} times that of single starts (${singleMs.toFixed(0)} ms each)`);
  await sleep(flags.after * 1_000);
  const moves = linesOf(nodes, 'shardsMoved').map(({ fields }) => Number(fields['moved']));
  print(`${moves.length} reshardings moved ${moves.reduce((sum, count) => sum + count, 0)} shards`);
  print(`${linesOf(nodes, 'configurationChanged').length} changes of the voters and learners`);
  for (const { at, fields } of linesOf(nodes, 'timingChanged'))
    print(`after ${seconds(at - startedAt)}: ${String(fields['msg'])}`);
  await killThird(nodes);
  if (flags.log === 'yes') printLogs(nodes);
}

async function killThird(nodes: readonly Funknode[]): Promise<void> {
  const voters = linesOf(nodes, 'configurationChanged').at(-1)?.fields['voters'] as readonly string[];
  const victims = nodes.filter(({ id }) => !voters.includes(id)).slice(0, Math.ceil(nodes.length / 3));
  const survivors = nodes.filter((node) => !victims.includes(node));
  const killedAt = performance.now();
  for (const victim of victims) victim.signal('SIGKILL');
  const servedAt = await whenOperational(survivors, survivors.length, WITHIN_MS);
  print(`${victims.length} nodes are killed: all shards are served after ${seconds((servedAt ?? NaN) - killedAt)}`);
}

await inOwnNetwork(async () => {
  printHead(`${flags.nodes} nodes start together`);
  await forEachBuild(run);
});
