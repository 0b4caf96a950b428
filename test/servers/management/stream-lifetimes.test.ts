/** Tests how streams start, wait for slow clients and end, and where a watch resumes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { abortable } from '../../../src/api/abortable.ts';
import { serviceDefinition } from '../../../src/api/management/service-definition.ts';
import type { Refusal } from '../../../src/model/security/access.ts';
import type { ApplicationStream } from '../../../src/servers/management/application-stream.ts';
import { exchange } from '../../../src/servers/management/handlers/exchange.ts';
import { own } from '../../../src/servers/management/handlers/own.ts';
import { watch } from '../../../src/servers/management/handlers/watch.ts';
import { streaming } from '../../../src/servers/management/rpc.ts';
import { fakeMember, fakeShardMap } from '../../fake-node-handle.ts';
import { FakeStream, type Message, type StreamNode, streamNode } from './fake-stream.ts';

const OPENERS = {
  Watch: ({ context, streams }: StreamNode) => watch(context, streams),
  Exchange: ({ context, streams }: StreamNode) => exchange(context, streams),
  Own: ({ context, streams }: StreamNode) => own(context, streams),
  Query: ({ context, streams }: StreamNode) =>
    streaming(context, streams, {
      method: 'funk.v1.Node/Query',
      handler: (_context, _call, signal) => abortable<void>(signal, () => () => undefined),
    }),
};
const STOPPING = 'UNAVAILABLE: the node is stopping';
const REVOKED: Refusal = { kind: 'unknown', reason: 'the token was revoked' };

function open(method: keyof typeof OPENERS, node: StreamNode, request: object = {}): FakeStream {
  const stream = new FakeStream(request);
  OPENERS[method](node)(stream as never);
  return stream;
}

/** Lets the work that waits for the time budget run. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await nextTurn();
}

function revocable(): { access: AccessControl; listeners: Set<() => void>; refuse(refusal: Refusal): void } {
  const listeners = new Set<() => void>();
  let current: Refusal | undefined;
  const onChange = (listener: () => void): (() => void) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  const refuse = (refusal: Refusal): void => {
    current = refusal;
    for (const listener of listeners) listener();
  };
  return { access: { ...OPEN_ACCESS, refusal: () => current, onChange }, listeners, refuse };
}

for (const method of ['Watch', 'Exchange', 'Own', 'Query'] as const)
  describe(`a stream of ${method}`, () => {
    it('is refused beyond the limit, and makes room when its client cancels it', async () => {
      const { access, listeners } = revocable();
      const node = streamNode({ access });
      const [first, second] = [open(method, node), open(method, node)];
      assert.deepEqual(second.errors, ['RESOURCE_EXHAUSTED: this node has reached its stream limit; use another node']);
      first.emit('cancelled');
      first.emit('cancelled');
      await settle();
      assert.deepEqual(node.counted(), ['1 RESOURCE_EXHAUSTED', '1 CANCELLED']);
      assert.deepEqual([node.streams.count, listeners.size, node.handle.listenerCount, node.failed()], [0, 0, 1, []]);
    });

    it('ends when its caller loses access, but not while the node waits for a leader', async () => {
      const { access, listeners, refuse } = revocable();
      const node = streamNode({ access });
      const stream = open(method, node);
      refuse({ kind: 'unready', reason: 'no leader yet' });
      await settle();
      assert.deepEqual(stream.errors, []);
      refuse(REVOKED);
      await settle();
      assert.deepEqual(stream.errors, ['UNAUTHENTICATED: the token was revoked']);
      assert.deepEqual([node.counted(), node.streams.count, listeners.size], [['1 UNAUTHENTICATED'], 0, 0]);
    });

    it('ends when the server stops, even if it was opened a moment later', async () => {
      const node = streamNode();
      const early = open(method, node);
      node.streams.endAll();
      const late = open(method, node);
      await settle();
      for (const { errors, writableEnded } of [early, late])
        assert.deepEqual([errors, writableEnded], method === 'Exchange' ? [[], true] : [[STOPPING], false]);
    });
  });

describe('a watch', () => {
  function publish({ handle }: StreamNode, version: number): void {
    const map = fakeShardMap(['n1', 'n2', 'n3'], 100, version);
    handle.change({ shardMap: map });
    handle.emit({ kind: 'shardMapChanged', map });
  }
  const mapsIn = ({ sent }: FakeStream): string[] =>
    sent.flatMap(({ shardMap, shardMapDelta: delta }) => {
      if (delta !== undefined) return `${(delta as Message)['sinceVersion']} to ${(delta as Message)['version']}`;
      return shardMap === undefined ? [] : `all of ${(shardMap as Message)['version']}`;
    });

  it("resumes from one of the last 16 maps, but never from another cluster's version", async () => {
    const node = streamNode();
    const { clusterId } = node.handle.view();
    const resumed = async (request: object): Promise<string[]> => {
      const stream = open('Watch', node, { deltas: true, clusterId, ...request });
      await settle();
      stream.emit('cancelled');
      return mapsIn(stream);
    };
    for (let version = 41; version <= 55; version++) publish(node, version);
    node.handle.emit({ kind: 'leaseGained' });
    assert.deepEqual(await resumed({ sinceVersion: 40 }), ['40 to 55']);
    publish(node, 56);
    assert.deepEqual(await resumed({ sinceVersion: 40 }), ['all of 56']);
    assert.deepEqual(await resumed({ sinceVersion: 41 }), ['41 to 56']);
    assert.deepEqual(await resumed({ sinceVersion: 56 }), []);
    assert.deepEqual(await resumed({ sinceVersion: 56, deltas: false }), ['all of 56']);
    assert.deepEqual(await resumed({ sinceVersion: 56, clusterId: 'B'.repeat(22) }), ['all of 56']);
  });

  it('skips the maps that a slow client has not read, and disconnects one that reads nothing for 30 s', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const node = streamNode();
    const stream = open('Watch', node);
    const advance = async (ms: number): Promise<void> => {
      t.mock.timers.tick(ms);
      await settle();
    };
    await settle();
    await advance(30_000);
    stream.setReading(false);
    for (const version of [41, 42, 43]) {
      publish(node, version);
      await advance(50);
    }
    stream.setReading(true);
    await settle();
    assert.deepEqual([mapsIn(stream), stream.errors], [['all of 40', 'all of 41', 'all of 43'], []]);

    stream.setReading(false);
    publish(node, 44);
    await advance(50);
    await advance(29_999);
    assert.deepEqual(stream.errors, []);
    await advance(1);
    assert.deepEqual(stream.errors, ['RESOURCE_EXHAUSTED: the client is not reading the watch stream']);
    assert.deepEqual([node.counted(), node.streams.count], [['1 RESOURCE_EXHAUSTED'], 0]);
  });

  it('describes the events that leave no trace in the view', async () => {
    const node = streamNode();
    const stream = open('Watch', node);
    node.handle.emit({ kind: 'clusterConflict', node: 'n9', ours: 'A', theirs: 'B' } as never);
    node.handle.emit({ kind: 'clusterDissolved', ours: 'A', into: 'B' } as never);
    node.handle.emit({ kind: 'memberReaped', member: fakeMember({ name: 'n8', status: 'failed' }) });
    node.handle.emit({ kind: 'stopped', reason: 'the disk failed', exitCode: 74 });
    await settle();
    assert.deepEqual(
      stream.sent.flatMap(({ notice }) => (notice as Message | undefined)?.['text'] ?? []),
      [
        'n9 belongs to another cluster with the same name: B; this cluster is A',
        'cluster A is empty and is merging into cluster B',
        'n8 was reaped after being failed for a long time',
        'the disk failed',
      ],
    );
  });

  it('reports an internal error, whether it occurs at the start or later', (t) => {
    for (const isAtStart of [true, false]) {
      const node = streamNode();
      const early = isAtStart ? undefined : open('Watch', node);
      t.mock.method(node.handle, 'now', () => assert.fail('a bug'));
      const stream = early ?? open('Watch', node);
      node.handle.emit({ kind: 'stopped', reason: 'the disk failed', exitCode: 74 });
      assert.deepEqual(
        [stream.errors.length, node.counted(), node.failed()],
        [1, ['1 INTERNAL'], ['funk.v1.Node/Watch']],
      );
    }
  });
});

describe('an Exchange stream', () => {
  const key = Buffer.from('a');
  const PUT = { id: 1, put: { key } };
  const RANGE = { id: 2, range: { key, rangeEnd: Buffer.from('b') } };
  async function send(stream: FakeStream, ...asks: object[]): Promise<void> {
    const { requestSerialize, requestDeserialize } = serviceDefinition('funk.v1.Kv')['Exchange'] ?? assert.fail();
    stream.push(requestDeserialize(requestSerialize({ asks })));
    await settle();
  }
  /** Makes every read return lists that must be released. */
  function pinLists({ handle }: StreamNode, wait?: Promise<void>): { released: number; signals: unknown[] } {
    const seen = { released: 0, signals: [] as unknown[] };
    const lists = { listOf: () => undefined, release: () => void seen.released++ };
    handle.answers.kv = async (_input, options) => {
      await wait;
      seen.signals.push(options?.signal?.aborted);
      return { kind: 'done', revision: 2, result: { kind: 'range', kvs: [], more: false, count: 0 }, lists };
    };
    return seen;
  }

  for (const size of ['small', 'large'])
    it(`stops taking requests until its client has read a ${size} response`, async () => {
      const node = streamNode();
      if (size === 'large') pinLists(node);
      const stream = open('Exchange', node);
      stream.setReading(false);
      await send(stream, RANGE);
      await send(stream, RANGE);
      assert.equal(node.handle.calls.length, 1);
      stream.setReading(true);
      stream.push(null);
      await settle();
      assert.deepEqual([stream.sent.length, stream.writableEnded, node.counted()], [2, true, ['1 OK']]);
    });

  it('responds to a write in progress before it ends with an error, and starts no other', async (t) => {
    const { access, refuse } = revocable();
    const node = streamNode({ access });
    let commit = (): void => undefined;
    const done = { kind: 'done', revision: 2, result: { kind: 'put', prev: undefined } } as const;
    const kv = t.mock.fn(() => new Promise<typeof done>((resolve) => (commit = () => resolve(done))));
    node.handle.answers.kv = kv;
    const stream = open('Exchange', node);
    await send(stream, PUT);
    refuse(REVOKED);
    await send(stream, PUT);
    assert.deepEqual([stream.errors, kv.mock.callCount()], [[], 1]);
    commit();
    await settle();
    assert.deepEqual([stream.sent.length, stream.errors], [1, ['UNAUTHENTICATED: the token was revoked']]);
  });

  it('stops its range reads when it is canceled, and releases the results that it has not sent', async () => {
    const unread = streamNode();
    const first = pinLists(unread);
    const stream = open('Exchange', unread);
    await send(stream, { id: 1, range: { key } });
    stream.setReading(false);
    await send(stream, RANGE);
    stream.emit('cancelled');
    assert.deepEqual(first, { released: 1, signals: [undefined, false] });

    const running = streamNode();
    let finish = (): void => undefined;
    const second = pinLists(running, new Promise((resolve) => (finish = resolve)));
    const other = open('Exchange', running);
    await send(other, RANGE);
    other.emit('cancelled');
    finish();
    await settle();
    assert.deepEqual([second, other.sent], [{ released: 1, signals: [true] }, []]);
  });

  it('fails only the request that is invalid or hits a bug, and reports only the bug', async () => {
    const node = streamNode();
    node.handle.answers.kv = () => assert.fail('a bug');
    const stream = open('Exchange', node);
    await send(stream, { id: 7 }, PUT);
    const answers = stream.sent.flatMap((message) => message['answers'] as { id: number; error?: object }[]);
    assert.deepEqual(
      answers.map(({ id, error }) => `${id} ${error === undefined ? 'done' : 'failed'}`),
      ['7 failed', '1 failed'],
    );
    assert.deepEqual([node.failed(), stream.errors], [['funk.v1.Kv/Exchange'], []]);
  });
});

