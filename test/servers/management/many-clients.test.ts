/** Tests the management server with many callers and watchers, through a plain HTTP/2 client and the `.proto` files. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { join } from 'node:path';
import { it } from 'node:test';
import { loadSync, type ServiceDefinition } from '@grpc/proto-loader';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import type { GetLoadResponse__Output } from '../../../src/gen/funk/v1/GetLoadResponse.ts';
import type { GetShardMapResponse__Output } from '../../../src/gen/funk/v1/GetShardMapResponse.ts';
import type { GetStatusResponse__Output } from '../../../src/gen/funk/v1/GetStatusResponse.ts';
import type { WatchResponse__Output } from '../../../src/gen/funk/v1/WatchResponse.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import type { ManagementServerOptions } from '../../../src/servers/management/server-options.ts';
import { FakeNodeHandle, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { SlowWork } from '../../io/pacing/slow-work.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { serve } from './cluster-of-two.ts';

const PROTOS = loadSync(join(ROOT, 'proto/funk/v1/node.proto'), { longs: Number, defaults: true });
const NODE = PROTOS['funk.v1.Node'] as ServiceDefinition;
const PROBE = '/grpc.health.v1.Health/Check';
const PREFIX_BYTES = 5;

/** A call with an empty request. */
class Call<Response> {
  readonly stream: ClientHttp2Stream;
  readonly responses: Response[] = [];
  /** Resolves with the status, followed by the error's code if there is one. */
  readonly ended: Promise<string>;

  constructor(session: ClientHttp2Session, name: string, endsRequest = true) {
    const method = NODE[name];
    this.stream = session.request({
      ':method': 'POST',
      ':path': method?.path ?? name,
      'content-type': 'application/grpc',
    });
    this.stream[endsRequest ? 'end' : 'write'](Buffer.alloc(PREFIX_BYTES));
    let unread = Buffer.alloc(0);
    this.stream.on('data', (bytes: Buffer) => {
      unread = Buffer.concat([unread, bytes]);
      while (unread.length >= PREFIX_BYTES && unread.length >= PREFIX_BYTES + unread.readUInt32BE(1)) {
        const end = PREFIX_BYTES + unread.readUInt32BE(1);
        this.responses.push(method?.responseDeserialize(unread.subarray(PREFIX_BYTES, end)) as Response);
        unread = unread.subarray(end);
      }
    });
    let status = 'reset';
    const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
      if ('grpc-status' in headers) status = [headers['grpc-status'], headers['funk-code']].join(' ').trim();
    };
    this.stream
      .on('response', onHeaders)
      .on('trailers', onHeaders)
      .on('error', () => undefined);
    this.ended = new Promise((resolve) => this.stream.on('close', () => resolve(status)));
  }

  async response(): Promise<Response> {
    assert.equal(await this.ended, '0');
    return this.responses[0] as Response;
  }
}

/** A node whose `Owns` takes a millisecond. */
async function start(options: Partial<ManagementServerOptions> = {}) {
  const work = new SlowWork();
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  handle.owns = () => void work.perform();
  const { server, address } = await serve(handle, options);
  const sessions: ClientHttp2Session[] = [];
  const open = async (): Promise<ClientHttp2Session> => {
    const session = connect(`http://${address}`).on('error', () => undefined);
    sessions.push(session);
    await once(session, 'remoteSettings');
    return session;
  };
  const callMany = async <Response>(name: string, connections: number, each: number): Promise<Call<Response>[]> => {
    const opened = await Promise.all(Array.from({ length: connections }, open));
    return opened.flatMap((session) => Array.from({ length: each }, () => new Call<Response>(session, name)));
  };
  const close = async (): Promise<void> => {
    for (const session of sessions) session.destroy();
    await server.close();
  };
  return { handle, work, open, callMany, [Symbol.asyncDispose]: close };
}

/** Returns a copy of a map, and counts how often its epochs are read. */
function counted(map: ShardMap, reads: { count: number }): ShardMap {
  return {
    ...map,
    get epochs() {
      reads.count += 1;
      return map.epochs;
    },
  };
}

it('serves 500 concurrent calls a few at a time, and lets a probe and a light client overtake them', async () => {
  await using node = await start();
  const light = await node.open();
  const calls = await node.callMany('Owns', 5, 100);
  await until(() => node.work.total > 0);
  await Promise.all([new Call(light, PROBE).response(), new Call(light, 'GetStatus').response()]);
  assert(node.work.total < 250, `they waited for ${node.work.total} calls`);
  await Promise.all(calls.map((call) => call.response()));
  assert(node.work.longestRun <= 10, `${node.work.longestRun} calls ran together`);
});

