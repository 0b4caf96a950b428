/** Takes every client and router through what a year brings: new certificates, and the end of its stream IDs. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer as createPlainServer } from 'node:http';
import http2 from 'node:http2';
import { createServer } from 'node:https';
import { syncBuiltinESMExports } from 'node:module';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { after, describe, it, mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials as grpcCredentials, ServerCredentials } from '@grpc/grpc-js';
import { hostOf, provideHost } from '../../src/api/node-host.ts';
import {
  connectKv,
  connectManagement,
  openClusterReader,
  ownShards,
  readCredential,
  serveClusterScheme,
  shardCalls,
  shardFetch,
} from '../../src/client.ts';
import { credentialExpiry } from '../../src/client/login.ts';
import { OUTDATED_CHECK_INTERVAL_MS } from '../../src/client/outdated-certificate.ts';
import { renewAtAnyNode } from '../../src/client/renewal-calls.ts';
import { FILE_CHECK_INTERVAL_MS, RENEWAL_CHECK_INTERVAL_MS } from '../../src/client/renewed-credential.ts';
import { CALLS_PER_CONNECTION_MAX, clusterCalls } from '../../src/routing/client/rotating-policy.ts';
import { Entity, entities } from '../../src/entities.ts';
import { FunkNode, formatEndpoint, resolveNodeConfig } from '../../src/index.ts';
import { SystemClock } from '../../src/io/system-clock.ts';
import { type StoredCredential, writeCredential } from '../../src/io/tls/credential-file.ts';
import { coordination } from '../../src/recipes.ts';
import { HttpRouting, type RoutedNode, ShardRouter } from '../../src/routing.ts';
import { FakeCluster } from '../routing/server/fake-cluster.ts';
import { WORDS, WordClient, WordServer } from '../routing/server/grpc-rig.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const host = '127.0.0.1';
const anyPort = `${host}:0`;
const directory = tempDir('long-lived-clients');
process.env['XDG_CONFIG_HOME'] = directory;
const connections = mock.method(http2, 'connect');
syncBuiltinESMExports();
const intervals = mock.method(globalThis, 'setInterval');
const cleared = mock.method(globalThis, 'clearInterval');
const warnings = mock.method(process, 'emitWarning', () => undefined);
const opened: { close(): unknown }[] = [];

function closedLater<T extends { close(): unknown }>(resource: T): T {
  opened.push(resource);
  return resource;
}

function eventually(check: () => unknown): Promise<void> {
  return until(String(check), () =>
    Promise.resolve()
      .then(check)
      .then(() => true, String),
  );
}

function addressOf(node: FunkNode, name: string): string {
  return formatEndpoint(node.endpoints(name).get(node.id) ?? assert.fail(name));
}

const ports = {
  interface: host,
  managementEndpoint: anyPort,
  clientEndpoint: anyPort,
  serfEndpoint: anyPort,
  raftEndpoint: anyPort,
};
// The lease is so long that only a closed connection can cost the application its shards, even on a busy machine.
const settings = { bootstrap: true, secure: true, shards: 13, lease: '20s' };
const voter = new FunkNode({ ...ports, ...settings, dataDir: join(directory, 'voter') });
await voter.start();
await voter.ready();
const root = readCredential(join(directory, 'funkctl', 'clusterfunk.json'));
const admin = closedLater(await connectManagement(addressOf(voter, 'clusterfunk.management'), { credentials: root }));
const { token } = await admin.createToken({ nodeRole: 'non-voter' });
// The clients know only this node, which cannot issue certificates.
const config = resolveNodeConfig({
  ...ports,
  role: 'non-voter',
  token,
  join: [addressOf(voter, 'serf')],
  dataDir: join(directory, 'node'),
});
const asProgram = { ...config, thread: 'caller', attachment: 'optional' } as const;
const node = new FunkNode(asProgram);
await node.start();
await node.ready();
const address = addressOf(node, 'clusterfunk.management');
after(async () => {
  for (const resource of opened.toReversed()) await resource.close();
  await node.stop();
  await voter.stop();
});

const logins: StoredCredential[] = [];

/** Returns a credential in its own file, whose login node is gone. */
function login(): StoredCredential {
  const path = join(directory, `${logins.length}.json`);
  writeCredential({ ...root, endpoints: [`${host}:1`] }, path);
  logins.push(readCredential(path));
  return readCredential(path);
}

