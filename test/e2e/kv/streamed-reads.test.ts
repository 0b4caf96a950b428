/** Tests reads of many keys through each API of real nodes. */
import assert from 'node:assert/strict';
import { connect } from 'node:http2';
import { join as joinPath } from 'node:path';
import { it } from 'node:test';
import type { ConnectionOptions } from 'node:tls';
import { connectKv } from '../../../src/client.ts';
import { FunkNode } from '../../../src/index.ts';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/etcd/message-codec.ts';
import { rootTls, secureData } from '../../io/tls/secured-data.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';

const KEYS = 5_000;
const timeoutMs = E2E_TIMEOUT_MS;
const RANGE = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') } as const;

const keyOf = (at: number): string => `k/${String(at).padStart(5, '0')}`;
const valueOf = (at: number): string => String(at).repeat(100);

function assertComplete(kvs: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[]): void {
  assert.equal(kvs.length, KEYS);
  const wrong = kvs.findIndex(
    ({ key, value }, at) => `${Buffer.from(key)} ${Buffer.from(value)}` !== `${keyOf(at)} ${valueOf(at)}`,
  );
  assert.equal(wrong, -1);
}

/** Makes concurrent unary calls on one connection, and returns their response messages. */
async function callAll(
  endpoint: string,
  path: string,
  request: Uint8Array,
  count: number,
  tls?: ConnectionOptions,
): Promise<Buffer[]> {
  const session = connect(`${tls === undefined ? 'http' : 'https'}://${endpoint}`, { ...tls, maxSessionMemory: 1_000 });
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(request.length, 1);
  const call = async (): Promise<Buffer> => {
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });
    let status: unknown;
    stream.on('trailers', (trailers) => (status = trailers['grpc-status']));
    const body = Buffer.concat(await stream.end(Buffer.concat([prefix, request])).toArray());
    assert.deepEqual([status, body.readUInt32BE(1)], ['0', body.length - 5]);
    return body.subarray(5);
  };
  try {
    return await Promise.all(Array.from({ length: count }, call));
  } finally {
    session.destroy();
  }
}

async function fill(kv: ReturnType<typeof connectKv>): Promise<void> {
  for (let from = 0; from < KEYS; from += 125) {
    const puts = Array.from(
      { length: 125 },
      (_, at) => ({ kind: 'put', key: keyOf(from + at), value: valueOf(from + at) }) as const,
    );
    await kv.txn([], puts, [], { timeoutMs });
  }
}

it('every API returns all keys of a large range', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const voter = scratch.start({ id: 'n1', cluster, args: ['--bootstrap', '--client-endpoint', '127.0.0.1:0'] });
  await voter.waitForState('Operational');
  const etcd = await voter.endpoint('ep.client');
  const management = await voter.endpoint('ep.clusterfunk.management');
  await using kv = connectKv(management);
  await fill(kv);

  // Together, these responses are larger than the amount of unread data at which a connection is congested.
  const [first, ...others] = await callAll(
    etcd,
    '/etcdserverpb.KV/Range',
    encodeMessage('etcdserverpb.RangeRequest', RANGE),
    60,
  );
  assertComplete(decodeMessage('etcdserverpb.RangeResponse', first as Buffer).kvs);
  assert.ok(others.every((other) => other.equals(first as Buffer)));

  const body = JSON.stringify({ key: btoa('k/'), range_end: btoa('k0') });
  const json = (await (await fetch(`http://${etcd}/v3/kv/range`, { method: 'POST', body })).json()) as {
    readonly kvs: readonly { readonly key: string; readonly value: string }[];
  };
  assertComplete(
    json.kvs.map(({ key, value }) => ({ key: Buffer.from(key, 'base64'), value: Buffer.from(value, 'base64') })),
  );

  const unary = serviceDefinition('funk.v1.Kv')['Range'];
  assert(unary !== undefined);
  const [response] = await callAll(management, unary.path, unary.requestSerialize(RANGE), 1);
  assertComplete(unary.responseDeserialize(response as Buffer).kvs);
  assertComplete((await kv.range({ prefix: 'k/' }, { timeoutMs })).kvs);

  const join = [await voter.endpoint('ep.serf')];
  await using embedded = new FunkNode({ clusterName: cluster, role: 'non-member', interface: '127.0.0.1', join });
  await embedded.start();
  assertComplete((await embedded.kv.range({ prefix: 'k/' }, { timeoutMs })).kvs);
  const { result } = await embedded.kv.mutate({ kind: 'delete', prefix: 'k/', prevKv: true }, { timeoutMs });
  assert(result.kind === 'delete');
  assertComplete(result.prevs);
});

it('a secured node streams large ranges to an authorized user', async () => {
  await using scratch = new Scratch();
  const authority = new TestAuthority();
  secureData(joinPath(scratch.directory, 'n1'), 'n1', authority);
  const voter = scratch.start({
    id: 'n1',
    cluster: freshClusterName(),
    args: ['--bootstrap', '--client-endpoint', '127.0.0.1:0'],
  });
  await voter.waitForState('Operational');
  await using kv = connectKv(await voter.endpoint('ep.clusterfunk.management'), {
    credentials: authority.user('root').material,
  });
  await fill(kv);
  assertComplete((await kv.range({ prefix: 'k/' }, { timeoutMs })).kvs);
  const request = encodeMessage('etcdserverpb.RangeRequest', RANGE);
  const tls = { ...rootTls(authority), ALPNProtocols: ['h2'] };
  for (const response of await callAll(await voter.endpoint('ep.client'), '/etcdserverpb.KV/Range', request, 2, tls))
    assertComplete(decodeMessage('etcdserverpb.RangeResponse', response).kvs);
});
