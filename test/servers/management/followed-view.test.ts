/** Tests when a non-member opens, ends and retries its watch on a voter, and what its own watchers see meanwhile. */
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { it, type TestContext } from 'node:test';
import { loadProtos } from '../../../src/api/management/protos.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { FollowedView } from '../../../src/servers/management/non-member/followed-view.ts';
import { WatchState } from '../../../src/servers/management/watch-state.ts';
import { FakeNodeHandle, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { fakeClock } from './fake-clock.ts';

const NO_LEADER = { leader: undefined };

function following(t: TestContext) {
  const pass = fakeClock(t);
  const events: string[] = [];
  const voter = { isReachable: true, stream: new PassThrough({ objectMode: true }) };
  const makeServerStreamRequest = (): PassThrough => {
    events.push('watch');
    const stream = new PassThrough({ objectMode: true });
    voter.stream = stream;
    const cancel = t.mock.fn(() => {
      if (cancel.mock.callCount() === 0) events.push('cancel');
      stream.destroy(new Error('canceled'));
    });
    return Object.assign(stream, { cancel });
  };
  const upstream = {
    find: async () => (voter.isReachable ? { channel: () => ({ makeServerStreamRequest }) } : assert.fail()),
    forget: () => events.push('forget'),
  };
  const own = new FakeNodeHandle({ ...fakeView({ id: 'web' }), ...NO_LEADER, shardMap: undefined });
  const followed = new FollowedView(own, upstream as never);
  const seen = (): string => `${followed.handle.view().leader} ${followed.handle.view().shardMap?.version}`;
  const unsubscribe = followed.handle.subscribe(() => {
    if (events.at(-1) !== seen()) events.push(seen());
  });
  /** Returns what has happened since the last call, once `ms` have passed. */
  const after = async (ms = 0): Promise<string[]> => {
    await pass(ms);
    return events.splice(0);
  };
  /** Sends the voter's state, or only its first `count` messages. */
  const send = (change: Partial<NodeView> = {}, count?: number): Promise<string[]> => {
    const { responseSerialize, responseDeserialize } = loadProtos().node.Watch;
    const state = new WatchState({ ...fakeView({ id: 'n1', leader: 'n1' }), ...change }, 0, undefined);
    for (const message of state.full({ deltas: false, packed: true }, undefined).slice(0, count))
      voter.stream.write(responseDeserialize(responseSerialize(message)));
    return after();
  };
  const acquire = (): Promise<string[]> => {
    void followed.acquire().then(() => events.push('ready'));
    return after();
  };
  return { followed, voter, seen, unsubscribe, after, send, acquire };
}

it('the watch on a voter ends with its last watcher, and the next watcher starts a new one', async (t) => {
  const { followed, seen, unsubscribe, after, send, acquire } = following(t);
  assert.deepEqual([await acquire(), await acquire(), await send({}, 1)], [['watch'], [], []]);
  assert.deepEqual(await send(), ['n1 40', 'ready', 'ready']);
  followed.release();
  assert.deepEqual([await after(60_000), seen()], [[], 'n1 40']);
  followed.release();
  assert.deepEqual([await after(), await after(60_000), seen()], [['cancel'], [], 'undefined undefined']);
  unsubscribe();
  assert.deepEqual([await acquire(), await send(), seen()], [['watch'], ['ready'], 'n1 40']);
});

it('no watch is opened for a watcher that leaves while a voter is being found', async (t) => {
  const { followed, after } = following(t);
  void followed.acquire();
  followed.release();
  assert.deepEqual([await after(), await after(60_000)], [[], []]);
});

it('a silent voter delays a watcher for 1.5 s, and is replaced after 3 s', async (t) => {
  const { after, acquire } = following(t);
  assert.deepEqual([await acquire(), await after(1_499), await after(1)], [['watch'], [], ['ready']]);
  assert.deepEqual([await after(1_499), await after(1)], [[], ['cancel', 'forget', 'undefined undefined']]);
  assert.deepEqual([await after(99), await after(1)], [[], ['watch']]);
});

it('a voter is replaced once it has had no leader for 3 s, and a lagging one does not undo the map', async (t) => {
  const { after, send, acquire } = following(t);
  await acquire();
  await send();
  assert.deepEqual([await send(NO_LEADER), await after(2_999), await send()], [['undefined 40'], [], ['n1 40']]);
  assert.deepEqual([await after(60_000), await send(NO_LEADER), await after(2_999)], [[], ['undefined 40'], []]);
  assert.deepEqual([await send(NO_LEADER), await after(1)], [['undefined 40'], ['cancel', 'forget']]);
  assert.deepEqual([await after(100), await send({ shardMap: fakeShardMap(['n1'], 100, 30) })], [['watch'], ['n1 40']]);
});

it('retries back off from 0.1 to 2 s while no voter responds, and start over after one has', async (t) => {
  const { voter, after, send, acquire } = following(t);
  voter.isReachable = false;
  assert.deepEqual(await acquire(), ['undefined undefined', 'ready']);
  for (const ms of [100, 200, 400, 800, 1_600, 2_000])
    assert.deepEqual([await after(ms - 1), await after(1)], [[], ['undefined undefined']]);
  voter.isReachable = true;
  assert.deepEqual([await after(2_000), await send()], [['watch'], ['n1 40']]);
  voter.isReachable = false;
  voter.stream.end();
  assert.deepEqual([await after(), await after(99), await after(1)], [['cancel', 'forget'], [], ['undefined 40']]);
});
