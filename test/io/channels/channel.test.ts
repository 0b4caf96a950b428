/** Tests clients against an HTTP/2 server that closes its connections as a proxy does, or responds slowly. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http2, { type ClientHttp2Session, constants, createServer, type ServerHttp2Stream } from 'node:http2';
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectivityState, credentials, Metadata } from '@grpc/grpc-js';
import { connectKv, connectManagement, openClusterReader, shardCalls } from '../../../src/client.ts';
import { ClientConnection } from '../../../src/client/client-connection.ts';
import { TimedOutError } from '../../../src/client/client-errors.ts';
import { identifyNode } from '../../../src/client/node-identity.ts';
import { floorsAt } from '../../../src/core/cluster/replica/token-floor.ts';
import { closeWhenIdle, handshakeOf, isSettingUp, openChannel } from '../../../src/io/channels/channel.ts';
import { HEALTH_CHECK } from '../../../src/io/channels/dial.ts';
import { HomeCluster } from '../../../src/io/channels/home-cluster.ts';
import { classifyError } from '../../../src/io/etcd-client/etcd-failures.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import { type EchoClient, echoClient } from '../../routing/client/echo-server.ts';
import { FakeSource } from '../../routing/client/fake-source.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';

const GRPC = { ':status': 200, 'content-type': 'application/grpc' };
const HOME = { 'funk-cluster-id': 'home', 'funk-has-leader': 'true', 'funk-cluster-created': 1, 'funk-term': 5 };
const STRAY = { ...HOME, 'funk-cluster-id': 'other' };
/** The servers' clock, which is far from the client's. */
const NOW_MS = Date.UTC(2026, 0);

function restored(agoMs = 0): typeof HOME {
  return { ...HOME, 'funk-cluster-id': 'restored', 'funk-term': floorsAt(NOW_MS - agoMs).term };
}

/** Echoes every call. */
class FakeNode {
  at: Endpoint = { host: '127.0.0.1', port: 0 };
  identity = HOME;
  /** The number of calls that each of the next connections accepts, including the check of the cluster. */
  limits: number[] = [];
  isDown = false;
  /** Whether every health check gets the status SERVING, as on a copy that has seen its original. */
  isBesideOriginal = false;
  handshakeMs = 0;
  checkMs = 0;
  /** The details of an UNAVAILABLE status to respond with. */
  failure: string | undefined;
  /** The number of accepted calls, apart from the checks. */
  handled = 0;
  checks = 0;
  readonly sockets: Socket[] = [];

  static async start(t: TestContext, settings: Partial<FakeNode> = {}): Promise<FakeNode> {
    const node = Object.assign(new FakeNode(), settings);
    const front = createServer().on('session', (session) => {
      const lastId = 2 * (node.limits.shift() ?? Number.POSITIVE_INFINITY) - 1;
      session.on('stream', (stream: ServerHttp2Stream, headers) => {
        const { id = 0 } = stream.on('error', () => undefined);
        if (id <= lastId) return void node.#respond(stream, headers[':path']);
        session.goaway(constants.NGHTTP2_NO_ERROR, lastId);
        stream.close(constants.NGHTTP2_REFUSED_STREAM);
      });
    });
    const server = createTcpServer((socket) => {
      node.sockets.push(socket.on('error', () => undefined));
      if (node.isDown) socket.destroy();
      setTimeout(() => socket.destroyed || front.emit('connection', socket), node.handshakeMs).unref();
    }).listen(0, node.at.host);
    await once(server, 'listening');
    node.at = { ...node.at, port: (server.address() as AddressInfo).port };
    t.after(() => {
      for (const socket of node.sockets) socket.destroy();
      server.close();
    });
    return node;
  }

  async #respond(stream: ServerHttp2Stream, path: string | undefined): Promise<void> {
    if (path === HEALTH_CHECK) {
      this.checks += 1;
      await sleep(this.checkMs);
    } else this.handled += 1;
    if (stream.closed) return;
    if (path !== HEALTH_CHECK && this.failure !== undefined) {
      stream.session?.goaway();
      return stream.respond({ ...GRPC, 'grpc-status': 14, 'grpc-message': this.failure }, { endStream: true });
    }
    stream.respond({ ...GRPC, ...this.identity, 'funk-now': NOW_MS }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
    if (path === HEALTH_CHECK && this.isBesideOriginal) stream.end(Uint8Array.of(0, 0, 0, 0, 2, 8, 1));
    else stream.pipe(stream);
  }
}

