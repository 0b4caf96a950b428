/**
 * Simulates a large cluster of whole nodes in one thread (test/sim/world/large-cluster.ts). It reports the time until
 * all of them own shards, the work of each role afterward, and the failover times. Simulated time does not count CPU
 * time. Every node keeps a record of every member, so the memory and the run time grow with the square of `--nodes`.
 * `--members` limits the member table of each non-voter to avoid that. The voters always know all members.
 *
 * Usage: `node --max-old-space-size=12000 dist/bench/simulated-nodes.js --nodes 3000 --members 32`
 */
import { LargeCluster, type LargeNode, measureWork, type Work } from '../test/sim/world/large-cluster.ts';
import { parseOptions } from './lib/options.ts';
import { print, printHead } from './lib/report.ts';

const WITHIN_MS = 60_000;

const flags = parseOptions({
  nodes: { fallback: 300, least: 5, most: 4_000 },
  'starts-per-second': { fallback: 1_000, least: 1, most: 10_000 },
  members: { fallback: 4_096, least: 8, most: 4_096 },
  seconds: { fallback: 2, least: 1, most: 600 },
});

const world = new LargeCluster();

function report(what: string): void {
  const { user, system } = process.cpuUsage();
  const used = `${((user + system) / 1e6).toFixed(0)} s of CPU time, RSS ${(process.memoryUsage.rss() / 2 ** 20).toFixed(0)} MiB`;
  print(`${what} (the simulation so far: ${used})`);
}

function settle(what: string, since: number): void {
  if (world.runUntilWhole(WITHIN_MS) === undefined) throw new Error(`${what}: the cluster did not settle`);
  report(`${what}: all nodes own shards after ${(world.now - since).toFixed(0)} ms`);
}

function printWork(role: string, works: readonly Work[]): void {
  const mean = (name: keyof Work): string =>
    (works.reduce((sum, work) => sum + work[name], 0) / works.length).toFixed(1);
  const sent = `${mean('peerMessages')} peer messages, ${mean('probes')} probes, ${mean('gossipPackets')} gossip packets`;
  print(`${role}, per second: ${mean('turns')} turns, ${mean('busyMs')} ms in the core; sends ${sent}`);
}

function kill(what: string, node: LargeNode | undefined): void {
  node?.kill();
  settle(what, world.now);
}

printHead(`${flags.nodes} simulated nodes, of which 3 are voters`);
settle('3 voters start', 0);
const startedAt = world.now;
while (world.nodes.length < flags.nodes) {
  world.add('non-voter', { membersMax: flags.members });
  world.run(1_000 / flags['starts-per-second']);
}
settle('the others start', startedAt);
const works = measureWork(world, flags.seconds * 1_000);
const worksOf = (nodes: readonly LargeNode[]): Work[] => nodes.map((node) => works.get(node) as Work);
printWork('leader', worksOf([world.leader as LargeNode]));
printWork('voter', worksOf(world.nodes.slice(0, 3).filter((node) => node !== world.leader)));
printWork('non-voter', worksOf(world.nodes.slice(3)));
kill('a non-voter is killed', world.nodes.at(-1));
kill('the leader is killed', world.leader);
print(`${world.nodes.reduce((sum, node) => sum + node.work.leaseLosses, 0)} leases were lost in the whole run`);
