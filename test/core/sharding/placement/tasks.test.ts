/** Tests the planner's placement of tasks under random changes, by counting where each task ends up. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { NodeTraits } from '../../../../src/core/sharding/messages.ts';
import { type Plan, planShards } from '../../../../src/core/sharding/placement/planner.ts';
import { declaredSets, nextTaskTable } from '../../../../src/core/sharding/placement/task-binding.ts';
import type { Boot, NodeId } from '../../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../../src/model/shards/shard-settings.ts';
import { formatTaskSets, parseTaskSets } from '../../../../src/model/workloads/task-sets.ts';
import { carriersOf, rebindsTasks, taskLocator } from '../../../../src/model/workloads/task-table.ts';

/** The count of each numbered set that a process declares. */
type Counts = Readonly<Record<string, number>>;

class Cluster {
  plan: Plan | undefined;
  settings: ShardSettings = DEFAULT_SHARD_SETTINGS;
  readonly traits: Map<NodeId, NodeTraits> = new Map();
  /** The node of each task that some process declares, keyed by `set key`. */
  places: Map<string, string> = new Map();
  moves = 0;
  readonly #shardCount: number;
  #nowMs = 1e12;

  constructor(shardCount = 2_000) {
    this.#shardCount = shardCount;
  }

  start(node: string, counts: Counts, { weight = 1, deployment = '' } = {}): this {
    const tasks = Object.entries(counts).map(([name, count]) => ({ name, count }));
    const started = deployment === '' ? undefined : { name: deployment, startedMs: this.#nowMs };
    this.traits.set(node as NodeId, { weight, zone: '', tasks, deployment: started });
    return this.replan();
  }

  stop(node: string): this {
    this.traits.delete(node as NodeId);
    return this.replan();
  }

  /** Plans twice, because a second plan for the same nodes must change nothing. */
  replan(): this {
    this.#nowMs += 2_000;
    const shardCount = this.#shardCount;
    const { traits, settings } = this;
    const candidates = [...traits.keys()].sort().map((node) => ({ node, boot: 1 as Boot }));
    const declared = declaredSets(candidates, traits);
    const plan = (previous: Plan | undefined): Plan => {
      const restart = previous === undefined ? 'free' : 'allowed';
      const taskTable = nextTaskTable({ active: previous?.taskTable, declared, shardCount, restart }) ?? assert.fail();
      const workerIds = { last: 1, promised: [], isQuarantined: () => false };
      const time = { atMs: this.#nowMs };
      return (
        planShards({ shardCount, previous, candidates, traits, settings, taskTable, workerIds, time, isFinal: true }) ??
        assert.fail()
      );
    };
    const next = plan(this.plan);
    assert.deepEqual(plan(next), next);
    const places = new Map<string, string>();
    for (const set of declared) {
      const locate = taskLocator({ shardCount, taskTable: next.taskTable }, set);
      for (let key = 0; key < (set.count ?? 0); key++)
        places.set(`${set.name} ${key}`, next.owners[next.ownerOf[locate(key) ?? -1] ?? -1]?.node ?? 'nowhere');
    }
    this.moves = [...places].filter(([task, node]) => (this.places.get(task) ?? node) !== node).length;
    [this.plan, this.places] = [next, places];
    return this;
  }

  count(node: string, set?: string): number {
    const isCounted = (task: string): boolean => set === undefined || task.startsWith(`${set} `);
    return [...this.places].filter(([task, place]) => place === node && isCounted(task)).length;
  }

  spread(nodes: readonly string[], set?: string): number {
    const counts = nodes.map((node) => this.count(node, set));
    return Math.max(...counts) - Math.min(...counts);
  }
}

const SETS = fc.dictionary(fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f'), fc.integer({ min: 1, max: 40 }));
/** Each step starts or stops one of eight nodes. A node that starts takes the kind with the second number. */
const STEPS = fc.array(fc.tuple(fc.nat(7), fc.nat(2)), { minLength: 10, maxLength: 25 });

describe('the placement of numbered tasks', () => {
  it('covers all tasks, and balances processes of one kind, whatever the others declare', async () => {
    const check = (kinds: Counts[], steps: [number, number][]): void => {
      const cluster = new Cluster(300).start('web', {});
      const running = new Map<string, Counts>();
      for (const [at, kind] of steps) {
        const counts = kinds[kind] ?? {};
        if (running.delete(`n${at}`)) cluster.stop(`n${at}`);
        else cluster.start(`n${at}`, running.set(`n${at}`, counts).get(`n${at}`) ?? {});
        for (const [task, node] of cluster.places) {
          const [set = '', key] = task.split(' ');
          assert.ok(Number(key) < (running.get(node)?.[set] ?? 0), `${task} is on ${node}`);
        }
        for (const one of kinds) {
          const nodes = [...running].filter(([, its]) => its === one).map(([node]) => node);
          for (const set of [undefined, ...Object.keys(one)]) assert.ok(cluster.spread(nodes, set) <= 1);
        }
      }
    };
    await fc.assert(fc.property(fc.array(SETS, { minLength: 3, maxLength: 3 }), STEPS, check), { numRuns: 40 });
  });

  it('moves almost only what a join or a stop requires', async () => {
    let [moves, required] = [0, 0];
    const check = (counts: Counts, steps: [number, number][]): void => {
      const cluster = new Cluster(300).start('first', counts);
      for (const [at] of steps) {
        const node = `n${at}`;
        const had = cluster.count(node);
        if (cluster.traits.has(node as NodeId)) cluster.stop(node);
        else cluster.start(node, counts);
        const needed = had + cluster.count(node);
        if (Object.keys(counts).length === 1) assert.equal(cluster.moves, needed);
        moves += cluster.moves;
        required += needed;
      }
    };
    await fc.assert(fc.property(SETS, STEPS, check), { numRuns: 40 });
    assert.ok(moves <= 1.01 * required, `${moves} moves instead of ${required}`);
  });

  it('follows weights, also with sets of one task', () => {
    const counts = { ...Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`one-${at}`, 1])), relay: 30 };
    const cluster = new Cluster().start('a', counts, { weight: 2 }).start('b', counts);
    assert.deepEqual([cluster.count('a', 'relay'), cluster.count('a'), cluster.count('b')], [20, 28, 14]);
  });

  it("obeys operators' exclusions, pins and avoid rules", () => {
    const cluster = new Cluster();
    for (const node of ['a', 'b', 'c', 'd']) cluster.start(node, { relay: 12 });
    const counts = (change: Partial<ShardSettings>): number[] => {
      cluster.settings = { ...DEFAULT_SHARD_SETTINGS, ...change };
      return ['a', 'b', 'c', 'd'].map((node) => cluster.replan().count(node));
    };
    const [a, b] = ['a' as NodeId, 'b' as NodeId];
    assert.deepEqual(counts({ excluded: [a] }), [0, 4, 4, 4]);
    assert.deepEqual(counts({ avoided: [{ from: 0, to: 1_999, node: b }] }), [4, 0, 4, 4]);
    assert.deepEqual(counts({ pins: [{ from: 1_994, to: 1_999, node: a }] }), [6, 2, 2, 2]);
  });

  it('moves each task once in a rolling update that starts each new process first', () => {
    const counts = { relay: 12, a: 1, b: 1, c: 1 };
    const cluster = new Cluster();
    for (const at of [0, 1, 2]) cluster.start(`old${at}`, counts, { deployment: '1' });
    let moves = 0;
    for (const at of [0, 1, 2])
      moves += cluster.start(`new${at}`, counts, { deployment: '2' }).moves + cluster.stop(`old${at}`).moves;
    assert.deepEqual([moves, cluster.spread(['new0', 'new1', 'new2'])], [15, 0]);
  });

  it('leaves its tasks with an owner whose tags are not known yet', () => {
    const cluster = new Cluster().start('a', { relay: 12 }).start('b', { relay: 12 });
    cluster.traits.set('b' as NodeId, { weight: 1, zone: '' });
    assert.equal(cluster.replan().moves, 0);
  });

  it('spreads a set that has more tasks than carriers to within two carriers', () => {
    const nodes = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];
    for (const count of [1_500, 10_000]) {
      const cluster = new Cluster();
      for (const node of nodes) cluster.start(node, { relay: count });
      assert.ok(cluster.spread(nodes) <= 2 * Math.ceil(count / 1_024));
    }
  });
});

