/** Tests clients that call the shard owner directly, with real servers on loopback and a fake cluster. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2 from 'node:http2';
import { afterEach, describe, it } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { Channel, credentials, type InterceptingListener, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { SeededRandom } from '../../../src/base/random.ts';
import { ShardCalls, type ShardCallsOptions } from '../../../src/routing/client/shard-calls.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';
import { type EchoClient, echoClient, EchoServer, say as sayTo, type EchoResult } from './echo-server.ts';
import { FakeSource } from './fake-source.ts';

const open: (() => void)[] = [];

afterEach(() => {
  while (open.length > 0) open.pop()?.();
});

const byNumber = (request: unknown, count: number): number => Number.parseInt(String(request), 10) % count;

interface Rig {
  readonly source: FakeSource;
  readonly servers: readonly EchoServer[];
  readonly calls: ShardCalls;
  readonly client: EchoClient;
}

/**
 * Starts servers with the given names. Ten shards are assigned to them round-robin, starting with shard 0 on the first.
 */
async function rig(names: readonly string[], options: Partial<ShardCallsOptions> = {}): Promise<Rig> {
  const servers = await Promise.all(names.map((name) => new EchoServer(name).start()));
  const source = new FakeSource();
  const paths = ['Say', 'Wait', 'Chat', 'List'].map((name) => `/test.Echo/${name}`);
  const calls = new ShardCalls({
    source,
    endpoint: 'echo',
    credentials: credentials.createInsecure(),
    shardOf: Object.fromEntries(paths.map((path) => [path, byNumber])),
    random: new SeededRandom(3),
    ...options,
  });
  const client = echoClient('nobody', calls.clientOptions());
  open.push(() => {
    client.close();
    calls.close();
    for (const server of servers) server.kill();
  });
  return { source, servers, calls, client };
}

function show({ source, servers }: Pick<Rig, 'source' | 'servers'>, owners: readonly string[], version = 40): void {
  source.showNodes(Object.fromEntries(servers.map((server) => [server.name, { 'ep.echo': server.address }])));
  source.show({ shardMap: fakeShardMap(owners, 10, version) });
}

function say(
  to: EchoClient,
  text: string,
  options: { timeoutMs?: number; metadata?: Metadata } = {},
): Promise<EchoResult> {
  return sayTo(to, text, { metadata: new Metadata(), ...options });
}

type Refusal = ReturnType<EchoServer['refuse']>;

function refusal(reason: string, headers: Readonly<Record<string, string>> = {}): Refusal {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries({ 'funknode-reason': reason, ...headers })) metadata.set(name, value);
  const code = reason === 'moved' ? status.FAILED_PRECONDITION : status.UNAVAILABLE;
  return { code, details: `refused: ${reason}`, metadata };
}

