/** The causes of shard moves, as a follower derives them. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { CAUSE_WAIT_MS, ShardMoves } from '../../../src/model/shards/shard-moves.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../src/model/shards/shard-settings.ts';
import { type FakeMember, fakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';

class Follower {
  view: NodeView = fakeView({ id: 'n1', leader: 'n2' });
  readonly moves: ShardMoves;
  /** Changing this moves every shard to the next owner in later maps. */
  shift = 0;
  #version = 100;

  constructor(owners?: readonly string[]) {
    this.moves = new ShardMoves(() => this.view, {
      ...this.view,
      ...(owners && { shardMap: fakeShardMap(owners, 100) }),
    });
  }

  applyMap(owners: readonly string[], boot?: number): void {
    this.#version += 10;
    const map = fakeShardMap(owners, 100, this.#version);
    const rebooted = map.owners.map((owner) =>
      owner.node === 'n3' && boot ? { ...owner, boot: boot as Boot } : owner,
    );
    const ownerOf = map.ownerOf.map((owner) => (owner + this.shift) % owners.length);
    this.moves.onEvent({ kind: 'shardMapChanged', map: { ...map, ownerOf, owners: rebooted } }, 0);
  }

  hearOfN3(given: Omit<FakeMember, 'name'>, isRemoved = false): void {
    const member = { ...fakeMember({ name: 'n3', ...given }), isRemoved };
    this.view = { ...this.view, members: [...this.view.members.slice(0, 2), member] };
    this.moves.onEvent({ kind: 'memberUpdated', member }, 0);
  }

  configure(change: Partial<ShardSettings>): void {
    const version = (this.#version + 5) as LogIndex;
    this.view = { ...this.view, shardSettings: { ...DEFAULT_SHARD_SETTINGS, version, ...change } };
  }

  causes(now = 0): string[] {
    return this.moves.take(now).map(({ cause, node }) => `${cause} ${node ?? '-'}`);
  }
}

const TWO = ['n1', 'n2'];
const THREE = ['n1', 'n2', 'n3'];

describe('the cause of a shard move', () => {
  const cases: readonly [string, string, Omit<FakeMember, 'name'>][] = [
    ['drained', 'undrained', { tags: { 'fn.drained': 'yes' } }],
    ['stopped', 'returned', { status: 'leaving' }],
    ['failed', 'returned', { status: 'failed' }],
    ['applicationFailed', 'applicationRecovered', { tags: { 'fn.app': 'down' } }],
    ['removed', 'returned', { status: 'left' }],
  ];
  for (const [loss, recovery, member] of cases)
    for (const order of ['before', 'after'])
      it(`is ${loss} if gossip reports that ${order} the map`, () => {
        const node = new Follower();
        if (order === 'before') node.hearOfN3(member, loss === 'removed');
        node.applyMap(TWO);
        if (order === 'after') {
          assert.deepEqual(node.causes(), []);
          node.hearOfN3(member, loss === 'removed');
        }
        assert.deepEqual(node.causes(), [`${loss} n3`]);
        node.hearOfN3({});
        node.applyMap(THREE);
        assert.deepEqual(node.causes(), [`${recovery} n3`]);
      });

  it('is found in the shard settings', () => {
    const node = new Follower();
    node.configure({ excluded: ['n3' as NodeId] });
    node.applyMap(TWO);
    node.configure({});
    node.applyMap(THREE);
    node.configure({});
    node.applyMap(THREE);
    node.shift += 1;
    node.applyMap(THREE);
    assert.deepEqual(node.causes(), ['excluded n3', 'included n3', 'settingsChanged -', 'rebalanced -']);
  });

  for (const when of ['before this node started', 'before it joined', 'before it restarted'])
    it(`is the inclusion of a node that was excluded ${when}`, () => {
      const node = new Follower(when === 'before it restarted' ? THREE : TWO);
      node.configure({ excluded: ['n3' as NodeId] });
      if (when === 'before this node started') node.moves.onEvent({ kind: 'leaseGained' }, 0);
      else if (when === 'before it restarted') node.applyMap(TWO);
      else node.moves.onEvent({ kind: 'memberJoined', member: fakeMember({ name: 'n3' }) }, 0);
      node.configure({});
      node.applyMap(THREE, 77);
      assert.equal(node.causes().at(-1), 'included n3');
    });

  it('is not reported for a map that moves nothing', () => {
    const node = new Follower();
    node.applyMap(THREE);
    node.causes();
    node.applyMap(THREE);
    assert.deepEqual(node.causes(), []);
  });

  it('follows from the return of a node that gossip never missed', () => {
    const node = new Follower();
    node.applyMap(TWO);
    node.applyMap(THREE);
    node.applyMap(TWO);
    node.applyMap(THREE, 99);
    assert.deepEqual(node.causes(), ['leaseExpired n3', 'returned n3', 'failed n3', 'restarted n3']);
  });

  it('is reported as unknown after a limited wait', () => {
    const node = new Follower();
    node.applyMap(TWO);
    assert.deepEqual(node.causes(CAUSE_WAIT_MS - 1), []);
    assert.deepEqual(node.causes(CAUSE_WAIT_MS), ['unknown n3']);
    assert.equal(node.moves.nextDeadline(), Number.POSITIVE_INFINITY);
  });

  for (const [kept, cause] of [
    [33, 'rebalanced -'],
    [2, 'stopped n3'],
  ] as const)
    it(`is "${cause}" if a node stops soon after a move that has left it ${kept} of 100 shards`, () => {
      const node = new Follower();
      const leaveN3With = (count: number, version: number): void => {
        const map = fakeShardMap(THREE, 100, version);
        map.ownerOf.fill(0).fill(1, 0, 33).fill(2, -count);
        node.moves.onEvent({ kind: 'shardMapChanged', map }, 0);
      };
      leaveN3With(50, 50);
      node.causes(CAUSE_WAIT_MS);
      leaveN3With(kept, 60);
      node.hearOfN3({ status: 'leaving' });
      assert.deepEqual(node.causes(), [cause]);
    });

  it('is found for each step of a stop under a move cap', () => {
    const node = new Follower();
    node.configure({ moveCap: 10, version: 1 as LogIndex });
    const map = fakeShardMap(THREE, 100, 50);
    map.ownerOf[map.ownerOf.indexOf(2)] = 0;
    node.moves.onEvent({ kind: 'shardMapChanged', map }, 0);
    node.hearOfN3({ status: 'leaving' });
    assert.deepEqual(node.causes(), ['stopped n3']);
  });
});
