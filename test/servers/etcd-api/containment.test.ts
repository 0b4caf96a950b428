/** Tests that an unexpected error in a call to the etcd port fails only that call, on both transports. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { describe, it } from 'node:test';
import { Client, credentials, Metadata, type StatusObject } from '@grpc/grpc-js';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import type { KeyValue } from '../../../src/model/kv/kv.ts';
import { writeKvReply } from '../../../src/servers/etcd-api/codec/kv-replies.ts';
import { decodeMessage } from '../../../src/wire/etcd/message-codec.ts';
import { createGateway, type GatewayOptions } from '../../../src/servers/etcd-api/http/gateway.ts';
import { kvService } from '../../../src/servers/etcd-api/kv-service.ts';
import { unary } from '../../../src/servers/etcd-api/service.ts';
import type { GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { failTest, recordFailures } from '../../fake-failures.ts';
import { nested } from '../../fuzz/awkward-values.ts';
import { ECHO, TestServer } from '../../io/grpc/test-server.ts';
import { createFakeContext } from './service-calls.ts';
import { GuardedStore } from '../../../src/servers/etcd-api/guarded-store.ts';

const bug = (): never => {
  throw new TypeError('a secret detail');
};

/**
 * Returns methods that throw synchronously, in a promise, in a call handler, and while encoding the store's response.
 */
function brokenMethods(onCancel: () => void): Map<string, GrpcMethod> {
  const context = createFakeContext();
  context.store.submit = (_request, answered) => {
    setImmediate(() => answered({ kind: 'done', revision: 1, result: undefined as never }));
  };
  return new Map<string, GrpcMethod>([
    ['/etcdserverpb.KV/Put', { kind: 'unary', handle: bug }],
    ...Object.entries(unary('/etcdserverpb.Lease/LeaseGrant', async () => bug())),
    ['/etcdserverpb.Lease/LeaseKeepAlive', { kind: 'stream', open: bug }],
    [
      '/etcdserverpb.Watch/Watch',
      { kind: 'stream', open: (call) => void Object.assign(call, { onMessage: bug, onCancel }) },
    ],
    ['/etcdserverpb.KV/Range', kvService(context)['/etcdserverpb.KV/Range'] as GrpcMethod],
  ]);
}

async function startGateway(options: Partial<GatewayOptions>): Promise<{ port: number; url: string } & Disposable> {
  const methods = new Map(Object.entries(kvService(createFakeContext())));
  const server = createGateway({ methods, pages: new Map(), reportFailure: failTest, ...options });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  return { port, url: `http://127.0.0.1:${port}`, [Symbol.dispose]: () => server.close().closeAllConnections() };
}

async function post(url: string, body: string): Promise<string> {
  const response = await fetch(url, { method: 'POST', body });
  return `${response.status} ${await response.text()}`;
}