describe('the task table', () => {
  const next = (active: Parameters<typeof nextTaskTable>[0]['active'], tag: string, restart = 'allowed' as const) =>
    nextTaskTable({ active, declared: parseTaskSets(tag), shardCount: 10_000, restart }) ?? assert.fail();

  it('keeps every binding when sets and counts come and go', () => {
    const first = next([], 'relay:4,sites');
    const second = next(next(first, 'other:2'), 'relay:6,relay:5');
    assert.equal(rebindsTasks(first, second), false);
    assert.deepEqual(carriersOf(second, 'relay:', 10_000), [9_999, 9_998, 9_997, 9_996, 9_481, 9_480]);
  });

  it('has room for the most sets that a node can declare', () => {
    const table = next([], Array.from({ length: 32 }, (_, at) => `set-${at}`).join());
    assert.ok(table.every(({ carriers }) => carriers >= 16));
    assert.ok(table.reduce((sum, { carriers }) => sum + carriers, 0) <= 10_000);
  });

  it('is rebuilt, but rarely, if set names keep changing', () => {
    let table = next([], 'stable:8');
    let rebuilds = 0;
    for (let at = 0; at < 3_000; at++) {
      const after = next(table, `stable:8,job-${at}:4`);
      assert.equal(carriersOf(after, `job-${at}:`, 10_000).length, 4);
      rebuilds += Number(rebindsTasks(table, after));
      table = after;
    }
    assert.equal(rebuilds, 2);
  });

  it('is declared in a tag that survives its encoding', () => {
    const tag = 'a,b:0,c::cx,d:12:fd';
    assert.equal(formatTaskSets(parseTaskSets(tag)), tag);
  });
});
