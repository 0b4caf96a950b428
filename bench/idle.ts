/**
 * Measures the CPU time, memory and network traffic of each node in an idle, stable cluster, grouped by role.
 * `--nodes 10` starts 5 voters and 5 non-voters. With `--peers yes`, idle clusters of other programs are measured at
 * the same time. So is another build, if `BESIDE=/path/to/cmd/funknode/main.js` is set.
 *
 * Usage: `node dist/bench/idle.js --nodes 3 --after 180 --seconds 60`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatLastStates, startCluster, whenSettled } from './lib/cluster.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { Funknode } from './lib/funknode.ts';
import { startIdlePeers } from './lib/idle-peers.ts';
import { inOwnNetwork, isOwnNetwork, loopbackTraffic } from './lib/own-network.ts';
import { killAll, type Program, type ResourceUsage } from './lib/program.ts';
import { load, medianOf, print, printHead, record } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const MAX_VOTERS = 5;
const FORM_MS = 30_000;

/** The first scrape loads code, so the measurement starts once the nodes are idle again. */
const AFTER_FIRST_SCRAPE_MS = 15_000;

const flags = parseOptions({
  nodes: { fallback: 3, least: 1, most: 25 },
  seconds: { fallback: 30, least: 5, most: 3_600 },
  // The time allowed for collecting startup garbage and completing the initial exchanges. V8 keeps compiling for
  // several minutes.
  after: { fallback: 10, least: 1, most: 3_600 },
  'gossip-only': { fallback: 0, least: 0, most: 25 },
  peers: { choices: ['no', 'yes'] },
});

/** Monotonic counters, which are reported as rates per second. */
const RATES = [
  ['turns', 'funknode_loop_turns_total'],
  ['inputs', 'funknode_loop_inputs_total'],
  ['gossip packets', 'funknode_swim_packets_sent_total'],
  ['gossip bytes', 'funknode_swim_sent_bytes_total'],
  ['peer messages', 'funknode_peers_messages_sent_total'],
  ['peer bytes', 'funknode_peers_sent_bytes_total'],
  ['echo checks', 'funknode_liveness_checks_sent_total'],
  ['disk writes', 'funknode_storage_batches_total'],
] as const;

interface Sample {
  readonly at: number;
  readonly use: ResourceUsage;
  readonly metrics: ReadonlyMap<string, number>;
}

async function main(): Promise<void> {
  const voters = Math.min(flags.nodes, MAX_VOTERS);
  const kinds = { voters, nonVoters: flags.nodes - voters, nonMembers: flags['gossip-only'] };
  const told = `${voters} voters, ${kinds.nonVoters} non-voters, ${kinds.nonMembers} gossip only`;
  printHead(`idle: ${told}, ${flags.seconds} s, ${flags.after} s after the cluster has formed`);
  const peers = [...(flags.peers === 'yes' ? await startIdlePeers() : []), ...(await startOtherBuild(voters))];
  const nodes = startCluster(`idle-${process.pid}`, kinds);
  const owners = nodes.slice(0, flags.nodes);
  const leader = await whenSettled(owners, { owners, voters, ms: FORM_MS });
  if (leader === undefined) throw new Error(`did not settle\n${formatLastStates(nodes)}`);
  await sleep(flags.after * 1_000);
  const roleOf = (index: number): string => {
    if (index >= flags.nodes) return 'gossip only';
    if (index >= voters) return 'non-voter';
    return nodes[index]?.id === leader ? 'leader' : 'voter';
  };
  print(
    `RSS before anybody has asked for metrics: ${nodes.map((node, index) => `${roleOf(index)} ${node.use().rssMiB.toFixed(1)}`).join(', ')} MiB`,
  );
  for (const program of [...nodes, ...peers.flatMap(([, programs]) => programs)])
    if (program instanceof Funknode) await program.metrics();
  await sleep(AFTER_FIRST_SCRAPE_MS);
  const before = await Promise.all(nodes.map(sampleAfterMetrics));
  const trafficBefore = loopbackTraffic();
  const peerLines = await Promise.all([...peers].map(([name, programs]) => measurePeer(name, programs)));
  if (peerLines.length === 0) await sleep(flags.seconds * 1_000);
  const traffic = loopbackTraffic();
  // Read the CPU time first, so that it excludes the cost of scraping the metrics.
  const uses = nodes.map((node) => ({ at: performance.now(), use: node.use() }));
  const metrics = await Promise.all(nodes.map((node) => node.metrics()));
  const after = uses.map((use, index): Sample => ({ ...use, metrics: metrics[index] as Sample['metrics'] }));
  for (const role of ['leader', 'voter', 'non-voter', 'gossip only']) {
    const indexes = nodes.map((_, index) => index).filter((index) => roleOf(index) === role);
    if (indexes.length > 0) printRole(role, indexes, before, after);
  }
  for (const line of peerLines) print(line);
  if (isOwnNetwork && peerLines.length === 0) {
    const bytes = (traffic.bytes - trafficBefore.bytes) / flags.seconds / nodes.length;
    const packets = (traffic.packets - trafficBefore.packets) / flags.seconds / nodes.length;
    print(`on the wire, sent per node: ${bytes.toFixed(0)} bytes/s, ${packets.toFixed(1)} packets/s (all protocols)`);
  }
  print(`# load average at the end ${load()}`);
  await killAll();
}

