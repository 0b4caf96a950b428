/** Tests how long a non-member waits for a voter, what it sends, and how it ends the streams that it serves. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Metadata, type ServiceDefinition, status } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { FollowedView } from '../../../src/servers/management/non-member/followed-view.ts';
import { NonMemberForwarding } from '../../../src/servers/management/non-member/forwarding.ts';
import { Upstream } from '../../../src/servers/management/non-member/upstream.ts';
import { StreamRegistry } from '../../../src/servers/management/stream-registry.ts';
import { fakeClock } from './fake-clock.ts';
import { FakeStream, type Message, streamNode } from './fake-stream.ts';

/** Returns a non-member whose own handlers respond with `own`, and whose voter responds when the test says so. */
function nonMember(t: TestContext, own: object = { status: { nodeId: 'web' } }) {
  const pass = fakeClock(t);
  const protos = loadProtos();
  const node = streamNode({ protos });
  node.handle.change({ kind: 'non-member', endpoints: new Map() });
  const events: string[] = [];
  const services: ServiceDefinition[] = Object.values(protos);
  const definitions = new Map(services.flatMap((one) => Object.values(one)).map((one) => [one.path.slice(1), one]));
  const local = { create: () => () => events.push('served locally') };
  const handlers = new Map([...definitions].map(([name, one]) => [name, one.responseStream ? local : () => own]));
  const sent: { request: unknown; deadline: number; respond: (response: object | status) => void }[] = [];
  const makeUnaryRequest = (path: string, ...args: unknown[]): object => {
    const [, , request, , options, callback] = args as [0, 0, unknown, 0, Message, (...result: unknown[]) => void];
    const respond = (response: object | status): void =>
      typeof response === 'object'
        ? callback(null, definitions.get(path.slice(1))?.responseSerialize(response))
        : callback({ code: response, details: 'lost' });
    sent.push({ request, deadline: Number(options['deadline']), respond });
    return { cancel: () => undefined };
  };
  const relayed = Object.assign(new FakeStream(), { cancel: () => events.push('canceled') });
  const client = { makeUnaryRequest, makeBidiStreamRequest: () => relayed, close: () => events.push('closed') };
  const voter = { name: 'n2', hasLeader: true, channel: () => client, connect: () => client };
  const find = t.mock.method(Upstream.prototype, 'find', async () => voter as never);
  t.mock.method(Upstream.prototype, 'forget', () => void events.push('forgot the voter'));
  const forwarding = new NonMemberForwarding(node.context, { watches: node.streams, relays: new StreamRegistry(1) });
  const wrapped: ReadonlyMap<string, unknown> = forwarding.wrap(handlers as never);
  /** Starts a call, and returns a function that reports its response or error once `ms` have passed. */
  const call = (method: string, options: object = {}): ((ms?: number) => Promise<Message | undefined>) => {
    const handler = wrapped.get(`funk.v1.Node/${method}`) as (...args: unknown[]) => unknown;
    let outcome: Message | undefined;
    const unary = { request: {}, caller: { address: '' }, hops: 0, deadline: Number.POSITIVE_INFINITY, ...options };
    void Promise.resolve(handler(node.context, unary))
      .catch((error: unknown) => ({ error: String(error) }))
      .then((response) => (outcome = response as Message));
    return (ms) => pass(ms).then(() => outcome);
  };
  const open = async (method: string, stream = new FakeStream()): Promise<FakeStream> => {
    const { create } = wrapped.get(`funk.v1.${method}`) as { create: (...args: unknown[]) => (call: object) => void };
    create(node.context, `funk.v1.${method}`)(stream);
    await pass();
    return stream;
  };
  return { ...node, forwarding, pass, events, sent, relayed, find, call, open };
}

describe("a non-member's status", () => {
  it('waits only 0.1 s after a timeout of its own, until a voter responds or 10 s have passed', async (t) => {
    const { call, sent, pass } = nonMember(t);
    const assertWaits = async (ms: number, options?: object): Promise<void> => {
      const after = call('GetStatus', options);
      assert.equal(await after(ms - 1), undefined);
      assert.match(JSON.stringify(await after(1)), /got no response from a voter in time/);
    };
    await assertWaits(200, { deadline: Date.now() + 400 });
    await assertWaits(1_500);
    await pass(9_999);
    await assertWaits(100);
    await pass(10_000);
    await assertWaits(1_500);
    const answered = call('GetStatus');
    await answered();
    sent.at(-1)?.respond({ status: { leaderId: 'n2' } });
    assert.match(JSON.stringify(await answered()), /"leaderId":"n2"/);
    await assertWaits(1_500);
  });

  it("does not make the voter test its peers' ports, and does not hide a bug", async (t) => {
    const { call, sent, find } = nonMember(t);
    await call('GetStatus', { request: { probe: true } })();
    assert.deepEqual(sent[0]?.request, { probe: false });
    find.mock.mockImplementation(() => Promise.reject(new TypeError('a bug')));
    assert.deepEqual(await call('GetStatus')(), { error: 'TypeError: a bug' });
  });

  it('says what the voter waits for only if that has no leader', async (t) => {
    const { call, sent } = nonMember(t);
    const reasonWith = async (leaderId: string): Promise<unknown> => {
      const after = call('GetStatus');
      await after();
      sent.at(-1)?.respond({ status: { leaderId, waiting: { reason: 'quorum' } } });
      return ((await after()) as { status: { waiting: Message | null } }).status.waiting?.['reason'];
    };
    assert.deepEqual([await reasonWith(''), await reasonWith('n2')], ['quorum', undefined]);
  });
});

