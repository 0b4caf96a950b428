/**
 * Measures how much faster several nodes of a fixed capacity complete one call for each of the keys 1 to N than a
 * single node does, before and after a rolling restart. The time runs until the last response, so the busiest node
 * determines the result.
 *
 *   node dist/bench/scale-out.js [--nodes 4] [--keys 1000] [--capacity 50]
 */
import { Agent, get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connectManagement } from '../src/client.ts';
import { formatEndpoint, type NodeOptions } from '../src/index.ts';
import type { Addresses, Workload } from './lib/fixed-capacity-application.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll, Program, scratch } from './lib/program.ts';
import { print, printHead } from './lib/report.ts';

const flags = parseOptions({
  nodes: { fallback: 4, least: 2, most: 8 },
  keys: { fallback: 1_000, least: 100, most: 10_000 },
  capacity: { fallback: 50, least: 10, most: 500 },
});

const APPLICATION: string = fileURLToPath(new URL('lib/fixed-capacity-application.js', import.meta.url));
const WORKLOADS: ReadonlyMap<Workload, string> = new Map([
  ['integer', 'routed, integers'],
  ['string', 'routed, numeric strings'],
  ['entity', 'entities, numeric strings'],
]);
const TIMEOUT_MS = 60_000;
const SETTLED_MS = 2_000;
/** This is two seconds of work for one node, which keeps all nodes busy and stays within the default timeouts. */
const IN_FLIGHT: number = 2 * flags.capacity;

interface Application extends Addresses {
  readonly nodeId: string;
  readonly program: Program;
}

/** Calls per second. */
type Rates = ReadonlyMap<Workload, number>;

async function waitUntil(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadline = performance.now() + TIMEOUT_MS; !(await isDone()); await sleep(100))
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${what}`);
}

/** Starts an application, which joins `others`, or creates the cluster if there are none. */
async function start(nodeId: string, others: readonly Application[]): Promise<Application> {
  const options: NodeOptions = {
    nodeId,
    clusterName: `scale-out-${process.pid}`,
    dataDir: join(scratch, nodeId),
    interface: '127.0.0.1',
    ...(others.length === 0 ? { bootstrap: true } : { join: others.map(({ gossip }) => formatEndpoint(gossip)) }),
  };
  const lines: string[] = [];
  const command = [process.execPath, APPLICATION, JSON.stringify(options), String(flags.capacity)];
  const program = new Program(command, (line) =>
    line.startsWith('{') ? lines.push(line) : print(`  ${nodeId}: ${line}`),
  );
  await waitUntil(`${nodeId} is ready`, () => lines.length > 0 || program.hasEnded);
  if (lines[0] === undefined) throw new Error(`${nodeId} exited before it was ready`);
  const application = { ...(JSON.parse(lines[0]) as Addresses), nodeId, program };
  await waitUntilSettled(application);
  return application;
}

/** Waits for the map to stop changing. It does not wait for balance, because that is what the benchmark measures. */
async function waitUntilSettled({ management }: Application): Promise<void> {
  using client = await connectManagement(management, { timeoutMs: TIMEOUT_MS });
  let version: number | undefined;
  let changedAt = performance.now();
  await waitUntil('the shard map has settled', async () => {
    const { map } = await client.shardMap({ ownersOnly: true });
    if (map?.version !== version) [version, changedAt] = [map?.version, performance.now()];
    return performance.now() - changedAt >= SETTLED_MS;
  });
}

/** Calls the keys from 1 to `keys` in order, each through a random node, and returns the nodes that did the work. */
async function callKeys(
  cluster: readonly Application[],
  agent: Agent,
  workload: Workload,
  keys: number,
): Promise<string[]> {
  const servedBy: string[] = [];
  let next = 1;
  const caller = async (): Promise<void> => {
    while (next <= keys) {
      const { port } = cluster[Math.floor(Math.random() * cluster.length)] as Application;
      const path = `/${workload}/${next++}`;
      const options = { host: '127.0.0.1', port, path, agent, signal: AbortSignal.timeout(TIMEOUT_MS) };
      const response = await new Promise<IncomingMessage>((resolve, reject) =>
        get(options, resolve).on('error', reject),
      );
      const body = await text(response);
      if (response.statusCode !== 200) throw new Error(`${path} failed with ${response.statusCode}: ${body}`);
      servedBy.push(body);
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller));
  return servedBy;
}

async function measure(title: string, cluster: readonly Application[], single?: Rates): Promise<Rates> {
  print(title);
  const agent = new Agent({ keepAlive: true });
  const cpuMs = (): number => cluster.reduce((sum, { program }) => sum + program.use().cpuMs, 0);
  const rates = new Map<Workload, number>();
  for (const [workload, name] of WORKLOADS) {
    // The warm-up opens the connections.
    await callKeys(cluster, agent, workload, IN_FLIGHT);
    const cpuBefore = cpuMs();
    const startedAt = performance.now();
    const servedBy = await callKeys(cluster, agent, workload, flags.keys);
    const elapsedMs = performance.now() - startedAt;
    const rate = (1_000 * flags.keys) / elapsedMs;
    const counts = cluster.map(({ nodeId }) => servedBy.filter((node) => node === nodeId).length);
    const columns = [
      `${rate.toFixed(1).padStart(6)} calls/s`,
      `${(rate / (single?.get(workload) ?? rate)).toFixed(2)} times one node`,
      `the split ${counts.join('/')} allows ${(flags.keys / Math.max(...counts)).toFixed(2)}`,
      `${((cpuMs() - cpuBefore) / elapsedMs).toFixed(2)} cores`,
    ];
    print(`  ${name.padEnd(26)}${columns.join(', ')}`);
    rates.set(workload, rate);
  }
  agent.destroy();
  return rates;
}

async function main(): Promise<void> {
  printHead(`scale-out: the keys 1 to ${flags.keys}, ${flags.capacity} calls per second and node`);
  try {
    const cluster = [await start('n1', [])];
    const single = await measure('1 node', cluster);
    while (cluster.length < flags.nodes) cluster.push(await start(`n${cluster.length + 1}`, cluster));
    await measure(`${flags.nodes} nodes`, cluster, single);
    for (const [at, { nodeId, program }] of cluster.entries()) {
      program.signal('SIGTERM');
      await waitUntil(`${nodeId} has stopped`, () => program.hasEnded);
      cluster[at] = await start(nodeId, cluster.toSpliced(at, 1));
    }
    await measure(`${flags.nodes} nodes, after a rolling restart`, cluster, single);
  } finally {
    await killAll();
  }
}

await inOwnNetwork(main);