/** Its nodes get the same requests as those of this build, because requests make a node load more code. */
async function startOtherBuild(voters: number): Promise<[string, Program[]][]> {
  const main = process.env['BESIDE'];
  if (main === undefined) return [];
  const nodes = startCluster(`beside-${process.pid}`, { voters }, main);
  await whenSettled(nodes, { owners: nodes, voters, ms: FORM_MS });
  return [[main, nodes]];
}

/** Lists the busiest process first, which is the leader if the program has one. */
async function measurePeer(name: string, programs: readonly Program[]): Promise<string> {
  for (const program of programs) if (program instanceof Funknode) await program.metrics();
  const before = programs.map((program) => program.use().cpuMs);
  await sleep(flags.seconds * 1_000);
  const uses = programs.map((program, index) => {
    const { cpuMs, rssMiB } = program.use();
    return { percent: (cpuMs - (before[index] as number)) / flags.seconds / 10, rssMiB };
  });
  uses.sort((a, b) => b.percent - a.percent);
  for (const { percent, rssMiB } of uses) {
    record(`${name}, CPU`, percent);
    record(`${name}, RSS`, rssMiB);
  }
  return `${name}: ${uses.map(({ percent, rssMiB }) => `${percent.toFixed(2)} %, ${rssMiB.toFixed(0)} MiB`).join('; ')}`;
}

async function sampleAfterMetrics(node: Funknode): Promise<Sample> {
  const metrics = await node.metrics();
  return { metrics, use: node.use(), at: performance.now() };
}

function printRole(
  role: string,
  indexes: readonly number[],
  before: readonly Sample[],
  after: readonly Sample[],
): void {
  const each = (name: string, value: (from: Sample, to: Sample) => number): string => {
    const values = indexes.map((index) => value(before[index] as Sample, after[index] as Sample)).sort((a, b) => a - b);
    record(`${role}, ${name}`, ...values);
    const spread = values.length > 1 ? ` (${values[0]?.toFixed(2)}..${values.at(-1)?.toFixed(2)})` : '';
    return `${medianOf(values).toFixed(2)}${spread}`;
  };
  const cpu = each('CPU', (from, to) => ((to.use.cpuMs - from.use.cpuMs) / (to.at - from.at)) * 100);
  const rss = each('RSS', (_, to) => to.use.rssMiB);
  const pss = each('PSS', (_, to) => to.use.pssMiB);
  print(`${role} x ${indexes.length}: CPU ${cpu} % of one core, RSS ${rss} MiB, PSS ${pss} MiB`);
  const rates = RATES.map(([name, series]) => {
    const perSecond = each(
      name,
      (from, to) => (valueOf(to, series) - valueOf(from, series)) / ((to.at - from.at) / 1_000),
    );
    return `${name} ${perSecond}`;
  });
  print(`  per second: ${rates.join(', ')}`);
}

function valueOf(sample: Sample, series: string): number {
  return sample.metrics.get(series) ?? 0;
}

if (flags.peers === 'yes') useDebianEtcd();
await inOwnNetwork(main);