const cluster = new FakeCluster(['n1', 'n2']);
const tls = (): NonNullable<FunkNode['tls']> => voter.tls ?? assert.fail();

function routedNode(id: string): RoutedNode {
  const routed = { handle: cluster.handle(id), tls: tls() };
  provideHost(routed, hostOf(voter));
  return routed;
}

async function openReader(credentials: StoredCredential): Promise<Check> {
  const reader = closedLater(openClusterReader(address, { credentials }));
  await reader.ready();
  return async (port) => {
    await node.setEndpoint('probe', { port });
    await eventually(() => assert.equal(reader.endpoints('probe').get(node.id)?.port, port));
  };
}

/** Rejects unless the client works. Each call gets a new number. */
type Check = (serial: number) => Promise<unknown>;

function callWith(client: Client): Check {
  const { path, requestSerialize, responseDeserialize } = WORDS.Here;
  return () =>
    new Promise((resolve, reject) =>
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { shard: 0, text: '' }, (error, echo) =>
        error ? reject(error) : resolve(echo),
      ),
    );
}

class Note extends Entity {
  state = 0;

  write(value: number): number {
    this.state = value;
    return this.state;
  }
}

function tickEvery(intervalMs: number): void {
  // Jitter shortens an interval by up to a third.
  const isAbout = (ms: number): boolean => ms <= intervalMs && ms > (intervalMs * 2) / 3;
  const stopped = new Set(cleared.mock.calls.map((call) => call.arguments[0]));
  for (const { arguments: args, result } of intervals.mock.calls)
    if (isAbout(args[1] ?? 0) && !stopped.has(result)) args[0]();
}

const ownerLogin = login();
const hooks = {
  onAcquire: mock.fn(async () => undefined),
  onRelease: mock.fn(async () => undefined),
  onLost: mock.fn(),
};

function expectNoLoss(): void {
  assert.equal(hooks.onLost.mock.callCount(), 0);
}

async function expectHandover(trigger: () => void): Promise<void> {
  expectNoLoss();
  hooks.onAcquire.mock.resetCalls();
  hooks.onRelease.mock.resetCalls();
  trigger();
  await eventually(() => assert.ok(hooks.onRelease.mock.callCount() > 0 && hooks.onAcquire.mock.callCount() > 0));
  expectNoLoss();
}