it('refuses the calls of busy connections beyond its backlog, but not those of another', async () => {
  await using node = await start();
  const light = await node.open();
  const calls = await node.callMany('Owns', 50, 128);
  const failures = calls.map(async ({ ended }) => {
    assert.notEqual(await ended, '0');
    return await ended;
  });
  assert.equal(await Promise.any(failures), '8 FUNK_BUSY');
  await new Call(light, 'GetStatus').response();
});

it('encodes a map of 65,535 shards once, and returns a new one at once', async () => {
  await using node = await start();
  const session = await node.open();
  for (const version of [50, 2 ** 40]) {
    const reads = { count: 0 };
    const source = fakeShardMap(['n1', 'n2', 'n3'], 65_535, version);
    const standbys = [source.ownerOf.map((owner) => (owner + 1) % 3)];
    node.handle.change({ shardMap: counted({ ...source, standbys }, reads) });
    for (let round = 0; round < 3; round++) {
      const { map } = await new Call<GetShardMapResponse__Output>(session, 'GetShardMap').response();
      assert.equal(map?.version, version);
      assert.equal(map.ownerOf.join(), source.ownerOf.join());
      assert.equal(map.epochs.join(), source.epochs.join());
      assert.equal(map.standbys[0]?.ownerOf.join(), standbys[0]?.map((owner) => owner + 1).join());
    }
    assert.equal(reads.count, 1);
  }
});

it("shares a status between callers, but not a caller's address or an outdated leader", async () => {
  await using node = await start();
  for (const leaderId of ['n1', 'n1', '']) {
    if (leaderId === '') node.handle.change({ leader: undefined });
    const session = await node.open();
    const { status, yourAddress } = await new Call<GetStatusResponse__Output>(session, 'GetStatus').response();
    assert.deepEqual([status?.leaderId, yourAddress], [leaderId, `127.0.0.1:${session.socket.localPort}`]);
  }
});

it('summarizes the load once for all callers, and again for a new map', async (test) => {
  await using node = await start();
  test.mock.method(node.handle, 'now', () => 0);
  const { mock } = test.mock.method(node.handle, 'stats');
  for (const [earlier, version] of [50, 51].entries()) {
    node.handle.change({ role: 'Leader', shardMap: fakeShardMap(['n1'], 100, version) });
    const calls = await node.callMany<GetLoadResponse__Output>('GetLoad', 2, 5);
    for (const call of calls) assert.equal((await call.response()).leaderId, 'n1');
    assert.equal(mock.callCount(), earlier + 1);
  }
});

it('sends each of 600 watchers a new map and a notice once, from one encoding', async () => {
  await using node = await start();
  const watches = await node.callMany<WatchResponse__Output>('Watch', 6, 100);
  await until(() => watches.every(({ responses, stream }) => stream.closed || responses.some(({ synced }) => synced)));
  const reads = { count: 0 };
  node.handle.change({ shardMap: counted(fakeShardMap(['n1', 'n2'], 100, 77), reads) });
  node.handle.emit({ kind: 'warning', text: 'the disk is slow' });
  await until(() => watches.every(({ responses, stream }) => stream.closed || responses.some(({ notice }) => notice)));
  for (const { responses } of watches) {
    const received = responses.flatMap(({ shardMap, notice }) => shardMap?.version ?? notice?.text ?? []);
    assert.deepEqual(received, [40, 77, 'the disk is slow']);
  }
  assert.equal(reads.count, 1);
});

it('refuses watchers before they use up the connections, and still serves calls', async () => {
  await using node = await start({ connectionsMax: 400 });
  const watches = await node.callMany('Watch', 4, 90);
  await until(() => watches.every(({ responses, stream }) => stream.closed || responses.length > 0));
  const refused = await Promise.all(watches.filter(({ stream }) => stream.closed).map(({ ended }) => ended));
  assert.deepEqual(refused, new Array(10).fill('8 FUNK_STREAM_LIMIT'));
  await new Call(await node.open(), 'GetStatus').response();
});

it('refuses a watch whose caller has lost its permission while the call was waiting', async () => {
  let checks = 0;
  let isRevoked = false;
  const refusal: AccessControl['refusal'] = () => {
    checks += 1;
    return isRevoked ? { kind: 'unknown', reason: 'the token was revoked' } : undefined;
  };
  await using node = await start({ access: { ...OPEN_ACCESS, isEnforced: true, refusal } });
  const watch = new Call(await node.open(), 'Watch', false);
  await until(() => checks > 0);
  isRevoked = true;
  watch.stream.end();
  await until(() => watch.stream.closed || watch.responses.length > 0);
  assert.deepEqual(watch.responses, []);
  assert.equal(await watch.ended, '16 FUNK_UNKNOWN_CALLER');
});
