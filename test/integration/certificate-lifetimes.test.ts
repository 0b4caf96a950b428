/**
 * Tests node certificates that expire after seconds and are renewed in time. Neither the clients on any port nor the
 * other nodes may notice.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { Agent, request } from 'node:https';
import { join } from 'node:path';
import { after, it } from 'node:test';
import { connectKv, connectManagement } from '../../src/client.ts';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { IdentityDirectory } from '../../src/io/tls/identity-directory.ts';
import type { Endpoint } from '../../src/model/endpoint.ts';
import type { NodeId } from '../../src/model/ids.ts';
import type { Logger } from '../../src/model/ports/logger.ts';
import { LocalNode } from '../../src/node/local-node.ts';
import { rootTls } from '../io/tls/secured-data.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';
import { tempDir } from '../support/temp-dir.ts';

const LIFETIME_MS = 3_000;
/** By the third renewal, the certificate from the first one has expired. */
const RENEWALS = 3;
const PAUSE_MS = 50;
/** If this process stalls for this long, a certificate may expire before it is renewed. */
const STALL_MS = 500;
/**
 * Matches transient errors that are unrelated to certificates, which come from an overloaded machine or from a cluster
 * that is replanning its shards.
 */
const TRANSIENT_ERROR = /leader|in time|timed out|no node would be left/;
const LONG_TIMEOUTS = { connectTimeoutMs: 60_000, timeoutMs: 60_000 };
const ours = new TestAuthority();
const folder = tempDir('lives');
// The first node saves a credential for the user `root` in this directory.
process.env['XDG_CONFIG_HOME'] = folder;
const nodes: LocalNode[] = [];
const clients: Disposable[] = [];
let isOver = false;
/** Called whenever a node renews its certificate. */
let onRenewed = (_id: string): void => undefined;
after(async () => {
  // Clean up even after a timeout, because anything still running would keep the process alive.
  isOver = true;
  for (const client of clients) client[Symbol.dispose]();
  await Promise.all(nodes.map((node) => node.stop()));
});

function endpointOf(node: LocalNode, tag: string): Endpoint {
  return node.handle?.view().endpoints.get(tag) ?? assert.fail(tag);
}

/** Returns a promise and a function that resolves it. */
function event(): { readonly happened: Promise<void>; readonly tell: () => void } {
  let tell = (): void => undefined;
  const happened = new Promise<void>((resolve) => {
    tell = resolve;
  });
  return { happened, tell };
}

async function start(id: string, join_: readonly string[]): Promise<void> {
  const dataDir = join(folder, id);
  const isFirst = join_.length === 0;
  const { material } = ours.node(id);
  const gossipKeys = [new Uint8Array(32).fill(7)];
  new IdentityDirectory(dataDir).create({ material, authority: ours.authority }, gossipKeys, { isUnfinished: isFirst });
  const free = { host: '127.0.0.1', port: 0 };
  const ports = ['serf', 'raft', 'management', 'liveness', 'http', 'client'].map((name) => [`${name}Endpoint`, free]);
  const config = resolveNodeConfig({
    ...Object.fromEntries(ports),
    clusterName: `lives-${process.pid}`,
    nodeId: id as NodeId,
    dataDir,
    interface: '127.0.0.1',
    bootstrap: isFirst,
    join: join_,
  });
  const secured = event();
  const log: Logger['log'] = (_level, name, { text }) => {
    if (name === 'secured') secured.tell();
    if (/renewed this node's certificate; it is valid until/.test(String(text))) onRenewed(id);
  };
  const logger: Logger = { log, child: () => logger };
  const node = new LocalNode(config, { logger, onEvent: () => undefined, certificateLifetimeMs: LIFETIME_MS });
  nodes.push(node);
  await node.start();
  if (isFirst) await secured.happened;
}

async function renewals(count: number): Promise<void> {
  const seen = new Map<string, number>();
  const all = event();
  onRenewed = (id) => {
    seen.set(id, (seen.get(id) ?? 0) + 1);
    if (seen.size === nodes.length && [...seen.values()].every((one) => one >= count)) all.tell();
  };
  await all.happened;
}

/** Returns whether a certificate has expired before being renewed, which can happen on an overloaded machine. */
function isLate(): boolean {
  return nodes.some(
    ({ material }) => Date.parse(new X509Certificate(material?.certificate ?? '').validTo) < Date.now(),
  );
}

function put(agent: Agent, { host, port }: Endpoint): Promise<void> {
  const body = JSON.stringify({ key: 'YQ==', value: 'Yg==' });
  return new Promise((resolve, reject) => {
    const asked = request({ host, port, path: '/v3/kv/put', method: 'POST', agent }, (answer) => {
      let text = '';
      answer.on('data', (bytes) => {
        text += String(bytes);
      });
      answer.on('end', () => (answer.statusCode === 200 ? resolve() : reject(new Error(text))));
    });
    asked.on('error', reject).end(body);
  });
}

it('certificates that are valid for only seconds are renewed under load without any failed request', {
  timeout: 300_000,
}, async () => {
  await start('n1', []);
  const [first] = nodes;
  assert(first !== undefined);
  const { port } = endpointOf(first, 'ep.serf');
  for (const id of ['n2', 'n3']) await start(id, [`127.0.0.1:${port}`]);

  const credentials = ours.user('root').material;
  const done = new Map<string, number>();
  const failures: string[] = [];
  // A peer link that was broken by a late renewal keeps failing requests until it reconnects.
  let lateAt = Number.NEGATIVE_INFINITY;
  let checkedAt = performance.now();
  const wasLateRecently = (): boolean => {
    const now = performance.now();
    if (isLate() || now - checkedAt > STALL_MS) lateAt = now;
    checkedAt = now;
    return now - lateAt < LIFETIME_MS;
  };
  const checks = setInterval(wasLateRecently, STALL_MS / 4);
  clients.push({ [Symbol.dispose]: () => clearInterval(checks) });
  const repeat = async (name: string, act: () => Promise<unknown>): Promise<void> => {
    while (!isOver) {
      const from = performance.now();
      try {
        await act();
        done.set(name, (done.get(name) ?? 0) + 1);
      } catch (error) {
        // A connection is valid only as long as the certificate that it was opened with, which had at least half of its
        // lifetime left.
        const isSlow = performance.now() - from > LIFETIME_MS / 2;
        if (!isSlow && !wasLateRecently() && !TRANSIENT_ERROR.test(String(error))) failures.push(`${name}: ${error}`);
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  };
  const loads = await Promise.all(
    nodes.map(async (node, i) => {
      const at = endpointOf(node, 'ep.clusterfunk.management');
      const client = await connectManagement(at, { credentials, ...LONG_TIMEOUTS });
      const kv = connectKv(at, { credentials });
      const agent = new Agent({ keepAlive: true, maxSockets: 1, ...rootTls(ours) });
      clients.push(client, { [Symbol.dispose]: () => void kv.close() }, { [Symbol.dispose]: () => agent.destroy() });
      return [
        repeat(`management ${i}`, () => client.status()),
        // This call is forwarded to the leader.
        repeat(`forwarded ${i}`, () => client.planShards()),
        repeat(`kv ${i}`, () => kv.put(`key-${i}`, 'x')),
        repeat(`etcd ${i}`, () => put(agent, endpointOf(node, 'ep.client'))),
      ];
    }),
  );
  const allServed = async (): Promise<void> => {
    done.clear();
    while (!isOver && done.size < 4 * nodes.length) await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  };
  await allServed();
  await renewals(RENEWALS);
  await allServed();
  isOver = true;
  await Promise.all(loads.flat());
  assert.deepEqual(failures, []);
});