describe('an Own stream', () => {
  it('must get its first renewal within 5 s, and may then stay silent', async (t) => {
    t.mock.timers.enable({ apis: ['setTimeout'] });
    const attachApplication = () => ({ onMessage: () => true, onEnd: () => undefined });
    const [silent, renewing] = [0, 1].map(() => open('Own', streamNode({ attachApplication })));
    renewing?.push({ kind: 'renew' });
    await settle();
    t.mock.timers.tick(5_000);
    assert.deepEqual([silent?.errors, renewing?.errors], [['INVALID_ARGUMENT: no renewal arrived within 5s'], []]);
  });

  it('ends if over 1,000 responses are unread, and then neither passes on nor sends a message', async (t) => {
    const onMessage = t.mock.fn(() => true);
    let application: ApplicationStream | undefined;
    const attachApplication = (attached: ApplicationStream) => {
      application = attached;
      return { onMessage, onEnd: () => undefined };
    };
    const stream = open('Own', streamNode({ attachApplication }));
    stream.setReading(false);
    for (const responses of [1_000, 1, 1, 1]) {
      stream.push({ kind: 'renew' });
      await settle();
      for (let i = 0; i < responses; i++) application?.send({});
    }
    assert.deepEqual(stream.errors, ['RESOURCE_EXHAUSTED: the application does not read its responses']);
    assert.deepEqual([onMessage.mock.callCount(), stream.writableLength], [2, 1_001]);
  });
});
