/** Tests the `cluster:///` scheme for grpc-js clients, with real servers on loopback and a fake cluster. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, it } from 'node:test';
import { type ClientOptions, experimental, Metadata, status } from '@grpc/grpc-js';
import { SchemeTakenError } from '../../../src/routing/client/errors.ts';
import {
  CLUSTER_CHANNEL_OPTIONS,
  CLUSTER_SCHEME,
  serveClusterScheme,
} from '../../../src/routing/client/cluster-resolver.ts';
import { CALLS_PER_CONNECTION_MAX, clusterCalls } from '../../../src/routing/client/rotating-policy.ts';
import { until } from '../../support/until.ts';
import { type EchoClient, echoClient, EchoServer, say as sayTo, type EchoResult } from './echo-server.ts';
import { FakeSource } from './fake-source.ts';

const open: (() => void)[] = [];
let authorities = 0;

afterEach(() => {
  while (open.length > 0) open.pop()?.();
});

/** Registers the source under a unique URI authority, so that tests do not share sources. */
function served(source: FakeSource): string {
  authorities += 1;
  const authority = `t${authorities}`;
  open.push(serveClusterScheme(source, { authority }));
  return `cluster://${authority}/`;
}

function client(target: string, options: ClientOptions = {}): EchoClient {
  const made = echoClient(target, { ...CLUSTER_CHANNEL_OPTIONS, ...options });
  open.push(() => made.close());
  return made;
}

async function servers(...names: string[]): Promise<EchoServer[]> {
  const started = await Promise.all(names.map((name) => new EchoServer(name).start()));
  for (const server of started) open.push(() => server.kill());
  return started;
}

function say(
  to: EchoClient,
  text = 'x',
  options: { timeoutMs?: number; waitForReady?: boolean } = {},
): Promise<EchoResult> {
  return sayTo(to, text, { metadata: new Metadata(), ...options });
}

function show(source: FakeSource, running: readonly EchoServer[], name = 'ep.echo'): void {
  source.showNodes(Object.fromEntries(running.map((server) => [server.name, { [name]: server.address }])));
}

async function whoAnswers(to: EchoClient, calls = 12): Promise<string[]> {
  const answers: EchoResult[] = [];
  for (let call = 0; call < calls; call++) answers.push(await say(to, 'x', { waitForReady: true }));
  assert.deepEqual(
    answers.filter((answer) => answer.code !== status.OK),
    [],
  );
  return [...new Set(answers.map((answer) => answer.by))].sort();
}

const TIMEOUT_MS = 60_000;

/**
 * Waits for work that was deferred to the end of the current event loop turn. A timer alone could fire before that
 * work.
 */
async function soon(): Promise<void> {
  await sleep(5);
  await new Promise((done) => setImmediate(done));
}

describe('the experimental resolver interface of grpc-js', () => {
  it('matches what cluster-resolver.ts was written against', () => {
    assert.equal(typeof experimental.registerResolver, 'function');
    assert.equal(experimental.registerResolver.length, 2);
    assert.equal(typeof experimental.createResolver, 'function');
    assert.deepEqual(experimental.statusOrFromValue([1]), { ok: true, value: [1] });
    const target = { scheme: CLUSTER_SCHEME, authority: 'interface', path: 'ep.echo' };
    assert.equal(experimental.uriToString(target), 'cluster://interface/ep.echo');
  });

  it('receives a StatusOr of endpoints, then attributes, a service config and a note, and never synchronously', async () => {
    const source = new FakeSource();
    source.showNodes({ a: { 'ep.echo': '10.0.0.1:70' } });
    const uri = { scheme: CLUSTER_SCHEME, authority: served(source).slice('cluster://'.length, -1), path: 'ep.echo' };
    const told: unknown[][] = [];
    const resolver = experimental.createResolver(uri, (...told1) => told.push(told1) > 0, {});
    resolver.updateResolution();
    assert.deepEqual(told, [], 'grpc-js forbids an answer from within');
    await soon();
    const addresses = [{ addresses: [{ host: '10.0.0.1', port: 70 }] }];
    const policy = { funknode_rotating: { childPolicy: [{ round_robin: {} }] } };
    const config = { ok: true, value: { loadBalancingConfig: [policy], methodConfig: [] } };
    assert.deepEqual(told, [[{ ok: true, value: addresses }, {}, config, '']]);
    // If nothing has changed, the resolver stays silent, because a response would cause a loop.
    for (let again = 0; again < 10; again++) resolver.updateResolution();
    source.tellAgain();
    await soon();
    assert.equal(told.length, 1);
    resolver.destroy();
    assert.equal(source.listenerCount, 1, 'the scheme listens, the resolver no more');
    source.showNodes({ a: { 'ep.echo': '10.0.0.2:70' } });
    await soon();
    assert.equal(told.length, 1);
    // A channel that became idle starts resolving again.
    resolver.updateResolution();
    await soon();
    assert.equal(told.length, 2);
    resolver.destroy();
  });
});

