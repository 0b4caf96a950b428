/** Tests the management server itself: binding, health checks, malformed input, limits and shutdown. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, it } from 'node:test';
import { Client, credentials, Metadata, type ServiceDefinition, type ServiceError, status } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { protoPath } from 'grpc-health-check';
import { connectManagement } from '../../../src/client.ts';
import { EndpointUnusableError } from '../../../src/io/transport/bind-error.ts';
import { createManagementServer } from '../../../src/servers/management/server.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { clusterOfTwo, RecordingLogger, type ServedNode, serve } from './cluster-of-two.ts';
import { failTest, recordFailures } from '../../fake-failures.ts';
import { InvariantError } from '../../../src/base/assert.ts';

const healthService = loadSync(protoPath, { enums: String, defaults: true })[
  'grpc.health.v1.Health'
] as ServiceDefinition;

function aNode(state: 'Operational' | 'Resharding' = 'Operational'): FakeNodeHandle {
  return new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1', state }));
}

function clientOf(node: ServedNode): Client {
  return new Client(node.address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
}

function check(node: ServedNode, service: string): Promise<string> {
  const method = healthService['check'] ?? healthService['Check'];
  assert(method !== undefined);
  const client = clientOf(node);
  return new Promise((resolve, reject) => {
    const read = method.responseDeserialize as (bytes: Buffer) => { status: string };
    client.makeUnaryRequest(method.path, method.requestSerialize, read, { service }, (error, answer) => {
      client.close();
      if (error) reject(error);
      else resolve(answer?.status ?? '');
    });
  });
}

/** Sends the bytes, and resolves with the number of bytes that the server returns before it disconnects. */
function sendBytes(port: number, bytes: Uint8Array | string): Promise<number> {
  return new Promise((resolve) => {
    let received = 0;
    const socket = connect(port, '127.0.0.1');
    socket.on('data', (chunk) => {
      received += chunk.length;
    });
    socket.on('error', () => undefined);
    socket.on('close', () => resolve(received));
    socket.write(bytes);
  });
}

describe('binding', () => {
  it('picks a free port for port 0, and reports it', async () => {
    const { server } = await serve(aNode());
    assert.equal(server.endpoint.host, '127.0.0.1');
    assert(server.endpoint.port > 0);
    await server.close();
  });

  it('moves to another port', async () => {
    await using server = (await serve(new FakeNodeHandle(fakeView({ id: 'n1' })))).server;
    const endpoint = { host: '127.0.0.1', port: await freePort() };
    await server.moveTo(endpoint);
    using client = await connectManagement(endpoint);
    assert.deepEqual([server.endpoint, (await client.status()).status.nodeId], [endpoint, 'n1']);
  });

  it('fails with the endpoint and the reason if the endpoint is unavailable, and leaks nothing', async () => {
    const { server } = await serve(aNode());
    const handle = aNode();
    for (const [endpoint, reason] of [
      [server.endpoint, 'EADDRINUSE'],
      [{ host: '192.0.2.1', port: 7948 }, 'EADDRNOTAVAIL'],
    ] as const) {
      await assert.rejects(createManagementServer({ handle, reportFailure: failTest, endpoint }), (error: unknown) => {
        assert(error instanceof EndpointUnusableError);
        assert.equal(error.code, 'FUNK_BIND_FAILED');
        assert.equal(error.reason, reason);
        assert(error.message.includes(`${endpoint.host}:${endpoint.port}`));
        return true;
      });
    }
    assert.equal(handle.listenerCount, 0);
    await server.close();
  });
});

