/** Tests what event handlers, clients and readers see of real processes that join, fail and restart. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Client, sendUnaryData } from '@grpc/grpc-js';
import { importEntry } from '../../compat/build.ts';
import { skipWithout } from '../../peers/peer.ts';
import { SerfAgent } from '../../peers/serf-agent.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { BUILD, BuiltCluster, stop } from '../support/built-cluster.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';

const library = await importEntry<typeof import('../../../src/index.ts')>(BUILD, '.');
const clients = await importEntry<typeof import('../../../src/client.ts')>(BUILD, './client');
/** Before version 0.7.0, the clients work only with the build's own copy. */
const grpc = createRequire(BUILD.funknode)('@grpc/grpc-js') as typeof import('@grpc/grpc-js');
const METHOD = '/test.Shop/Who';
const STEADY = ['--raft-profile', 'steady'];
const toBytes = (text: string): Buffer => Buffer.from(text);

/** Starts an application that responds with its name over HTTP and gRPC. Returns the options for its node. */
async function startApplication(t: TestContext, name: string, isHealthy: () => boolean): Promise<string[]> {
  const web = createServer(({ url }, response) => {
    response.writeHead(url === '/health' && !isHealthy() ? 500 : 200).end(name);
  });
  await once(web.listen(0, '127.0.0.1'), 'listening');
  const rpc = new grpc.Server();
  rpc.register(
    METHOD,
    (_call: unknown, respond: sendUnaryData<string>) => respond(null, name),
    toBytes,
    String,
    'unary',
  );
  const rpcPort = await promisify(rpc.bindAsync.bind(rpc))('127.0.0.1:0', grpc.ServerCredentials.createInsecure());
  t.after(() => {
    web.close().closeAllConnections();
    rpc.forceShutdown();
  });
  const address = `127.0.0.1:${(web.address() as AddressInfo).port}`;
  return [
    '--tag',
    `ep.web=${address}`,
    '--tag',
    `ep.rpc=127.0.0.1:${rpcPort}`,
    '--app-check',
    `http://${address}/health`,
  ];
}

function callWho(client: Client): Promise<string> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(METHOD, toBytes, String, 'who', (error, name) =>
      error ? reject(error) : resolve(name ?? ''),
    );
  });
}

/** Returns the handlers of a load balancer that has one file for each backend. */
function backendHandlers(directory: string, addsOn: string): string[] {
  mkdirSync(directory);
  const forEach = (command: string): string => `while read name rest; do ${command} ${directory}/$name; done`;
  return [`${addsOn}=${forEach('touch')}`, `member-leave,member-failed=${forEach('rm -f')}`];
}

