/** Tests a server that routes both requests and WebSockets, with a client that offers HTTP/2 as Java's does. */
import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import { httpPair, OWNED } from './http-rig.ts';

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
});