describe('cluster:///ep.name', () => {
  for (const options of [{}, { 'grpc.service_config': '{}' }, { 'grpc.use_local_subchannel_pool': 0 }])
    it(`replaces a worn connection without failing a call, with ${JSON.stringify(options)}`, async () => {
      const [server] = (await servers('a')) as [EchoServer];
      const source = new FakeSource();
      show(source, [server]);
      const to = client(`${served(source)}echo`, { ...options, 'grpc.enable_retries': 0 });
      await whoAnswers(to);
      clusterCalls.count += CALLS_PER_CONNECTION_MAX;
      for (let round = 0; round < 100 && server.peers.size < 2; round++) {
        const results = await Promise.all(Array.from({ length: 20 }, () => say(to)));
        for (const { code, details } of results) assert.equal(code, status.OK, details);
      }
      assert.equal(server.peers.size, 2);
    });

  it("applies the timeout in a channel's own service config", async () => {
    const source = new FakeSource();
    show(source, await servers('a'));
    const config = JSON.stringify({ methodConfig: [{ name: [{ service: 'test.Echo' }], timeout: '0.05s' }] });
    const to = client(`${served(source)}echo`, { 'grpc.service_config': config });
    const error = await new Promise((resolve) => to.wait('5000', new Metadata(), {}, resolve));
    assert.match(String(error), /DEADLINE_EXCEEDED/);
  });

  it('stays in its zone while the zone has a live node', async () => {
    const [near, far] = (await servers('near', 'far')) as [EchoServer, EchoServer];
    const source = new FakeSource();
    const far1 = { 'ep.echo': far.address, zone: 'b' };
    source.showNodes({ far: far1, near: { 'ep.echo': near.address, zone: 'a' } });
    open.push(serveClusterScheme(source, { authority: 'zoned', zone: 'a' }));
    const to = client('cluster://zoned/echo');
    assert.deepEqual(await whoAnswers(to), ['near']);
    source.showNodes({ far: far1 });
    await until('the other zone', async () => (await whoAnswers(to, 1))[0] === 'far' || 'near', TIMEOUT_MS);
    assert.deepEqual(await whoAnswers(to), ['far']);
  });

  it('balances round-robin over all live endpoints, with either form of the name', async () => {
    const source = new FakeSource();
    const at = served(source);
    const running = await servers('a', 'b', 'c');
    show(source, running);
    assert.deepEqual(await whoAnswers(client(`${at}ep.echo`)), ['a', 'b', 'c']);
    assert.deepEqual(await whoAnswers(client(`${at}echo`)), ['a', 'b', 'c']);
  });

  it('tracks added, changed and removed endpoints for several clients that share a source', async () => {
    const source = new FakeSource();
    const at = served(source);
    const [a, b, c] = (await servers('a', 'b', 'c')) as [EchoServer, EchoServer, EchoServer];
    show(source, [a]);
    const both = [client(`${at}echo`), client(`${at}echo`)];
    for (const one of both) assert.deepEqual(await whoAnswers(one), ['a']);
    show(source, [a, b]);
    await sleep(50);
    for (const one of both) assert.deepEqual(await whoAnswers(one), ['a', 'b']);
    // Node b publishes a new address. No client keeps the old one, although its server is still running.
    source.showNodes({ a: { 'ep.echo': a.address }, b: { 'ep.echo': c.address } });
    await sleep(50);
    for (const one of both) assert.deepEqual(await whoAnswers(one), ['a', 'c']);
    source.showNodes({ b: { 'ep.echo': c.address } });
    await sleep(50);
    for (const one of both) assert.deepEqual(await whoAnswers(one), ['c']);
    assert.equal(source.listenerCount, 1);
  });

  it('deduplicates addresses, and skips invalid addresses and nodes that are not alive', async () => {
    const source = new FakeSource();
    const uri = { scheme: CLUSTER_SCHEME, authority: served(source).slice('cluster://'.length, -1), path: 'echo' };
    const told: unknown[] = [];
    const resolver = experimental.createResolver(uri, (list) => told.push(list) > 0, {});
    resolver.updateResolution();
    source.showNodes({
      a: { 'ep.echo': '10.0.0.1:70' },
      b: { 'ep.echo': '10.0.0.1:70' },
      c: { 'ep.echo': 'nonsense' },
    });
    await sleep(5);
    assert.deepEqual(told, [{ ok: true, value: [{ addresses: [{ host: '10.0.0.1', port: 70 }] }] }]);
    source.showNodes({ a: { 'ep.echo': '10.0.0.1:70' } }, 'failed');
    await sleep(5);
    assert.deepEqual(told[1], { ok: true, value: [] });
    assert.equal((told[2] as { ok: boolean }).ok, false);
    resolver.destroy();
  });

  it("waits for a slow source until the call's deadline", async () => {
    const source = new FakeSource();
    const at = served(source);
    const [a] = (await servers('a')) as [EchoServer];
    const late = client(`${at}echo`);
    const expired = await say(late, 'x', { timeoutMs: 50 });
    assert.equal(expired.code, status.DEADLINE_EXCEEDED);
    const waiting = say(late);
    await sleep(20);
    show(source, [a]);
    assert.equal((await waiting).by, 'a');
  });

  it('fails immediately if no node publishes the name, and recovers as soon as one does', async () => {
    const source = new FakeSource();
    const at = served(source);
    const [a] = (await servers('a')) as [EchoServer];
    show(source, []);
    const to = client(`${at}echo`);
    const refused = await say(to);
    assert.equal(refused.code, status.UNAVAILABLE);
    assert.match(refused.details, /no live node of the cluster publishes ep\.echo/);
    show(source, [a]);
    await until('it works', async () => (await say(to)).by === 'a' || 'nobody answers', TIMEOUT_MS);
    show(source, []);
    await until('it is refused', async () => (await say(to)).code === status.UNAVAILABLE || 'answered', TIMEOUT_MS);
  });

  it('preserves remaining connections and in-flight calls across updates', async () => {
    const source = new FakeSource();
    const at = served(source);
    const [a, b] = (await servers('a', 'b')) as [EchoServer, EchoServer];
    show(source, [a]);
    const to = client(`${at}echo`);
    await whoAnswers(to, 2);
    const chat = to.chat(new Metadata());
    const heard: string[] = [];
    const ended = new Promise<void>((resolve, reject) => {
      chat.on('data', (text: string) => heard.push(text));
      chat.on('end', resolve);
      chat.on('error', reject);
    });
    chat.write('1');
    for (let round = 0; round < 5; round++) {
      show(source, [a, b]);
      await sleep(20);
      show(source, [a]);
      await sleep(20);
    }
    chat.write('2');
    // The call completes even if its own server is withdrawn.
    show(source, [b]);
    await sleep(20);
    chat.write('3');
    chat.end();
    await ended;
    assert.deepEqual(heard, ['a:1', 'a:2', 'a:3']);
    assert.equal(a.peers.size, 1, `connections to a: ${[...a.peers].join(' ')}`);
  });

  it('survives the failure of any server without a failed call, and reconnects within a second or two of its restart', async () => {
    const source = new FakeSource();
    const at = served(source);
    const running = await servers('a', 'b', 'c');
    show(source, running);
    const to = client(`${at}echo`);
    await whoAnswers(to);
    for (const victim of running) {
      victim.kill();
      // Gossip takes a few seconds to detect a failure, so the source still lists the dead server.
      const others = running.filter((one) => one !== victim).map((one) => one.name);
      assert.deepEqual(await whoAnswers(to, 30), others);
      await victim.start();
      const began = performance.now();
      while (!(await whoAnswers(to, 6)).includes(victim.name)) {
        assert.ok(performance.now() - began < 3_000, `${victim.name} is not used again`);
        await sleep(50);
      }
    }
  });

  it('redials a dead server a few times instead of in a tight loop', async () => {
    const source = new FakeSource();
    const at = served(source);
    let asked = 0;
    const picture = source.clusterState.bind(source);
    source.clusterState = () => {
      asked += 1;
      return picture();
    };
    const [a, b] = (await servers('a', 'b')) as [EchoServer, EchoServer];
    show(source, [a, b]);
    const to = client(`${at}echo`);
    await whoAnswers(to);
    b.kill();
    await sleep(300);
    await whoAnswers(to);
    assert.ok(asked < 10, `the source was asked ${asked} times`);
  });

  it('rejects a second source for the same authority until the first is unregistered', async () => {
    const first = new FakeSource();
    const second = new FakeSource();
    const end = serveClusterScheme(first, { authority: 'taken' });
    open.push(end);
    assert.throws(() => serveClusterScheme(second, { authority: 'taken' }), SchemeTakenError);
    const [a, b] = (await servers('a', 'b')) as [EchoServer, EchoServer];
    show(first, [a]);
    const to = client('cluster://taken/echo');
    assert.deepEqual(await whoAnswers(to), ['a']);
    end();
    assert.equal(first.listenerCount, 0);
    assert.deepEqual(await whoAnswers(to), ['a'], 'without a source the addresses stay');
    show(second, [b]);
    open.push(serveClusterScheme(second, { authority: 'taken' }));
    await sleep(50);
    assert.deepEqual(await whoAnswers(to), ['b']);
  });

  it("honors the channel's own service config", async () => {
    const source = new FakeSource();
    const at = served(source);
    show(source, await servers('a', 'b', 'c'));
    const pickFirst = JSON.stringify({ loadBalancingConfig: [{ pick_first: {} }] });
    assert.equal((await whoAnswers(client(`${at}echo`, { 'grpc.service_config': pickFirst }))).length, 1);
  });
});
