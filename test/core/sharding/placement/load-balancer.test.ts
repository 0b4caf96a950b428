/** Tests the leader's decisions in placement by load, with Zipf loads that have the noise of random arrivals. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runToEnd } from '../../../../src/core/sharding/placement/slices.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import { decodeShardCommand, encodeShardCommand } from '../../../../src/wire/sharding/map-entry.ts';
import { decodeMapImage } from '../../../../src/wire/sharding/map-image.ts';
import { Cluster, WALL_MS } from '../outcome/cluster.ts';
import { node } from '../rig.ts';

function byLoad(nodes: number, shardCount: number): Cluster {
  return new Cluster(nodes, shardCount, { inherited: (shard) => shard % nodes }).configure({ balance: 'load' });
}

/** Returns a cluster that has finished balancing a Zipf load. */
function balanced(): Cluster {
  return byLoad(5, 300).zipf(0.8, 500).run(120);
}

describe('placement by load', () => {
  for (const exponent of [0.8, 0.99])
    it(`PL-12: balances a Zipf load with s = ${exponent} in two minutes, and then ignores its noise`, () => {
      const cluster = byLoad(10, 500);
      for (const _ of ['at first', 'after the hot keys have changed']) {
        assert(cluster.zipf(exponent, 500).excess > 0.1);
        assert(cluster.run(120).excess < 0.1, `${cluster.excess}`);
        assert.equal(cluster.countMoves(600), 0);
      }
    });

  it('PL-12: moves nothing without load, for a trickle of requests, or for one absurd report', () => {
    const cluster = byLoad(5, 300);
    assert.equal(cluster.countMoves(60), 0);
    assert.equal(cluster.state, 'no load is being reported');
    cluster.rates = new Array<number>(300).fill(0.01);
    assert.equal(cluster.countMoves(900), 0);

    const busy = balanced();
    busy.send('b', new Map([[1, 1e12]]));
    assert.equal(busy.countMoves(90), 0);
    assert(busy.zipf(0.99, 500).run(120).excess < 0.1);
  });

  it('PL-13: moves at most a fifth of the shards at once, and obeys the move cap', () => {
    for (const moveCap of [0, 10]) {
      const cluster = byLoad(2, 300).configure({ moveCap });
      cluster.rates = Array.from({ length: 300 }, (_, shard) => (shard % 2) * 2);
      assert(cluster.countMoves(35) <= 5, 'a node without any load is checked first');
      assert.equal(cluster.countMoves(35), 60);
      assert.equal(Math.max(...cluster.moves), moveCap || 60);
      assert(cluster.run(85).excess < 0.1);
    }
  });

  it('PL-13: moves nothing during a pause or a rolling update, and catches up afterward', () => {
    const paused = balanced();
    paused.rig.step({ kind: 'paused', active: true });
    assert.equal(paused.zipf(0.99, 500).countMoves(200), 0);
    assert.equal(paused.state, 'moves are paused');
    assert(paused.excess > 0.1);
    paused.rig.step({ kind: 'paused', active: false });
    assert(paused.run(120).excess < 0.1);

    const updating = balanced();
    const now = WALL_MS + updating.rig.now;
    updating.setTraits((name) => ({
      deployment: name === 'e' ? { name: '2', startedMs: now } : { name: '1', startedMs: WALL_MS },
    }));
    assert.equal(updating.zipf(0.99, 500).countMoves(290), 0);
    assert.equal(updating.state, 'waiting for a rolling update to finish');
    assert(updating.excess > 0.1);
    assert(updating.run(120).excess < 0.1);
  });

  it('PL-11: gives a new node its share of the load at once, and previews that in a plan', () => {
    const cluster = balanced();
    const preview = (joined: NodeId[]): number | undefined => {
      const steps = cluster.rig.machine.whatIf({ without: [], joined, change: {} }, cluster.rig.now);
      const report = steps && runToEnd(steps);
      return report !== undefined && 'moved' in report ? report.moved : undefined;
    };
    assert.equal(preview([]), 0);
    const expected = preview([node('f')]);
    cluster.names.push('f');
    assert.equal(cluster.countMoves(2), expected);
    assert(cluster.excess < 0.1, `${cluster.excess}`);
    cluster.setTraits((name) => ({ tags: new Map([['color', name]]) }));
    assert.equal(cluster.countMoves(60), 0);
  });

  it('PL-11: finishes a spread that a rule makes uneven, a cap slows down and a pause interrupts', () => {
    const cluster = balanced().configure({ avoid: [{ from: 0, to: 280, node: node('b') }], replicas: 2 });
    assert.equal(cluster.run(5).countMoves(5), 0);

    cluster.configure({ unavoid: [{ from: 0, to: 280, node: node('b') }], moveCap: 5 });
    cluster.rig.step({ kind: 'paused', active: true });
    assert(cluster.run(5).excess > 0.1);
    cluster.rig.step({ kind: 'paused', active: false });
    assert(cluster.run(10).excess < 0.1, `${cluster.excess}`);
  });

  it('PL-11: spreads once, and then rests, when the only node of a new deployment is excluded', () => {
    const cluster = balanced();
    const now = WALL_MS + cluster.rig.now;
    cluster.setTraits((name) => ({
      deployment: name === 'e' ? { name: '2', startedMs: now } : { name: '1', startedMs: WALL_MS },
    }));
    cluster.configure({ exclude: [node('e')] }).run(10);
    assert.equal(cluster.loadOf('e'), 0);
    assert.notEqual(cluster.run(30).state, 'waiting for a rolling update to finish');
    assert.equal(cluster.countMoves(120), 0);
  });

  it('PL-11: follows a weight that it has inherited, although no load is reported', () => {
    const cluster = byLoad(3, 40).configure({ balance: 'count' });
    cluster.configure({ balance: 'load', nodeWeights: new Map([[node('c'), 2]]) }).run(30);
    const c = cluster.map.owners.findIndex((owner) => owner.node === 'c');
    assert.equal(cluster.map.ownerOf.filter((owner) => owner === c).length, 20);
  });

  it('PL-10: follows weights and pins, and prefers costs that are set by hand', () => {
    const cluster = balanced().configure({ nodeWeights: new Map([[node('b'), 4]]) });
    assert(Math.abs(cluster.run(120).loadOf('b') - 250) < 25, `${cluster.loadOf('b')}`);
    assert.equal(cluster.countMoves(200), 0);

    const idle = cluster.rates.indexOf(0);
    const range = { from: idle, to: idle };
    cluster.configure({ shardCosts: [{ ...range, cost: 1_000 }], pin: [{ ...range, node: node('c') }] }).run(120);
    assert.equal(cluster.owners()[idle], 'c');
    assert.equal(cluster.loadOf('c'), 0, 'the idle shard counts as a thousand average ones');
  });

  for (const [title, to, isLost] of [
    ['its former owner has become idle and stopped reporting', 2, false],
    ['the report of a node that keeps it is lost', 1, true],
  ] as const)
    it(`PL-10: counts a shard once after a move, also if ${title}`, (t) => {
      for (let phase = 0; phase < 5; phase++) {
        const cluster = byLoad(3, 3).configure({ avoid: [{ from: 2, to: 2, node: node('b') }] });
        cluster.rates = [1_000, 1_000, 1_000];
        cluster.run(60 + phase).configure({ pin: [{ from: 0, to, node: node('a') }] });
        assert.equal(cluster.run(4).owners(), isLost ? 'aac' : 'aaa');
        const send = cluster.send.bind(cluster);
        t.mock.method(cluster, 'send', (name: string, loads: Map<number, number>) => {
          if (!isLost || name !== 'c') send(name, loads);
        });
        const nodes = cluster.run(7).rig.machine.load()?.nodes ?? [];
        const total = nodes.reduce((sum, { load }) => sum + load, 0);
        assert(Math.abs(total - 3_000) < 100, `${total} in phase ${phase}`);
      }
    });

  for (const [title, moved, total] of [
    [
      'drops the shard that a silent node has lost, and keeps its other one',
      [{ from: 2, to: 2, node: node('a') }],
      410,
    ],
    ["holds a silent node's report of another node's shard if nothing has moved", [], 1_410],
  ] as const)
    it(`PL-10: ${title}`, () => {
      const cluster = new Cluster(3, 6, { inherited: (shard) => (shard === 2 && moved.length === 0 ? 0 : shard % 3) });
      cluster.configure({ balance: 'load' }).rates = [0, 0, 0, 0, 0, 0];
      const report = (name: string, rates: Record<number, number>): void =>
        cluster.send(name, new Map(Object.entries(rates).map(([shard, rate]) => [Number(shard), 5 * rate])));
      cluster.configure({ pin: [{ from: 5, to: 5, node: node('c') }] }).run(10);
      report('c', { 2: 1_000, 5: 10 });
      if (moved.length > 0) cluster.configure({ pin: moved });
      cluster.run(9);
      report('a', { 0: 400 });
      const nodes = cluster.run(4).rig.machine.load()?.nodes ?? [];
      assert.equal(Math.round(nodes.reduce((sum, { load }) => sum + load, 0)), total);
    });

  it('PL-10: measures the new shards after a resize, and returns to equal numbers when it is switched off', () => {
    const cluster = balanced().configure({ resize: { kind: 'begin', to: 200 }, replicas: 1 });
    assert(cluster.run(30).excess < 0.1);
    // The reports still refer to the old shards.
    cluster.configure({ resize: { kind: 'done' } }).run(5);
    assert.deepEqual([cluster.map.shardCount, cluster.countMoves(60)], [200, 0]);
    assert(cluster.zipf(0.8, 500).run(120).excess < 0.1);
    cluster.configure({ balance: 'count' }).run(1);
    assert.equal([...cluster.owners()].sort().join(''), cluster.names.map((name) => name.repeat(40)).join(''));
    assert.equal(cluster.state, undefined);
  });

  it('stores the setting in an entry type and an image format of its own, which it uses only while it is on', () => {
    const { rig } = byLoad(2, 10);
    for (const [balance, type, format] of [
      ['load', 6, 3],
      ['count', 5, 2],
    ] as const) {
      const command = rig.machine.configure({ balance });
      assert(command !== undefined && 'settings' in command);
      const entry = encodeShardCommand(command);
      assert.deepEqual(decodeShardCommand(entry), { ...command, settings: { ...command.settings, version: 0 } });
      const image = rig.apply(command).machine.image();
      assert.deepEqual([entry[0], image[0]], [type, format]);
      assert.deepEqual(Reflect.get(decodeMapImage(image), 'settings'), rig.machine.settings);
    }
  });
});