function homeOf(endpoints: Endpoint[]): HomeCluster {
  return new HomeCluster({
    endpoints: () => endpoints,
    identify: identifyNode(() => undefined),
    warn: () => undefined,
  });
}

/** Connects to the first endpoint. */
function clientOf(
  t: TestContext,
  endpoints: [Endpoint, ...Endpoint[]],
  options = {},
  home = homeOf(endpoints),
): EchoClient {
  const channelOverride = openChannel(formatEndpoint(endpoints[0]), credentials.createInsecure(), options, { home });
  t.after(() => {
    home.close();
    channelOverride.close();
  });
  return echoClient('unused', { channelOverride });
}

function say(client: EchoClient, text: string): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    client.say(text, new Metadata(), { deadline: Date.now() + 20_000 }, (error, echo) =>
      error ? reject(error) : resolve(echo),
    );
  });
}

describe('a call on a connection that is being replaced', () => {
  const REPLACEMENTS: Record<string, (client: EchoClient, session: ClientHttp2Session) => unknown> = {
    'its client has been retired': (client) => closeWhenIdle(client),
    'it has run out of stream IDs': async (client, session) => {
      Reflect.apply(Reflect.get(session, 'setNextStreamID'), session, [2 ** 31 - 1]);
      for (const text of 'ab') assert.equal(await say(client, text), text);
    },
  };
  for (const [reason, replace] of Object.entries(REPLACEMENTS))
    it(`outlasts the next pings if ${reason}, and the connection then closes`, async (t) => {
      const connections = t.mock.method(http2, 'connect');
      const node = await FakeNode.start(t);
      const client = clientOf(t, [node.at], { 'grpc.keepalive_time_ms': 10 });
      const stream = client.chat(new Metadata());
      const echoes = stream.toArray();
      stream.write('first');
      await once(stream, 'metadata');
      const session = connections.mock.calls[0]?.result ?? assert.fail();
      await replace(client, session);
      const pings = t.mock.method(session, 'ping');
      await until('two pings', () => pings.mock.callCount() >= 2 || session.destroyed);
      stream.end('last');
      assert.deepEqual(await echoes, ['first', 'last']);
      await until('the connection closes', () => session.destroyed);
    });
});

describe('a call that a GOAWAY has not accepted', () => {
  it('is sent again as often as necessary, and is processed once', async (t) => {
    const node = await FakeNode.start(t, { limits: Array(10).fill(3) });
    const client = clientOf(t, [node.at]);
    const texts = [...'abcdefghijk', 'large'.repeat(300_000)];
    assert.deepEqual(await Promise.all(texts.map((text) => say(client, text))), texts);
    assert.equal(node.handled, texts.length);
  });

  it('is sent again once a connection has accepted calls again', async (t) => {
    const node = await FakeNode.start(t, { limits: [1, 1, 1, 2] });
    const client = clientOf(t, [node.at]);
    for (const text of 'ab') assert.equal(await say(client, text), text);
  });

  it('is sent again although the timeout of another call has replaced the channel', async (t) => {
    const node = await FakeNode.start(t, { limits: [2] });
    const connection = new ClientConnection(node.at, { credentials: undefined, timeoutMs: 20_000 });
    t.after(() => connection.close());
    const channelOverride = connection.client.getChannel();
    const client = echoClient('unused', { channelOverride });
    await say(client, 'a');
    await until('the connection is set up', () => !isSettingUp(client));
    const refused = say(client, 'b');
    await assert.rejects(connection.withCredentialDiagnosis(() => Promise.reject(new TimedOutError('late'))));
    assert.equal(await refused, 'b');
    assert.equal(channelOverride.getConnectivityState(false), connectivityState.SHUTDOWN);
  });

  it('keeps the messages of a stream in order', async (t) => {
    const node = await FakeNode.start(t, { limits: [1, 1] });
    const stream = clientOf(t, [node.at]).chat(new Metadata());
    for (const text of 'abc') stream.write(text);
    assert.deepEqual(await stream.end().toArray(), [...'abc']);
  });

  it('may be the check of the cluster', async (t) => {
    const node = await FakeNode.start(t, { limits: [0] });
    assert.equal(await say(clientOf(t, [node.at]), 'a'), 'a');
  });

  it('is sent again by shardCalls, although its method is not idempotent', async (t) => {
    const node = await FakeNode.start(t, { limits: [0, 0, 0] });
    const source = new FakeSource();
    source.showNodes({ n1: { 'ep.echo': formatEndpoint(node.at) } });
    using calls = shardCalls({ source, endpoint: 'echo', credentials: credentials.createInsecure() });
    assert.equal(await say(echoClient('unused', calls.clientOptions()), 'a'), 'a');
  });

  for (const limit of [0, 1])
    it(`fails if every connection accepts only ${limit} calls`, async (t) => {
      const node = await FakeNode.start(t, { limits: Array(10).fill(limit) });
      await assert.rejects(say(clientOf(t, [node.at]), 'a'), /UNAVAILABLE/);
    });

  it('is known to have had no effect, however Node.js reports it', () => {
    for (const details of [
      'Stream refused by server',
      'Write error: Stream closed with error code NGHTTP2_REFUSED_STREAM',
    ])
      assert.equal(classifyError({ code: 14, details }).isDoubtful, false);
  });

  it('is not confused with an error that the server relays', async (t) => {
    const node = await FakeNode.start(t, { failure: 'Channel closed before call started' });
    await assert.rejects(say(clientOf(t, [node.at]), 'a'), /Channel closed/);
    assert.equal(node.handled, 1);
  });
});

