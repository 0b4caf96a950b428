/**
 * Measures how long gossip takes to detect a killed node when each node has its own network namespace with the kernel's
 * defaults. Unlike loopback, such a link limits the rate of ICMP messages. It needs root.
 *
 * Usage: `node dist/bench/lan-detection.js --nodes 3 --kills 15`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Lan, logs } from '../test/e2e/support/lan.ts';
import type { SpawnedProcess } from '../test/support/spawned-process.ts';
import { parseOptions } from './lib/options.ts';
import { print, printHead, printSpread } from './lib/report.ts';

/** Linux allows a burst of ICMP messages again after six seconds. */
const BETWEEN_KILLS_MS = 7_000;

const flags = parseOptions({
  nodes: { fallback: 3, least: 3, most: 20 },
  kills: { fallback: 15, least: 1, most: 100 },
});
printHead(`failure detection between ${flags.nodes} hosts`);
await using lan = new Lan(flags.nodes);
const nodes: SpawnedProcess[] = [];
for (let at = 1; at <= flags.nodes; at++) nodes.push(await lan.serve(at));
const times: number[] = [];
for (let kill = 0; kill < flags.kills; kill++) {
  await sleep(BETWEEN_KILLS_MS);
  const victim = kill % flags.nodes;
  const killedAt = performance.now();
  nodes[victim]?.kill();
  await Promise.all(nodes.toSpliced(victim, 1).map((node) => logs(node, /member \w+ has failed/, node.output.length)));
  times.push(Math.round(performance.now() - killedAt));
  nodes[victim] = await lan.serve(victim + 1);
}
printSpread('SIGKILL -> all others notice', times, 'ms');
print(times.join(' '));
