/** Tests two rules for all clients and routers: leave a node without a leader, and say "never sent" only if certain. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { credentials, Metadata } from '@grpc/grpc-js';
import { HEADER_REASON } from '../../../src/routing/shared/route-headers.ts';
import { connectKv, connectManagement, shardCalls, shardFetch } from '../../../src/client.ts';
import { type Coordination, coordination } from '../../../src/recipes.ts';
import { echoClient, EchoServer, say } from '../../routing/client/echo-server.ts';
import { FakeSource } from '../../routing/client/fake-source.ts';
import { fakeShardMap } from '../../fake-node-handle.ts';
import { skipWithout } from '../../peers/peer.ts';
import { FakeCluster } from '../../routing/server/fake-cluster.ts';
import { WordClient, type WordServer, wordServers } from '../../routing/server/grpc-rig.ts';
import { httpPair, OWNED } from '../../routing/server/http-rig.ts';
import { freePort } from '../../support/ports.ts';
import { BUILD, Lan, logs } from '../support/lan.ts';
import { addressOf, cutOff, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';

const CLIENTS = fileURLToPath(new URL('../programs/cut-off-clients.js', import.meta.url));
const TIMEOUT = { timeoutMs: 3_000 };
const WAIT = { endpoint: 'app', waitTimeoutMs: 2_000 };

it('every client leaves a node that has no leader', {
  skip: skipWithoutNamespaces() || skipWithout('nft'),
}, async () => {
  await using lan = new Lan(4);
  const trusted = ['--trusted-clients', `${addressOf(4)}/32`];
  const first = await lan.serve(1, trusted);
  for (const at of [2, 3]) await lan.serve(at, trusted);
  await lan.expect(1, 'check', /1 of 3 voters can fail/);
  const clients = lan.spawn(4, [CLIENTS, BUILD.root, ...[1, 2, 3].map(addressOf)]);
  const failures = async (): Promise<string[][]> =>
    (JSON.parse(await clients.nextLine()) as string[][]).filter(([, outcome]) => outcome !== 'ok');
  assert.deepEqual(await failures(), []);
  const from = first.output.length;
  for (const [at, ...others] of [
    [1, 2, 3],
    [2, 1],
    [3, 1],
  ] as const)
    cutOff({ prefix: lan.namespaces.prefix, at, hook: 'input', others });
  await logs(first, /no leader/, from);
  clients.signal('SIGUSR2');
  assert.deepEqual(await failures(), []);
});

/** Sends a request whose response is lost, and returns what the caller is told. The server calls `onReceived`. */
type LoseResponse = (t: TestContext, onReceived: () => void) => Promise<unknown>;

function sourceFor(address: string): FakeSource {
  const source = new FakeSource();
  source.showNodes({ a: { 'ep.app': address } });
  source.show({ shardMap: fakeShardMap(['a'], 10, 40) });
  return source;
}

