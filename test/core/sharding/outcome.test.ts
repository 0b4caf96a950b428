/** Judges placement by what the user gets: the true demand on each node, compared with the best that is possible. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { planShards } from '../../../src/core/sharding/placement/planner.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { selectorId } from '../../../src/model/shards/node-selector.ts';
import { budget, TEST_SEED } from '../../budget.ts';
import { Cluster, WALL_MS } from './outcome/cluster.ts';
import { Scenario } from './outcome/scenario.ts';
import { boot, node } from './rig.ts';

const SEEDS = budget({ quick: 15, full: 400, long: 2_000 });
/** Seeds that have failed. */
const PAST_SEEDS: readonly number[] = [
  142, 181, 195, 258, 479, 735, 780, 926, 941, 1398, 1_578_181_551, 2_136_487_089, 2_136_487_166, 2_136_487_330,
];

const counts = (cluster: Cluster): number[] => cluster.names.map((name) => cluster.countOf(name)).sort((a, b) => b - a);
const disks =
  (ssd: string) =>
  (name: string): { tags: Map<string, string> } => ({ tags: new Map(ssd.includes(name) ? [['disk', 'ssd']] : []) });
const onlySsd = (to: number): { from: number; to: number; node: NodeId }[] => [
  { from: 0, to, node: selectorId('disk!=ssd') as NodeId },
];

it(`${SEEDS} random clusters settle close to the best balance after every event, and then move nothing`, (t) => {
  const tallies = new Map<string, { moves: number; fewest: number }>();
  for (const seed of [...PAST_SEEDS, ...Array.from({ length: SEEDS }, (_, i) => TEST_SEED + i)]) {
    const scenario = new Scenario(seed);
    assert.doesNotThrow(() => scenario.run(), `seed ${seed}`);
    const kind = `${scenario.demand}${scenario.replicas > 0 ? ', with standbys' : ''}`;
    const { moves, fewest } = tallies.get(kind) ?? { moves: 0, fewest: 0 };
    tallies.set(kind, { moves: moves + scenario.tally.moves, fewest: fewest + scenario.tally.fewest });
  }
  for (const [kind, { moves, fewest }] of tallies)
    t.diagnostic(`${kind}: ${moves} moves, ${(moves / fewest).toFixed(2)} times the lower bound`);
});

describe('the shares', () => {
  it('include a restarted node when a rule confines half of the shards to another', () => {
    const cluster = new Cluster(4, 10_000, { traitsOf: disks('a') }).configure({ avoid: onlySsd(4_999) }).stop('d');
    const moved = cluster.countMoves(() => cluster.start('d'));
    assert.deepEqual([counts(cluster), moved], [[5_000, 1_667, 1_667, 1_666], 1_666]);
  });

  it('follow the weights under a rule', () => {
    const cluster = new Cluster(3, 10_000, { traitsOf: disks('a') });
    cluster.configure({ avoid: onlySsd(5_999), nodeWeights: new Map([[node('c'), 3]]) }).settle();
    assert.deepEqual(counts(cluster), [6_000, 3_000, 1_000]);
  });

  it('include a restarted node when one shard has most of the load', () => {
    const cluster = new Cluster(4, 101).uniform(480).configure({ balance: 'load' });
    cluster.rates[0] = 520;
    const [most = 0, , least = 0, hot] = counts(cluster.run(180).stop('d').start('d'));
    assert(most <= 35 && least >= 32 && hot === 1, `${counts(cluster)}`);
  });

  it('stay slightly uneven under a new leader, until something changes', () => {
    const cluster = new Cluster(3, 600, { traitsOf: disks('a') }).configure({ avoid: onlySsd(399) });
    const owners = cluster.names.map((name) => [name, 1] as const);
    const ownerOf = Array.from({ length: 600 }, (_, shard) => Number(shard >= 400) + Number(shard >= 505));
    cluster.rig.follow('b').propose(owners, ownerOf).commit();
    assert.equal(
      cluster.countMoves(() => cluster.elect().settle()),
      0,
    );
    assert.deepEqual(counts(cluster.configure({ shardCosts: [{ from: 0, to: 0, cost: 2 }] })), [400, 100, 100]);
  });

  for (const balance of ['count', 'load'] as const)
    it(`follow a change of tags when shards are placed by ${balance}`, () => {
      const cluster = new Cluster(3, 600, { traitsOf: disks('a') }).configure({ balance, avoid: onlySsd(399) }).run(60);
      assert.deepEqual(counts(cluster), [400, 100, 100]);
      assert.deepEqual(counts(cluster.setTraits(disks('ab')).settle()), [200, 200, 200]);
    });
});

