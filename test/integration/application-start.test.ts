/** Tests what real nodes report about an application that has not started, or whose router is misconfigured. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { connectManagement, readCredential } from '../../src/client.ts';
import { FunkNode, formatEndpoint, type Logger, type NodeOptions } from '../../src/index.ts';
import { HttpRouting, ShardRouter, type ShardRouterOptions } from '../../src/routing.ts';
import { openBuild } from '../compat/build.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const configHome = tempDir('application-start');
process.env['XDG_CONFIG_HOME'] = configHome;

interface Process {
  readonly node: FunkNode;
  readonly log: string[];
}

function create(t: TestContext, options: NodeOptions): Process {
  const log: string[] = [];
  const logger: Logger = { log: (_level, _event, { text }) => void log.push(String(text)), child: () => logger };
  const common = { interface: '127.0.0.1', dataDir: tempDir('node'), shards: 2, shardHash: 'murmur3' } as const;
  const node = new FunkNode({ ...common, raftProfile: 'steady', ...options }, { logger });
  t.after(() => node.stop());
  return { node, log };
}

function addressOf(node: FunkNode, service: string): string {
  return formatEndpoint(node.endpoints(service).get(node.id) ?? assert.fail(`${node.id} has no ${service}`));
}

/** Starts a cluster of two nodes. `second` has additional options for the node that joins. */
async function startPair(t: TestContext, first: NodeOptions, second: NodeOptions = {}): Promise<[Process, Process]> {
  const n1 = create(t, { nodeId: 'n1', bootstrap: true, ...first });
  await n1.node.start();
  await n1.node.ready();
  const { clusterName } = n1.node;
  const security = first.secure === true && { token: await createToken(n1.node) };
  const n2 = create(t, { nodeId: 'n2', clusterName, join: addressOf(n1.node, 'serf'), ...security, ...second });
  await n2.node.start();
  return [n1, n2];
}

async function createToken(node: FunkNode): Promise<string> {
  const credentials = readCredential(join(configHome, 'funkctl', `${node.clusterName}.json`));
  const client = await connectManagement(addressOf(node, 'clusterfunk.management'), { credentials });
  return (await client.createToken({ nodeRole: 'voter' }).finally(() => client.close())).token;
}

async function check(node: FunkNode): Promise<string> {
  const args = ['--cluster-name', node.clusterName, '--endpoint', addressOf(node, 'clusterfunk.management'), 'check'];
  const ctl = new SpawnedProcess(process.execPath, [openBuild(ROOT).funkctl, ...args]);
  await ctl.exitCode();
  return ctl.output;
}

/** Publishes a server for `shop` on `node`, with the node's certificate if `usesTls` is set. */
async function listen(t: TestContext, node: FunkNode, usesTls = false): Promise<void> {
  const server = usesTls ? createTlsServer(node.tls ?? assert.fail()) : createServer();
  server.on('request', (_request, response) => response.end(node.id));
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await node.setEndpoint('shop', { port: (server.address() as AddressInfo).port });
}

/** Sends a request for a shard of n2 through a new router on `node`. Returns its response and what was reported. */
async function forward(
  node: FunkNode,
  options: Partial<ShardRouterOptions> = {},
): Promise<{ body: string; errors: string[] }> {
  const findShard = (): number | undefined => [0, 1].find((shard) => node.shards.ownerOf(shard) === 'n2');
  await until(() => findShard() !== undefined && node.endpoints('shop').has('n2'));
  const errors: string[] = [];
  const onError = (error: unknown): void => void errors.push(String(error));
  using router = new ShardRouter(node, { service: 'shop', onError, ...options });
  using routing = new HttpRouting(router);
  const response = await routing.fetch(findShard, () => new Response())(new Request('http://any/'));
  return { body: await response.text(), errors };
}

describe('an application on real nodes', { concurrency: true, timeout: 170_000 }, () => {
  it('takes no shards with waitForApp until it listens, and says so', async (t) => {
    const [n1, n2] = await startPair(t, { clusterName: 'waiting' }, { waitForApp: true });
    await until(() => n2.log.some((line) => line.includes('until its application has published an endpoint')));
    assert.deepEqual([n1.node.shards.ownerOf(0), n1.node.shards.ownerOf(1)], ['n1', 'n1']);
    assert.equal((await fetch(`http://${addressOf(n2.node, 'http')}/readyz`)).status, 503);
    assert.match(await check(n1.node), /The application on n2 has not published its endpoint yet/);

    await listen(t, n2.node);
    await n2.node.ready();
    assert.deepEqual(await forward(n1.node), { body: 'n2', errors: [] });
    assert.doesNotMatch(await check(n1.node), /has not published/);
  });

  it('is reported, also in its own log, while it owns shards without publishing a routed service', async (t) => {
    const [n1, n2] = await startPair(t, { clusterName: 'silent' });
    using _router = new ShardRouter(n1.node, { service: 'shop' });
    await listen(t, n1.node);
    const problem = /Requests for shop fail: n2 owns shards but does not publish its endpoint/;
    await until(() => n2.log.some((line) => problem.test(line)));
    assert.match(await check(n1.node), problem);
    assert.match(
      await (await fetch(`http://${addressOf(n1.node, 'http')}/metrics`)).text(),
      /OwnerWithoutEndpoint.*n2/,
    );

    await listen(t, n2.node);
    await until('the report has ended', async () => !problem.test(await check(n1.node)));
  });

  it('is told that its router lacks tls, but only if the servers of a secured cluster use it', async (t) => {
    const [n1, n2] = await startPair(t, { clusterName: 'secured', secure: true });
    await listen(t, n2.node, true);
    const { body, errors } = await forward(n1.node);
    for (const text of [body, errors.join()]) assert.match(text, /secured, but the router has no tls option/);
    assert.deepEqual(await forward(n1.node, { tls: () => n1.node.tls ?? {} }), { body: 'n2', errors: [] });

    await listen(t, n2.node);
    await until(() => n1.node.endpoints('shop').get('n2')?.port === n2.node.endpoints('shop').get('n2')?.port);
    assert.deepEqual(await forward(n1.node), { body: 'n2', errors: [] });
  });

  it('is told that its router has tls although the cluster is not secured', async (t) => {
    const [n1, n2] = await startPair(t, { clusterName: 'plain' });
    await listen(t, n2.node);
    const { body, errors } = await forward(n1.node, { tls: () => n1.node.tls ?? {}, waitMsMax: 500 });
    for (const text of [body, errors.join()]) assert.match(text, /has a tls option, but the cluster is not secured/);
  });
});