const ROWS: Readonly<Record<string, () => Promise<Check>>> = {
  connectManagement: async () => {
    const client = closedLater(await connectManagement(address, { credentials: login() }));
    return () => Promise.all([client.status(), client.status(), client.status()]);
  },
  connectKv: async () => {
    const kv = closedLater(connectKv(address, { credentials: login() }));
    return () => kv.put('key', 'value');
  },
  'a reader': () => openReader(login()),
  'a reader whose file cannot be written': () => {
    writeFileSync(join(directory, 'read-only'), '');
    return openReader({ ...root, path: join(directory, 'read-only', 'credential.json') });
  },
  ownShards: async () => {
    const shards = closedLater(await ownShards(address, hooks, { credentials: ownerLogin }));
    return async () => {
      await eventually(() => assert.ok(Array.from({ length: 13 }, (_, shard) => shards.owns(shard)).some(Boolean)));
      expectNoLoss();
    };
  },
  coordination: async () => {
    const endpoints = [`https://${addressOf(voter, 'client')}`];
    const shared = closedLater(coordination({ endpoints, credentials: login() }, { namespace: 'test' }));
    const copy = await shared.sync('stock/');
    const held = await shared.lock('held');
    const writer = closedLater(coordination(voter, { namespace: 'test' }));
    return async (serial) => {
      await writer.transaction((tx) => tx.put('stock/apples', String(serial)));
      await eventually(() => assert.equal(copy.get('stock/apples')?.text, String(serial)));
      await (await shared.lock('lock', { timeoutMs: 20_000 })).release();
      assert.equal(held.signal.aborted, false);
    };
  },
  shardCalls: async () => {
    const server = closedLater(new WordServer('n1', { handle: new FakeCluster(['n1']).handle('n1') }));
    await server.listen();
    await node.setEndpoint('words', server.endpoint);
    const credentials = grpcCredentials.createInsecure();
    const calls = closedLater(
      shardCalls({ source: closedLater(await node.openReader()), endpoint: 'words', credentials, shardOf: {} }),
    );
    return callWith(new Client('words', credentials, calls.clientOptions()));
  },
  'cluster:///': async () => {
    const server = closedLater(new WordServer('n1', { handle: new FakeCluster(['n1']).handle('n1') }));
    await server.listen();
    await node.setEndpoint('resolved', server.endpoint);
    closedLater({ close: serveClusterScheme(closedLater(openClusterReader(address, { credentials: login() }))) });
    return callWith(closedLater(new Client('cluster:///resolved', grpcCredentials.createInsecure())));
  },
  shardFetch: async () => {
    const source = closedLater(openClusterReader(address, { credentials: login() }));
    const client = shardFetch({ source, endpoint: 'pages' });
    await source.ready();
    return async (serial) => {
      const server = createPlainServer((_request, response) => response.end(String(serial)));
      await once(closedLater(server).listen(0, host), 'listening');
      await node.setEndpoint('pages', { port: (server.address() as AddressInfo).port });
      await eventually(async () => assert.equal(await (await client.fetch('/')).text(), String(serial)));
    };
  },
  entities: async () => {
    entities(voter, { Note });
    const { token } = await admin.createToken({ nodeRole: 'non-voter' });
    const seeds = [addressOf(voter, 'serf')];
    const dataDir = join(directory, 'caller');
    const caller = new FunkNode({ ...ports, role: 'non-voter', noShards: true, token, join: seeds, dataDir });
    const app = entities(caller, { Note });
    closedLater({ close: () => caller.stop() });
    await caller.start();
    await caller.ready();
    return async (serial) => {
      const key = [...'abcdefghijklmnopqrstuvwxyz'].find((one) => voter.ownerOf(one) === voter.id) ?? assert.fail();
      assert.equal(await app.get(Note, key).write(serial), serial);
    };
  },
  HttpRouting: async () => {
    const server = closedLater(
      createServer(tls(), (_request, response) => response.setHeader('connection', 'close').end('served')),
    );
    closedLater(new ShardRouter(routedNode('n2'), { service: 'web' })).keepCertificateCurrent(server);
    await once(server.listen(0, host), 'listening');
    cluster.publish('n2', 'web', { host, port: (server.address() as AddressInfo).port });
    const router = closedLater(new ShardRouter(routedNode('n1'), { service: 'web', tls }));
    const forward = closedLater(new HttpRouting(router)).fetch(
      () => 1,
      () => assert.fail(),
    );
    return async () => assert.equal(await (await forward(new Request('http://web/'))).text(), 'served');
  },
  GrpcRouting: async () => {
    const serverCredentials = ServerCredentials.createSsl(null, []);
    const owner = closedLater(new WordServer('n2', routedNode('n2'), { serverCredentials }));
    owner.router.keepCertificateCurrent(serverCredentials);
    const forwarder = closedLater(new WordServer('n1', routedNode('n1'), { tls, waitMsMax: 30_000 }));
    await Promise.all([owner.listen(), forwarder.listen()]);
    cluster.publish('n2', 'words', owner.endpoint);
    return async () => {
      const caller = new WordClient(forwarder);
      const { error } = await caller.say(1, 'word');
      caller.close();
      assert.ifError(error);
    };
  },
};

