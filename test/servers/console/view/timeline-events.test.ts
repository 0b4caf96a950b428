/** Tests the entries of the timeline. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { timelineEventsBetween } from '../../../../src/servers/console/view/timeline-events.ts';
import type { NodeView } from '../../../../src/model/node/node-view.ts';
import { fakeShardMap, fakeView } from '../../../fake-node-handle.ts';
import { pictureOf } from './cluster-states.ts';

const view = fakeView({ id: 'n1', leader: 'n2' });

function linesAfter(change: Partial<NodeView>): string[] {
  return timelineEventsBetween(pictureOf(view), pictureOf({ ...view, ...change })).map(({ text }) => text);
}

describe('the timeline between two cluster states', () => {
  it('is empty if the page has just been opened or nothing has changed', () => {
    assert.deepEqual(timelineEventsBetween(undefined, pictureOf(view)), []);
    assert.deepEqual(linesAfter({}), []);
  });

  it('reports a new leader and its predecessor', () => {
    assert.deepEqual(linesAfter({ leader: 'n3' as NodeView['leader'] }), [
      'n3 was elected leader in term 3, replacing n2',
    ]);
    assert.deepEqual(linesAfter({ leader: undefined }), ['n2 is no longer the leader']);
  });

  it('reports a node that has lost all its shards before gossip detects its failure', () => {
    assert.deepEqual(linesAfter({ shardMap: fakeShardMap(['n1', 'n3'], 100, 50) }), [
      '67 shards have a new owner: n2 no longer owns any shards',
    ]);
  });

  it('names a drain as the cause of a move', () => {
    const members = [{ name: 'n1' }, { name: 'n2', tags: { 'fn.drained': 'yes' } }, { name: 'n3' }];
    const drained = fakeView({ id: 'n1', members }).members;
    assert.match(
      linesAfter({ members: drained, shardMap: fakeShardMap(['n1', 'n3'], 100, 50) }).join(),
      /n2 was drained/,
    );
  });

  it('reports members individually, but summarizes many in one line', () => {
    const failed = (names: readonly string[]): NodeView['members'] =>
      view.members.map((member) => (names.includes(member.name) ? { ...member, status: 'failed' } : member));
    assert.deepEqual(linesAfter({ members: failed(['n3']) }), ['n3 is down or unreachable']);
    const others = Array.from({ length: 40 }, (_, at) => ({ ...view.members[0], name: `w${at}`, raft: '' }));
    assert.deepEqual(linesAfter({ members: [...view.members, ...others] as NodeView['members'] }), [
      '40 members joined: w0, w1, w10, …',
    ]);
  });
});