describe("a non-member's unary call", () => {
  it("lists the members that gossip or Raft knows, by name, with the voter's roles", async (t) => {
    const { call, sent } = nonMember(t, { members: [{ name: 'b' }, { name: 'web', role: 'NonMember' }] });
    const after = call('ListMembers');
    await after();
    const voter = (name: string): object => ({ name, role: 'Follower', raftState: 'Voter' });
    sent[0]?.respond({ leaderId: 'a', members: [voter('c'), voter('b'), { name: 'gossiped' }, voter('a')] });
    const { leaderId, members } = (await after()) as { leaderId: string; members: Record<string, string>[] };
    assert.deepEqual(
      [leaderId, ...members.map(({ name, role, raftState }) => `${name} ${role} ${raftState}`)],
      ['a', 'a Follower Voter', 'b Follower Voter', 'c Follower Voter', 'web NonMember '],
    );
  });

  it('is not forwarded a second time', async (t) => {
    const { call, sent, forwarding } = nonMember(t, { own: true });
    assert.deepEqual([await call('GetShardMap', { hops: 1 })(), sent, forwarding.forwarded], [{ own: true }, [], 0]);
  });

  it("tries a read on a second voter within the caller's deadline, and drops only an unavailable voter", async (t) => {
    const { call, sent, events } = nonMember(t);
    const after = call('GetShardMap', { deadline: 700 });
    for (const code of [status.UNAVAILABLE, status.DEADLINE_EXCEEDED]) {
      await after(100);
      sent.at(-1)?.respond(code);
    }
    assert.match(JSON.stringify(await after()), /NodeUnreachableError.*n2.*respond to the forwarded call \(lost\)/);
    assert.deepEqual([sent.map(({ deadline }) => deadline), events], [[700, 700], ['forgot the voter']]);
  });
});

describe("a non-member's relayed stream", () => {
  it("passes on a backup's request and responses, and closes its connection at the end", async (t) => {
    const { open, relayed, pass, events, counted, forwarding } = nonMember(t);
    const stream = await open('Node/Backup', new FakeStream({ request: 1 }));
    relayed.push({ chunk: 1 });
    relayed.push(null);
    await pass();
    assert.deepEqual([relayed.sent, relayed.writableEnded, stream.sent], [[{ request: 1 }], true, [{ chunk: 1 }]]);
    assert.deepEqual([events.at(-1), counted(), forwarding.forwarded], ['closed', ['1 OK'], 1]);
  });

  it('is canceled on the voter if its caller leaves', async (t) => {
    const { open, relayed, pass, events } = nonMember(t);
    const stream = await open('Kv/Exchange');
    stream.push({ id: 1 });
    await pass();
    stream.emit('cancelled');
    relayed.push({ id: 1 });
    await pass();
    assert.deepEqual([relayed.sent, stream.sent, events], [[{ id: 1 }], [], ['canceled', 'closed']]);
  });

  it('reports a lost voter as unavailable, and is not needed by a node with a Raft port', async (t) => {
    const { open, relayed, pass, events, handle } = nonMember(t);
    const stream = await open('Kv/Exchange');
    relayed.emit('error', { code: status.UNAVAILABLE, details: 'lost', metadata: new Metadata() });
    await pass();
    assert.match(stream.errors.join(), /^UNAVAILABLE: .*did not respond to the forwarded call \(lost\)/);
    handle.change({ endpoints: new Map([['ep.raft', { host: '127.0.0.1', port: 7947 }]]) });
    events.length = 0;
    await open('Kv/Exchange');
    assert.deepEqual(events, ['served locally']);
  });
});

describe("a watch that waits for the voter's state", () => {
  function waiting(t: TestContext) {
    const node = nonMember(t);
    let arrive = (): void => undefined;
    t.mock.method(FollowedView.prototype, 'acquire', () => new Promise<void>((resolve) => (arrive = resolve)));
    t.mock.method(FollowedView.prototype, 'release', () => void node.events.push('released'));
    const onState = (): Promise<void> => {
      arrive();
      return node.pass();
    };
    return { ...node, onState };
  }

  it('counts toward the limit on streams', async (t) => {
    const { open, onState, events, streams } = waiting(t);
    await open('Node/Watch');
    assert.match((await open('Node/Watch')).errors.join(), /^RESOURCE_EXHAUSTED/);
    assert.deepEqual(events, []);
    await onState();
    assert.deepEqual([events, streams.count], [['served locally'], 0]);
  });

  it('is not served if its caller has left', async (t) => {
    const { open, onState, events, streams } = waiting(t);
    const stream = Object.assign(await open('Node/Watch'), { cancelled: true });
    stream.emit('cancelled');
    await onState();
    await open('Node/Watch', stream);
    assert.deepEqual([events, streams.count], [['released'], 0]);
  });

  it('fails if the node stops', async (t) => {
    const { open, onState, events, streams } = waiting(t);
    const stream = await open('Node/Watch');
    streams.endAll();
    await onState();
    assert.deepEqual([stream.errors, events], [['UNAVAILABLE: the node is stopping'], []]);
  });
});
