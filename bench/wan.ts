/**
 * Measures a cluster whose nodes are all connected by slow or long links, beside etcd. A voter and then a non-voter
 * (a learner in etcd) join three voters under light writes. After that, clients write values of 1 MB.
 * It exits with 1 if funknode fails to join, receives too much, fails a put or holds an election.
 *
 * Usage, as root: `node dist/bench/wan.js --mbit 10` or `--rtt 150 --security tls`. Set `BESIDE` to repeat the run
 * with another build.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBuild } from './lib/builds.ts';
import { printLogs } from './lib/cluster.ts';
import { useDebianEtcd } from './lib/debian-etcd.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { computeSpread, print, printHead, record } from './lib/report.ts';
import { type Host, ShapedNetwork } from './lib/shaped-network.ts';
import { EtcdCluster, FunknodeCluster, put, raftTerm, type Role, type WanCluster, when } from './lib/wan-clusters.ts';

const VALUE_BYTES = 10_000;
const WRITERS = 100;
const LIGHT_WRITE_INTERVAL_MS = 100;
const RECEIVED_RATIO_MAX = 1.3;
/** Traffic is counted for this long after a join, to include a transfer that is needlessly repeated. */
const WATCH_MS = 2_000;
const PUT_PAUSE_MS = 1_000;

const flags = parseOptions({
  mbit: { fallback: 0, least: 0, most: 10_000 },
  rtt: { fallback: 0, least: 0, most: 1_000 },
  megabytes: { fallback: 50, least: 1, most: 1_000 },
  /** The number of concurrent puts of 1 MB. */
  puts: { fallback: 1, least: 1, most: 20 },
  /** The number of times that each voter receives such puts. A pause precedes every one. */
  rounds: { fallback: 3, least: 1, most: 20 },
  joins: { choices: ['yes', 'no'] },
  security: { choices: ['plain', 'tls'] },
  systems: { choices: ['both', 'funknode', 'etcd'] },
  congestion: { text: 'TCP congestion control algorithm' },
  logs: { choices: ['no', 'yes'] },
});
const storeBytes: number = flags.megabytes * 1e6;
const keys: number = storeBytes / VALUE_BYTES;
const joinTimeoutMs: number = 40_000 + (2 * storeBytes) / ((flags.mbit || 100) * 125);

function systemOf(cluster: WanCluster): string {
  return cluster instanceof FunknodeCluster ? 'funknode' : 'etcd';
}

async function fill(cluster: WanCluster, host: Host): Promise<void> {
  const client = cluster.connect(host);
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const key = `key/${++next}`;
      const doneAt = await when(() => put(client, key, randomBytes(VALUE_BYTES)).then(() => true), 30_000);
      if (Number.isNaN(doneAt)) throw new Error('failed to fill the store');
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
  client.close();
}

/** Returns true if the node joined without receiving too much. */
async function measureJoin(cluster: WanCluster, host: Host, role: Role): Promise<boolean> {
  const joiner = await cluster.join(host, role, `key/${keys}`);
  const seconds = (at: number): string => `${((at - joiner.program.startedAt) / 1_000).toFixed(1)} s`;
  const dataAt = await when(joiner.hasData, joinTimeoutMs);
  const readyAt = Number.isNaN(dataAt) ? dataAt : await when(async () => joiner.isReady(), 30_000);
  await sleep(WATCH_MS);
  const ratio = host.receivedBytes() / storeBytes;
  const outcome = Number.isNaN(readyAt)
    ? 'did not join'
    : `has the data after ${seconds(dataAt)}, ready after ${seconds(readyAt)}`;
  record(`join, ${systemOf(cluster)}`, dataAt - joiner.program.startedAt);
  print(`${role}: ${outcome}, received ${ratio.toFixed(2)} times the store`);
  return !Number.isNaN(readyAt) && ratio <= RECEIVED_RATIO_MAX;
}

/** Writes large values through each of the hosts in turn. Returns true if all puts succeed. */
async function measurePuts(cluster: WanCluster, hosts: readonly Host[]): Promise<boolean> {
  const times: number[] = [];
  for (const host of Array.from({ length: flags.rounds }, () => hosts).flat()) {
    await sleep(PUT_PAUSE_MS);
    const client = cluster.connect(host);
    const startedAt = performance.now();
    const write = (): Promise<number> =>
      put(client, 'large', randomBytes(1e6)).then(() => times.push(performance.now() - startedAt));
    await Promise.allSettled(Array.from({ length: flags.puts }, write));
    client.close();
  }
  const count = hosts.length * flags.rounds * flags.puts;
  const seconds = (ms: number): string => (ms / 1_000).toFixed(2);
  const median = seconds(computeSpread(times).median);
  if (times.length === count) record(`put, ${systemOf(cluster)}`, ...times);
  print(`puts of 1 MB: ${times.length} of ${count} succeeded, median ${median} s of ${times.map(seconds).join(' ')}`);
  return times.length === count;
}

async function measure(network: ShapedNetwork, cluster: WanCluster): Promise<boolean> {
  // The cluster forms across the distance, but is filled without the bandwidth limit to save time.
  network.shape({ rttMs: flags.rtt });
  const voters = [await network.addHost(), await network.addHost(), await network.addHost()] as const;
  await cluster.start(voters);
  await fill(cluster, voters[0]);
  await sleep(WATCH_MS);
  network.shape({ rttMs: flags.rtt, mbit: flags.mbit });
  const from = performance.now();
  const term = await raftTerm(cluster, voters[0]);
  const client = cluster.connect(voters[0]);
  let failures = 0;
  const writer = setInterval(
    () => void put(client, 'light', randomBytes(256)).catch(() => failures++),
    LIGHT_WRITE_INTERVAL_MS,
  );
  const results: boolean[] = [];
  for (const role of flags.joins === 'yes' ? (['voter', 'non-voter'] as const) : [])
    results.push(await measureJoin(cluster, await network.addHost(), role));
  results.push(await measurePuts(cluster, voters));
  clearInterval(writer);
  const elections = (await raftTerm(cluster, voters[0])) - term;
  print(`elections: ${elections}; failed light writes: ${failures}`);
  if (cluster instanceof FunknodeCluster)
    print(`leases lost: ${cluster.nodes.reduce((sum, node) => sum + node.count('leaseLost', from), 0)}`);
  client.close();
  return results.every(Boolean) && elections === 0;
}

if (flags.systems !== 'funknode') useDebianEtcd();
await inOwnNetwork(async () => {
  const bandwidth = flags.mbit === 0 ? 'unlimited bandwidth' : `${flags.mbit} Mbit/s`;
  printHead(`${flags.megabytes} MB, ${bandwidth}, ${flags.rtt} ms round trip, ${flags.security}`);
  using network = new ShapedNetwork(flags.congestion);
  const isSecured = flags.security === 'tls';
  if (flags.systems !== 'etcd')
    await forEachBuild(async (main) => {
      const cluster = new FunknodeCluster(isSecured, main);
      try {
        if (!(await measure(network, cluster))) process.exitCode = 1;
      } finally {
        if (flags.logs === 'yes') printLogs(cluster.nodes);
      }
    });
  if (flags.systems === 'funknode') return;
  print('## etcd');
  await measure(network, new EtcdCluster(isSecured));
  await killAll();
});