for (const secure of [false, true])
  describe(secure ? 'in a secured cluster' : 'in a plain cluster', () => {
    const access = (cluster: BuiltCluster) =>
      secure ? { credentials: clients.readCredential(cluster.credentialFile) } : {};

    it('event handlers end up with the live members', { skip: skipWithout('serf') }, async (t) => {
      await using cluster = new BuiltCluster();
      const ours = join(cluster.directory, 'ours');
      const agents = join(cluster.directory, 'agents');
      const first = await cluster.create(
        secure,
        backendHandlers(ours, 'member-join').flatMap((one) => ['--event-handler', one]),
      );
      if (!secure) {
        const handlers = backendHandlers(agents, 'member-join,member-update').map((one) => `-event-handler=${one}`);
        const agent = await SerfAgent.start('agent', [`-join=${first.gossip}`, ...handlers]);
        t.after(() => agent.kill());
      }
      const expectBackends = async (expected: string): Promise<void> => {
        for (const directory of secure ? [ours] : [ours, agents]) {
          const listed = (): string =>
            readdirSync(directory)
              .filter((name) => name !== 'agent')
              .sort()
              .join();
          await until(`${expected} in ${directory}`, () => listed() === expected || listed(), E2E_TIMEOUT_MS / 2);
        }
      };
      // A Serf agent does not accept a failed member at a new address right away.
      const ports = { n2: await freePort(), n3: await freePort() };
      const start = (id: 'n2' | 'n3') =>
        cluster.start(id, ['--join', first.gossip, '--serf-endpoint', `127.0.0.1:${ports[id]}`]);
      const [second, third] = await Promise.all([start('n2'), start('n3')]);
      await expectBackends('n1,n2,n3');
      await stop(second);
      await expectBackends('n1,n3');
      const restarted = await start('n2');
      await stop(third);
      await start('n3');
      await expectBackends('n1,n2,n3');
      await stop(restarted, 'SIGKILL');
      await expectBackends('n1,n3');
      await start('n2');
      await expectBackends('n1,n2,n3');
    });

    it('requests without a key avoid failing and drained nodes', async (t) => {
      await using cluster = new BuiltCluster();
      const failing = new Set<string>();
      const noticed = new Set<string>();
      const application = (name: string): Promise<string[]> =>
        startApplication(t, name, () => {
          if (failing.has(name)) noticed.add(name);
          return !failing.has(name);
        });
      const first = await cluster.create(secure, [...STEADY, ...(await application('n1'))]);
      const others = { n2: ['--role', 'non-voter'], s1: ['--service-name', 'shop'], s2: ['--service-name', 'shop'] };
      await Promise.all(
        Object.entries(others).map(async ([id, role]) =>
          cluster.start(id, ['--join', first.gossip, ...role, ...(await application(id))]),
        ),
      );
      await using source = clients.openClusterReader(first.management, access(cluster));
      const credentials = grpc.credentials.createInsecure();
      const web = clients.shardFetch({ source, endpoint: 'web' });
      const calls = clients.shardCalls({ source, endpoint: 'rpc', credentials, grpc });
      t.after(clients.serveClusterScheme(source, { grpc }));
      const routed = new grpc.Client('unused', credentials, calls.clientOptions());
      const resolved = new grpc.Client('cluster:///rpc', credentials, clients.CLUSTER_CHANNEL_OPTIONS);
      for (const each of [routed, resolved, calls]) t.after(() => each.close());
      const senders = [async () => (await web.fetch('/')).text(), () => callWho(routed), () => callWho(resolved)];
      const targets = (): Promise<string[]> =>
        Promise.all(
          senders.map(async (send) => [...new Set(await Promise.all(Array.from({ length: 40 }, send)))].sort().join()),
        );
      const untilTargets = (expected: string): Promise<void> =>
        until(
          `requests go to ${expected}`,
          async () => (await targets()).every((one) => one === expected),
          E2E_TIMEOUT_MS,
        );
      const funkctl = async (...args: string[]): Promise<string> => {
        const { code, out, err } = await cluster.funkctl(['-e', first.management, ...args]);
        assert.equal(code, 0, err);
        return out;
      };
      await untilTargets('n1,n2,s1,s2');

      for (const [name, rest] of [
        ['s1', 'n1,n2,s2'],
        ['n2', 'n1,s2'],
      ] as const) {
        failing.add(name);
        await until(() => noticed.has(name));
        await sleep(2_000);
        assert.deepEqual(await targets(), [rest, rest, rest]);
      }
      await funkctl('drain', 's2');
      await untilTargets('n1');
      assert.deepEqual(
        source.endpointList('web').map(({ health }) => health),
        ['healthy', 'failing', 'failing', 'drained'],
      );
      assert.equal(source.endpoints('web').size, 4);
      assert.match(await funkctl('endpoints', 'web'), /\(failing\).*\(failing\).*\(drained\)/s);
      failing.add('n1');
      await untilTargets('n1,n2,s1,s2');
      await funkctl('undrain', 's2');
      await untilTargets('s2');
    });

    it('an event that is sent right after start() arrives', async () => {
      await using cluster = new BuiltCluster();
      const file = join(cluster.directory, 'events');
      const first = await cluster.create(secure, [...STEADY, '--event-handler', `user=cat >> ${file}`]);
      const received = (): number => (existsSync(file) ? readFileSync(file, 'utf8').split('\n').length - 1 : 0);
      for (let count = 1; count <= 4; count++) {
        await using node = new library.FunkNode({
          clusterName: cluster.name,
          interface: '127.0.0.1',
          role: 'non-member',
          thread: 'caller',
          join: first.gossip,
          ...(cluster.token !== undefined && { token: cluster.token }),
        });
        await node.start();
        await node.gossip.userEvent('started', 'hello', { coalesce: false });
        await until(`event ${count}`, () => received() === count, 15_000);
      }
    });

    it('services stay listed while the only voter restarts', async () => {
      await using cluster = new BuiltCluster();
      const ports = [
        '--serf-endpoint',
        `127.0.0.1:${await freePort()}`,
        '--management-endpoint',
        `127.0.0.1:${await freePort()}`,
      ];
      const first = await cluster.create(secure, [...STEADY, ...ports]);
      // The service's only join address is gone, so the voter has to find the service.
      const seed = await cluster.start('seed', ['--join', first.gossip, '--role', 'non-voter']);
      const service = await cluster.start('s1', [
        '--join',
        seed.gossip,
        '--service-name',
        'shop',
        '--tag',
        'ep.shop=127.0.0.1:80',
      ]);
      await stop(seed);
      await using reader = clients.openClusterReader(first.management, access(cluster));
      await reader.waitForEndpoint('shop');
      const changes: string[] = [];
      reader.observeEndpoints(({ change }) => changes.push(change), { name: 'shop' });
      // A node saves its peers' addresses two seconds after a change.
      await sleep(2_500);
      await stop(first);
      const alone = await cluster.funkctl(['-e', service.management, 'shards', 'settings']);
      const check = await cluster.funkctl(['-e', service.management, 'check']);
      await cluster.start('n1', [...STEADY, ...ports]);
      using client = await clients.connectManagement(first.management, access(cluster));
      assert.equal((await client.endpoints({ filter: 'shop' })).endpoints.length, 1);
      await until(() => reader.leader === 'n1');
      assert.deepEqual(changes, ['added']);
      assert.match(alone.err, /this non-member cannot reach a voter/);
      assert.match(check.out, /nodes: 1 node responds/);
    });

    it('a node without a leader says that its information may be stale', async () => {
      await using cluster = new BuiltCluster();
      const first = await cluster.create(secure, []);
      const other = await cluster.start('n2', ['--join', first.gossip, '--role', 'non-voter']);
      using client = await clients.connectManagement(other.management, access(cluster));
      await stop(first, 'SIGKILL');
      await until('the leader is lost', async () => (await client.status()).status.leaderId === '');
      for (const command of ['shards', 'timing']) {
        const { code, err } = await cluster.funkctl(['-e', other.management, command]);
        assert.match(`${code} ${err}`, /^0 .*may be stale/);
      }
      assert.equal((await client.shardMap()).mayBeStale, true);
    });
  });
