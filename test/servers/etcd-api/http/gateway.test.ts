/**
 * Tests the JSON gateway with requests from `curl` and scripts, with invalid input, and with requests from web pages.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Server } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { after, before, test } from 'node:test';
import { EtcdError } from '../../../../src/servers/etcd-api/etcd-error.ts';
import { decodeMessage, encodeMessage } from '../../../../src/wire/etcd/message-codec.ts';
import { createGateway } from '../../../../src/servers/etcd-api/http/gateway.ts';
import { unary } from '../../../../src/servers/etcd-api/service.ts';
import type { GrpcMethod } from '../../../../src/io/grpc/grpc-call.ts';
import { failTest } from '../../../fake-failures.ts';

const GRANT = '/etcdserverpb.Lease/LeaseGrant';
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';
const KEEP_ALIVE_RESPONSE = 'etcdserverpb.LeaseKeepAliveResponse';
const text = (value: string): string => Buffer.from(value).toString('base64');

/** Responds to each request on the stream with its ID, and fails for ID 13. */
const keepAlive: GrpcMethod = {
  kind: 'stream',
  open: (call) => {
    call.onMessage = (message) => {
      const { ID } = decodeMessage('etcdserverpb.LeaseKeepAliveRequest', message);
      if (ID === '13') call.end({ code: 14, message: 'etcdserver: no leader' });
      else if (ID === '14')
        call.sendParts([{ ID }, { TTL: 6 }].map((part) => encodeMessage(KEEP_ALIVE_RESPONSE, part)));
      else call.send(encodeMessage('etcdserverpb.LeaseKeepAliveResponse', { ID, TTL: 5 }));
    };
    call.onEnd = () => call.end();
  },
};

let server: Server;
let url = '';
before(async () => {
  const methods = new Map(
    Object.entries({
      ...unary('/etcdserverpb.KV/Put', ({ key, value, lease }, { metadata }) => {
        if (key.length === 0) throw new EtcdError('invalidArgument', 'etcdserver: key is not provided');
        const version = metadata.get('authorization') === 'secret' ? 7 : 0;
        return { prevKv: { key, value, lease, version } };
      }),
      ...unary(GRANT, ({ ID, TTL }) => ({ ID, TTL, error: '</script>' })),
      [KEEP_ALIVE]: keepAlive,
    }),
  );
  const page = async (): Promise<{ status: number; contentType: string; body: string }> => ({
    status: 200,
    contentType: 'text/plain',
    body: 'well\n',
  });
  server = createGateway({ methods, pages: new Map([['/health', page]]), reportFailure: failTest });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});
after(() => server.close());

async function post(path: string, body: unknown, headers: Record<string, string> = {}): Promise<[number, string]> {
  const sent = typeof body === 'string' ? body : JSON.stringify(body);
  const answer = await fetch(`${url}${path}`, {
    method: 'POST',
    body: sent,
    headers: { ...headers, connection: 'close' },
  });
  return [answer.status, await answer.text()];
}

test('JSON messages accept both field name styles, use strings for numbers, and omit default values', async () => {
  const put = { key: text('a'), value: text('\0ü'), lease: '-9223372036854775808', ignoreLease: true, prev_kv: true };
  const [status, body] = await post('/v3/kv/put', put, { Authorization: 'secret' });
  assert.equal(status, 200);
  assert.deepEqual(JSON.parse(body), { prev_kv: { key: put.key, value: put.value, lease: put.lease, version: '7' } });
  // `<` is escaped because it could close a script element in a page that embeds the response.
  assert.deepEqual(await post('/v3/lease/grant', { TTL: 5 }), [200, '{"TTL":"5","error":"\\u003c/script\\u003e"}']);
});