describe('calls to the owner of a shard', () => {
  it('go directly to the owner, with the shard and map version in their headers', async () => {
    const at = await rig(['a', 'b']);
    show(at, ['a', 'b']);
    for (let shard = 0; shard < 10; shard++) {
      assert.deepEqual((await say(at.client, String(shard))).by, shard % 2 === 0 ? 'a' : 'b');
    }
    const { lastMetadata } = at.servers[1] as EchoServer;
    assert.deepEqual(lastMetadata?.get('funknode-shard'), ['9']);
    assert.deepEqual(lastMetadata?.get('funknode-map'), ['40']);
    assert.deepEqual(lastMetadata?.get('funknode-redirect'), []);
    assert.deepEqual(at.calls.counts(), { calls: 10, retries: {}, refused: 0, waiting: 0, channels: 2 });
  });

  it('drop a message that grpc-js delivers after the status', async (t) => {
    const at = await rig(['a']);
    show(at, ['a']);
    const created = t.mock.method(Channel.prototype, 'createCall');
    const chat = at.client.chat(new Metadata());
    const codes: unknown[] = [];
    chat.on('error', (error: ServiceError) => codes.push(error.code));
    chat.write('1 word');
    await once(chat, 'data');
    const inner: unknown = created.mock.calls[0]?.result;
    const { listener } = inner as { readonly listener: InterceptingListener };
    chat.once('status', () => listener.onReceiveMessage(Buffer.from('late')));
    chat.cancel();
    await until(() => codes.length > 0);
    await nextTurn();
    assert.deepEqual(codes, [status.CANCELLED]);
  });

  it('request a redirect if configured to', async () => {
    const at = await rig(['a'], { redirect: true });
    show(at, ['a']);
    await say(at.client, '1');
    assert.deepEqual(at.servers[0]?.lastMetadata?.get('funknode-redirect'), ['1']);
  });

  it('are balanced round-robin if they have no key, unless their metadata names a shard', async () => {
    const at = await rig(['a', 'b'], { shardOf: {} });
    show(at, ['a', 'b']);
    const all = new Set<string>();
    for (let call = 0; call < 4; call++) all.add((await say(at.client, 'x')).by);
    assert.deepEqual([...all].sort(), ['a', 'b']);
    const metadata = new Metadata();
    metadata.set('funknode-shard', '3');
    for (let call = 0; call < 4; call++) assert.equal((await say(at.client, 'x', { metadata })).by, 'b');
  });

  it('support bidirectional and one-way streams, regardless of when the first message is sent', async () => {
    const at = await rig(['a', 'b']);
    show(at, ['a', 'b']);
    const chat = at.client.chat(new Metadata());
    const heard: string[] = [];
    const ended = new Promise<void>((resolve, reject) => {
      chat.on('data', (text: string) => heard.push(text));
      chat.on('end', resolve);
      chat.on('error', reject);
    });
    for (let word = 0; word < 100; word++) chat.write(`1 ${word}`);
    chat.end();
    await ended;
    assert.deepEqual(
      heard,
      Array.from({ length: 100 }, (_, word) => `b:1 ${word}`),
    );
    const listed: string[] = [];
    for await (const letter of at.client.list('12', new Metadata())) listed.push(letter as string);
    assert.deepEqual(listed, ['a:1', 'a:2']);
  });

  it('fail with INVALID_ARGUMENT if the key is invalid', async () => {
    const at = await rig(['a']);
    show(at, ['a']);
    const refused = await say(at.client, 'not a number');
    assert.equal(refused.code, status.INVALID_ARGUMENT);
    assert.equal(at.servers[0]?.handled, 0);
  });

  it('wait for a slow source until their deadline', async () => {
    const at = await rig(['a']);
    const expired = await say(at.client, '1', { timeoutMs: 60 });
    assert.equal(expired.code, status.DEADLINE_EXCEEDED);
    assert.match(expired.details, /never sent: no shard map is known yet/);
    const waiting = say(at.client, '1');
    await sleep(20);
    show(at, ['a']);
    assert.equal((await waiting).by, 'a');
  });
});

