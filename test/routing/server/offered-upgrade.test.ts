/** Tests a server that routes both requests and WebSockets, with a client that offers HTTP/2 as Java's does. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { RequestListener } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { type HttpNode, httpPair, OWNED } from './http-rig.ts';

const OFFER = ['Connection: Upgrade, HTTP2-Settings', 'Upgrade: h2c', 'HTTP2-Settings: AAMAAABk'];
const LARGE = 'x'.repeat(1_000_000);

describe('a request that offers an upgrade to HTTP/2', () => {
  for (const [what, method, headers, sent, body] of [
    ['without a body', 'GET', [], '', ''],
    ['with a body', 'POST', ['Content-Length: 5'], 'order', 'order'],
    ['with a large body', 'POST', [`Content-Length: ${LARGE.length}`], LARGE, LARGE],
    ['with a chunked body', 'POST', ['Transfer-Encoding: chunked'], '2\r\nor\r\n3\r\nder\r\n0\r\n\r\n', 'order'],
    ['with an empty chunked body', 'POST', ['Transfer-Encoding: chunked'], '0\r\n\r\n', ''],
  ] as const)
    it(`${what} reaches the request handler, directly or through another node`, async (t) => {
      const { forwarder, owner } = await httpPair(t, (routing, server) => {
        server.on(
          'upgrade',
          routing.upgrade(OWNED, (_request, socket) => socket.end('HTTP/1.1 400 No WebSocket\r\n\r\n')),
        );
        return routing.handler(OWNED, (request, response, ownership) => {
          const seen = [request.method, request.url, request.socket.remoteAddress, ownership?.shard];
          void text(request).then((received) => response.end([...seen, received].join(' ')));
        });
      });
      for (const [node, offer] of [
        [owner, OFFER],
        [forwarder, OFFER],
        [forwarder, ['Connection: Upgrade', 'Upgrade: TLS/1.2']],
      ] as const) {
        const response = await node.raw(`${method} /cart?id=7 HTTP/1.1`, [...offer, ...headers], sent);
        assert.deepEqual([response.status, String(response.body)], [200, `${method} /cart?id=7 127.0.0.1 1 ${body}`]);
        assert.deepEqual(node.errors, []);
      }
    });

  it('can still send its body after an early response', async (t) => {
    const owner = await ownerWith(t, (_request, response) => response.writeHead(413).end());
    const socket = owner.connect();
    socket.write(
      ['POST / HTTP/1.1', 'Host: shop', ...OFFER, `Content-Length: ${8 * LARGE.length}`, '', 'x'].join('\r\n'),
    );
    assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 413/);
    // A server that has closed its socket resets the connection, which fails the writes that follow.
    await pipeline(Readable.from(Array(7).fill(LARGE)), socket);
  });

  it('gets its timeout', async (t) => {
    const owner = await ownerWith(t, (request, response) =>
      request.setTimeout(20, () => response.writeHead(408).end()),
    );
    assert.equal((await owner.raw('POST / HTTP/1.1', [...OFFER, 'Content-Length: 5'], 'or')).status, 408);
  });
});

async function ownerWith(t: TestContext, handle: RequestListener): Promise<HttpNode> {
  const { owner } = await httpPair(t, (routing, server) => {
    server.on(
      'upgrade',
      routing.upgrade(OWNED, (_request, socket) => socket.destroy()),
    );
    return routing.handler(OWNED, handle);
  });
  return owner;
}
