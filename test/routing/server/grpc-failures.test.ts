/** Tests that an error or cancellation in a routed gRPC call affects only that call. */
import { Metadata, status as Status } from '@grpc/grpc-js';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type ClientHttp2Stream, connect, type OutgoingHttpHeaders } from 'node:http2';
import { describe, it, type TestContext } from 'node:test';
import type { ShardId } from '../../../src/model/ids.ts';
import { encodeGrpcFrame } from '../../../src/routing/server/grpc-frames.ts';
import { servedOwnership } from '../../../src/routing/server/grpc-routing.ts';
import { until } from '../../support/until.ts';
import { FakeCluster } from './fake-cluster.ts';
import { type Echo, WordClient, type WordServer, wordServers, WORDS } from './grpc-rig.ts';

const BUG = new Error('secret detail');
const fail = (): never => {
  throw BUG;
};
const WORD = encodeGrpcFrame(Buffer.from(JSON.stringify({ shard: 1, text: 'hello' })));

interface GrpcPair {
  readonly forwarder: WordServer;
  readonly owner: WordServer;
  /** A client of the forwarder. Shard 1 belongs to the owner. */
  readonly client: WordClient;
  readonly errors: unknown[];
}

async function grpcPair(context: TestContext, options: Parameters<typeof wordServers>[2] = {}): Promise<GrpcPair> {
  const errors: unknown[] = [];
  const onError = (error: unknown): void => void errors.push(error);
  const ids = ['n1', 'n2'];
  const servers = await wordServers(new FakeCluster(ids), ids, { onError, waitMsMax: 30_000, ...options });
  const [forwarder, owner] = servers as [WordServer, WordServer];
  const client = new WordClient(forwarder);
  context.after(() => {
    for (const each of [client, ...servers]) each.close();
  });
  return { forwarder, owner, client, errors };
}

/** Starts a call on a dedicated connection, with headers that grpc-js would not send. */
function rawCall(
  context: TestContext,
  to: WordServer,
  path: string,
  headers: OutgoingHttpHeaders = {},
): ClientHttp2Stream {
  const session = connect(`http://127.0.0.1:${to.endpoint.port}`).on('error', () => undefined);
  context.after(() => session.destroy());
  const base = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
  return session.request({ ...base, ...headers }).on('error', () => undefined);
}

