/**
 * Measures the overhead of TLS and access checks for etcd clients. It alternates the same calls between an unsecured
 * and a secured single-voter node, both in this process. It reports the combined CPU time of node and client, so other
 * activity on the machine has little effect.
 *
 * Usage: `node dist/bench/tls.js --rounds 10`
 */
import { join } from 'node:path';
import { FunkNode } from '../src/index.ts';
import { rootTls, secureData } from '../test/io/tls/secured-data.ts';
import { TestAuthority } from '../test/io/tls/test-authority.ts';
import { getMessages, KEYS, putMessages } from './lib/kv-servers.ts';
import { LeanClient } from './lib/lean-client.ts';
import { scratch } from './lib/program.ts';
import { medianOf, print, printHead } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const OPS = [
  { name: 'write', path: '/etcdserverpb.KV/Put', messages: putMessages },
  { name: 'linearizable read', path: '/etcdserverpb.KV/Range', messages: getMessages },
] as const;
const SHAPES = [
  { clients: 1, calls: 600 },
  { clients: 64, calls: 12_000 },
] as const;
const free = '127.0.0.1:0';

const flags = parseOptions({ rounds: { fallback: 10, least: 3, most: 100 } });
const ours = new TestAuthority();

async function started(name: string): Promise<FunkNode> {
  const endpoints = { serfEndpoint: free, raftEndpoint: free, livenessEndpoint: free, managementEndpoint: free };
  const own = { nodeId: name, clusterName: name, dataDir: join(scratch, name), interface: '127.0.0.1' };
  const node = new FunkNode({
    ...own,
    ...endpoints,
    httpEndpoint: free,
    clientEndpoint: free,
    bootstrap: true,
    thread: 'caller',
  });
  await node.start();
  await node.ready();
  return node;
}

/**
 * Makes `calls` calls, with each client sending one at a time. Resolves with the number of failed calls once all have
 * completed.
 */
function callAll(client: LeanClient, messages: readonly Buffer[], clients: number, calls: number): Promise<number> {
  return new Promise((resolve) => {
    let sent = 0;
    let answered = 0;
    let refused = 0;
    const next = (): void => {
      if (sent === calls) return;
      client.call(messages[sent++ % KEYS] as Buffer, (isOk) => {
        if (!isOk) refused += 1;
        answered += 1;
        if (answered === calls) resolve(refused);
        else next();
      });
    };
    for (let i = 0; i < clients; i++) next();
  });
}

printHead(`CPU time of node and client per call, median of ${flags.rounds} rounds`);
secureData(join(scratch, 'secured'), 'secured', ours);
const nodes = [await started('plain'), await started('secured')];
for (const { name, path, messages } of OPS)
  for (const { clients, calls } of SHAPES) {
    const sides = nodes.map((node, at) => {
      const { host, port } = node.view().endpoints.get('ep.client') ?? { host: '', port: 0 };
      const tls = at === 0 ? undefined : { ...rootTls(ours), ALPNProtocols: ['h2'] };
      return { client: new LeanClient(host, port, path, tls), us: [] as number[] };
    });
    let refused = 0;
    // The first two rounds warm up the V8 compiler.
    for (let round = -2; round < flags.rounds; round++)
      for (const { client, us } of sides) {
        const before = process.cpuUsage();
        refused += await callAll(client, messages, clients, calls);
        const { user, system } = process.cpuUsage(before);
        if (round >= 0) us.push((user + system) / calls);
      }
    const [plain = Number.NaN, secured = Number.NaN] = sides.map(({ us }) => medianOf([...us].sort((a, b) => a - b)));
    for (const { client } of sides) client.close();
    const figures = `plain ${plain.toFixed(1)} us  secured ${secured.toFixed(1)} us  x ${(secured / plain).toFixed(2)}`;
    print(
      `${name.padEnd(18)} ${String(clients).padStart(3)} clients  ${figures}${refused > 0 ? `  ${refused} refused` : ''}`,
    );
  }
for (const node of nodes) await node.stop();
