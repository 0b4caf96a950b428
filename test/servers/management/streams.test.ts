/** Tests the messages on the Exchange and Own streams, as a client in any language sends and receives them. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';
import { arrayList } from '../../../src/model/kv/item-list.ts';
import type { ApplicationStream } from '../../../src/servers/management/application-stream.ts';
import type { ManagementServerOptions } from '../../../src/servers/management/server-options.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';
import { serve } from './cluster-of-two.ts';

type Message = Record<string, unknown>;

async function open(t: TestContext, service: string, method: string, options: Partial<ManagementServerOptions> = {}) {
  const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })), options);
  const client = new Client(node.address, credentials.createInsecure());
  const { path, requestSerialize, responseDeserialize } = serviceDefinition(service)[method] ?? assert.fail(method);
  const stream = client.makeBidiStreamRequest<Message, Message>(path, requestSerialize, responseDeserialize);
  t.after(() => {
    stream.cancel();
    client.close();
    return node.server.close();
  });
  const received: Message[] = [];
  stream.on('data', (message: Message) => received.push(message));
  const ended = new Promise<string>((resolve) => {
    stream.on('error', ({ details }: ServiceError) => resolve(details)).on('end', () => resolve('OK'));
  });
  const counted = (): string[] => node.server.stats().requests.map(({ code, count }) => `${count} ${code}`);
  return { ...node, stream, received, ended, counted };
}

describe('the Exchange stream', () => {
  const answersIn = (received: readonly Message[]): Message[] =>
    received.flatMap(({ answers }) => answers as Message[]);

  it('encodes large results like small ones, and responds to everything before it ends', async (t) => {
    const [a, b, end] = ['a', 'b', 'c'].map((text) => Buffer.from(text));
    const run = async (value: Buffer): Promise<string> => {
      const { stream, received, ended, counted, server } = await open(t, 'funk.v1.Kv', 'Exchange');
      const range = { key: a, rangeEnd: end };
      const requests = [
        ...[a, b, a].map((key) => ({ put: { key, value, prevKv: true } })),
        { range: { ...range, limit: 1 } },
        {
          txn: { success: [{ range }, { put: { key: b, value, prevKv: true } }, { delete: { key: a, prevKv: true } }] },
        },
        { delete: { ...range, prevKv: true } },
        { put: { key: Buffer.alloc(0) } },
      ];
      stream.end({ asks: requests.map((request, at) => ({ id: at + 1, ...request })) });
      assert.deepEqual([await ended, counted(), server.stats().streams], ['OK', ['1 OK'], 0]);
      const answers = answersIn(received).sort((x, y) => Number(x['id']) - Number(y['id']));
      assert.deepEqual(
        answers.map(({ answer }) => answer),
        ['put', 'put', 'put', 'range', 'txn', 'delete', 'error'],
      );
      return JSON.stringify(answers, function (this: Message, key, item: unknown) {
        return key === 'value' ? value.equals(this[key] as Buffer) : item;
      });
    };
    const small = await run(Buffer.from('x'));
    assert.match(small, /"createRevision":2,"modRevision":4,"version":2,"value":true/);
    assert.equal(await run(Buffer.alloc(70_000, 'x')), small);
  });

  it('batches small responses up to a megabyte, and rejects requests beyond 2,048', async (t) => {
    const { handle, stream, received } = await open(t, 'funk.v1.Kv', 'Exchange');
    const key = Buffer.from('a');
    const send = async (count: number, request: Message): Promise<Message[]> => {
      stream.write({ asks: Array.from({ length: count }, (_, id) => ({ id, ...request })) });
      await until(() => answersIn(received).length === count);
      return received.splice(0);
    };
    await send(1, { put: { key, value: Buffer.alloc(60_000) }, leaderWaitMs: 77 });
    assert.equal((handle.calls[0]?.input as Message | undefined)?.['leaderWaitMs'], 77);
    const batches = await send(20, { range: { key } });
    assert.deepEqual(
      batches.map((batch) => [answersIn([batch]).length, batch['keepsOrder']]),
      [
        [17, true],
        [3, true],
      ],
    );
    const errors = answersIn(await send(2_049, { range: { key, countOnly: true } })).filter(({ error }) => error);
    assert.deepEqual(
      errors.map(({ id, error }) => [id, (error as Message)['code']]),
      [[2_048, 'FUNK_BUSY']],
    );
  });
});

it('a unary read gets a large result whole, and the store can then free it', async (t) => {
  const { handle, stream, received, ended } = await open(t, 'funk.v1.Kv', 'Range');
  const kv = { key: Buffer.from('a'), value: Buffer.alloc(70_000, 'x'), createRevision: 2, modRevision: 3, version: 2 };
  const lists = { listOf: () => arrayList([kv], () => 70_001), release: t.mock.fn() };
  handle.answers.kv = ({ delivery }) => {
    assert.equal(delivery, 'streamed');
    return { kind: 'done', revision: 3, result: { kind: 'range', kvs: [], more: false, count: 1 }, lists };
  };
  stream.end({ key: kv.key });
  assert.deepEqual([await ended, received], ['OK', [{ revision: 3, kvs: [kv], more: false, count: 1 }]]);
  assert.equal(lists.release.mock.callCount(), 1);
});

describe('the Query stream', () => {
  it("passes on the query's parameters, and carries its acks, responses and outcome", async (t) => {
    const payload = Buffer.from('up?');
    for (const timeout of [{}, { timeoutMs: 700 }]) {
      const { handle, stream, received, ended, counted } = await open(t, 'funk.v1.Node', 'Query');
      const same = { name: 'load', payload, nodes: ['n2'], wantsAck: true, relayFactor: 1, ...timeout };
      handle.answers.gossip = ({ request }) => {
        assert.ok(request.kind === 'query');
        assert.deepEqual(request.parameters, { ...same, tags: new Map([['zone', 'a']]) });
        handle.emit({ kind: 'queryAck', query: request.query, from: 'n2' });
        handle.emit({ kind: 'queryResponse', query: request.query, from: 'n2', payload });
        return { kind: 'refused', reason: 'the query was cut short' };
      };
      stream.end({ ...same, tags: [{ name: 'zone', value: 'a' }] });
      assert.deepEqual([await ended, counted()], ['the query was cut short', ['1 FAILED_PRECONDITION']]);
      assert.deepEqual(
        received.map(({ ack, response }) => ack ?? response),
        [{ from: 'n2' }, { from: 'n2', payload }],
      );
    }
  });
});

describe('the Own stream', () => {
  async function attached(t: TestContext) {
    const app = { stream: undefined as ApplicationStream | undefined, messages: 0, ends: [] as unknown[] };
    const attachApplication = (stream: ApplicationStream) => {
      app.stream = stream;
      // The node has not asked for any of the messages.
      return { onMessage: () => ++app.messages < 0, onEnd: (error?: Error) => void app.ends.push(error?.message) };
    };
    return { app, ...(await open(t, 'funk.v1.Ownership', 'Own', { attachApplication })) };
  }

  it('must start with a renewal, on a node that is not embedded', async (t) => {
    const early = await attached(t);
    early.stream.write({ load: {} });
    assert.equal(await early.ended, 'the first message must be a renewal');
    const embedded = await open(t, 'funk.v1.Ownership', 'Own');
    embedded.stream.write({ renew: {} });
    assert.match(await embedded.ended, /this node is embedded/);
  });

  it("carries the node's responses until either side ends it", async (t) => {
    for (const side of ['node', 'application']) {
      const { app, stream, received, ended, counted, server } = await attached(t);
      stream.write({ renew: {} });
      await until(() => app.messages === 1);
      app.stream?.send({});
      await until(() => received.length === 1);
      if (side === 'node') app.stream?.end();
      else stream.end();
      const [reason, code] = side === 'node' ? [undefined, 'OK'] : ['the application closed the stream', 'CANCELLED'];
      assert.deepEqual(
        [await ended, app.ends, counted(), server.stats().streams],
        [reason ?? 'OK', [reason], [`1 ${code}`], 0],
      );
    }
  });

  it('allows 1,000 messages a second, and counts a long list as several', async (t) => {
    const { app, handle, stream, ended } = await attached(t);
    const send = async (...messages: Message[]): Promise<void> => {
      const count = app.messages + messages.length;
      for (const message of messages) stream.write(message);
      await until(() => app.messages === count);
    };
    const released = (items: number): Message => ({ released: { groups: [{ shards: new Array(items - 1).fill(1) }] } });
    await send({ renew: {} });
    handle.monotonicMs += 1_000;
    await send(released(512 * 500), released(512 * 499), { renew: {} });
    assert.deepEqual(app.ends, []);
    await send({ renew: {} });
    assert.match(await ended, /more than 1000 messages in a second/);
  });
});