describe('error handling in gRPC routing', { timeout: 60_000 }, () => {
  it('fails only the call whose listener throws', async (t) => {
    const { owner, client, errors } = await grpcPair(t);
    owner.handlers.talk = (call) => {
      call.on('data', ({ text }) => (text === 'bad' ? fail() : call.write(owner.echo(call.metadata, text))));
    };
    const { path, requestSerialize, responseDeserialize } = WORDS.Talk;
    const call = client.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    call.write({ shard: 1, text: 'good' });
    await once(call, 'data');
    call.write({ shard: 1, text: 'bad' });
    const [error] = await once(call, 'error');
    assert.deepEqual([error.code, error.metadata.get('funknode-reason')], [Status.UNKNOWN, ['handler-failed']]);
    assert.deepEqual(errors, [BUG]);
    assert.equal((await client.say(1, 'next')).echo?.node, 'n2');
  });

  it("does not repeat a call whose handler passes on another router's refusal", async (t) => {
    const { owner, client } = await grpcPair(t);
    const metadata = new Metadata();
    metadata.set('funknode-reason', 'stopping');
    owner.handlers.say = (_call, respond) => respond({ code: Status.UNAVAILABLE, metadata });
    assert.equal((await client.say(1, 'once')).error?.code, Status.UNAVAILABLE);
    assert.deepEqual(owner.seen, ['once']);
  });

  it('fails the call when the TLS settings cannot be read', async (t) => {
    const { client, errors } = await grpcPair(t, { tls: fail });
    assert.equal((await client.say(1, 'hello')).error?.code, Status.INTERNAL);
    assert.deepEqual(errors, [BUG]);
  });

  it('rejects a key that cannot be included verbatim in a header', async (t) => {
    const { client } = await grpcPair(t);
    for (const key of ['\ud800', 'k'.repeat(200_000)])
      assert.equal((await client.say(key as never, 'hello')).error?.code, Status.INVALID_ARGUMENT);
  });

  it('forwards the authority, unusual metadata and an unknown status code', async (t) => {
    const { forwarder, owner } = await grpcPair(t);
    owner.handlers.say = (call, callback) => {
      const metadata = new Metadata();
      metadata.set('date', 'today');
      const details = [call.getHost(), ...call.metadata.get('__proto__'), ...call.metadata.get('constructor')].join(
        '+',
      );
      callback({ code: 99 as Status, details, metadata });
    };
    const headers = { ':authority': 'shop.test', ['__proto__']: 'a', constructor: 'b' };
    const [answer] = await once(rawCall(t, forwarder, WORDS.Say.path, headers).end(WORD), 'response');
    assert.deepEqual([answer['grpc-status'], answer['grpc-message'], answer.date], ['99', 'shop.test+a+b', 'today']);
  });

  it("gives the owner's handler the ownership's signal", async (t) => {
    const { owner, client } = await grpcPair(t);
    owner.handlers.say = ({ metadata }, callback) =>
      callback(null, owner.echo(metadata, `aborted: ${servedOwnership(metadata)?.signal.aborted}`));
    assert.equal((await client.say(1, 'hello')).echo?.text, 'aborted: false');
  });

  it('gives an unrouted method no fencing token, even if the caller supplies one', async (t) => {
    const { client } = await grpcPair(t);
    const metadata = new Metadata();
    metadata.set('funknode-shard', '0');
    metadata.set('funknode-epoch', '999');
    assert.equal(servedOwnership(metadata)?.epoch, 999);
    const { path, requestSerialize, responseDeserialize } = WORDS.Here;
    const echo = await new Promise<Echo | undefined>((resolve) =>
      client.client.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        { shard: 0, text: '' },
        metadata,
        (_, value) => resolve(value),
      ),
    );
    assert.equal(echo?.epoch, 0);
  });

  it('does not delay a handover for calls that ended before their handler could respond', async (t) => {
    const { owner } = await grpcPair(t);
    for (const { path } of [WORDS.Say, WORDS.Gather]) {
      const call = rawCall(t, owner, path, { 'grpc-timeout': '100m' });
      call.write(WORD);
      assert.equal((await once(call, 'response'))[0]['grpc-status'], String(Status.DEADLINE_EXCEEDED));
    }
    await assert.doesNotReject(owner.router.whenIdle([1 as ShardId], { signal: AbortSignal.timeout(20_000) }));
  });

  it('cancels a streaming handler after a malformed message', async (t) => {
    const { owner } = await grpcPair(t);
    let isCancelled = false;
    owner.handlers.talk = (call) => void call.resume().on('cancelled', () => (isCancelled = true));
    const call = rawCall(t, owner, WORDS.Talk.path);
    call.write(Buffer.concat([WORD, encodeGrpcFrame(Buffer.from('{'))]));
    assert.equal((await once(call, 'response'))[0]['grpc-status'], String(Status.INTERNAL));
    await until(() => isCancelled);
  });

  it('opens additional connections when the owner limits the streams per connection', async (t) => {
    const { forwarder, owner, client } = await grpcPair(t, { serverOptions: { 'grpc.max_concurrent_streams': 2 } });
    const waiting: (() => void)[] = [];
    owner.handlers.say = (call, callback) => waiting.push(() => callback(null, owner.echo(call.metadata, '')));
    const clients = [client, ...Array.from({ length: 4 }, () => new WordClient(forwarder))];
    t.after(() => clients.map((each) => each.close()));
    const said = Promise.all(clients.map((each) => each.say(1, 'hello', { timeoutMs: 60_000 })));
    await until(() => waiting.length === 5);
    assert.equal(forwarder.routing.connections, 3);
    for (const answer of waiting) answer();
    assert.ok((await said).every(({ echo }) => echo?.node === 'n2'));
    await until(() => forwarder.routing.connections === 1);
  });
});
