/** Tests how readers choose their nodes, and how clients treat a node that is full or cut off. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import { type AddressInfo, connect, createServer } from 'node:net';
import { it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterReader, connectManagement, openClusterReader } from '../../src/client.ts';
import { FUNK_CODE_KEY } from '../../src/api/management/status.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { clusterOfTwo, type ServedNode, serve } from '../servers/management/cluster-of-two.ts';
import { until } from '../support/until.ts';

const OPTIONS = { timeout: 60_000 };

async function node(t: TestContext, id: string, change: object = {}): Promise<ServedNode> {
  const served = await serve(
    new FakeNodeHandle({ ...fakeView({ id, leader: 'n1', members: [{ name: id }] }), ...change }),
  );
  t.after(() => served.server.close());
  return served;
}

function reader(t: TestContext, addresses: readonly string[]): ClusterReader {
  const opened = openClusterReader(addresses);
  t.after(() => opened.close());
  return opened;
}

async function listen(t: TestContext, server: ReturnType<typeof createServer>): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A proxy that refuses a call if `refusal` returns a code for its path. */
function refusingProxy(to: ServedNode, refusal: (path: string) => string | undefined): http2.Http2Server {
  return http2.createServer().on('session', (session) => {
    const upstream = http2.connect(`http://${to.address}`).on('error', () => undefined);
    session.on('close', () => upstream.destroy());
    session.on('stream', (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders) => {
      stream.on('error', () => undefined);
      const code = refusal(headers[':path'] ?? '');
      if (code !== undefined) {
        const status = { 'content-type': 'application/grpc', 'grpc-status': 8, [FUNK_CODE_KEY]: code };
        return stream.resume().respond(status, { endStream: true });
      }
      const call = upstream.request(headers).on('error', () => undefined);
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
      stream.pipe(call).on('response', (head) => {
        stream.respond(head, { waitForTrailers: true });
        call.pipe(stream);
      });
    });
  });
}

it('readers spread over their addresses, and each keeps one connection', OPTIONS, async (t) => {
  const addresses = (await Promise.all(['n1', 'n2', 'n3'].map((id) => node(t, id)))).map(({ address }) => address);
  const connections = t.mock.method(http2, 'connect');
  const watched: (string | undefined)[] = [];
  while (new Set(watched).size < 3 && watched.length < 100) {
    const one = reader(t, addresses);
    await one.ready();
    watched.push(one.watched);
  }
  assert.equal(new Set(watched).size, 3);
  await until(() => connections.mock.calls.filter(({ result }) => !result?.destroyed).length === watched.length);
  assert.ok(connections.mock.callCount() < 3 * watched.length);
});

it('readers choose the cluster of most addresses, or of the first one in a tie', OPTIONS, async (t) => {
  t.mock.method(process, 'emitWarning', () => undefined);
  const first = await node(t, 'n1');
  const second = await node(t, 'n2');
  const foreign = await node(t, 'n3', { clusterId: 'BBBBBBBBBBBBBBBBBBBBBA' });
  for (const nodes of [
    [first, foreign],
    [{ address: '127.0.0.1:1' }, first, foreign],
    [foreign, first, second],
  ])
    for (let round = 0; round < 6; round++) {
      const { clusterId } = await reader(
        t,
        nodes.map(({ address }) => address),
      ).ready();
      assert.equal(clusterId, first.handle.view().clusterId);
    }
});

it('a new reader passes over a fallback that has no shard map', OPTIONS, async (t) => {
  const voter = await node(t, 'n1');
  const seed = await node(t, 'seed', { kind: 'non-member', leader: undefined, shardMap: undefined });
  for (let round = 0; round < 6; round++)
    assert.equal((await reader(t, [voter.address, seed.address]).ready()).leader, 'n1');
});