describe('a client whose other endpoint is down', () => {
  async function callAfterChange(t: TestContext, identity: typeof HOME): Promise<unknown> {
    const node = await FakeNode.start(t, { limits: [2] });
    const client = clientOf(t, [node.at, { ...node.at, port: await freePort() }]);
    await say(client, 'a');
    node.identity = identity;
    return await say(client, 'b');
  }

  it('moves to a cluster that was recovered from its own', async (t) => {
    assert.equal(await callAfterChange(t, restored()), 'b');
  });

  for (const [kind, change] of Object.entries({
    'an unrelated': { 'funk-cluster-created': 2 },
    'an older': { 'funk-term': 4 },
    'a leaderless': { 'funk-has-leader': 'false' },
  }))
    it(`does not send its call to ${kind} cluster`, (t) =>
      assert.rejects(callAfterChange(t, { ...restored(), ...change }), /different cluster/));
});

describe('a client that finds a restored cluster at one of three addresses', () => {
  const cases = [
    { name: 'moves if it has replaced its own', moves: true },
    { name: 'stays if that cluster has seen its original running', isBesideOriginal: true },
    { name: 'stays during an election', isElecting: true },
    { name: 'stays during a restart if the address never led to its cluster', wasDown: true },
    { name: 'stays during a restart if its cluster has responded since the restore', agoMs: 300 },
  ];
  for (const { name, moves = false, isElecting = false, wasDown = false, agoMs = 0, ...rest } of cases)
    it(name, async (t) => {
      const [a, b, x] = await Promise.all([
        FakeNode.start(t),
        FakeNode.start(t),
        FakeNode.start(t, { isDown: wasDown, ...rest }),
      ]);
      const home = homeOf([a.at, x.at, b.at]);
      const client = clientOf(t, [a.at], {}, home);
      await say(client, 'a');
      await until('the survey is over', () => x.sockets[0]?.destroyed === true);
      const restoredAt = performance.now();
      await sleep(agoMs);
      await say(client, 'b');
      a.isDown = true;
      Object.assign(b, { isDown: !isElecting, identity: { ...HOME, 'funk-has-leader': 'false' } });
      x.isDown = false;
      Object.defineProperty(x, 'identity', { get: () => restored(agoMs && performance.now() - restoredAt) });
      await say(clientOf(t, [x.at], {}, home), 'c').catch(() => undefined);
      assert.equal(home.id, moves ? 'restored' : 'home');
    });
});

