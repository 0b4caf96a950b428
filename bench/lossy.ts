/**
 * Counts the shard moves of three voters and two non-voters under light writes, on a network with packet loss and
 * jitter, after the cluster has had time to adapt its timing. It exits with 1 if a shard moves.
 *
 * Usage, as root: `node dist/bench/lossy.js --loss 5`. Set `BESIDE` to repeat the run with another build.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBuild } from './lib/builds.ts';
import { printLogs } from './lib/cluster.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { print, printHead } from './lib/report.ts';
import { ShapedNetwork } from './lib/shaped-network.ts';
import { FunknodeCluster, put } from './lib/wan-clusters.ts';

const WRITE_INTERVAL_MS = 500;

const flags = parseOptions({
  loss: { fallback: 5, least: 0, most: 50 },
  rtt: { fallback: 40, least: 0, most: 1_000 },
  jitter: { fallback: 10, least: 0, most: 500 },
  adapt: { fallback: 60, least: 0, most: 600 },
  seconds: { fallback: 300, least: 1, most: 3_600 },
  security: { choices: ['plain', 'tls'] },
  congestion: { text: 'TCP congestion control algorithm' },
  logs: { choices: ['no', 'yes'] },
});

async function measure(network: ShapedNetwork, main: string | undefined): Promise<void> {
  network.shape({});
  const cluster = new FunknodeCluster(flags.security === 'tls', main);
  const { nodes } = cluster;
  const voters = [await network.addHost(), await network.addHost(), await network.addHost()] as const;
  await cluster.start(voters);
  for (let i = 0; i < 2; i++) cluster.add(await network.addHost(), 'non-voter');
  await cluster.settle(voters.length);
  network.shape({ rttMs: flags.rtt, jitterMs: flags.jitter, lossPercent: flags.loss });
  const client = cluster.connect(voters[0]);
  let failures = 0;
  const writer = setInterval(
    () => void put(client, 'light', randomBytes(256)).catch(() => failures++),
    WRITE_INTERVAL_MS,
  );
  for (const [phase, seconds] of [
    ['adapting', flags.adapt],
    ['adapted', flags.seconds],
  ] as const) {
    const from = performance.now();
    failures = 0;
    await sleep(seconds * 1_000);
    const most = (event: string): number => Math.max(...nodes.map((node) => node.count(event, from)));
    const leasesLost = nodes.reduce((sum, node) => sum + node.count('leaseLost', from), 0);
    const leaseMs = (await nodes[0]?.status())?.timing?.leaseMs;
    print(
      `${phase}, ${seconds} s: ${most('shardMapChanged')} new shard maps, ${leasesLost} leases lost, ` +
        `${failures} failed writes, ${most('timingChanged')} timing changes, final lease ${leaseMs} ms`,
    );
    if (phase === 'adapted' && (most('shardMapChanged') > 0 || nodes.some((node) => node.hasEnded)))
      process.exitCode = 1;
  }
  clearInterval(writer);
  client.close();
  if (flags.logs === 'yes') printLogs(nodes);
}

await inOwnNetwork(async () => {
  printHead(`${flags.loss} % loss each way, ${flags.rtt} ms round trip, ${flags.jitter} ms jitter, ${flags.security}`);
  using network = new ShapedNetwork(flags.congestion);
  await forEachBuild((main) => measure(network, main));
});
