/**
 * Measures how long the first request of each kind stalls a new node, which loads and compiles the code for it on
 * demand. Each trial starts a new process and sends the requests in the order of the report.
 *
 *   node dist/bench/first-requests.js [--trials 5] [--beside DIRECTORY-OF-ANOTHER-BUILD]
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Funknode, whenAll } from './lib/funknode.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { ProtobufWriter } from './lib/protobuf.ts';
import { print, printHead } from './lib/report.ts';
import { callEtcd, callGrpc, connectEtcd, PROBE, reportsOf } from './lib/stall-cluster.ts';

const flags = parseOptions({
  trials: { fallback: 5, least: 1, most: 100 },
  beside: { text: 'the directory of another build' },
});

const CLIENT_ENDPOINT = '127.0.0.1:2479';
/** Longer than the interval of the probe's reports. */
const REPORT_WAIT_MS = 500;

const REQUESTS: Readonly<Record<string, (node: Funknode) => Promise<unknown>>> = {
  'management call': (node) => node.ask(),
  'gRPC reflection': (node) => {
    const session = connectEtcd(node.endpoint('ep.clusterfunk.management'));
    const describeNode = new ProtobufWriter().bytes(4, Buffer.from('funk.v1.Node')).finish();
    const path = '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo';
    return callGrpc(session, path, describeNode).finally(() => session.close());
  },
  '/metrics': (node) => node.metrics(),
  'console page': async (node) => (await fetch(`http://${node.endpoint('ep.http')}/`)).text(),
  'etcd put': () => {
    const session = connectEtcd(CLIENT_ENDPOINT);
    const put = new ProtobufWriter().bytes(1, Buffer.from('key')).finish();
    return callEtcd(session, 'KV/Put', put).finally(() => session.close());
  },
  "etcd's /metrics": async () => (await fetch(`http://${CLIENT_ENDPOINT}/metrics`)).text(),
};

/** Returns the stall of each request, or NaN if the build does not serve it. */
async function trial(cluster: string, main: string | undefined): Promise<number[]> {
  const args = ['--bootstrap-expect', '1', '--client-endpoint', CLIENT_ENDPOINT];
  const node = new Funknode({ id: 'n1', cluster, args, main, nodeArgs: ['--import', PROBE] });
  const readyAt = await whenAll([node], ({ standing }) => standing.state === 'Operational', 30_000);
  if (readyAt === undefined) throw new Error(`the node did not start\n${node.errors.join('\n')}`);
  await sleep(2 * REPORT_WAIT_MS);
  const stalls: number[] = [];
  for (const send of Object.values(REQUESTS)) {
    const from = performance.now();
    const isServed = await send(node).then(
      () => true,
      () => false,
    );
    await sleep(REPORT_WAIT_MS);
    stalls.push(isServed ? Math.max(...reportsOf(node, from, 'longestMs')) : Number.NaN);
  }
  await node.kill();
  return stalls;
}

await inOwnNetwork(async () => {
  printHead('longest stall of a first request, in CPU time');
  const builds = flags.beside === '' ? [undefined] : [undefined, join(flags.beside, 'dist/cmd/funknode/start.js')];
  const results = builds.map((): number[][] => []);
  for (let round = 0; round < flags.trials; round++) {
    for (const [at, main] of builds.entries())
      results[at]?.push(await trial(`first-${process.pid}-${round}-${at}`, main));
  }
  for (const [at, trials] of results.entries()) {
    print(`## ${at === 0 ? 'this build' : flags.beside}`);
    for (const [column, name] of Object.keys(REQUESTS).entries())
      print(`${name.padEnd(18)} ${trials.map((stalls) => stalls[column]?.toFixed(0).padStart(4)).join(' ')} ms`);
  }
});