it('readers fail over to the addresses that they were given', OPTIONS, async (t) => {
  const nodes = await Promise.all([node(t, 'n1'), node(t, 'n2'), node(t, 'n3')]);
  const members = nodes.map(({ handle, server }) => ({ name: handle.view().id, management: server.endpoint }));
  for (const { handle } of nodes) handle.change({ members: fakeView({ id: 'n1', members }).members });
  const [, stopping, remaining] = nodes;
  const readers = Array.from({ length: 12 }, () => reader(t, [stopping.address, remaining.address]));
  await Promise.all(readers.map((one) => one.ready()));
  await stopping.server.close();
  await until(() => readers.every(({ watched }) => watched === remaining.address));
});

it('a reader finds the other nodes through a node that is out of streams', OPTIONS, async (t) => {
  await using cluster = await clusterOfTwo();
  const full = refusingProxy(cluster.leader, (path) => (path.endsWith('/Watch') ? 'FUNK_STREAM_LIMIT' : undefined));
  assert.equal((await reader(t, [await listen(t, full)]).ready()).leader, 'n1');
});

it('clients retry on the same connection while a node is busy', OPTIONS, async (t) => {
  const refused = new Set(['/grpc.health.v1.Health/Check']);
  const busy = refusingProxy(await node(t, 'n1'), (path) => {
    if (refused.has(path)) return undefined;
    refused.add(path);
    return 'FUNK_BUSY';
  });
  const onSession = t.mock.fn();
  const address = await listen(t, busy.on('session', onSession));
  await using watching = openClusterReader(address, { clusterName: 'demo' });
  await watching.ready();
  using client = await connectManagement(address);
  await client.members();
  assert.equal(onSession.mock.callCount(), 2);
});

it('a client names the connection limit, and a reader warns and keeps trying', OPTIONS, async (t) => {
  const { server } = await node(t, 'n1');
  let isFull = true;
  const gate = createServer((socket) => {
    if (isFull) return void socket.destroy();
    const upstream = connect(server.endpoint).on('error', () => socket.destroy());
    socket
      .on('error', () => upstream.destroy())
      .pipe(upstream)
      .pipe(socket);
  });
  const address = await listen(t, gate);
  await assert.rejects(connectManagement(address), /connection limit/);
  const warned = t.mock.method(process, 'emitWarning', () => undefined);
  const ready = reader(t, [address]).ready();
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 30_000);
  await until(() => warned.mock.callCount() > 0);
  assert.match(String(warned.mock.calls[0]?.arguments[0]), /reader gets no updates.*connection limit/);
  isFull = false;
  await ready;
});

it('a reader leaves a node without a leader, but only for one that has a leader', OPTIONS, async (t) => {
  const leader = await node(t, 'n1');
  const neighbor = await node(t, 'n2', { leader: undefined });
  const { members } = fakeView({
    id: 'n3',
    members: [
      { name: 'n1', status: 'failed', management: leader.server.endpoint },
      { name: 'n2', management: neighbor.server.endpoint },
    ],
  });
  const cutOff = await node(t, 'n3', { leader: undefined, members });
  const watching = reader(t, [cutOff.address]);
  const watched = new Set<string | undefined>();
  watching.subscribe(() => watched.add(watching.watched));
  for await (const id of watching.leaders()) if (id === 'n1') break;
  assert.deepEqual([...watched], [cutOff.address, leader.address]);
});

it('a reader drops a connection that falls silent, but not because its own process has stalled', OPTIONS, async (t) => {
  const { address } = await node(t, 'n1');
  const intervals = t.mock.method(globalThis, 'setInterval');
  const watching = reader(t, [address]);
  await watching.ready();
  const check = intervals.mock.calls.at(-1)?.arguments[0] ?? assert.fail();
  const connections = t.mock.method(http2, 'connect');
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 60_000);
  check();
  await sleep(20);
  assert.equal(watching.watched, address);
  for (let checks = 0; checks < 60; checks++) check();
  await until(() => connections.mock.callCount() === 1 && watching.watched === address);
});
