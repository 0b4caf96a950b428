/** Tests which messages a change causes for watchers, and how a non-member turns them back into a view. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { loadProtos } from '../../../src/api/management/protos.ts';
import type { WatchResponse } from '../../../src/gen/funk/v1/WatchResponse.ts';
import type { ClusterId, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { ReportedState } from '../../../src/servers/management/non-member/reported-state.ts';
import { WatchFeed } from '../../../src/servers/management/watch-feed.ts';
import { WatchState } from '../../../src/servers/management/watch-state.ts';
import { FakeNodeHandle, fakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';

const VIEW: NodeView = fakeView({ id: 'n1', leader: 'n1' });
const PACKED = { deltas: false, packed: true };
const WAITING = { reason: 'quorum', nodes: ['n2' as NodeId], since: 58_000, advice: 'start n2', remedy: '' } as const;

function stateOf(change: Partial<NodeView> = {}): WatchState {
  return new WatchState({ ...VIEW, ...change }, 60_000, undefined);
}

describe('a watcher', () => {
  it('is sent only what has changed, and nothing for ages and log positions', () => {
    const pauses = [{ holder: 'ann', reason: '', endsAt: 99_000, voters: 3, index: 1 as LogIndex }];
    const view = { ...VIEW, waiting: WAITING, pauses };
    const before = new WatchState(view, 60_000, undefined);
    const sent = (change: Partial<NodeView>, deltas = false): string => {
      const after = new WatchState({ ...view, ...change }, 70_000, before);
      const messages = after.changesSince(before, { deltas, packed: false });
      assert.equal(after.isLike(before), messages.length === 0);
      return messages.flatMap((message) => Object.keys(message)).join();
    };
    const adding = (count: number): Partial<NodeView> => ({
      members: [
        ...VIEW.members.slice(0, 2),
        ...Array.from({ length: count }, (_, at) => fakeMember({ name: `w${at}`, raft: '' })),
      ],
    });
    const shardMap = fakeShardMap(['n1', 'n2', 'n3'], 100, 50);
    assert.equal(sent({ commitIndex: 99 as LogIndex, appliedIndex: 99 as LogIndex }), '');
    assert.equal(sent({ waiting: undefined }), 'status');
    assert.equal(sent(adding(31)), `status${',member'.repeat(32)}`);
    assert.equal(sent(adding(32)), 'status,members');
    assert.equal(sent({ shardMap }), 'status,shardMap');
    assert.equal(sent({ shardMap }, true), 'status,shardMapDelta');
    assert.equal(sent({ shardSettings: DEFAULT_SHARD_SETTINGS }), '');
    assert.equal(sent({ shardSettings: { ...DEFAULT_SHARD_SETTINGS, version: 1 as LogIndex } }), 'shardSettings');
  });

  it('is notified once for a burst of events, and can catch up on the last 64 notices', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    const handle = new FakeNodeHandle(VIEW);
    const feed = new WatchFeed(handle);
    const listener = { onChange: t.mock.fn(), onStopped: assert.fail, onFailure: assert.ifError };
    feed.add(listener);
    feed.freshState();
    const notifications = (ms: number): number => {
      listener.onChange.mock.resetCalls();
      t.mock.timers.tick(ms);
      return listener.onChange.mock.callCount();
    };
    for (let i = 0; i < 70; i++) handle.emit({ kind: 'warning', text: String(i) });
    assert.deepEqual([notifications(50), notifications(950), notifications(50)], [1, 0, 0]);
    const textsAfter = (count: number): unknown[] => feed.noticesAfter(count).map(({ notice }) => notice?.text);
    assert.deepEqual([textsAfter(70), textsAfter(68), textsAfter(0).length], [[], ['68', '69'], 64]);
    handle.change({ holdsLease: false });
    assert.equal(notifications(950) + notifications(50), 1, 'a change without an event is polled');
    handle.emit({ kind: 'warning', text: 'too late' });
    feed.delete(listener);
    const view = t.mock.method(handle, 'view');
    for (let i = 0; i < 3; i++) t.mock.timers.tick(1_000);
    assert.deepEqual([view.mock.callCount(), handle.listenerCount], [0, 0]);
    handle.change({ leader: undefined });
    feed.add(listener);
    assert.equal(feed.freshState().full(PACKED, undefined)[0]?.status?.leaderId, '', 'a later watcher starts afresh');
    feed.delete(listener);
  });
});

describe("a non-member's copy of a voter's state", () => {
  const OWN: NodeView = { ...fakeView({ id: 'web', members: [{ name: 'web', raft: '' }] }) };

  function feed(state: ReportedState, messages: readonly WatchResponse[]): ReportedState {
    const { responseSerialize, responseDeserialize } = loadProtos().node.Watch;
    for (const message of messages) state.take(responseDeserialize(responseSerialize(message)), 5_000);
    return state;
  }
  const copyOf = (change: Partial<NodeView> = {}): ReportedState =>
    feed(new ReportedState(), stateOf(change).full(PACKED, undefined));

  it('says what the voter waits for only while it has no leader, and applies only to the same cluster', () => {
    const leaderless = copyOf({ leader: undefined, waiting: WAITING });
    assert.deepEqual([leaderless.hasLeader, leaderless.addTo(OWN).waiting], [false, { ...WAITING, since: 3_000 }]);
    const led = copyOf({ waiting: WAITING });
    assert.deepEqual([led.isSynced, led.hasLeader, led.addTo(OWN).waiting], [true, true, undefined]);
    led.forgetLeader();
    assert.deepEqual([led.addTo(OWN).leader, led.addTo(OWN).term], [undefined, 3]);
    assert.equal(copyOf({ clusterId: 'B'.repeat(22) as ClusterId }).addTo(OWN), OWN);
  });

  it('follows the Raft group as members leave it', () => {
    const state = copyOf();
    const votersAfter = (...messages: WatchResponse[]): string =>
      feed(state, messages)
        .addTo(OWN)
        .configuration.voters.map((id) => id.split('@')[0])
        .join();
    assert.equal(votersAfter(), 'n1,n2,n3');
    assert.equal(votersAfter({ memberRemoved: 'n3' }, { member: { name: 'n2', raftState: '' } }), 'n1');
    assert.equal(votersAfter({ members: { members: [{ name: 'n4', raftState: 'Voter' }] } }), 'n4');
  });

  it('keeps the newer map when it moves to a lagging voter of the same cluster', () => {
    const versionAfter = (version: number, clusterId = VIEW.clusterId): unknown => {
      const state = copyOf();
      state.keepNewerMap(copyOf({ clusterId, shardMap: fakeShardMap(['n1'], 100, version) }));
      return state.addTo(OWN).shardMap?.version;
    };
    assert.deepEqual([versionAfter(50), versionAfter(30), versionAfter(50, 'B'.repeat(22) as ClusterId)], [50, 40, 40]);
  });
});
