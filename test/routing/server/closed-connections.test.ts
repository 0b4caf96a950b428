/** Tests what happens to forwarded requests when an owner closes its connections or withdraws its endpoint. */
import { Metadata } from '@grpc/grpc-js';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { constants, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { GRACE_MS } from '../../../src/routing/server/owner-connections.ts';
import { FakeCluster } from './fake-cluster.ts';
import { WordClient, WordServer, WORDS, wordServers } from './grpc-rig.ts';
import { httpPair, OWNED } from './http-rig.ts';

const OPTIONS = { timeout: 60_000 };

for (const code of [constants.NGHTTP2_NO_ERROR, constants.NGHTTP2_ENHANCE_YOUR_CALM])
  it(`resends all messages of a call that a GOAWAY with code ${code} has excluded`, OPTIONS, async (t) => {
    // The owner echoes the first call on each connection, and refuses the second once it has arrived in full.
    const owner = createServer().on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => undefined);
      if (stream.id !== 1) return void stream.resume().on('end', () => stream.session?.goaway(code, 1));
      stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream);
    });
    owner.on('session', (session) => t.after(() => session.destroy()));
    await once(owner.listen(0, '127.0.0.1'), 'listening');
    const cluster = new FakeCluster(['n1', 'n2']);
    const forwarder = new WordServer('n1', { handle: cluster.handle('n1') }, { waitMsMax: 30_000 });
    await forwarder.listen();
    cluster.publish('n2', 'words', { host: '127.0.0.1', port: (owner.address() as AddressInfo).port });
    const words = new WordClient(forwarder);
    t.after(() => {
      for (const each of [words, forwarder, owner]) each.close();
    });
    const metadata = new Metadata();
    metadata.set('shard', '1');
    for (const { path, requestSerialize, responseDeserialize } of [WORDS.Talk, WORDS.Tell])
      for (const length of [1, 1, 20]) {
        const sent = Array.from({ length }, (_, at) => ({ shard: 1, text: String(at).repeat(1_000) }));
        const call = words.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata);
        for (const word of sent) call.write(word);
        assert.deepEqual(await call.end().toArray(), sent);
      }
  });

for (const stallMs of [1_000, 7_000])
  it(`does not reuse a connection that the owner closed during a stall of ${stallMs} ms`, OPTIONS, async (t) => {
    const { forwarder, owner } = await httpPair(t, (routing) =>
      routing.handler(OWNED, (request, response) => request.pipe(response)),
    );
    const forward = forwarder.routing.fetch(OWNED, () => assert.fail());
    const echo = async (body: string): Promise<string> =>
      (await forward(new Request('http://shop/', { method: 'POST', body }))).text();
    await Promise.all([echo('one'), echo('two')]);
    await nextTurn();
    const now = performance.now.bind(performance);
    t.mock.method(performance, 'now', () => now() + stallMs);
    owner.server.closeAllConnections();
    assert.equal(await echo('three'), 'three');
  });

for (const status of ['left', 'failed'] as const)
  it(`closes only the responses that an owner that has ${status} will not finish`, OPTIONS, async (t) => {
    const responses: ServerResponse[] = [];
    const { cluster, forwarder } = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url }, response) => {
        response.writeHead(200, url === '/events' ? { 'content-type': 'text/event-stream' } : {}).write('a');
        responses.push(response);
      }),
    );
    const forward = forwarder.routing.fetch(OWNED, () => assert.fail());
    const open = async (path: string): Promise<ReadableStreamDefaultReader> => {
      const reader = (await forward(new Request(`http://shop/${path}`))).body?.getReader() ?? assert.fail();
      await reader.read();
      return reader;
    };
    const download = await open('download');
    const events = await open('events');
    const silent = await open('silent');
    const handle = cluster.handle('n1');
    handle.change({ members: handle.view().members.map((one) => (one.name === 'n2' ? { ...one, status } : one)) });
    const timers = t.mock.method(globalThis, 'setTimeout');
    cluster.publish('n2', 'shop', undefined);
    const graces = timers.mock.calls.filter((call) => call.arguments[1] === GRACE_MS);
    timers.mock.restore();
    for (const response of responses.slice(0, 2)) response.write('b');
    await Promise.all([download.read(), events.read()]);
    for (const grace of graces) grace.arguments[0]();
    await assert.rejects(events.read());
    for (const response of responses) response.end('c');
    if (status === 'failed') await assert.rejects(silent.read());
    else assert.equal(String((await silent.read()).value), 'c');
    assert.equal(forwarder.errors.length, status === 'failed' ? 2 : 1);
    assert.equal(String((await download.read()).value), 'c');
  });

it('relays a silent gRPC call from an owner that has left, but not a silent response stream', OPTIONS, async (t) => {
  const errors: unknown[] = [];
  const cluster = new FakeCluster(['n1', 'n2']);
  const servers = await wordServers(cluster, ['n1', 'n2'], {
    onError: (error) => errors.push(error),
    waitMsMax: 30_000,
  });
  const words = new WordClient(servers[0] ?? assert.fail());
  t.after(() => {
    for (const each of [words, ...servers]) each.close();
  });
  const call = words.client.makeBidiStreamRequest(
    WORDS.Talk.path,
    WORDS.Talk.requestSerialize,
    WORDS.Talk.responseDeserialize,
  );
  const echo = async (): Promise<void> => {
    call.write({ shard: 1, text: 'word' });
    await once(call, 'data');
  };
  await echo();
  const owner = servers[1] ?? assert.fail();
  const slow = words.say(1, 'slow');
  const respond = await new Promise<() => void>((resolve) => {
    owner.handlers.say = ({ metadata }, callback) => resolve(() => callback(null, owner.echo(metadata, 'late')));
  });
  const timers = t.mock.method(globalThis, 'setTimeout');
  const endGrace = async (): Promise<void> => {
    const graces = timers.mock.calls.filter((one) => one.arguments[1] === GRACE_MS);
    timers.mock.resetCalls();
    for (const grace of graces) {
      clearTimeout(grace.result);
      grace.arguments[0]();
    }
    await nextTurn();
  };
  cluster.publish('n2', 'words', undefined);
  for (let period = 0; period < 3; period++) {
    await echo();
    await endGrace();
  }
  assert.equal(errors.length, 0);
  const [failure] = await Promise.all([once(call, 'error'), endGrace()]);
  assert.match(String(failure), /UNAVAILABLE: broken/);
  assert.match(errors.join(), /no longer publishes its endpoint/);
  respond();
  assert.equal((await slow).echo?.text, 'late');
});

it('warns if responses are still open long after the node has stopped', OPTIONS, async (t) => {
  const { cluster, owner } = await httpPair(t, (routing) => routing.handler(OWNED, () => assert.fail()));
  const response = await owner.routing.fetch(
    OWNED,
    () => new Response(new ReadableStream()),
  )(new Request('http://shop/'));
  const body = response.body?.getReader() ?? assert.fail();
  const reading = body.read();
  await nextTurn();
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const warned = t.mock.method(process, 'emitWarning', () => undefined);
  cluster.stop('n2');
  t.mock.timers.tick(10_000);
  t.mock.timers.reset();
  assert.match(String(warned.mock.calls[0]?.arguments[0]), /shop still has open responses \(1\)/);
  await Promise.all([body.cancel(), reading]);
});