describe('a shard that has moved', () => {
  it('is found through the hint in the response, which later calls also use until the map catches up', async () => {
    const at = await rig(['a', 'b']);
    const [a, b] = at.servers as [EchoServer, EchoServer];
    show(at, ['a']);
    a.refuse = () => refusal('moved', { 'funknode-owner': 'b', 'funknode-endpoint': b.address, 'funknode-map': '50' });
    assert.equal((await say(at.client, '1')).by, 'b');
    assert.deepEqual(b.lastMetadata?.get('funknode-map'), ['50']);
    assert.deepEqual(at.calls.counts().retries, { moved: 1 });
    assert.equal((await say(at.client, '1')).by, 'b');
    assert.deepEqual(at.calls.counts().retries, { moved: 1 }, 'the second call knew');
    // A map that is at least as new as the hint replaces it.
    a.refuse = () => undefined;
    show(at, ['a'], 50);
    assert.equal((await say(at.client, '1')).by, 'a');
  });

  it('is also discovered from a proxied response', async () => {
    const at = await rig(['a', 'b']);
    const [a] = at.servers as [EchoServer];
    show(at, ['a']);
    // Simulate node a proxying the call, so that the response names b as the serving node.
    const end = refusal('bad-key', { 'funknode-owner': 'b' });
    a.refuse = () => end;
    assert.equal((await say(at.client, '1')).details, 'refused: bad-key');
    assert.equal((await say(at.client, '1')).by, 'b');
  });

  it('is followed by streams whose messages are all still buffered', async () => {
    const at = await rig(['a', 'b']);
    const [a, b] = at.servers as [EchoServer, EchoServer];
    show(at, ['a']);
    a.refuse = () => refusal('moved', { 'funknode-owner': 'b', 'funknode-map': '50' });
    const chat = at.client.chat(new Metadata());
    const heard: string[] = [];
    const ended = new Promise<void>((resolve, reject) => {
      chat.on('data', (text: string) => heard.push(text));
      chat.on('end', resolve);
      chat.on('error', reject);
    });
    for (let word = 0; word < 20; word++) chat.write(`1 ${word}`);
    chat.end();
    await ended;
    assert.deepEqual(
      heard,
      Array.from({ length: 20 }, (_, word) => `${b.name}:1 ${word}`),
    );
  });

  it('delays calls while it has no owner, until the map names one', async () => {
    const at = await rig(['a', 'b']);
    const [a] = at.servers as [EchoServer];
    show(at, ['a']);
    let refusals = 0;
    a.refuse = () => {
      refusals += 1;
      return refusal('moving');
    };
    const waiting = say(at.client, '1');
    // The first refusal has to wait for the connection to be established.
    for (const end = performance.now() + 60_000; refusals === 0 && performance.now() < end;) await sleep(5);
    await sleep(150);
    // The call may be in the middle of a retry.
    for (const end = performance.now() + 60_000; at.calls.counts().waiting === 0 && performance.now() < end;)
      await sleep(1);
    assert.equal(at.calls.counts().waiting, 1);
    assert.equal(at.calls.counts().channels, 1);
    show(at, ['b'], 50);
    await nextTurn();
    assert.equal(at.calls.counts().channels, 2, 'the change ends the back-off, so the call connects to the new owner');
    assert.equal((await waiting).by, 'b');
    assert.ok(refusals < 8, `asked ${refusals} times in 150 ms`);
    assert.equal(at.source.listenerCount, 1, 'the room listens to nothing while it is empty');
  });

  it('is retried with increasing back-off if nodes redirect in a loop', async () => {
    const at = await rig(['a', 'b']);
    const [a, b] = at.servers as [EchoServer, EchoServer];
    show(at, ['a']);
    let asked = 0;
    const ring = (owner: string) => (): Refusal => {
      asked += 1;
      return refusal('moved', { 'funknode-owner': owner, 'funknode-map': '50' });
    };
    a.refuse = ring('b');
    b.refuse = ring('a');
    const refused = await say(at.client, '1', { timeoutMs: 600 });
    assert.equal(refused.code, status.DEADLINE_EXCEEDED);
    assert.ok(asked > 4 && asked < 60, `asked ${asked} times`);
  });

  it('has a bounded call queue that rejects further calls immediately and frees slots afterwards', async () => {
    const at = await rig(['a'], { queuedMax: 3 });
    const held = [1, 2, 3].map((shard) => say(at.client, String(shard)));
    await sleep(20);
    const refused = await say(at.client, '4');
    assert.equal(refused.code, status.RESOURCE_EXHAUSTED);
    assert.equal(at.calls.counts().refused, 1);
    show(at, ['a']);
    assert.deepEqual(
      (await Promise.all(held)).map((said) => said.by),
      ['a', 'a', 'a'],
    );
    assert.equal((await say(at.client, '4')).by, 'a');
    assert.equal(at.calls.counts().waiting, 0);
  });

  it('holds a call without a deadline until waitTimeoutMs elapses, and drops a canceled call immediately', async () => {
    const at = await rig(['a'], { waitTimeoutMs: 80 });
    const said = await new Promise<{ code?: number }>((resolve) => {
      at.client.say('1', new Metadata(), {}, (error) => resolve((error ?? {}) as { code?: number }));
    });
    assert.equal(said.code, status.UNAVAILABLE);
    const cancelled = await new Promise<{ code?: number }>((resolve) => {
      const call = at.client.wait('1', new Metadata(), {}, (error) => resolve((error ?? {}) as { code?: number }));
      setTimeout(() => call.cancel(), 10);
    });
    assert.equal(cancelled.code, status.CANCELLED);
    await sleep(5);
    assert.equal(at.calls.counts().waiting, 0);
  });
});

describe('an owner that dies', () => {
  it('only delays unsent calls, which go to the next owner', async () => {
    const at = await rig(['a', 'b']);
    const [a, b] = at.servers as [EchoServer, EchoServer];
    show(at, ['a', 'b']);
    assert.equal((await say(at.client, '0')).by, 'a');
    a.kill();
    // The client needs several event loop turns to notice the closed connection. On a busy machine, a single timer may
    // span only one turn.
    for (let turn = 0; turn < 20; turn++) await sleep(2);
    const waiting = Array.from({ length: 20 }, () => say(at.client, '0'));
    await sleep(200);
    assert.equal((await say(at.client, '1')).by, 'b', 'shards of others are served throughout');
    show(at, ['b'], 50);
    assert.deepEqual([...new Set((await Promise.all(waiting)).map((said) => said.by))], ['b']);
    assert.equal(b.handled, 21);
  });

  it('is used again within a second or two of restarting at the same address', async () => {
    const at = await rig(['a']);
    const [a] = at.servers as [EchoServer];
    show(at, ['a']);
    await say(at.client, '0');
    a.kill();
    await sleep(300);
    const waiting = say(at.client, '0');
    await a.start();
    const began = performance.now();
    assert.equal((await waiting).by, 'a');
    assert.ok(performance.now() - began < 3_000);
  });

  it('causes an in-flight call to be retried only if its method is declared idempotent', async () => {
    const none: string[] = [];
    const wait = ['/test.Echo/Wait'];
    for (const [idempotent, headersFirst] of [
      [none, false],
      [wait, false],
      [none, true],
      [wait, true],
    ] as const) {
      const at = await rig(['a', 'b'], { idempotent });
      const [a, b] = at.servers as [EchoServer, EchoServer];
      // A connection can also break in the middle of a response.
      a.headersFirst = headersFirst;
      show(at, ['a']);
      const answered = new Promise<{ code: number; by: string }>((resolve) => {
        at.client.wait('400', new Metadata(), {}, (error, answer = '') =>
          resolve({ code: (error as { code?: number } | null)?.code ?? status.OK, by: answer.split(':')[0] ?? '' }),
        );
      });
      await until(() => a.handled > 0);
      a.kill();
      show(at, ['b'], 50);
      const { code, by } = await answered;
      if (idempotent.length > 0) assert.deepEqual([code, by, b.handled], [status.OK, 'b', 1]);
      else assert.deepEqual([code === status.OK, by, b.handled], [false, '', 0]);
    }
  });

  it('is not confused with an application error, which is returned to the caller and never retried', async () => {
    const at = await rig(['a']);
    const [a] = at.servers as [EchoServer];
    show(at, ['a']);
    a.refuse = () => ({ code: status.FAILED_PRECONDITION, details: 'no money', metadata: new Metadata() });
    assert.deepEqual([(await say(at.client, '0')).details, at.calls.counts().retries], ['no money', {}]);
  });
});

