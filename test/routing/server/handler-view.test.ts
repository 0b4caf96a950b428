/** Tests that a handler can treat a forwarded request like one that it has received directly. */
import assert from 'node:assert/strict';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import { describe, it } from 'node:test';
import { type HttpPair, httpPair, OWNED } from './http-rig.ts';

type Middleware = (request: IncomingMessage & { ip: string }, response: ServerResponse, next: () => void) => void;
const express = createRequire(import.meta.url)('express') as () => RequestListener & {
  use(middleware: Middleware): void;
  set(name: string, value: unknown): void;
};
const TRANSIT = { 'Funknode-Hops': '2', 'funknode-map': '1', 'funknode-redirect': '1' };

describe('the headers that a handler sees', () => {
  it('can be copied to any number of nested calls', async (t) => {
    const pair: HttpPair = await httpPair(t, (routing) =>
      routing.handler(OWNED, ({ url = '', headers }, response) => {
        if (url.length > 10) return void response.end('innermost');
        void fetch(`${pair.forwarder.url}${url}x`, { headers: headers as Record<string, string> }).then(
          async (nested) => response.end(await nested.text()),
        );
      }),
    );
    for (const headers of [{}, TRANSIT])
      assert.equal(await (await fetch(pair.owner.url, { headers })).text(), 'innermost');
  });

  it('have no routing state in any of their forms, or in upgrade and fetch handlers', async (t) => {
    const seen: unknown[] = [];
    const { owner } = await httpPair(t, (routing, server) => {
      server.on(
        'upgrade',
        routing.upgrade(OWNED, ({ headers, headersDistinct, rawHeaders }, socket) => {
          seen.push(headers, headersDistinct, rawHeaders);
          socket.end('HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n');
        }),
      );
      return () => assert.fail();
    });
    const headers = { ...TRANSIT, other: 'kept' };
    await owner.raw('GET / HTTP/1.1', [
      'Connection: Upgrade',
      'Upgrade: x',
      ...Object.entries(headers).map((pair) => pair.join(': ')),
    ]);
    const serve = owner.routing.fetch(OWNED, (request) => Response.json([...request.headers]));
    seen.push(await (await serve(new Request('http://shop/', { headers }))).json());
    assert.deepEqual(JSON.stringify(seen).match(/funknode|kept/giu), ['kept', 'kept', 'kept', 'kept']);
  });
});

describe("the client's address in Express", () => {
  for (const mount of ['in front', 'as middleware', 'with behindProxy'])
    it(`is the same on both nodes, with the router ${mount}`, async (t) => {
      for (const [trusted, client] of [
        [1, '192.0.2.3'],
        [2, '192.0.2.2'],
        ['loopback', '192.0.2.3'],
      ]) {
        const pair = await httpPair(
          t,
          (routing) => {
            const app = express();
            app.set('trust proxy', trusted);
            if (mount === 'as middleware')
              app.use((request, response, next) => routing.handler(OWNED, () => next())(request, response));
            app.use(({ ip }, response) => response.end(ip));
            if (mount === 'as middleware') return app;
            return routing.handler(OWNED, mount === 'in front' ? app : (request, response) => app(request, response));
          },
          mount === 'with behindProxy' ? { behindProxy: true } : {},
        );
        const headers = { 'x-forwarded-for': '192.0.2.1, 192.0.2.2, 192.0.2.3' };
        for (const { url } of [pair.owner, pair.forwarder])
          assert.equal(await (await fetch(url, { headers })).text(), client);
      }
    });
});