describe('internal errors on the etcd port', () => {
  it('fail one gRPC call with INTERNAL, and leave its connection open', async () => {
    const { report, reported } = recordFailures();
    let cancelled = 0;
    const methods = brokenMethods(() => (cancelled += 1));
    await using server = await TestServer.start({ methods: [...methods], reportFailure: report });
    const client = new Client(server.address, credentials.createInsecure());
    const asIs = (bytes: Buffer): Buffer => bytes;
    const statusOf = async (path: string): Promise<StatusObject> => {
      const call = client.makeUnaryRequest(path, asIs, asIs, Buffer.alloc(0), new Metadata(), () => undefined);
      return ((await once(call, 'status')) as [StatusObject])[0];
    };
    for (const path of methods.keys()) {
      const { code, details } = await statusOf(path);
      assert.equal(code, 13, path);
      assert.match(details, /^internal error; the request may have taken effect/);
    }
    assert.equal((await statusOf(ECHO)).code, 0);
    assert.equal(server.grpc.connectionCount, 1);
    client.close();
    assert.deepEqual(
      reported.map(({ operation }) => operation),
      [...methods.keys()],
    );
    assert.equal(cancelled, 1, 'the stream releases what it holds');
  });

  it('fail one gateway request with 500', async () => {
    const { report, reported } = recordFailures();
    let cancelled = 0;
    const methods = brokenMethods(() => (cancelled += 1));
    using gateway = await startGateway({ methods, pages: new Map([['/health', bug]]), reportFailure: report });
    for (const path of ['kv/put', 'lease/grant', 'lease/keepalive', 'watch', 'kv/range'])
      assert.match(await post(`${gateway.url}/v3/${path}`, '{}'), /^500 \{"error":"internal error;/, path);
    const page = await fetch(`${gateway.url}/health`);
    assert.equal(page.status, 500);
    assert.doesNotMatch(await page.text(), /secret/);
    assert.deepEqual(
      reported.map(({ operation }) => operation),
      [...methods.keys(), 'GET /health'],
    );
    assert.equal(cancelled, 1);
  });

  it('fail one request when they occur in the permission check', async () => {
    const { report, reported } = recordFailures();
    const store = Object.assign(createFakeContext().store, { reportFailure: report });
    const access = { ...OPEN_ACCESS, isEnforced: true, refusal: bug };
    const guarded = new GuardedStore(store, access, { address: '', identity: undefined, token: undefined });
    const answer = await new Promise((resolve) => guarded.submit({ kind: 'listLeases' }, resolve));
    assert.deepEqual(answer, { kind: 'unknown', reason: 'internal error' });
    assert.equal(reported.length, 1);
  });

  it('do not leak a partly encoded reply into the next one', () => {
    const { writer, header } = createFakeContext();
    const kv = { key: Buffer.from('k'), value: Buffer.from('private'), version: 1, modRevision: 1, createRevision: 1 };
    const range = (kvs: KeyValue[]): Uint8Array =>
      writeKvReply(writer, header, 1, { kind: 'range', kvs, count: 0, more: false });
    assert.throws(() => range([undefined as never, kv]), TypeError);
    assert.deepEqual(decodeMessage('etcdserverpb.RangeResponse', range([])).kvs, []);
  });
});

describe('the etcd port', () => {
  const transaction = (depth: number): string => nested('{"success":[{"request_txn":', '{}', '}]}', depth);

  it('accepts transactions nested 128 deep, and responds with 400 to deeper ones', async () => {
    using gateway = await startGateway({});
    assert.match(await post(`${gateway.url}/v3/kv/txn`, transaction(128)), /^200 /);
    for (const depth of [129, 1_000, 100_000])
      assert.match(await post(`${gateway.url}/v3/kv/txn`, transaction(depth)), /^400 .*too many operations in txn/);
  });

  it('responds with 400 to a deeply nested value of the wrong type', async () => {
    using gateway = await startGateway({});
    const body = `{"key":${nested('[', '', ']', 100_000)}}`;
    assert.match(await post(`${gateway.url}/v3/kv/put`, body), /^400 .*key: a list is not/);
  });

  it('decodes a packed list of a million values', () => {
    const filters = Buffer.concat([Buffer.from([0x2a, 0x80, 0x80, 0x40]), Buffer.alloc(2 ** 20)]);
    assert.equal(decodeMessage('etcdserverpb.WatchCreateRequest', filters).filters.length, 2 ** 20);
  });

  it('splits a stream body in linear time, into at most 10,000 requests', async () => {
    const method: GrpcMethod = { kind: 'stream', open: (call) => call.end() };
    using gateway = await startGateway({ methods: new Map([['/etcdserverpb.Watch/Watch', method]]) });
    assert.equal(await post(`${gateway.url}/v3/watch`, `{}${'\n'.repeat(3_000_000)}`), '200 ');
    assert.match(
      await post(`${gateway.url}/v3/watch`, '{}\n'.repeat(10_001)),
      /^400 .*may contain at most 10000 requests/,
    );
  });

  it('rejects an unknown caller before the body arrives', async () => {
    const refusal = () => ({ kind: 'unknown', reason: 'no credentials' }) as const;
    using gateway = await startGateway({ access: { ...OPEN_ACCESS, isEnforced: true, refusal } });
    const socket = connect(gateway.port, '127.0.0.1');
    socket.write('POST /v3/kv/txn HTTP/1.1\r\nHost: a\r\nContent-Length: 1000\r\n\r\n');
    assert.match(String(await once(socket, 'data')), /400 Bad Request[\s\S]*user name is empty/);
    socket.destroy();
  });

  it('accepts only small bodies for the methods that need no credentials', async () => {
    const methods = new Map(Object.entries(unary('/etcdserverpb.Auth/Authenticate', () => ({}))));
    using gateway = await startGateway({ methods });
    assert.equal(await post(`${gateway.url}/v3/auth/authenticate`, '{}'.padEnd(65_536)), '200 {}');
    assert.match(await post(`${gateway.url}/v3/auth/authenticate`, '{}'.padEnd(65_537)), /^400 .*too large/);
  });

  it('serves pipelined requests one at a time', async () => {
    let open = 0;
    let most = 0;
    const methods = unary('/etcdserverpb.KV/Range', async () => {
      most = Math.max(most, ++open);
      await new Promise((resolve) => setImmediate(resolve));
      open -= 1;
      return { count: 1 };
    });
    using gateway = await startGateway({ methods: new Map(Object.entries(methods)) });
    const socket = connect(gateway.port, '127.0.0.1');
    const request = (connection: string): string =>
      `POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nConnection: ${connection}\r\nContent-Length: 2\r\n\r\n{}`;
    socket.write(request('keep-alive').repeat(19) + request('close'));
    assert.equal((await socket.toArray()).join('').match(/"count":"1"/g)?.length, 20);
    assert.equal(most, 1);
  });
});