describe('channels to owners', () => {
  it('are closed after in-flight calls complete if their address is no longer published', async () => {
    const at = await rig(['a', 'b']);
    const [a, b] = at.servers as [EchoServer, EchoServer];
    show(at, ['a', 'b']);
    await say(at.client, '0');
    await say(at.client, '1');
    assert.equal(at.calls.counts().channels, 2);
    const slow = new Promise<string>((resolve, reject) => {
      at.client.wait('300', new Metadata(), {}, (error, answer = '') =>
        error === null ? resolve(answer) : reject(error),
      );
    });
    await sleep(50);
    show({ source: at.source, servers: [b] }, ['b'], 50);
    assert.equal(at.calls.counts().channels, 1);
    assert.equal((await say(at.client, '0')).by, 'b');
    assert.equal(await slow, 'a:300');
    assert.equal(a.handled, 2);
  });

  const RETIREMENTS: Record<string, (at: Rig) => void> = {
    'their address is no longer published': ({ source }) => source.showNodes({}),
    'the client is closed': ({ calls }) => calls.close(),
  };
  for (const [reason, retire] of Object.entries(RETIREMENTS))
    it(`keep a stream beyond the next pings if ${reason}, and close after it`, async (t) => {
      const connections = t.mock.method(http2, 'connect');
      const at = await rig(['a'], { channelOptions: { 'grpc.keepalive_time_ms': 10 } });
      show(at, ['a']);
      const chat = at.client.chat(new Metadata());
      const echoes = chat.toArray();
      chat.write('1 first');
      await once(chat, 'metadata');
      const session = connections.mock.calls[0]?.result ?? assert.fail();
      retire(at);
      const pings = t.mock.method(session, 'ping');
      await until('two pings', () => pings.mock.callCount() >= 2 || session.destroyed);
      chat.end('last');
      assert.deepEqual(await echoes, ['a:1 first', 'a:last']);
      await until('the connection closes', () => session.destroyed);
    });

  it('make waitForReady wait until a node is available', async () => {
    const at = await rig(['a']);
    const late = new Promise<Error | undefined>((resolve) => at.client.waitForReady(new Date(0), resolve));
    assert.ok((await late) instanceof Error);
    const ready = new Promise<Error | undefined>((resolve) =>
      at.client.waitForReady(Number.POSITIVE_INFINITY, resolve),
    );
    show(at, ['a']);
    assert.equal(await ready, undefined);
  });

  it('reject waiting and subsequent calls once closed', async () => {
    const at = await rig(['a']);
    const waiting = say(at.client, '0');
    await sleep(10);
    at.calls.close();
    assert.equal((await waiting).code, status.UNAVAILABLE);
    assert.equal(at.source.listenerCount, 0);
  });
});

describe('per-call error handling', () => {
  it('fails a waiting call whose channel cannot be created', async () => {
    const at = await rig(['a'], { channelOptions: { 'grpc.service_config': '{' } });
    const said = say(at.client, '1');
    show(at, ['a']);
    assert.equal((await said).code, status.INTERNAL);
  });

  it('fails a call whose shard function is asynchronous and rejects', async () => {
    const shardOf = (): number => Promise.reject(new Error('no key')) as never;
    const at = await rig(['a'], { shardOf: { '/test.Echo/Say': shardOf } });
    show(at, ['a']);
    assert.match((await say(at.client, '1')).details ?? '', /must be synchronous/);
  });
});
