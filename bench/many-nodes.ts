/**
 * Starts three voters and many non-voters as real processes, and measures the idle cluster: the nodes that own shards,
 * lost leases, CPU usage, and packets sent plus received, including TCP acknowledgements. The nodes use default options
 * unless `--lease` sets a fixed lease in milliseconds. With `--old N`, every Nth node runs the other build instead.
 *
 * Usage: `node dist/bench/many-nodes.js --nodes 100 --seconds 300`. Set `BESIDE=/path/to/cmd/funknode/main.js` to
 * repeat the run with another build.
 */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBuild } from './lib/builds.ts';
import { formatLastStates, whenOperational, whenSettled } from './lib/cluster.ts';
import { Funknode, whenAll } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork, loopbackTraffic } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { load, print, printHead, printSpread, record } from './lib/report.ts';

const VOTERS = 3;
/** The time allowed for each step. While processes start, they share the cores with all those that are running. */
const FORM_MS = 120_000;
const UDP_COUNTERS = [
  'funknode_swim_packets_sent_total',
  'funknode_swim_packets_received_total',
  'funknode_liveness_checks_sent_total',
  'funknode_liveness_echoes_received_total',
];

const flags = parseOptions({
  nodes: { fallback: 50, least: 4, most: 200 },
  seconds: { fallback: 30, least: 2, most: 3_600 },
  after: { fallback: 15, least: 0, most: 3_600 },
  // The number of processes that load at the same time.
  parallel: { fallback: 4, least: 1, most: 200 },
  lease: { fallback: 0, least: 0, most: 60_000 },
  old: { fallback: 0, least: 0, most: 200 },
});

async function run(main: string | undefined): Promise<void> {
  const cluster = `many-${process.pid}-${main === undefined ? 'own' : 'beside'}`;
  const nodes: Funknode[] = [];
  const start = (...args: string[]): Funknode => {
    const isOld = flags.old > 0 && nodes.length % flags.old === 0;
    const lease = flags.lease === 0 ? [] : ['--lease', `${flags.lease}ms`];
    const options = { cluster, args: [...args, ...lease], main: isOld ? process.env['BESIDE'] : main };
    const node = new Funknode({ id: `n${nodes.length + 1}`, ...options });
    nodes.push(node);
    return node;
  };
  const voters = Array.from({ length: VOTERS }, () => start('--zeroconf'));
  if ((await whenSettled(voters, { owners: voters, voters: VOTERS, ms: FORM_MS })) === undefined)
    throw new Error(`the voters did not settle\n${formatLastStates(voters)}`);
  const startedAt = performance.now();
  const join = voters.flatMap((voter) => ['--join', voter.endpoint('ep.serf')]);
  const startRemaining = async (): Promise<void> => {
    while (nodes.length < flags.nodes)
      await whenAll([start('--role', 'non-voter', ...join)], (node) => node.endpoint('ep.serf') !== '', FORM_MS);
  };
  await Promise.all(Array.from({ length: flags.parallel }, startRemaining));
  const formedAt = await whenOperational(nodes, nodes.length, FORM_MS);
  const formed = formedAt === undefined ? 'did not form' : `formed in ${((formedAt - startedAt) / 1_000).toFixed(1)} s`;
  print(`${formed}; ${countEvents(nodes, 'leaseLost', 0)} leases lost until then`);
  if (formedAt === undefined) return;
  record('start', formedAt - startedAt);
  await sleep(flags.after * 1_000);
  await measure(nodes, voters);
}

async function measure(nodes: readonly Funknode[], voters: readonly Funknode[]): Promise<void> {
  const sample = async () => ({
    udp: await Promise.all(voters.map(udpPackets)),
    tcp: voters.map(tcpSegments),
    packets: loopbackTraffic().packets,
    at: performance.now(),
    cpuMs: nodes.map((node) => node.use().cpuMs),
  });
  const before = await sample();
  await sleep(flags.seconds * 1_000);
  const after = await sample();
  const seconds = (after.at - before.at) / 1_000;
  const { mapOwners, leader } = (voters[0] as Funknode).standing;
  const operational = nodes.filter((node) => node.standing.state === 'Operational').length;
  print(`${mapOwners} of ${nodes.length} nodes own shards, and ${operational} are Operational`);
  for (const { at, event, fields } of (voters[0] as Funknode).lines)
    if (event === 'timingChanged') print(`at ${((at - before.at) / 1_000).toFixed(0)} s: ${String(fields['msg'])}`);
  const losses = countEvents(nodes, 'leaseLost', before.at);
  const elections = countEvents(voters, 'leaderChanged', before.at);
  record('lost leases', losses);
  print(`in ${flags.seconds} s: ${losses} leases lost, ${elections} leader changes seen by the voters`);
  const cpu = after.cpuMs.map((cpuMs, index) => (cpuMs - (before.cpuMs[index] as number)) / seconds / 10);
  let voterPackets = 0;
  for (const [index, voter] of voters.entries()) {
    let packets = (after.udp[index] as number) - (before.udp[index] as number);
    for (const [socket, count] of after.tcp[index] ?? []) packets += count - (before.tcp[index]?.get(socket) ?? 0);
    voterPackets += packets;
    const role = voter.id === leader ? 'leader' : 'voter';
    record(`${role}, CPU`, cpu[index] as number);
    record('RSS', voter.use().rssMiB);
    print(`${role}: CPU ${cpu[index]?.toFixed(1)} % of one core, ${(packets / seconds).toFixed(0)} packets/s`);
  }
  printSpread('non-voters: CPU', cpu.slice(VOTERS), '% of one core', 2);
  // Each packet has a sender and a receiver. The voters' short connections are missed above, so this is an upper bound.
  const total = after.packets - before.packets;
  const each = (2 * total - voterPackets) / (nodes.length - VOTERS) / seconds;
  print(`non-voters: ${each.toFixed(1)} packets/s each, sent plus received`);
  print(
    `all nodes: ${(total / seconds).toFixed(0)} packets/s, CPU ${cpu.reduce((a, b) => a + b).toFixed(0)} % of one core`,
  );
  print(`# load average at the end ${load()}`);
}

function countEvents(nodes: readonly Funknode[], event: string, from: number): number {
  return nodes.reduce((sum, node) => sum + node.count(event, from), 0);
}

/** Returns 0 if the node is too busy to respond. */
async function udpPackets(node: Funknode): Promise<number> {
  const metrics = await node.metrics().catch(() => undefined);
  return UDP_COUNTERS.reduce((sum, name) => sum + (metrics?.get(name) ?? 0), 0);
}

/** Returns the number of segments that each of the node's open connections has sent and received. */
function tcpSegments({ pid }: Funknode): Map<string, number> {
  const lines = execFileSync('ss', ['-tinpHO'], { encoding: 'latin1', maxBuffer: 2 ** 26 }).split('\n');
  const count = (line: string, name: string): number => Number(new RegExp(` ${name}:(\\d+)`).exec(line)?.[1] ?? 0);
  return new Map(
    lines
      .filter((line) => line.includes(`pid=${pid},`))
      .map((line) => [line.split(/\s+/).slice(3, 5).join(' '), count(line, 'segs_out') + count(line, 'segs_in')]),
  );
}

await inOwnNetwork(async () => {
  printHead(`${VOTERS} voters and ${flags.nodes - VOTERS} non-voters, idle for ${flags.seconds} s`);
  await (flags.old > 0 ? run(undefined).finally(killAll) : forEachBuild(run));
});