test('invalid input is rejected with a description of the problem', async () => {
  const wrong: readonly (readonly [unknown, RegExp])[] = [
    [{ key: '' }, /key is not provided/],
    [{ key: 5 }, /key: 5 is not a base64 string/],
    [{ key: 'YQ' }, /illegal base64 data at input byte 0/],
    [{ key: text('a'), lease: '1.5' }, /lease: \\"1.5\\" is not a whole number/],
    [{ key: text('a'), lease: '9223372036854775808' }, /is not a whole number from -9223372036854775808/],
    [{ key: text('a'), prev_kv: 'yes' }, /prev_kv: \\"yes\\" is not true or false/],
    ['[1]', /is not an object/],
    ['{"key":', /unexpected EOF/],
    ['{key}', /JSON/],
  ];
  for (const [body, problem] of wrong) {
    const [status, answer] = await post('/v3/kv/put', body);
    assert.equal(status, 400, answer);
    assert.match(answer, problem);
  }
  assert.equal((await post('/v3/kv/nothing', {}))[0], 404);
  assert.deepEqual(await post('/v3/kv/range', {}), [
    ...[501, '{"error":"unknown method Range","message":"unknown method Range","code":12}'],
  ]);
  assert.equal((await fetch(`${url}/v3/kv/put`)).status, 405);
  assert.equal(await (await fetch(`${url}/health?x=1`)).text(), 'well\n');
});

test('an oversized request is rejected before it has been fully received', async () => {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  socket.write(`POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999\r\n\r\n`);
  socket.write(Buffer.alloc(3_200_000, ' '));
  const [answer] = (await once(socket, 'data')) as [Buffer];
  assert.match(answer.toString(), /400 Bad Request[\s\S]*request is too large/);
  socket.destroy();
});

test('a web page cannot write', async () => {
  const put = { key: text('a'), value: text('b') };
  for (const origin of ['http://example.com', 'null', url]) {
    const [status, answer] = await post('/v3/kv/put', put, { Origin: origin, 'Content-Type': 'text/plain' });
    assert.equal(status, 403);
    assert.match(answer, /requests from browsers/);
  }
});

test('a stream sends one response per line, with an error as the last line', async () => {
  const [status, body] = await post('/v3/lease/keepalive', '{"ID":1}\n{"ID":2}\n{"ID":13}\n{"ID":3}');
  assert.equal(status, 200);
  assert.deepEqual(
    body
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown),
    [
      { result: { ID: '1', TTL: '5' } },
      { result: { ID: '2', TTL: '5' } },
      {
        error: { grpc_code: 14, http_code: 503, message: 'etcdserver: no leader', http_status: 'Service Unavailable' },
      },
    ],
  );
});

test('64-bit JSON numbers keep all their digits', async () => {
  for (const id of ['4021608128172777322', '9007199254740993', '-9223372036854775808', '9223372036854775807']) {
    const [, body] = await post('/v3/lease/grant', `{"note": "a \\" 12345678901234567 \\\\", "ID":${id}}`);
    assert.equal((JSON.parse(body) as { readonly ID: string }).ID, id);
  }
  const [, lines] = await post('/v3/lease/keepalive', '{"ID": 4021608128172777322}\n{"ID":\t4021608128172777323}');
  assert.deepEqual(lines.match(/\d{19}/g), ['4021608128172777322', '4021608128172777323']);
  const digits = '1234567890123456';
  const [, put] = await post(
    '/v3/kv/put',
    `{"key": "${digits}", "other": [0.${digits}, 1e${digits}], "lease": ${digits}}`,
  );
  assert.deepEqual(JSON.parse(put), { prev_kv: { key: digits, lease: digits } });
  assert.match((await post('/v3/kv/put', `{"key": ${digits}}`))[1], /key: 1234567890123456 is not a base64 string/);
  assert.match((await post('/v3/lease/grant', '{"ID": 9223372036854775808}'))[1], /9223372036854775808 is not a whole/);
  assert.match((await post('/v3/lease/grant', '{"TTL": 9223372036854775807}'))[1], /"TTL":"9007199254740991"/);
});

test('the gateway is also served at /v3beta/', async () => {
  assert.deepEqual(await post('/v3beta/lease/grant', { TTL: 5 }), await post('/v3/lease/grant', { TTL: 5 }));
});

test('a stream keeps its order and ends only after a message that is converted in slices', async () => {
  const [, lines] = await post('/v3/lease/keepalive', [1, 14, 2, 14].map((id) => `{"ID": ${id}}`).join('\n'));
  const expected = [
    [1, 5],
    [14, 6],
    [2, 5],
    [14, 6],
  ].map(([id, ttl]) => `{"result":{"ID":"${id}","TTL":"${ttl}"}}\n`);
  assert.equal(lines, expected.join(''));
});