describe('grpc.health.v1', () => {
  it('reports SERVING, overall and per service, only while the node is Operational', async () => {
    const node = await serve(aNode('Resharding'));
    const services = ['', 'managepb.ClusterManagement', 'funk.v1.Node', 'clusterpb.ClusterLeaderService'];
    for (const service of services) assert.equal(await check(node, service), 'NOT_SERVING');
    node.handle.enter('Operational');
    for (const service of services) assert.equal(await check(node, service), 'SERVING');
    node.handle.enter('Draining');
    assert.equal(await check(node, ''), 'NOT_SERVING');
    await assert.rejects(check(node, 'no.such.Service'), (error: ServiceError) => error.code === status.NOT_FOUND);
    await node.server.close();
  });

  it('identifies the cluster on request, and says whether it is a copy beside its original', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: 5_000 });
    const node = await serve(aNode());
    const client = clientOf(node);
    t.after(() => node.server.close());
    t.after(() => client.close());
    const { path, requestSerialize, responseDeserialize } = healthService['Check'] ?? assert.fail();
    const identity = async (request: Record<string, string>): Promise<unknown[]> => {
      const metadata = Metadata.fromHttp2Headers(request);
      const call = client.makeUnaryRequest(path, requestSerialize, responseDeserialize, {}, metadata, () => undefined);
      const [headers] = (await once(call, 'metadata')) as [Metadata];
      return ['cluster-id', 'has-leader', 'cluster-created', 'now', 'term'].flatMap((key) =>
        headers.get(`funk-${key}`),
      );
    };
    const asking = { 'funk-cluster-id': '?' };
    assert.deepEqual(await identity({}), []);
    assert.deepEqual(await identity(asking), ['A'.repeat(22), 'true', '1700000000000', '5000', '3']);
    await assert.rejects(check(node, 'funk.BesideOriginal'), { code: status.NOT_FOUND });
    node.handle.change({
      clusterId: undefined,
      clusterCreatedMs: undefined,
      leader: undefined,
      isBesideOriginal: true,
    });
    assert.deepEqual(await identity(asking), ['false', '0', '5000', '3']);
    assert.equal(await check(node, 'funk.BesideOriginal'), 'SERVING');
    await assert.rejects(check(node, 'other'), { code: status.NOT_FOUND });
  });

  it('tells the watcher of an unknown service so, and forgets a watcher that leaves', async (t) => {
    const node = await serve(aNode());
    const client = clientOf(node);
    t.after(() => node.server.close());
    t.after(() => client.close());
    const { path, requestSerialize, responseDeserialize } = healthService['Watch'] ?? assert.fail();
    const stream = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, { service: 'other' });
    assert.deepEqual([await once(stream, 'data'), node.server.stats().streams], [[{ status: 'SERVICE_UNKNOWN' }], 1]);
    stream.on('error', () => undefined).cancel();
    await until(() => node.server.stats().streams === 0);
  });

  it('notifies watchers of each change, and closes their streams when the server stops', async () => {
    const node = await serve(aNode());
    const client = clientOf(node);
    const method = healthService['watch'] ?? healthService['Watch'];
    assert(method !== undefined);
    const read = method.responseDeserialize as (bytes: Buffer) => { status: string };
    const stream = client.makeServerStreamRequest(method.path, method.requestSerialize, read, { service: '' });
    const seen: string[] = [];
    for await (const message of stream) {
      seen.push((message as { status: string }).status);
      if (seen.length === 1)
        for (const state of ['Voting', 'Resharding', 'Operational'] as const) node.handle.enter(state);
      if (seen.length === 3) void node.server.close();
    }
    assert.deepEqual(seen, ['SERVING', 'NOT_SERVING', 'SERVING', 'NOT_SERVING']);
    await node.server.close();
    client.close();
  });
});

