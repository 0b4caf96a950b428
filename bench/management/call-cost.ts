/** Compares the leader's CPU time for a query with that of an empty grpc-js handler, in alternating pairs. */
import { fileURLToPath } from 'node:url';
import { UnaryClient } from '../lib/grpc-client.ts';
import { Program, readCpuMs } from '../lib/program.ts';
import { print, printSpread } from '../lib/report.ts';
import { type Cluster, PORTS } from './cluster.ts';
import { type Call, closeAll, connect, READ_CALLS, repeat, type Target } from './read-calls.ts';

const EMPTY_SERVER = fileURLToPath(new URL('./empty-server.js', import.meta.url));
const EMPTY_PATH = '/bench.Empty/Respond';
const EMPTY_PORT = 7960;
const QUERIES = /^funk\.v1\.Node\/(?:LocateKey|GetStatus)$/;
/** The lengths are numbers of calls, because V8 optimizes code after a number of runs, however busy the machine is. */
const WARM_UP_CALLS = 40_000;
const TRIAL_CALLS = 4_000;
const STEP_MS = 100;

export interface CostOptions {
  readonly pairs: number;
  /** The number of calls in flight. */
  readonly depth: number;
}

export async function measureCallCost(cluster: Cluster, { pairs, depth }: CostOptions): Promise<void> {
  const node: Target = { host: cluster.leaderHost, port: PORTS.management, tls: cluster.tls };
  const material = cluster.authority?.node('empty').material;
  const words = [process.execPath, EMPTY_SERVER, `${node.host}:${EMPTY_PORT}`, EMPTY_PATH];
  const listening = Promise.withResolvers<string>();
  const empty = new Program(material ? [...words, JSON.stringify(material)] : words, listening.resolve);
  const said = await listening.promise;
  if (said !== 'listening') throw new Error(`the empty server has failed: ${said}`);

  /** Returns the CPU time of the whole process for each call, in microseconds. */
  const costOf = async ({ pid }: Program, target: Target, call: Call, callsMin: number): Promise<number> => {
    const clients = [connect(target, call)];
    await repeat(clients, call, 0);
    const beforeMs = readCpuMs(`/proc/${pid}`);
    let calls = 0;
    while (calls < callsMin) {
      const outcome = await repeat(clients, call, STEP_MS, depth);
      if (outcome.errors > 0) throw new Error(`${outcome.errors} calls of ${call.name} have failed`);
      calls += outcome.calls;
    }
    const usedMs = readCpuMs(`/proc/${pid}`) - beforeMs;
    closeAll(clients);
    return (1_000 * usedMs) / calls;
  };
  for (const query of READ_CALLS.filter(({ name }) => QUERIES.test(name))) {
    const size = Buffer.alloc(2);
    size.writeUInt16BE(await responseSize(node, query));
    const nothing: Call = { name: 'the empty handler', path: EMPTY_PATH, request: size };
    const measurePair = async (calls: number): Promise<{ readonly own: number; readonly bare: number }> => ({
      own: await costOf(cluster.node(cluster.leader), node, query, calls),
      bare: await costOf(empty, { ...node, port: EMPTY_PORT }, nothing, calls),
    });
    await measurePair(WARM_UP_CALLS);
    const results = { own: [] as number[], bare: [] as number[], ratio: [] as number[] };
    for (let pair = 0; pair < pairs; pair++) {
      const { own, bare } = await measurePair(TRIAL_CALLS);
      results.own.push(own);
      results.bare.push(bare);
      results.ratio.push(own / bare);
    }
    print(`${query.name}, ${depth} in flight`);
    printSpread('  CPU time for each call', results.own, 'µs', 1);
    printSpread('  an empty handler with a response of the same size', results.bare, 'µs', 1);
    printSpread('  ratio', results.ratio, '', 2);
  }
  await empty.kill();
}

async function responseSize({ host, port, tls }: Target, { path, request }: Call): Promise<number> {
  const client = new UnaryClient(`${host}:${port}`, tls);
  const { length } = await client.call(path, request);
  client.close();
  return length;
}