const checks = new Map<string, Check>();
for (const [name, open] of Object.entries(ROWS)) checks.set(name, await open());
const serials = { last: 0 };

function checkAll(times: number): void {
  for (const [name, check] of checks)
    it(`${name} works`, async () => {
      for (let time = 0; time < times; time++) await check(++serials.last);
    });
}

describe('at first', () => checkAll(1));

it('keepCertificateCurrent accepts a server without TLS, unless the cluster is secured', () => {
  const unsecured = { handle: cluster.handle('n1'), tls: undefined };
  provideHost(unsecured, { ...hostOf(voter), tlsIdentity: () => undefined });
  using plain = new ShardRouter(unsecured, { service: 'web' });
  using secured = new ShardRouter(routedNode('n1'), { service: 'web' });
  for (const server of [createPlainServer(), ServerCredentials.createInsecure()]) {
    plain.keepCertificateCurrent(server);
    assert.throws(() => secured.keepCertificateCurrent(server), /must be a TLS server/);
  }
});

describe('when the certificates are replaced while the clients are idle', () => {
  it('every client renews its credential, and warns if it cannot save it', async () => {
    const certificates = (): unknown[] => [voter, node].map((one) => hostOf(one).tlsIdentity()?.material.certificate);
    const former = certificates();
    const { exchange } = await admin.rotateCa();
    // Each tick costs a TLS handshake per client on the node's thread, which would hold up the rotation itself.
    await eventually(async () => {
      await admin.rotateCa({ exchange });
      assert.ok(certificates().every((one) => !former.includes(one)));
    });
    await eventually(async () => {
      tickEvery(RENEWAL_CHECK_INTERVAL_MS);
      for (const { path } of [root, ...logins]) assert.ok(readCredential(path).certificate !== root.certificate, path);
      assert.match(warnings.mock.calls.map((call) => call.arguments[0]).join(), /read-only.* only in memory/);
    });
    await expectHandover(() => tickEvery(OUTDATED_CHECK_INTERVAL_MS));
    await eventually(async () => {
      await admin.rotateCa({ exchange, dropsFormer: true });
      for (const one of [voter, node]) assert.equal(hostOf(one).tlsIdentity()?.material.authorities.length, 1);
    });
  });
  checkAll(1);
});

describe('when the certificate that opened a connection is about to expire', () => {
  it('ownShards hands its shards over, but not before', async (t) => {
    const before = readCredential(ownerLogin.path);
    // Certificates expire at whole seconds.
    await sleep(1_000);
    const nodes = () => voter.endpoints('clusterfunk.management').values();
    writeCredential(await renewAtAnyNode(before, { nodes, isCanceled: () => false }), before.path);
    await sleep(2 * FILE_CHECK_INTERVAL_MS);
    hooks.onRelease.mock.resetCalls();
    tickEvery(OUTDATED_CHECK_INTERVAL_MS);
    await sleep(500);
    assert.equal(hooks.onRelease.mock.callCount(), 0);
    const { endsAt } = credentialExpiry(before);
    await expectHandover(() => {
      const wall = t.mock.method(SystemClock.prototype, 'wall', () => endsAt - 86_400_000);
      tickEvery(OUTDATED_CHECK_INTERVAL_MS);
      wall.mock.restore();
    });
  });
});

describe('when the connections run out of stream IDs', () => {
  it('each has one left', () => {
    const sessions = connections.mock.calls.flatMap(({ result }) => (result?.destroyed === false ? [result] : []));
    assert.ok(sessions.length > 0);
    clusterCalls.count += CALLS_PER_CONNECTION_MAX;
    for (const session of sessions) Reflect.apply(Reflect.get(session, 'setNextStreamID'), session, [2 ** 31 - 1]);
  });
  checkAll(3);
});
