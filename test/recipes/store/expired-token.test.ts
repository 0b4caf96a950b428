/** Tests a client whose token expires, against scripted endpoints with etcd's error messages. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { it, type TestContext } from 'node:test';
import { coordination } from '../../../src/recipes.ts';
import { TokenRefusals } from '../../../src/recipes/store/token-refusals.ts';

const HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
/** Field 1 of every response: a header with cluster ID 1, revision 1 and term 1. */
const RESPONSE_HEADER = [10, 6, 8, 1, 24, 1, 32, 1];

function frame(fields: readonly number[]): Buffer {
  const message = [...RESPONSE_HEADER, ...fields];
  return Buffer.of(0, 0, 0, 0, message.length, ...message);
}

function respond(stream: ServerHttp2Stream, ...fields: readonly number[]): void {
  if (stream.destroyed) return;
  stream.respond(HEADERS, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
  stream.end(frame(fields));
}

function refuse(stream: ServerHttp2Stream, status: number, message: string): void {
  stream.respond({ ...HEADERS, 'grpc-status': status, 'grpc-message': `etcdserver: ${message}` }, { endStream: true });
}

type Handler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, body: Buffer) => unknown;

async function listen(t: TestContext, serve: Handler): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1');
  server.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined).once('data', (body: Buffer) => void serve(stream, headers, body));
  });
  server.on('session', (session) => t.after(() => session.destroy()));
  t.after(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Encodes a length-delimited field of less than 128 bytes. */
function field(number: number, bytes: Uint8Array | readonly number[]): number[] {
  return [number * 8 + 2, bytes.length, ...bytes];
}

/** The field `created` of a watch response. */
const CREATED: readonly number[] = [24, 1];
/** An event whose key has `mod_revision` 2. */
const PUT: readonly number[] = field(11, field(2, [...field(1, Buffer.from('shop/prices/tea')), 24, 2]));

/** Encodes `created`, `canceled` and `cancel_reason` of a watch response. */
function canceled(reason: string): number[] {
  return [...CREATED, 32, 1, ...field(6, Buffer.from(`etcdserver: ${reason}`))];
}

it('completes a read that moves to another endpoint during a new login', { timeout: 60_000 }, async (t) => {
  const events = new EventEmitter();
  const stalled = once(events, 'attempt 1');
  const repeated = once(events, 'attempt 2');
  let attempts = 0;
  const serve: Handler = async (stream, headers, body) => {
    const { ':path': path = '', token } = headers;
    // The first attempt gets no response, and the token expires. The next login lasts until the second attempt.
    const valid = attempts === 0 ? 'a' : 'b';
    if (body.includes('stalled')) events.emit(`attempt ${++attempts}`);
    if (body.includes('stalled') && attempts === 1) return;
    if (!/KV|Authenticate/.test(path)) respond(stream);
    else if (token !== undefined && token !== valid) refuse(stream, 16, 'invalid auth token');
    else if (path.endsWith('/Authenticate')) {
      if (attempts > 0) await repeated;
      respond(stream, 18, 1, valid.charCodeAt(0));
    } else if (token === undefined) refuse(stream, 3, 'user name is empty');
    else respond(stream);
  };
  const endpoints = [await listen(t, serve), await listen(t, serve)];
  await using shared = coordination({ endpoints, user: 'ann', password: 'secret' }, { namespace: 'shop' });

  const first = shared.counter('stalled').get();
  await stalled;
  assert.deepEqual(await Promise.all([first, shared.counter('other').get()]), [0, 0]);
});

for (const [status, reason] of [
  [16, 'invalid auth token'],
  [3, 'revision of auth store is old'],
] as const) {
  it(`logs in again if a new watch is canceled with "${reason}"`, { timeout: 60_000 }, async (t) => {
    let valid = 'a';
    const endpoint = await listen(t, (stream, { ':path': path = '', token }) => {
      if (path.endsWith('/Authenticate')) respond(stream, ...field(2, Buffer.from(valid)));
      else if (path.endsWith('/Watch')) {
        valid = 'b';
        respond(stream, ...(token === valid ? PUT : canceled(reason)));
      } else if (path.includes('KV') && token !== valid) refuse(stream, status, reason);
      else respond(stream);
    });
    const source = { endpoints: [endpoint], user: 'ann', password: 'secret' };
    await using shared = coordination(source, { namespace: 'shop' });

    const kinds: string[] = [];
    for await (const { kind } of shared.observe('prices/')) {
      kinds.push(kind);
      if (kind === 'put') break;
    }
    assert.deepEqual(kinds, ['list', 'put']);
  });
}

it('logs in again each time that only the server of its watches has lost a token', { timeout: 60_000 }, async (t) => {
  let logins = 0;
  let lost = 1;
  const endpoint = await listen(t, (stream, { ':path': path = '', token }) => {
    if (path.endsWith('/Authenticate')) respond(stream, ...field(2, Buffer.from(`${++logins}`)));
    else if (path.endsWith('/Watch'))
      respond(stream, ...(Number(token) > lost ? [...CREATED, ...PUT] : canceled('invalid auth token')));
    else respond(stream);
  });
  await using shared = coordination({ endpoints: [endpoint], user: 'ann', password: 'secret' }, { namespace: 'shop' });

  const firstChange = async (): Promise<string | undefined> => {
    for await (const { kind } of shared.observe('prices/')) if (kind !== 'list') return kind;
    return undefined;
  };
  for (; lost <= 12; lost++) {
    assert.deepEqual(await Promise.all(Array.from({ length: 20 }, firstChange)), Array(20).fill('put'));
    assert.equal(logins, lost + 1);
  }
});

it('fails a watch if every new token is refused although reads accept it', { timeout: 60_000 }, async (t) => {
  let watches = 0;
  let accepted: ServerHttp2Stream | undefined;
  const endpoint = await listen(t, (stream, { ':path': path = '' }) => {
    if (path.endsWith('/Authenticate')) respond(stream, ...field(2, Buffer.from('a')));
    else if (path.endsWith('/Watch')) {
      // The first watch is accepted, and keeps receiving events while the others are refused.
      if (accepted === undefined) stream.respond(HEADERS);
      accepted ??= stream;
      accepted.write(frame(PUT));
      if (stream === accepted) return;
      watches += 1;
      respond(stream, ...canceled('invalid auth token'));
    } else respond(stream);
  });
  await using shared = coordination({ endpoints: [endpoint], user: 'ann', password: 'secret' }, { namespace: 'shop' });

  const earlier = shared.observe('prices/')[Symbol.asyncIterator]();
  await earlier.next();
  await earlier.next();
  await assert.rejects(async () => {
    for await (const { kind } of shared.observe('stock/', { signal: t.signal })) assert.equal(kind, 'list');
  }, /invalid auth token/);
  assert.ok(watches > 1 && watches < 20, `${watches} watches`);
});

it('retries a refused watch an hour after it has given up on another', () => {
  const refusals = new TokenRefusals();
  for (let now = 0; now < 20_000; now += 100) refusals.onRefused(now);
  assert.equal(refusals.onRefused(20_000), undefined);
  assert.equal(refusals.onRefused(3_600_000), 100);
});