describe('a standby', () => {
  const zoneOf = (name: string): string => (name < 'c' ? 'east' : 'west');

  for (const how of ['stop', 'kill'] as const)
    it(`keeps the shards of a node after a ${how}, and balancing moves only shards that have a copy there`, () => {
      const cluster = new Cluster(4, 1_200, { traitsOf: (name) => ({ zone: zoneOf(name) }) });
      const { owners, standbys: [standby] = [] } = cluster.configure({ replicas: 1 }).map;
      const before = cluster.owners();
      cluster.countMoves(() => cluster[how]('b'));
      assert.deepEqual(cluster.moves.slice(0, 2), [300, 100]);
      assert.deepEqual(counts(cluster), [400, 400, 400]);
      for (const [shard, owner] of [...cluster.owners()].entries())
        assert([before[shard], owners[standby?.[shard] as number]?.node].includes(owner), `shard ${shard}`);
    });

  it("shares the owner's zone if a rule leaves no other", () => {
    const traitsOf = (name: string): object => ({ zone: zoneOf(name), tags: new Map([['zone', zoneOf(name)]]) });
    const avoid = [{ from: 0, to: 99, node: selectorId('standby:zone!=west') as NodeId }];
    const { owners, standbys } = new Cluster(4, 100, { traitsOf }).configure({ replicas: 1, avoid }).map;
    assert.match(Array.from(standbys?.[0] ?? [], (standby) => owners[standby]?.node).join(''), /^[cd]{100}$/);
  });
});

describe('a rolling restart overloads no node and moves few shards', () => {
  const cases = [
    ['with standbys, in a pause', { replicas: 1 }],
    ['with standbys, in a deployment', { replicas: 1 }],
    ['with a rule, in a deployment', { avoid: onlySsd(299) }],
  ] as const;
  for (const [title, settings] of cases)
    it(title, () => {
      const updated = new Set<string>();
      const traitsOf = (name: string): object => ({
        ...disks('bd')(name),
        zone: name < 'c' ? 'east' : 'west',
        deployment: updated.has(name) ? { name: '2', startedMs: WALL_MS } : { name: '1', startedMs: 0 },
      });
      const cluster = new Cluster(6, 1_200, { traitsOf }).configure(settings).settle();
      cluster.rig.step({ kind: 'paused', active: title.endsWith('pause') });
      for (const name of 'bcdef') {
        const moved = cluster.countMoves(() => cluster.stop(name));
        assert(moved <= ('avoid' in settings ? 600 : 300), `${moved}`);
        assert(Math.max(...counts(cluster)) <= 300, `${counts(cluster)}`);
        if (title.endsWith('deployment')) updated.add(name);
        cluster.start(name);
      }
    });
});

it('300 nodes reach the best balance although half of them must take a hot shard', () => {
  const candidates = Array.from({ length: 300 }, (_, i) => ({ node: node(`n${1_000 + i}`), boot: boot(1) }));
  const request = { shardCount: 10_000, candidates, workerIds: { last: 2 } };
  const previous = planShards({ ...request, previous: undefined });
  const costs = new Uint32Array(10_000).fill(1);
  for (let owner = 0; owner < 75; owner++)
    for (const shard of [previous?.ownerOf.indexOf(owner), previous?.ownerOf.lastIndexOf(owner)])
      costs[shard ?? 0] = 35;
  const loads = candidates.map(() => 0);
  for (const [shard, owner] of planShards({ ...request, previous, load: { costs } })?.ownerOf.entries() ?? [])
    loads[owner] = (loads[owner] as number) + (costs[shard] as number);
  assert.equal(Math.max(...loads), Math.ceil((9_850 + 150 * 35) / 300));
});

