/** Tests that an error in routing or handling an HTTP request fails only that request, and is reported and counted. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ShardId } from '../../../src/model/ids.ts';
import { HttpRouting } from '../../../src/routing/server/http-routing.ts';
import { ShardRouter } from '../../../src/routing/server/shard-router.ts';
import { until } from '../../support/until.ts';
import { FakeCluster } from './fake-cluster.ts';
import { httpPair, OWNED } from './http-rig.ts';
import { headerOf, rawExchange } from './raw-http.ts';

const UPGRADE = ['Connection: Upgrade', 'Upgrade: words'];
const BUG = new Error('secret detail');
const fail = (): never => {
  throw BUG;
};

describe('HTTP routing after an application error', { timeout: 60_000 }, () => {
  it("responds with 500 when a handler throws or rejects, without the error text or the handler's headers", async (t) => {
    const { forwarder, owner } = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url }, response) => {
        response.setHeader('content-encoding', 'gzip');
        return url === '/throws' ? fail() : (Promise.reject(BUG) as unknown);
      }),
    );
    for (const node of [owner, forwarder])
      for (const path of ['/throws', '/rejects']) {
        const answer = await node.raw(`GET ${path} HTTP/1.1`);
        assert.deepEqual([answer.status, headerOf(answer, 'funknode-reason')], [500, 'handler-failed']);
        assert.equal(headerOf(answer, 'content-encoding'), undefined);
        assert.doesNotMatch(String(answer.body), /secret/);
      }
    await owner.router.whenIdle([1 as ShardId]);
    assert.deepEqual([owner.errors, forwarder.errors], [[BUG, BUG, BUG, BUG], []]);
    assert.deepEqual(owner.refusals(), { 'handler-failed': 4 });
  });

  it('aborts a response that has started, and preserves one that has finished', async (t) => {
    const { forwarder, owner } = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url }, response) => {
        if (url === '/late') return response.end('whole').write('more');
        response.write('half');
        return fail();
      }),
    );
    assert.equal((await owner.raw('GET / HTTP/1.1')).isComplete, false);
    assert.equal(String((await forwarder.raw('GET /late HTTP/1.1')).body), 'whole');
    assert.equal(owner.errors.length, 2);
  });

  it('responds with 500 when an upgrade handler throws', async (t) => {
    const { forwarder, owner } = await httpPair(t, (routing, server) => {
      server.on('upgrade', routing.upgrade(OWNED, fail));
      return fail;
    });
    for (const node of [owner, forwarder]) assert.equal((await node.raw('GET / HTTP/1.1', UPGRADE)).status, 500);
    await owner.router.whenIdle([1 as ShardId]);
    assert.deepEqual(owner.errors, [BUG, BUG]);
  });

  it('responds with 400 for any exception or invalid result from the shard function', async (t) => {
    const results: Readonly<Record<string, () => unknown>> = {
      '/throws': fail,
      '/unprintable': () => {
        throw Object.create(null);
      },
      '/async': () => Promise.reject(BUG),
      '/symbol': () => Symbol('shard'),
    };
    const { forwarder } = await httpPair(t, (routing) =>
      routing.handler(({ url = '' }) => results[url]?.() as number, fail),
    );
    for (const path of Object.keys(results))
      assert.equal((await forwarder.raw(`GET ${path} HTTP/1.1`)).status, 400, path);
    assert.deepEqual([forwarder.errors.length, forwarder.errors[0]], [3, BUG]);
    assert.deepEqual(forwarder.refusals(), { 'bad-key': 4 });
  });

  it("tells the client only the message of a shard function's error", async (t) => {
    const shardOf = (): never => {
      throw new Error('invalid session', { cause: new Error('relation sessions is locked') });
    };
    const { forwarder } = await httpPair(t, (routing) => routing.handler(shardOf, fail));
    const { body } = await forwarder.raw('GET / HTTP/1.1');
    assert.match(String(body), /invalid session(?!.*locked)/);
  });

  it('serves a request whose methodOf throws', async (t) => {
    const { forwarder } = await httpPair(t, (routing) => routing.handler(OWNED, (_, response) => response.end()), {
      methodOf: fail,
    });
    assert.equal((await forwarder.raw('GET / HTTP/1.1')).status, 200);
    assert.deepEqual(forwarder.errors, [BUG]);
  });

  it('responds with 502 when the TLS settings cannot be read', async (t) => {
    const { forwarder } = await httpPair(t, (routing) => routing.handler(OWNED, fail), { tls: fail, forwardedMax: 1 });
    for (let round = 0; round < 2; round++) assert.equal((await forwarder.raw('GET / HTTP/1.1')).status, 502);
    assert.deepEqual(forwarder.errors, [BUG, BUG]);
    assert.deepEqual(forwarder.refusals(), { 'not-forwardable': 2 });
  });

  it('emits rate-limited, single-line warnings when onError is missing or throws', async (t) => {
    const warn = t.mock.method(process, 'emitWarning', () => undefined);
    for (const options of [{}, { onError: fail }]) {
      warn.mock.resetCalls();
      using router = new ShardRouter({ handle: new FakeCluster(['n1']).handle('n1') }, { service: 'shop', ...options });
      const serve = new HttpRouting(router).fetch(OWNED, () => Promise.reject(new Error('a\nforged line')));
      for (let round = 0; round < 20; round++) await assert.rejects(serve(new Request('http://shop/')), /forged/);
      assert.equal(warn.mock.callCount(), 5);
      assert.equal(
        warn.mock.calls[0]?.arguments[0],
        'router of shop: the handler for GET failed: Error: a\\x0aforged line',
      );
    }
  });
});

describe('HTTP routing in forwarding edge cases', { timeout: 60_000 }, () => {
  it('responds with 502 for an invalid status or an unrequested protocol switch', async (t) => {
    const { forwarder } = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url, socket }) =>
        socket.end(url === '/low' ? 'HTTP/1.1 099 Low\r\n\r\n' : `HTTP/1.1 101 Go\r\n${UPGRADE.join('\r\n')}\r\n\r\n`),
      ),
    );
    for (const path of ['/low', '/switch'])
      assert.equal((await forwarder.raw(`GET ${path} HTTP/1.1`)).status, 502, path);
    assert.deepEqual(forwarder.refusals(), { 'not-forwardable': 2 });
  });

  it('responds with 502 from routing.fetch for a consumed body, a wrong length, or a status above 599', async (t) => {
    const { forwarder } = await httpPair(t, (routing) =>
      routing.handler(OWNED, (request, response) => request.resume().on('end', () => response.writeHead(999).end())),
    );
    const serve = forwarder.routing.fetch(OWNED, fail);
    const post = (headers: Record<string, string> = {}): Request =>
      new Request('http://shop/', { method: 'POST', body: 'hello', headers });
    const read = post();
    const locked = post();
    await read.text();
    locked.body?.getReader();
    for (const [request, message] of [
      [read, /the body was read before the router/],
      [locked, /the body was read before the router/],
      [post({ 'content-length': '2' }), /does not match its Content-Length/],
      [post({ 'content-length': '9' }), /does not match its Content-Length/],
      [post(), /forwarding failed/],
    ] as const) {
      const response = await serve(request);
      assert.equal(response.status, 502);
      assert.match(await response.text(), message);
    }
    assert.equal(forwarder.errors.length, 5);
  });

  it('lets the caller of routing.fetch cancel a body while it is arriving', async (t) => {
    let closed = 0;
    const { forwarder } = await httpPair(t, (routing) =>
      routing.handler(OWNED, (_request, response) => {
        response.once('close', () => closed++);
        for (let part = 0; part < 500; part++) response.write('x'.repeat(1_000));
      }),
    );
    const serve = forwarder.routing.fetch(OWNED, fail);
    for (let round = 0; round < 5; round++) {
      const { body } = await serve(new Request('http://shop/'));
      const reader = (body as ReadableStream).getReader();
      // The buffers fill up, and a read resumes the flow.
      for (let turn = 0; turn < 10; turn++) await nextTurn();
      for (let read = 0; read <= round; read++) await reader.read();
      await reader.cancel();
    }
    await until(() => closed === 5);
    assert.deepEqual(forwarder.errors, []);
  });

  it('rejects concurrent requests and tunnels beyond forwardedMax until one finishes', async (t) => {
    const { forwarder } = await httpPair(
      t,
      (routing, server) => {
        server.on(
          'upgrade',
          routing.upgrade(OWNED, (_, socket) => socket.write(`HTTP/1.1 101 Go\r\n${UPGRADE.join('\r\n')}\r\n\r\n`)),
        );
        return routing.handler(OWNED, ({ url }, response) => (url === '/open' ? response.write('a') : response.end()));
      },
      { forwardedMax: 2 },
    );
    const stream = forwarder.connect();
    const tunnel = forwarder.connect();
    void rawExchange(stream, 'GET /open HTTP/1.1\r\nHost: shop\r\n\r\n');
    void rawExchange(tunnel, `GET / HTTP/1.1\r\nHost: shop\r\n${UPGRADE.join('\r\n')}\r\n\r\n`);
    await Promise.all([once(stream, 'data'), once(tunnel, 'data')]);
    const refused = await forwarder.raw('GET / HTTP/1.1');
    assert.deepEqual([refused.status, headerOf(refused, 'funknode-reason')], [503, 'queue-full']);
    stream.destroy();
    await until(() => forwarder.routing.connections === 1);
    assert.equal((await forwarder.raw('GET / HTTP/1.1')).status, 200);
  });

  it('does not delay a handover for pipelined requests from a disconnected caller', async (t) => {
    let served = 0;
    const { owner } = await httpPair(t, (routing) => routing.handler(OWNED, () => served++));
    const socket = owner.connect();
    socket.write('GET / HTTP/1.1\r\nHost: shop\r\n\r\n'.repeat(20));
    await until(() => served === 20);
    socket.destroy();
    await assert.doesNotReject(owner.router.whenIdle([1 as ShardId], { signal: AbortSignal.timeout(20_000) }));
  });
});