/** The server stops listening once it has a request. */
function overFetch(method: string, respond: RequestListener, send: typeof fetch = fetch): LoseResponse {
  return async (t, onReceived) => {
    const server = createServer((request, response) => {
      onReceived();
      server.close();
      respond(request, response);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.closeAllConnections());
    const source = sourceFor(`127.0.0.1:${(server.address() as AddressInfo).port}`);
    return await shardFetch({ source, ...WAIT, fetch: send })
      .fetch('/', { method })
      .catch(String);
  };
}

/** Fails as `fetch` does when the host vanishes after it has received the request. */
function vanishing(code: string): typeof fetch {
  return async (...request) => {
    await fetch(...request);
    throw new TypeError('fetch failed', { cause: Object.assign(new Error(`read ${code}`), { code, syscall: 'read' }) });
  };
}

function overShardCalls(idempotent: readonly string[]): LoseResponse {
  return async (t, onReceived) => {
    const server = await new EchoServer('a').start();
    server.refuse = () => {
      onReceived();
      server.kill();
      return undefined;
    };
    const calls = shardCalls({
      source: sourceFor(server.address),
      ...WAIT,
      credentials: credentials.createInsecure(),
      idempotent,
    });
    t.after(() => calls.close());
    return (await say(echoClient('nobody', calls.clientOptions()), '1', { metadata: new Metadata() })).details;
  };
}

const overHttpRouter: LoseResponse = async (t, onReceived) => {
  const { forwarder } = await httpPair(t, (routing) =>
    routing.handler(OWNED, ({ socket }) => {
      onReceived();
      socket.destroy();
    }),
  );
  return (await fetch(forwarder.url, { method: 'POST' })).headers.get(HEADER_REASON);
};

const overGrpcRouter: LoseResponse = async (t, onReceived) => {
  const nodes = ['n1', 'n2'];
  const [forwarder, owner] = (await wordServers(new FakeCluster(nodes), nodes)) as [WordServer, WordServer];
  const client = new WordClient(forwarder);
  for (const each of [client, forwarder, owner]) t.after(() => each.close());
  owner.handlers.say = () => {
    onReceived();
    owner.kill();
  };
  return (await client.say(1, 'once')).error?.metadata.get(HEADER_REASON)[0];
};

/** Connects a client, and returns a function that makes a change through it. */
type Connect = (node: NodeProcess, t: TestContext, etcd: string) => Promise<() => Promise<unknown>>;

/** The node is suspended, so its kernel still receives the request. It is killed a second later if `isKilled`. */
function overNode(connect: Connect, isKilled = false): LoseResponse {
  return async (t, onReceived) => {
    await using scratch = new Scratch();
    const etcd = `127.0.0.1:${await freePort()}`;
    const args = ['--bootstrap', '--listen-client-urls', `http://${etcd}`];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
    await node.waitForState('Operational');
    const change = await connect(node, t, etcd);
    await change();
    node.signal('SIGSTOP');
    onReceived();
    if (isKilled) setTimeout(() => node.signal('SIGKILL'), 1_000);
    return await change().catch(String);
  };
}

const kvPut: Connect = async (node, t) => {
  const kv = connectKv(await node.endpoint('ep.clusterfunk.management'));
  t.after(() => kv.close());
  return () => kv.put('k', 'v', TIMEOUT);
};

const managementCall: Connect = async (node, t) => {
  const client = await connectManagement(await node.endpoint('ep.clusterfunk.management'));
  t.after(() => client.close());
  return () => client.releaseRestartPermit('', TIMEOUT);
};

function recipe(change: (shared: Coordination) => Promise<unknown>): Connect {
  return (_node, t, etcd) => {
    const shared = coordination([etcd], { namespace: 'test' });
    t.after(() => shared.close());
    return Promise.resolve(() => change(shared));
  };
}

const queuePut = recipe((shared) => shared.queue('q').put('item'));
const counterAdd = recipe((shared) => shared.counter('c').add(1));
const commit = recipe((shared) =>
  shared.transaction((tx) => tx.put('k', 'v'), { signal: AbortSignal.timeout(TIMEOUT.timeoutMs) }),
);

const reset: RequestListener = ({ socket }) => socket.destroy();
const succeed: RequestListener = (_, response) => response.end();
const redirect: RequestListener = (_, response) =>
  void freePort().then((port) => response.writeHead(303, { location: `http://127.0.0.1:${port}/` }).end());
const redirectToSelf: RequestListener = (_, response) =>
  response.writeHead(303, { location: '/next', connection: 'close' }).end();

const LOST_RESPONSES: readonly (readonly [name: string, lose: LoseResponse, expected: RegExp])[] = [
  ['shardFetch, after a reset', overFetch('POST', reset), /fetch failed/],
  ['shardFetch, after a timeout', overFetch('POST', succeed, vanishing('ETIMEDOUT')), /fetch failed/],
  ['shardFetch, after losing the route', overFetch('POST', succeed, vanishing('EHOSTUNREACH')), /fetch failed/],
  ['shardFetch, after a redirect to a closed port', overFetch('POST', redirect), /fetch failed/],
  ['shardFetch, after a redirect to the stopped server', overFetch('POST', redirectToSelf), /fetch failed/],
  ['shardFetch, after redirecting an idempotent request', overFetch('PUT', redirectToSelf), /may have taken effect/],
  ['shardFetch, for an idempotent request', overFetch('PUT', reset), /may have taken effect/],
  ['shardCalls', overShardCalls([]), /cancelled|dropped/i],
  ['shardCalls, for an idempotent call', overShardCalls(['/test.Echo/Say']), /may have taken effect/],
  ['the HTTP router', overHttpRouter, /^broken$/],
  ['the gRPC router', overGrpcRouter, /^broken$/],
  ['connectKv, after a timeout', overNode(kvPut), /OutcomeUnknown/],
  ['connectKv, after a crash', overNode(kvPut, true), /OutcomeUnknown/],
  ['connectManagement, after a timeout', overNode(managementCall), /TimedOutError.*did not respond/],
  ['connectManagement, after a crash', overNode(managementCall, true), /UnreachableError.*was lost/],
  ['a transaction, after a timeout', overNode(commit), /OutcomeUnknown/],
  ['a transaction, after a crash', overNode(commit, true), /OutcomeUnknown/],
  ['a queue, after a crash', overNode(queuePut, true), /OutcomeUnknown/],
  ['a counter, after a crash', overNode(counterAdd, true), /OutcomeUnknown/],
];

describe('a request that has arrived is not reported as never sent', { concurrency: 3 }, () => {
  for (const [name, lose, expected] of LOST_RESPONSES)
    it(`by ${name}`, async (t) => {
      const onReceived = t.mock.fn();
      assert.match(String(await lose(t, onReceived)), expected);
      assert.equal(onReceived.mock.callCount(), 1);
    });
});