describe('placement by load is no worse than placement by count', () => {
  const seeds = Array.from({ length: budget({ quick: 1, full: 20 }) }, (_, i) => i + 1);
  const clusters = (shardCount: number): Cluster[] =>
    seeds.map((seed) => new Cluster(3, shardCount, { seed }).configure({ balance: 'load' }));

  it('for an owner that is known to be failing', () => {
    for (const problem of [{ isLoading: true }, { application: 'doubt' }] as const)
      for (const cluster of clusters(600)) {
        cluster.uniform(300).capacities.set('c', 0);
        cluster.setTraits((name) => (name === 'c' ? problem : {}));
        assert.equal(cluster.countMoves(400), 0);
        assert.match(cluster.state ?? '', /no load moves to c, which may be failing or saturated/);
        assert(cluster.stop('b').start('b').excess < 0.05, `${counts(cluster)}`);
      }
  });

  for (const capacity of [0, 30, 60])
    it(`for an owner that completes ${capacity} of its 100 requests a second, apart from brief checks`, () => {
      for (const cluster of clusters(600)) {
        cluster.uniform(300).capacities.set('c', capacity);
        const owned = Array.from({ length: 900 }, () => cluster.run(1).countOf('c'));
        assert.equal(owned[80], 200);
        assert(owned.filter((count) => count > 200).length <= 70);
        assert(Math.max(...owned) <= (capacity === 0 ? 210 : 260), `${Math.max(...owned)}`);
        assert(cluster.stop('b').start('b').excess < 0.05, `${counts(cluster)}`);
      }
    });

  it('for a saturated owner among tenants of different sizes', () => {
    for (const cluster of clusters(600)) {
      const demand = cluster.zipf(0.8, 600).loadOf('c');
      cluster.capacities.set('c', 60);
      assert(cluster.run(100).loadOf('c') <= demand);
      cluster.capacities.clear();
      assert(cluster.run(500).excess < 0.1, `${cluster.excess}`);
    }
  });

  it('for a saturated owner with few tenants, whenever another node restarts', () => {
    for (const seconds of [30, 60, 200, 360])
      for (const cluster of clusters(600)) {
        const demand = cluster.zipf(0, 900, 60).loadOf('c');
        cluster.capacities.set('c', 100);
        const after = cluster.run(seconds).stop('b').start('b').run(150).loadOf('c');
        assert(after <= 1.15 * Math.max(demand, 300), `${demand} became ${after} after ${seconds} s`);
      }
  });

  for (const rate of [1, 60])
    it(`through restarts and elections with 10,000 shards and ${rate} requests a second`, () => {
      for (const cluster of clusters(10_000)) {
        cluster.uniform(rate).run(90);
        for (const name of 'bcb') {
          cluster.stop(name).run(5).start(name);
          assert(cluster.excess < 0.01, `${counts(cluster)}`);
          assert.equal((name === 'c' ? cluster.elect() : cluster).countMoves(70), 0);
        }
      }
    });

  it('through a restart with 20 active tenants', () => {
    for (const cluster of clusters(10_000)) {
      cluster.zipf(0, 200, 20).run(150);
      const moved = cluster.countMoves(() => cluster.stop('c').run(5).start('c').run(90));
      assert(moved < 6_750, `${moved}`);
      assert(Math.max(...counts(cluster)) < 3_350, `${counts(cluster)}`);
      assert(cluster.excess < 0.1, `${cluster.excess}`);
    }
  });
});