describe('handling of malformed input', () => {
  it('counts garbage, logs it at a limited rate, and keeps serving', async () => {
    const logger = new RecordingLogger();
    const node = await serve(aNode(), { logger });
    const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';
    const garbage: (string | Uint8Array)[] = [
      'GET / HTTP/1.1\r\nHost: x\r\n\r\n',
      new Uint8Array(4096).fill(0xff),
      new Uint8Array(70_000),
      `${preface}${'x'.repeat(4000)}`,
    ];
    for (const bytes of garbage) await sendBytes(node.server.endpoint.port, bytes);
    // The client may see a connection close before the server does.
    const isIdle = (): true | string => node.server.stats().connections === 0 || JSON.stringify(node.server.stats());
    await until('all connections are closed', isIdle, 20_000);
    const stats = node.server.stats();
    assert.equal(stats.connectionsMalformed, garbage.length);
    assert.equal(stats.connectionsAccepted, garbage.length);
    assert.deepEqual(logger.events(), ['malformedConnection']);
    const client = await connectManagement(node.address);
    assert.equal((await client.status()).status.nodeId, 'n1');
    client.close();
    await node.server.close();
  });

  it('counts garbage from a client that has already disconnected, but not connections that send nothing', async () => {
    const node = await serve(aNode());
    const { port } = node.server.endpoint;
    for (const bytes of ['no HTTP/2', '']) {
      for (let sent = 0; sent < 10; sent++) {
        await new Promise<void>((resolve) => {
          const socket = connect(port, '127.0.0.1', () => {
            // Closing without reading the server's first bytes makes the kernel reset the connection.
            if (bytes === '') socket.destroy();
            else socket.write(bytes, () => socket.destroy());
          });
          socket.once('close', () => resolve());
        });
      }
    }
    const client = await connectManagement(node.address);
    assert.equal((await client.status()).status.nodeId, 'n1');
    assert.equal(node.server.stats().connectionsMalformed, 10);
    client.close();
    await node.server.close();
  });

  it('does not delay shutdown for connections that send nothing', async () => {
    const logger = new RecordingLogger();
    const node = await serve(aNode(), { logger, stopGraceMs: 20_000 });
    const silent = connect(node.server.endpoint.port, '127.0.0.1');
    const ended = new Promise<void>((resolve) => silent.once('close', () => resolve()));
    await new Promise<void>((resolve) => silent.once('connect', () => resolve()));
    const client = await connectManagement(node.address);
    await client.status();
    client.close();
    await node.server.close();
    await ended;
    assert.deepEqual(logger.events(), []);
  });

  it('tolerates short-lived connections and truncated requests', async () => {
    const node = await serve(aNode());
    // The last opening is a SETTINGS frame whose length is not a multiple of six, which triggers a GOAWAY.
    const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    const badFrame = Buffer.concat([preface, Buffer.from([0, 0, 5, 4, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5])]);
    const openings = ['PRI * HT', preface, badFrame];
    for (let i = 0; i < 21; i++) {
      await new Promise<void>((resolve) => {
        const socket = connect(node.server.endpoint.port, '127.0.0.1', () => {
          socket.write(openings[i % openings.length] as Buffer, () => socket.resetAndDestroy());
        });
        socket.on('error', () => undefined);
        socket.on('close', () => resolve());
      });
    }
    const client = await connectManagement(node.address);
    assert.equal((await client.status()).status.nodeId, 'n1');
    client.close();
    await node.server.close();
  });

  it('rejects corrupt and oversized messages with a status', async () => {
    const node = await serve(aNode());
    const client = clientOf(node);
    const send = (bytes: Buffer): Promise<ServiceError | null> =>
      new Promise((resolve) => {
        client.makeUnaryRequest(
          '/funk.v1.Node/AddNode',
          () => bytes,
          () => undefined,
          {},
          (error) => resolve(error),
        );
      });
    const garbled = await send(Buffer.from([0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]));
    // gRPC specifies this code for a request that cannot be parsed.
    assert.equal(garbled?.code, status.INTERNAL);
    assert.match(garbled.details, /^Error deserializing request/);
    const huge = await send(Buffer.alloc(5 * 1024 * 1024, 0x41));
    assert.equal(huge?.code, status.RESOURCE_EXHAUSTED);
    assert.deepEqual(node.handle.calls, []);
    client.close();
    await node.server.close();
  });

  it('responds to unexpected errors with INTERNAL, and logs the details instead of sending them', async () => {
    const failures = recordFailures();
    const node = await serve(aNode(), { reportFailure: failures.report });
    node.handle.answers.drain = () => Promise.reject(new InvariantError('secret detail'));
    const client = await connectManagement(node.address);
    await assert.rejects(client.drain(), (error: Error) => !error.message.includes('secret'));
    assert.deepEqual(
      failures.reported.map(({ operation, error }) => [operation, /secret detail/.test(String(error))]),
      [['funk.v1.Node/Drain', true]],
    );
    assert.deepEqual(node.server.stats().requests, [{ method: 'funk.v1.Node/Drain', code: 'INTERNAL', count: 1 }]);
    client.close();
    await node.server.close();
  });
});

describe('stopping the server', () => {
  it('lets a call in progress finish, accepts no new calls, and unsubscribes from the node', async () => {
    const node = await serve(aNode());
    let finish: () => void = () => undefined;
    node.handle.answers.drain = () => new Promise((resolve) => (finish = resolve));
    const client = await connectManagement(node.address);
    const draining = client.drain();
    while (node.handle.calls.length === 0) await new Promise((resolve) => setImmediate(resolve));
    const closed = node.server.close();
    await assert.rejects(connectManagement(node.address), { code: 'FUNK_UNREACHABLE' });
    finish();
    assert.equal(await draining, 'n1');
    await closed;
    assert.equal(node.handle.listenerCount, 0);
    assert.equal(node.server.close(), node.server.close());
    client.close();
  });

  it('aborts calls that do not finish in time, and logs that', async () => {
    const logger = new RecordingLogger();
    const node = await serve(aNode(), { logger, stopGraceMs: 20 });
    node.handle.answers.drain = () => new Promise(() => undefined);
    const client = await connectManagement(node.address);
    const draining = client.drain();
    while (node.handle.calls.length === 0) await new Promise((resolve) => setImmediate(resolve));
    await Promise.all([node.server.close(), assert.rejects(draining, { code: 'FUNK_UNREACHABLE' })]);
    assert.deepEqual(logger.events(), ['callsCut']);
    client.close();
  });

  it('closes the channel to the leader', async () => {
    const cluster = await clusterOfTwo();
    const client = await connectManagement(cluster.follower.address);
    await client.removeNode('n3');
    client.close();
    await cluster.follower.server.close();
    assert.equal(cluster.follower.handle.listenerCount, 0);
    await until(() => cluster.leader.server.stats().connections === 0);
    await cluster.leader.server.close();
  });

  it('frees the port so that it can be bound again', async () => {
    const first = await serve(aNode());
    await first.server.close();
    const again = await createManagementServer({
      handle: aNode(),
      reportFailure: failTest,
      endpoint: first.server.endpoint,
    });
    assert.deepEqual(again.endpoint, first.server.endpoint);
    await again.close();
  });
});
