/** Tests routers mounted inside Express and in front of it. */
import assert from 'node:assert/strict';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import { describe, it, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { type HttpPair, httpPair, OWNED } from './http-rig.ts';

type ParsedRequest = IncomingMessage & { body?: unknown; rawBody?: Buffer; originalUrl?: string };
type Middleware = (request: ParsedRequest, response: ServerResponse, next: () => void) => void;

/** The subset of the Express API that these tests use. */
interface Express extends Record<'json' | 'urlencoded' | 'text' | 'raw', (options?: object) => Middleware> {
  (): RequestListener & { use(...pathAndMiddleware: readonly (string | Middleware)[]): void };
}

const require = createRequire(import.meta.url);
const express = require('express') as Express;

/** Starts a pair of nodes with the router mounted at `/x`, after `parser`. */
function behind(context: TestContext, parser: Middleware): Promise<HttpPair> {
  return httpPair(context, (routing) => {
    const app = express();
    app.use(parser);
    app.use('/x', (request, response, next) => routing.handler(OWNED, () => next())(request, response));
    app.use('/x', ({ url, originalUrl, body, rawBody }, response) =>
      response.end(JSON.stringify({ url, originalUrl, body, rawBody: rawBody?.toString() })),
    );
    return app;
  });
}

const JSON_TYPE = { 'content-type': 'application/json' };
const FORM_TYPE = { 'content-type': 'application/x-www-form-urlencoded' };
const keepRaw = { verify: (request: ParsedRequest, _response: unknown, bytes: Buffer) => (request.rawBody = bytes) };

const BODIES: readonly (readonly [string, Middleware, Record<string, string>, string | Buffer])[] = [
  ['JSON', express.json(), JSON_TYPE, '{ "a": [1, "é"], "__proto__": {"b": null} }'],
  ['compressed JSON', express.json(), { ...JSON_TYPE, 'content-encoding': 'gzip' }, gzipSync('{"a":1}')],
  [
    'JSON in UTF-16',
    express.json(),
    { 'content-type': 'application/json; charset=utf-16le' },
    Buffer.from('["é"]', 'utf16le'),
  ],
  ['a bare JSON string', express.json({ strict: false }), JSON_TYPE, '"a"'],
  ['JSON whose exact bytes were kept', express.json(keepRaw), JSON_TYPE, '{ "a":   1.0 }'],
  ['JSON that was read as text', express.text({ type: '*/*' }), JSON_TYPE, '{"a": 1}'],
  ['a form', express.urlencoded({ extended: false }), FORM_TYPE, 'a=1&a=2&b[c]=%26+%C3%A9&d='],
  ['a nested form', express.urlencoded({ extended: true }), FORM_TYPE, 'a[]=1&b[c][d]=2&e[0][f]=3&g=4&g=5'],
  ['text in Latin-1', express.text(), { 'content-type': 'text/plain; charset=iso-8859-1' }, Buffer.from([0xe9])],
  ['bytes', express.raw(), { 'content-type': 'application/octet-stream' }, Buffer.from([0, 255])],
];

describe('routing with Express', { timeout: 60_000 }, () => {
  it('forwards the URL with its mount path', async (t) => {
    const { forwarder } = await behind(t, express.json());
    assert.equal(String((await forwarder.raw('GET /x/a?b HTTP/1.1')).body), '{"url":"/a?b","originalUrl":"/x/a?b"}');
  });

  for (const [name, parser, headers, body] of BODIES) {
    it(`forwards ${name} after a parser has read it`, async (t) => {
      const { forwarder, owner } = await behind(t, parser);
      const lines = [
        ...Object.entries(headers).map((field) => field.join(': ')),
        `content-length: ${Buffer.byteLength(body)}`,
      ];
      const bytes = Buffer.from(body).toString('latin1');
      const expected = String((await owner.raw('POST /x/a HTTP/1.1', lines, bytes)).body);
      assert.match(expected, /"body":/);
      assert.equal(String((await forwarder.raw('POST /x/a HTTP/1.1', lines, bytes)).body), expected);
    });
  }

  it('forwards chunked bodies after a parser has read them, even empty ones', async (t) => {
    const { forwarder, owner } = await behind(t, express.json());
    const lines = ['content-type: application/json', 'transfer-encoding: chunked', 'trailer: x'];
    for (const body of ['3\r\n[1]\r\n0\r\nx: 1\r\n\r\n', '0\r\n\r\n']) {
      const expected = await owner.raw('POST /x HTTP/1.1', lines, body);
      assert.equal(expected.status, 200);
      assert.deepEqual((await forwarder.raw('POST /x HTTP/1.1', lines, body)).body, expected.body);
    }
  });

  it('responds with 502 and names the cause when middleware has consumed the body', async (t) => {
    const { forwarder } = await behind(t, (request, _response, next) => request.resume().on('end', next));
    const { status, body } = await forwarder.raw('POST /x HTTP/1.1', ['content-length: 2'], 'ab');
    assert.equal(status, 502);
    assert.match(String(body), /put the router before the body parser/);
    assert.equal(forwarder.errors.length, 1);
  });

  it('forwards a body that middleware is listening to', async (t) => {
    const { forwarder } = await httpPair(t, (routing) => {
      const app = express();
      app.use((request, _response, next) => {
        request.on('data', () => undefined);
        next();
      });
      app.use(routing.handler(OWNED, (request, response) => request.pipe(response)));
      return app;
    });
    assert.equal(String((await forwarder.raw('POST / HTTP/1.1', ['content-length: 2'], 'ab')).body), 'ab');
  });

  it('accepts an Express application as the handler, which sends its own 404 responses', async (t) => {
    const { forwarder, owner } = await httpPair(t, (routing) => routing.handler(OWNED, express()));
    for (const node of [owner, forwarder]) assert.equal((await node.raw('GET /none HTTP/1.1')).status, 404);
  });
});
