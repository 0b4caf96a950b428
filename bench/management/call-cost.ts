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
const WARM_UP_MS = 3_000;
const TRIAL_MS = 400;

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
  const costOf = async ({ pid }: Program, target: Target, call: Call, ms: number): Promise<number> => {
    const clients = [connect(target, call)];
    await repeat(clients, call, 0);
    const beforeMs = readCpuMs(`/proc/${pid}`);
    const { calls, errors } = await repeat(clients, call, ms, depth);
    const usedMs = readCpuMs(`/proc/${pid}`) - beforeMs;
    closeAll(clients);
    if (errors > 0) throw new Error(`${errors} calls of ${call.name} have failed`);
    return (1_000 * usedMs) / calls;
  };
  for (const query of READ_CALLS.filter(({ name }) => QUERIES.test(name))) {
    const size = Buffer.alloc(2);
    size.writeUInt16BE(await responseSize(node, query));
    const nothing: Call = { name: 'the empty handler', path: EMPTY_PATH, request: size };
    const measurePair = async (ms: number): Promise<{ readonly own: number; readonly bare: number }> => ({
      own: await costOf(cluster.node(cluster.leader), node, query, ms),
      bare: await costOf(empty, { ...node, port: EMPTY_PORT }, nothing, ms),
    });
    await measurePair(WARM_UP_MS);
    const results = { own: [] as number[], bare: [] as number[], ratio: [] as number[] };
    for (let pair = 0; pair < pairs; pair++) {
      const { own, bare } = await measurePair(TRIAL_MS);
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