describe('a new client counts the nodes that have started since its first attempt', { concurrency: true }, () => {
  for (const [kind, before] of Object.entries({ down: { isDown: true }, silent: { handshakeMs: 60_000 } }))
    for (const first of ['home', 'stray'])
      it(`if they were ${kind}, and it reaches a ${first} node first`, async (t) => {
        const [a, b] = await Promise.all([FakeNode.start(t, before), FakeNode.start(t, before)]);
        const silent = await FakeNode.start(t, { handshakeMs: 60_000 });
        const stray = await FakeNode.start(t, { identity: STRAY });
        const home = homeOf([silent.at, a.at, b.at, stray.at]);
        clientOf(t, [silent.at], {}, home).getChannel().getConnectivityState(true);
        await until('the stray is checked', () => stray.checks > 0);
        await sleep(kind === 'down' ? 100 : 1_100);
        for (const node of [a, b]) Object.assign(node, { isDown: false, handshakeMs: 0 });
        await say(clientOf(t, [first === 'home' ? a.at : stray.at], {}, home), 'a').catch(() => undefined);
        assert.equal(home.id, 'home');
      });
});

describe('on a slow link', { concurrency: true }, () => {
  it('the check of the cluster does not count towards the connection timeout', async (t) => {
    const node = await FakeNode.start(t, { checkMs: 1_200 });
    (await connectManagement(node.at, { connectTimeoutMs: 1_000 })).close();
  });

  it('a reader completes its connection', async (t) => {
    const node = await FakeNode.start(t, { handshakeMs: 1_200, checkMs: 500 });
    await using _reader = openClusterReader(formatEndpoint(node.at));
    await until('it checks the node', () => node.checks > 0);
    assert.equal(node.sockets.length, 1);
    await until('it starts to watch', () => node.handled > 0);
  });

  it('a reader completes its connection although a nearby node fails its watch', async (t) => {
    const [slow, near] = await Promise.all([
      FakeNode.start(t, { handshakeMs: 1_500 }),
      FakeNode.start(t, { failure: 'no' }),
    ]);
    await using _reader = openClusterReader([slow.at, near.at].map(formatEndpoint));
    await until('it starts to watch', () => slow.handled > 0);
  });

  it('a key-value client completes a connection that takes longer than its calls may', async (t) => {
    const node = await FakeNode.start(t, { handshakeMs: 600, checkMs: 600, failure: 'no' });
    await using kv = connectKv(node.at);
    await until('a request arrives', () =>
      kv.get('a', { timeoutMs: 1_000 }).then(
        () => true,
        () => node.handled > 0,
      ),
    );
  });

  it('a response corrects the round trip that a stalled handshake has suggested', async (t) => {
    const node = await FakeNode.start(t, { handshakeMs: 1_000, checkMs: 1_000 });
    const client = clientOf(t, [node.at]);
    await say(client, 'a');
    const startedAt = performance.now();
    await say(client, 'b');
    assert.ok(Number(handshakeOf(client)?.roundTripMs) <= performance.now() - startedAt);
  });

  it('a new client still chooses the cluster that most endpoints lead to', async (t) => {
    const start = (identity: typeof HOME): Promise<FakeNode> => FakeNode.start(t, { identity, handshakeMs: 1_000 });
    const [stray, a, b] = await Promise.all([start(STRAY), start(HOME), start(HOME)]);
    await assert.rejects(say(clientOf(t, [stray.at, a.at, b.at]), 'a'), /different cluster/);
  });

  it('pings get more time', async (t) => {
    const node = await FakeNode.start(t);
    const relay = createTcpServer((near) => {
      const far = connect(node.at).on('error', () => undefined);
      near.on('error', () => undefined).pipe(far);
      far.on('data', (data) => setTimeout(() => near.write(data), 400)).on('close', () => near.destroy());
    }).listen(0, node.at.host);
    t.after(() => void relay.close());
    await once(relay, 'listening');
    const pings = { 'grpc.keepalive_time_ms': 10, 'grpc.keepalive_timeout_ms': 300 };
    assert.equal(
      await say(clientOf(t, [{ ...node.at, port: (relay.address() as AddressInfo).port }], pings), 'a'),
      'a',
    );
  });

  it('a new client breaks off no handshake, which a TLS server would log', async (t) => {
    const [a, b, slow] = await Promise.all([
      FakeNode.start(t),
      FakeNode.start(t),
      FakeNode.start(t, { handshakeMs: 100 }),
    ]);
    await say(clientOf(t, [a.at, b.at, slow.at]), 'a');
    await until('the slow node is checked', () => slow.checks > 0);
    assert.equal(slow.sockets.length, 1);
  });
});
