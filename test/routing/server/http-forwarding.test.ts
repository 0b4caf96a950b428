/** Tests that a node that forwards an HTTP request responds in the same way as the owner. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type IncomingMessage, request as httpRequest, type ServerResponse } from 'node:http';
import { Duplex } from 'node:stream';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { type HttpPair, httpPair, OWNED } from './http-rig.ts';
import { fieldLines, headerOf } from './raw-http.ts';

const SWITCH = 'HTTP/1.1 101 Go\r\nConnection: Upgrade\r\nUpgrade: words\r\n\r\n';
const UPGRADE = 'GET / HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: words\r\n\r\n';

function serving(
  context: TestContext,
  handle: (request: IncomingMessage, response: ServerResponse) => unknown,
  options?: Parameters<typeof httpPair>[2],
): Promise<HttpPair> {
  return httpPair(context, (routing) => routing.handler(OWNED, handle), options);
}

function upgrading(context: TestContext, handle: (socket: Duplex) => unknown): Promise<HttpPair> {
  return httpPair(context, (routing, server) => {
    server.on(
      'upgrade',
      routing.upgrade(OWNED, (_request, socket) => handle(socket)),
    );
    return () => assert.fail('not an upgrade');
  });
}

describe('HTTP header forwarding', { timeout: 60_000 }, () => {
  it('forwards headers named after Object properties, in both directions', async (t) => {
    const sent = ['__proto__: a', '__proto__: b', 'constructor: 1', 'tostring: 2'];
    const { forwarder, owner } = await serving(t, ({ rawHeaders }, response) => {
      for (const line of sent) response.appendHeader(...(line.split(': ') as [string, string]));
      response.end(fieldLines(rawHeaders).join('\n'));
    });
    for (const node of [owner, forwarder]) {
      const { headers, body } = await node.raw('GET / HTTP/1.1', sent);
      assert.deepEqual(
        headers.filter((line) => sent.includes(line)),
        sent,
      );
      assert.deepEqual(
        String(body)
          .split('\n')
          .filter((line) => sent.includes(line)),
        sent,
      );
    }
  });

  it('accepts Trailer without a chunked body, a second Host, and an Upgrade that the server ignores', async (t) => {
    const { forwarder } = await serving(t, ({ headers }, response) =>
      response.end(`${headers.host} ${headers.upgrade}`),
    );
    for (const headers of [['Trailer: x'], ['Host: other'], ['Upgrade: h2c', 'Connection: Upgrade']])
      assert.equal(String((await forwarder.raw('GET / HTTP/1.1', headers)).body), 'shop undefined', headers[0]);
  });

  it('relays a response with trailers to an HTTP/1.0 caller', async (t) => {
    const { forwarder } = await serving(t, (_request, response) => {
      response.writeHead(200, { trailer: 'x-sum' }).addTrailers({ 'x-sum': '1' });
      response.end('body');
    });
    assert.equal(String((await forwarder.raw('GET / HTTP/1.0')).body), 'body');
  });

  it('preserves bytes above 127, large headers, and a response with an invalid reason phrase', async (t) => {
    const sent = [
      'content-length: 0',
      'content-disposition: inline; filename="\xe9"',
      `x-large: ${'v'.repeat(40_000)}`,
    ];
    const { forwarder } = await serving(t, ({ socket }) =>
      socket.end(`HTTP/1.1 200 O\x7fK\r\n${sent.join('\r\n')}\r\n\r\n`, 'latin1'),
    );
    const { status, headers } = await forwarder.raw('GET / HTTP/1.1');
    assert.equal(status, 200);
    assert.deepEqual(
      headers.filter((line) => sent.includes(line)),
      sent.toSorted(),
    );
  });

  it('relays 102 and 103 responses, except to an HTTP/1.0 caller', async (t) => {
    const { forwarder, owner } = await serving(t, (_request, response) => {
      response.writeProcessing();
      response.writeEarlyHints({ link: ['</a.css>; rel=preload', '</b.js>; rel=preload'], 'x-hint': '1' });
      response.end();
    });
    const { interim } = await owner.raw('GET / HTTP/1.1');
    assert.equal(interim.length, 2);
    assert.deepEqual((await forwarder.raw('GET / HTTP/1.1')).interim, interim);
    assert.deepEqual((await forwarder.raw('GET / HTTP/1.0')).interim, []);
  });

  it('does not retry a request when the application copies a routing header into its response', async (t) => {
    let served = 0;
    const { forwarder } = await serving(
      t,
      (_, response) => response.setHeader('funknode-reason', 'moved').end(`${++served}`),
      { waitMsMax: 2_000 },
    );
    assert.equal(String((await forwarder.raw('GET / HTTP/1.1')).body), '1');
  });

  it('appends the caller\'s address, or "unknown", to X-Forwarded-For in routing.fetch', async (t) => {
    const { forwarder } = await serving(t, ({ headers }, response) => response.end(headers['x-forwarded-for']));
    const serve = forwarder.routing.fetch(OWNED, () => assert.fail('not the owner'));
    const address = '192.0.2.7';
    for (const [connection, expected] of [
      [{ remoteAddress: address }, address],
      [{ remoteAddr: { hostname: address } }, address],
      [{ requestIP: () => ({ address }) }, address],
      [{ incoming: { socket: { remoteAddress: address } } }, address],
      [undefined, 'unknown'],
    ] as const) {
      const response = await serve(
        new Request('http://shop/', { headers: { 'x-forwarded-for': 'forged' } }),
        connection,
      );
      assert.equal(await response.text(), `forged, ${expected}`);
    }
  });
});

describe('HTTP stream forwarding', { timeout: 60_000 }, () => {
  it('sends request and response headers without waiting for the body', async (t) => {
    const { forwarder } = await serving(t, ({ headers }, response) =>
      response.writeHead(200, { 'content-type': 'text/event-stream', 'x-name': headers['x-name'] }).write('', 'latin1'),
    );
    const socket = forwarder.connect().setEncoding('latin1');
    socket.write('POST / HTTP/1.1\r\nHost: shop\r\nX-Name: \xe9\r\nContent-Length: 5\r\n\r\n', 'latin1');
    assert.match(String(await once(socket, 'data')), /^HTTP\/1\.1 200 OK\r\n.*x-name: \xe9\r\n/s);
    socket.destroy();
  });

  it('serves subsequent requests after a HEAD whose handler has not finished', async (t) => {
    const { forwarder } = await serving(t, ({ url }, response) =>
      url === '/events' ? response.setHeader('content-length', 9).flushHeaders() : response.end('next'),
    );
    assert.equal((await forwarder.raw('HEAD /events HTTP/1.1')).status, 200);
    assert.equal(String((await forwarder.raw('GET / HTTP/1.1')).body), 'next');
  });

  it('does not count upload time against answerTimeoutMs', async (t) => {
    const { forwarder, owner } = await serving(t, async (request, response) => response.end(await text(request)), {
      answerTimeoutMs: 30_000,
    });
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const request = httpRequest(forwarder.url, { method: 'POST', agent: false });
    const answered = once(request, 'response');
    request.write('a');
    await once(owner.server, 'request');
    t.mock.timers.tick(31_000);
    request.end('b');
    const [response] = (await answered) as [IncomingMessage];
    assert.deepEqual([response.statusCode, await text(response)], [200, 'ab']);
  });

  it('responds with 504 when the owner stops reading an upload', async (t) => {
    const { forwarder } = await serving(t, () => undefined, { answerTimeoutMs: 100 });
    const chunk = Buffer.alloc(256 * 1024);
    const body = new ReadableStream({ pull: (controller) => controller.enqueue(chunk) });
    const serve = forwarder.routing.fetch(OWNED, () => assert.fail('not the owner'));
    assert.equal((await serve(new Request('http://shop/', { method: 'POST', body, duplex: 'half' }))).status, 504);
  });

  it('delivers the rest of an upload after the response, and propagates an abort', async (t) => {
    const size = 2_000_000;
    let received = 0;
    const { forwarder } = await serving(t, (request, response) => {
      request.on('data', (chunk: Buffer) => {
        received += chunk.length;
        response.end();
      });
    });
    const socket = forwarder.connect();
    socket.write(`POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: ${2 * size}\r\n\r\nx`);
    await once(socket, 'data');
    socket.write(Buffer.alloc(size));
    await until(() => received === size + 1);
    assert.equal(forwarder.routing.connections, 1);
    socket.destroy();
    await until(() => forwarder.routing.connections === 0);
  });
});

describe('upgrade forwarding', { timeout: 60_000 }, () => {
  it('delivers the last bytes to a slow reader after the owner has closed', async (t) => {
    let isOwnerClosed = false;
    const { forwarder } = await upgrading(t, (socket) =>
      socket
        .resume()
        .end(`${SWITCH}last bytes`)
        .once('close', () => (isOwnerClosed = true)),
    );
    // The caller's connection accepts no more data until the test opens the gate.
    const gate = new EventEmitter();
    const opened = once(gate, 'open');
    let received = '';
    const slow = new Duplex({
      read: () => slow.push(null),
      write: (chunk, _encoding, done) => {
        received += chunk;
        void opened.then(() => done());
      },
    });
    const route = forwarder.routing.upgrade(OWNED, () => assert.fail('not the owner'));
    forwarder.server
      .removeAllListeners('upgrade')
      .on('upgrade', (request, _socket, head) => route(request, slow, head));
    const socket = forwarder.connect();
    t.after(() => socket.destroy());
    socket.write(UPGRADE);
    await until(() => isOwnerClosed);
    // Give the forwarding node a few turns to read the end of the owner's stream.
    for (let turn = 0; turn < 20; turn++) await nextTurn();
    gate.emit('open');
    await until(() => slow.destroyed && forwarder.routing.connections === 0);
    assert.equal(received, `${SWITCH}last bytes`);
  });

  it('keeps forwarding to the owner after the owner has finished sending', async (t) => {
    let heard = '';
    const { forwarder } = await upgrading(t, (socket) => socket.end(SWITCH).on('data', (chunk) => (heard += chunk)));
    const socket = forwarder.connect();
    socket.write(UPGRADE);
    await once(socket.resume(), 'end');
    socket.end('still here');
    await until(() => forwarder.routing.connections === 0 && heard !== '');
    assert.equal(heard, 'still here');
  });

  it('does not turn a truncated rejection into a complete response', async (t) => {
    const { forwarder } = await upgrading(t, (socket) =>
      socket.end('HTTP/1.1 403 No\r\nX-Name: \xe9\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n', 'latin1'),
    );
    const answer = await forwarder.raw('GET / HTTP/1.1', ['Connection: Upgrade', 'Upgrade: words']);
    assert.deepEqual([answer.status, headerOf(answer, 'x-name'), answer.isComplete], [403, '\xe9', false]);
  });
});
