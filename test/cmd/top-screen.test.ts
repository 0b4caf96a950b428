/** Tests the `funkctl top` screen. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stripVTControlCharacters } from 'node:util';
import type { ClusterMember, NodeStatus, WatchChange } from '../../src/client.ts';
import { TopState } from '../../cmd/funkctl/top-screen.ts';

const AT = 1_700_000_000_000;
const status = {
  nodeId: 'n1',
  clusterName: 'shop',
  state: 'Operational',
  stateForMs: 5_000,
  leaderId: 'n1',
  term: 4,
  shardCount: 300,
  pendingVersion: 0,
  pauses: [],
  certificateEndsInMs: 0,
  certificateIsOverdue: false,
  waiting: null,
  restartPermit: null,
  features: [],
} as unknown as NodeStatus;

function member(name: string, serfState = 'alive'): ClusterMember {
  return {
    name,
    serfState,
    raftState: 'Voter',
    role: 'Follower',
    kind: 'voter',
    memberId: '',
    address: `${name}:7946`,
    managementAddress: `${name}:7949`,
    ageMs: 0,
    heardMsAgo: 0,
    tags: { zone: 'a' },
    tagsIncomplete: false,
    isRemoved: false,
    isDrained: false,
  };
}

function stateAfter(...changes: readonly WatchChange[]): TopState {
  const state = new TopState();
  const owners = ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId, shardCount: 100 }));
  const shardMap = { version: 7, shardCount: 300, owners } as unknown as Extract<WatchChange, { kind: 'shardMap' }>;
  const members = ['n1', 'n2', 'n3'].map((name) => member(name));
  const first = [
    { kind: 'status', status },
    { kind: 'members', members },
    { kind: 'shardMap', shardMap },
  ] as const;
  for (const change of [...first, { kind: 'synced' }, ...changes]) state.applyChange(change as WatchChange, AT);
  return state;
}

function shown(state: TopState, rows = 24, problem?: string): string {
  return stripVTControlCharacters(state.lines(AT + 2_000, { rows, columns: 100 }, problem).join('\n'));
}

describe('funkctl top', () => {
  it('starts with the verdict, and shows how many shards each node owns', () => {
    const text = shown(stateAfter());
    assert.match(text, /^shop, as n1 sees it/);
    assert.match(text, /Healthy: Operational: every shard is served\. The cluster can tolerate\s+1\s+voter\s+failure/);
    assert.match(text, /leader n1, term 4 \| 3 voters, 1 can fail \| 3 of 3 members alive \| 300 shards/);
    assert.match(text, /\nn2 +Follower +alive +a +100 +█{20}/);
  });

  it('does not say that a voter can fail while there is no leader, and calls a removed node removed', () => {
    const text = shown(
      stateAfter(
        { kind: 'status', status: { ...status, leaderId: '' } },
        { kind: 'member', member: { ...member('n3'), isRemoved: true } },
      ),
    );
    assert.match(text, /no leader \| 3 voters \|/);
    assert.match(text, /\nn3 +Follower +removed/);
  });

  it('lists dead nodes first, shows recent events, and keeps live nodes as fallbacks', () => {
    const state = stateAfter({ kind: 'member', member: member('n3', 'failed') });
    const text = shown(state, 14);
    assert.match(text, /SHARDS\nn3 +Follower +failed/);
    assert.match(text, /and 2 more\n\n\d\d:\d\d:\d\d member n3 alive -> failed$/);
    assert.deepEqual(state.others, ['n1:7949', 'n2:7949']);
  });

  it('does not report a healthy cluster when a node has just lost all its shards', () => {
    const owners = ['n1', 'n2'].map((nodeId) => ({ nodeId, shardCount: 150 }));
    const change = { kind: 'shardMap', shardMap: { version: 8, shardCount: 300, owners } };
    assert.match(shown(stateAfter(change as unknown as WatchChange)), /Note: n3 has lost all its shards/);
  });

  it('keeps the verdict visible in an 80x24 terminal with many nodes and long names', () => {
    const names = Array.from({ length: 30 }, (_, at) => `checkout-service-7d9f8b6c5d-${at}`);
    const state = stateAfter(
      { kind: 'status', status: { ...status, leaderId: names[0] } } as WatchChange,
      ...names.map((name) => ({ kind: 'member', member: { ...member(name), name: `z-${name}` } }) as const),
    );
    const lines = state.lines(AT, { rows: 24, columns: 80 }, 'nobody answers '.repeat(8)).map(stripVTControlCharacters);
    assert.ok(lines.reduce((rows, { length }) => rows + Math.max(1, Math.ceil(length / 80)), 0) < 24, lines.join('\n'));
    assert.deepEqual(lines.filter(({ length }) => length > 80).length, 1, 'the problem alone is broken');
    assert.match(lines.join('\n'), /\nn1 +Follower +alive +a +100 +█+\n/);
  });

  it('shows the age of the data once updates stop', () => {
    assert.match(shown(stateAfter(), 24, 'nobody answers'), /This data is 2\.0s old: nobody answers/);
    assert.equal(shown(new TopState()), 'Asking the cluster …');
  });
});
