/** Tests the server with Node.js's built-in clients: HTTP/2, HTTP/1.1 on the same port, and misbehaving sockets. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Session, connect as connectHttp2, type IncomingHttpHeaders } from 'node:http2';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { describe, it } from 'node:test';
import type { GrpcCall, GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { GrpcServer } from '../../../src/io/grpc/grpc-server.ts';
import { PREFACE, SETTING } from '../../../src/io/grpc/http2/protocol.ts';
import { until } from '../../support/until.ts';
import { call, frame, headers, message, numbers, SAY, setting } from './frame-client.ts';
import { CHAT, ECHO, POUR, TestServer } from './test-server.ts';
import { failTest } from '../../fake-failures.ts';

const WAIT_TIMEOUT_MS = 10_000;
const MIB = 1_024 * 1_024;
const HEADERS = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' } as const;

async function ask(
  session: ClientHttp2Session,
  headers: Readonly<Record<string, string>>,
  body: Buffer,
): Promise<{ readonly body: Buffer; readonly ends: IncomingHttpHeaders }> {
  const stream = session.request({ ...HEADERS, ...headers });
  let ends: IncomingHttpHeaders = {};
  stream.on('response', (found) => (ends = found)).on('trailers', (found) => (ends = found));
  stream.end(body);
  const pieces: Buffer[] = [];
  for await (const piece of stream) pieces.push(piece as Buffer);
  return { body: Buffer.concat(pieces), ends };
}

describe('Node.js clients', () => {
  it('call methods with node:http2', async () => {
    await using server = await TestServer.start();
    const session = connectHttp2(`http://${server.address}`);
    const one = message('x'.repeat(100_000));
    const { body, ends } = await ask(session, { ':path': ECHO }, one);
    assert.ok(body.equals(one));
    assert.equal(ends['grpc-status'], '0');
    const many = await Promise.all(
      Array.from({ length: 300 }, (_, at) => ask(session, { ':path': ECHO, at: String(at) }, message(`${at}`))),
    );
    assert.deepEqual(
      many.map((reply) => reply.body),
      many.map((_, at) => message(`${at}`)),
    );
    const refused = await ask(session, { ':path': ECHO, 'content-type': 'text/plain' }, one);
    assert.equal(refused.ends[':status'], 415);
    const unknown = await ask(session, { ':path': '/none.None/None' }, one);
    assert.equal(unknown.ends['grpc-message'], 'unknown service none.None');
    session.close();
  });

  it('receive all data when they read slowly', async () => {
    await using server = await TestServer.start();
    const session = connectHttp2(`http://${server.address}`, { settings: { initialWindowSize: 1_000_000 } });
    const stream = session.request({ ...HEADERS, ':path': CHAT });
    const one = message(Buffer.alloc(100_000, 'z'));
    for (let i = 0; i < 100; i++) stream.write(one);
    stream.end();
    let size = 0;
    for await (const piece of stream) {
      size += (piece as Buffer).length;
      if (size % 7 === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    }
    assert.equal(size, one.length * 100);
    session.close();
  });

  for (const isTls of [false, true])
    it(`can change their initial window size during a response (TLS: ${isTls})`, { timeout: 60_000 }, async (t) => {
      await using server = await TestServer.start({ isTls });
      const options = { settings: { initialWindowSize: 4 * MIB }, rejectUnauthorized: false };
      const session = connectHttp2(`${isTls ? 'https' : 'http'}://${server.address}`, options);
      t.after(() => session.destroy());
      const stream = session.request({ ...HEADERS, ':path': POUR });
      const pieces: Buffer[] = [];
      const windows = [65_536, 4 * MIB, 1_000, 65_536];
      for await (const piece of stream.end(message('800')))
        if (pieces.push(piece as Buffer) % 20 === 1 && windows.length > 0)
          session.settings({ initialWindowSize: windows.shift() });
      const expected = Array.from({ length: 800 }, (_, at) => message(Buffer.alloc(10_000, 799 - at)));
      assert.ok(Buffer.concat(pieces).equals(Buffer.concat(expected)));
    });

  it('can use HTTP/1.1 with keep-alive on the same port, even when sending one byte at a time', async () => {
    await using server = await TestServer.start();
    const answer = await fetch(`http://${server.address}/v3/kv/put`, { method: 'POST', body: 'x'.repeat(200_000) });
    assert.equal(await answer.text(), 'POST /v3/kv/put 200000');
    const socket = connect(Number(server.address.split(':')[1]), '127.0.0.1');
    let heard = '';
    socket.setNoDelay(true).on('data', (bytes: Buffer) => (heard += bytes.toString()));
    for (const piece of [
      'P',
      'U',
      'T /one HTTP/1.1\r\nhost: a\r\n',
      'content-length: 2\r\n\r\nab',
      'GET /two HTTP/1.1\r\nhost: a\r\n\r\n',
    ]) {
      socket.write(piece);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    while (!heard.includes('/two')) await once(socket, 'data');
    assert.match(heard, /PUT \/one 2[\s\S]*GET \/two 0/);
    heard = '';
    socket.write('GET /three HTTP/1.1\r\nhost');
    await once(socket, 'close');
    assert.match(heard, /^HTTP\/1.1 408 /);
  });

  it('are disconnected if they send nothing, exceed the connection limit or violate the protocol', async () => {
    await using server = await TestServer.start({ limits: { headersMs: 50, connections: 1 } });
    const port = Number(server.address.split(':')[1]);
    const silent = connect(port, '127.0.0.1').resume();
    await once(silent, 'close');
    const first = connect(port, '127.0.0.1').resume();
    first.write(Buffer.concat([PREFACE, frame('settings', 0, 0)]));
    await until('the first is there', () => server.grpc.connectionCount === 1 || 'no', WAIT_TIMEOUT_MS);
    await once(connect(port, '127.0.0.1').resume(), 'close');
    first.write(frame('data', 0, 0));
    await once(first, 'close');
    await until('the first is gone', () => server.grpc.connectionCount === 0 || 'no', WAIT_TIMEOUT_MS);
  });

  it('do not time out because the server was stalled', async () => {
    let hasBegun = false;
    const open = (one: GrpcCall): void => {
      one.onMessage = (text) => one.reply(text);
      hasBegun = true;
    };
    const limits = { headersMs: 100, bodyMs: 100 };
    await using server = await TestServer.start({ limits, methods: [[SAY, { kind: 'stream', open }]] });
    const socket = connect(Number(server.address.split(':')[1]), '127.0.0.1');
    const text = message('two parts');
    socket.write(
      Buffer.concat([PREFACE, frame('settings', 0, 0), headers(1, SAY), frame('data', 0, 1, text.subarray(0, 9))]),
    );
    await until('the call has begun', () => hasBegun || 'no', WAIT_TIMEOUT_MS);
    // From here, the event loop runs timers before it reads incoming data.
    await new Promise(setImmediate);
    socket.write(frame('data', 1, 1, text.subarray(9)));
    const end = performance.now() + 1_500;
    while (performance.now() < end);
    let heard = '';
    for await (const piece of socket) {
      heard += String(piece);
      if (heard.includes('grpc-status')) break;
    }
    assert.match(heard, /two parts/);
  });

  it('that do not read are disconnected, and use little memory', async () => {
    /** A stream that accepts the first write but never completes it. */
    class Stuck extends Duplex {
      override _read(): void {}
      override _write(): void {}
    }
    const method: GrpcMethod = { kind: 'unary', handle: (one, request) => one.reply(request) };
    const grpc = new GrpcServer({
      methods: new Map([[SAY, method]]),
      limits: { unreadMs: 100, unreadBytes: 1_000_000 },
      reportFailure: failTest,
    });
    const socket = new Stuck();
    grpc.accept(socket);
    const window = frame('windowUpdate', 0, 0, numbers(0x7000_0000));
    socket.push(
      Buffer.concat([PREFACE, frame('settings', 0, 0), setting(SETTING.initialWindowSize, 0x7000_0000), window]),
    );
    for (let id = 1; id < 800; id += 2) socket.push(call(id, SAY, 'x'.repeat(16_000)));
    await until('the socket is closed', () => socket.destroyed || 'no', WAIT_TIMEOUT_MS);
    assert.ok(socket.writableLength < 1_500_000, `${socket.writableLength} bytes`);
    assert.equal(grpc.connectionCount, 0);
  });
});
