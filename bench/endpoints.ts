/**
 * Measures the CPU time of ten embedded nodes while one of them publishes many endpoints, one call after another, and
 * until all nodes list them.
 *
 * Usage: `node dist/bench/endpoints.js --endpoints 800`. `--library /path/to/src/index.js` selects another build.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FunkNode } from '../src/index.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { scratch } from './lib/program.ts';
import { print, printHead } from './lib/report.ts';

const NODES = 10;
const SETTLE_MS = 5_000;
const POLL_MS = 100;

const flags = parseOptions({
  endpoints: { fallback: 200, least: 1, most: 2_000 },
  library: { text: 'the path of index.js' },
});

async function run(): Promise<void> {
  printHead(`${flags.endpoints} endpoints, ${NODES} nodes`);
  const library = (await import(flags.library || '../src/index.js')) as { readonly FunkNode: typeof FunkNode };
  const common = { zeroconf: true, interface: '127.0.0.1', clusterName: `endpoints-${process.pid}` };
  const nodes = Array.from(
    { length: NODES },
    (_, at) => new library.FunkNode({ ...common, dataDir: join(scratch, `n${at}`) }),
  );
  for (const node of nodes) await node.start();
  await Promise.all(nodes.map((node) => node.ready()));
  await sleep(SETTLE_MS);
  const publisher = nodes[0] as FunkNode;
  const before = process.cpuUsage();
  const startedAt = performance.now();
  for (let at = 1; at <= flags.endpoints; at++) await publisher.setEndpoint(`service-${at}`, { port: 10_000 + at });
  const calledAt = performance.now();
  while (!nodes.every((node) => node.endpoints(`service-${flags.endpoints}`).size === 1)) await sleep(POLL_MS);
  const { user, system } = process.cpuUsage(before);
  const took = `${(calledAt - startedAt).toFixed(0)} ms for the calls, ${(performance.now() - startedAt).toFixed(0)} ms in all`;
  print(`${((user + system) / 1e6).toFixed(2)} s of CPU time; ${took}`);
  process.exit(0);
}

await inOwnNetwork(run);
