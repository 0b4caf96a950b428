/** Compares the leader's CPU time for a query with that of an empty grpc-js handler, in alternating pairs. */
import { fileURLToPath } from 'node:url';
import { UnaryClient } from '../lib/grpc-client.ts';
import type { LeanClient } from '../lib/lean-client.ts';
import { Program, readCpuMs } from '../lib/program.ts';
import { print, printSpread } from '../lib/report.ts';
import { type Cluster, PORTS, PRIORITY } from './cluster.ts';
import { type Call, closeAll, connect, READ_CALLS, repeat, type Target } from './read-calls.ts';

const EMPTY_SERVER = fileURLToPath(new URL('./empty-server.js', import.meta.url));
const EMPTY_PATH = '/bench.Empty/Respond';
const EMPTY_PORT = 7960;
const QUERIES = /^funk\.v1\.Node\/(?:LocateKey|GetStatus)$/;
/** The lengths are numbers of calls, because V8 optimizes code after a number of runs, however busy the machine is. */
const WARM_UP_CALLS = 30_000;
/** A trial is long enough to include a full garbage collection. */
const TRIAL_CALLS = 15_000;
const TURN_MS = 100;

interface Side {
  readonly pid: number;
  readonly call: Call;
  readonly client: LeanClient;
}

export interface CostOptions {
  readonly pairs: number;
  /** The number of calls in flight. */
  readonly depth: number;
}

export async function measureCallCost(cluster: Cluster, { pairs, depth }: CostOptions): Promise<void> {
  const node: Target = { host: cluster.leaderHost, port: PORTS.management, tls: cluster.tls };
  const material = cluster.authority?.node('empty').material;
  const words = [...PRIORITY, process.execPath, EMPTY_SERVER, `${node.host}:${EMPTY_PORT}`, EMPTY_PATH];
  const listening = Promise.withResolvers<void>();
  const empty = new Program(material ? [...words, JSON.stringify(material)] : words, (line) => {
    if (line === 'listening') listening.resolve();
  });
  void empty.ended.then(() => listening.reject(new Error('the empty server has ended')));
  await listening.promise;

  for (const query of READ_CALLS.filter(({ name }) => QUERIES.test(name))) {
    const size = Buffer.alloc(2);
    size.writeUInt16BE(await responseSize(node, query));
    const nothing: Call = { name: 'the empty handler', path: EMPTY_PATH, request: size };
    const sides: Side[] = [
      { pid: cluster.node(cluster.leader).pid, call: query, client: connect(node, query) },
      { pid: empty.pid, call: nothing, client: connect({ ...node, port: EMPTY_PORT }, nothing) },
    ];
    await measurePair(sides, WARM_UP_CALLS, depth);
    const results: number[][] = [];
    for (let pair = 0; pair < pairs; pair++) results.push(await measurePair(sides, TRIAL_CALLS, depth));
    closeAll(sides.map(({ client }) => client));
    const [own = [], bare = []] = sides.map((_, at) => results.map((costs) => costs[at] ?? Number.NaN));
    const ratios = own.map((cost, at) => cost / (bare[at] ?? Number.NaN));
    print(`${query.name}, ${depth} in flight`);
    printSpread('  CPU time for each call', own, 'µs', 1);
    printSpread('  an empty handler with a response of the same size', bare, 'µs', 1);
    printSpread('  ratio', ratios, '', 2);
  }
  await empty.kill();
}

/**
 * Returns each server's CPU time for one call, in microseconds and across all threads. The servers take short turns,
 * so that a change in the machine's speed affects both.
 */
async function measurePair(sides: readonly Side[], callsMin: number, depth: number): Promise<number[]> {
  const totals = sides.map((side) => ({ ...side, calls: 0, cpuMs: 0 }));
  while (totals.some(({ calls }) => calls < callsMin))
    for (const total of totals) {
      const beforeMs = readCpuMs(`/proc/${total.pid}`);
      const { calls, errors } = await repeat([total.client], total.call, TURN_MS, depth);
      if (errors > 0) throw new Error(`${errors} calls of ${total.call.name} have failed`);
      total.calls += calls;
      total.cpuMs += readCpuMs(`/proc/${total.pid}`) - beforeMs;
    }
  return totals.map(({ calls, cpuMs }) => (1_000 * cpuMs) / calls);
}

async function responseSize({ host, port, tls }: Target, { path, request }: Call): Promise<number> {
  const client = new UnaryClient(`${host}:${port}`, tls);
  const { length } = await client.call(path, request);
  client.close();
  return length;
}
