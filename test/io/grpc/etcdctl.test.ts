/**
 * Runs the stock `etcdctl` against a minimal store. The main case is requests with a URL in `:authority`, which
 * `node:http2` resets.
 */
// Command: npm run test:real
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ProtobufReader, ProtobufWriter } from '../../../bench/lib/protobuf.ts';
import type { GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { TestServer } from './test-server.ts';

const MEMBER = 0x1234;

function fieldsOf(message: Uint8Array): Map<number, string> {
  return new Map([...new ProtobufReader(Buffer.from(message))].map(({ field, value }) => [field, String(value)]));
}

function store(): [string, GrpcMethod][] {
  const values = new Map<string, string>();
  const header = new ProtobufWriter().varint(2, MEMBER).varint(3, 1).finish();
  const kinds: readonly (readonly [string, (request: Map<number, string>) => ProtobufWriter])[] = [
    [
      'KV/Put',
      (request) => {
        values.set(request.get(1) ?? '', request.get(2) ?? '');
        return new ProtobufWriter().bytes(1, header);
      },
    ],
    [
      'KV/Range',
      (request) => {
        const key = request.get(1) ?? '';
        const value = values.get(key);
        const reply = new ProtobufWriter().bytes(1, header);
        if (value === undefined) return reply;
        const pair = new ProtobufWriter().bytes(1, Buffer.from(key)).bytes(5, Buffer.from(value)).finish();
        return reply.bytes(2, pair).varint(4, 1);
      },
    ],
    [
      'Maintenance/Status',
      () => new ProtobufWriter().bytes(1, header).bytes(2, Buffer.from('3.4.99')).varint(4, MEMBER),
    ],
  ];
  return kinds.map(([name, answer]) => [
    `/etcdserverpb.${name}`,
    { kind: 'unary', handle: (call, request) => call.reply(answer(fieldsOf(request)).finish()) },
  ]);
}

describe('etcdctl', { skip: skipWithout('etcdctl') }, () => {
  it('runs put, get and endpoint status, with an address or a URL as the endpoint', async () => {
    await using server = await TestServer.start({ methods: store() });
    for (const endpoint of [server.address, `http://${server.address}`]) {
      const run = (...words: readonly string[]): Promise<string> =>
        runProgram('env', ['ETCDCTL_API=3', 'etcdctl', '--endpoints', endpoint, ...words], 20_000);
      assert.equal(await run('put', 'a key', `of ${endpoint}`), 'OK\n');
      assert.equal(await run('get', 'a key'), `a key\nof ${endpoint}\n`);
      assert.equal(await run('get', 'no key'), '');
      const status = await run('endpoint', 'status');
      assert.ok(status.startsWith(`${endpoint}, ${MEMBER.toString(16)}, 3.4.99, `), status);
      await assert.rejects(run('lease', 'list'), /unknown service etcdserverpb.Lease/);
    }
  });

  it('puts a megabyte, and gets an error for a value that is too large', async () => {
    await using server = await TestServer.start({ methods: store() });
    const put = (bytes: number): Promise<string> => {
      const value = `head -c ${bytes} /dev/zero | tr '\\0' x`;
      return runProgram(
        'sh',
        ['-c', `${value} | ETCDCTL_API=3 etcdctl --endpoints ${server.address} put large`],
        20_000,
      );
    };
    assert.equal(await put(1_400_000), 'OK\n');
    await assert.rejects(put(1_600_000), /etcdserver: request is too large/);
  });
});
