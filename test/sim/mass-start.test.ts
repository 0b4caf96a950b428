/** Starts thirty nodes together in simulated time, and counts the maps and moves that this takes. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_RAFT_CONFIG } from '../../src/core/raft/config.ts';
import { shardingConfig } from '../../src/core/sharding/config.ts';
import { DEFAULT_TIMING } from '../../src/model/cluster/timing-steps.ts';
import type { ShardMap } from '../../src/model/shards/shard-map.ts';
import { LargeCluster } from './world/large-cluster.ts';

const NODES = 30;
const SHARDS = 1_200;

function form(): LargeCluster {
  const { leaseMs, ...elections } = DEFAULT_TIMING;
  const sharding = shardingConfig({ leaseMs, shardCount: SHARDS });
  const world = new LargeCluster({ sharding, raft: { ...DEFAULT_RAFT_CONFIG, ...elections } });
  assert.notEqual(world.runUntilWhole(20_000), undefined);
  world.run(2_000);
  return world;
}

/** Starts the other nodes `gapMs` apart, and returns the number of maps and the moves of each shard. */
function startOthers(world: LargeCluster, gapMs: number): { maps: number; moves: number[] } {
  const moves = new Array<number>(SHARDS).fill(0);
  const mapOf = (): ShardMap => world.nodes[0]?.cluster.activeMap as ShardMap;
  const startedAt = world.now;
  let maps = 0;
  for (let before = mapOf(); before.owners.length < NODES; world.run(5)) {
    assert.ok(world.now - startedAt < 60_000, 'the cluster did not settle');
    while (world.nodes.length < NODES && world.now - startedAt >= (world.nodes.length - 3) * gapMs) world.add('voter');
    const map = mapOf();
    if (map.version === before.version) continue;
    maps += 1;
    for (const [shard, count] of moves.entries())
      if (map.epochs[shard] !== before.epochs[shard]) moves[shard] = count + 1;
    before = map;
  }
  return { maps, moves };
}

const leaseOf = (world: LargeCluster): number | undefined => world.nodes[0]?.cluster.view(world.now).timing?.leaseMs;

describe('thirty nodes that start together', () => {
  for (const gapMs of [0, 30, 150, 700])
    it(`O-22: share a few maps, if they are ${gapMs} ms apart`, (t) => {
      const { maps, moves } = startOthers(form(), gapMs);
      const mean = moves.reduce((sum, count) => sum + count) / SHARDS;
      t.diagnostic(`${maps} maps, ${mean.toFixed(2)} moves per shard, at most ${Math.max(...moves)}`);
      assert.ok(maps <= (gapMs < 500 ? 5 : 10) && mean <= 2, `${maps} maps, and ${mean} moves per shard`);
      if (gapMs === 0) assert.ok(Math.max(...moves) <= 2);
    });

  it('O-22: do not delay a later single join', () => {
    const world = form();
    const join = (): number => {
      world.add('non-voter');
      return world.runUntilWhole(5_000) ?? Number.POSITIVE_INFINITY;
    };
    const aloneMs = join();
    startOthers(world, 0);
    world.run(3_000);
    assert.ok(join() <= aloneMs + 100);
  });

  it('return to the default timing soon after the start has stopped stalling them', () => {
    const world = form();
    startOthers(world, 0);
    for (let stalls = 0; leaseOf(world) !== 12_000; stalls++) {
      assert.ok(stalls < 20, 'the cluster did not slow down');
      for (const node of world.nodes.slice(-4)) node.pause(7_500);
      world.run(8_500);
    }
    world.run(45_000);
    assert.equal(leaseOf(world), DEFAULT_TIMING.leaseMs);
  });
});
