/**
 * Tests node-by-node rolling updates, in which shards leave only the nodes that stop, and move to nodes of the new
 * deployment.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Boot, NodeId } from '../../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS, type ShardSettings } from '../../../../src/model/shards/shard-settings.ts';
import { rollingUpdate, UPDATE_STEP_MS } from '../../../../src/core/sharding/placement/deployments.ts';
import type { NodeTraits, ShardCommand } from '../../../../src/core/sharding/messages.ts';
import { countLoads, type Plan, planShards } from '../../../../src/core/sharding/placement/planner.ts';
import { node, ownersOf, Rig } from '../rig.ts';

const TEN = ['n0', 'n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8', 'n9'];

interface Running {
  readonly boot: Boot;
  /** Whether the node is draining but still owns shards, because the move cap limits each map. */
  isLeaving?: boolean;
}

/** A cluster whose nodes start and stop one second apart. A new map is planned after each change. */
class Cluster {
  plan: Plan | undefined;
  /** The number of times that each shard has changed its owner. */
  moves: number[] = [];
  /** The highest number of shards that any node has owned. */
  peak = 0;
  nowMs = 1_000_000_000_000;
  readonly #shards: number;
  readonly #settings: ShardSettings;
  readonly #running: Map<string, Running> = new Map();
  readonly #traits: Map<NodeId, NodeTraits> = new Map();
  #starts = 0;

  constructor(shards: number, settings: Partial<ShardSettings> = {}) {
    this.#shards = shards;
    this.#settings = { ...DEFAULT_SHARD_SETTINGS, ...settings };
  }

  start(deployment: string, names: readonly string[], weight = 1): this {
    for (const name of names) {
      this.#starts += 1;
      this.#running.set(name, { boot: this.#starts as Boot });
      const started = { name: deployment, startedMs: this.nowMs };
      this.#traits.set(node(name), { weight, zone: '', deployment: started });
    }
    return this.replan();
  }

  stop(...names: readonly string[]): this {
    for (const name of names) this.#running.delete(name);
    return this.replan();
  }

  /** Drains a node until it has no shards left, and returns the number of maps that this took. */
  drain(name: string): number {
    const drained = this.#running.get(name);
    assert.ok(drained !== undefined);
    drained.isLeaving = true;
    let maps = 0;
    for (; (this.loads()[name] ?? 0) > 0; maps++) this.replan();
    return maps;
  }

  replan(): this {
    this.nowMs += 1_000;
    const before = this.plan;
    const pairs = [...this.#running].map(([name, { boot, isLeaving }]) => ({ node: node(name), boot, isLeaving }));
    const isLeaving = ({ node: name, boot }: { node: NodeId; boot: Boot }): boolean =>
      pairs.some((pair) => pair.node === name && pair.boot === boot && pair.isLeaving === true);
    const plan = planShards({
      shardCount: this.#shards,
      previous: before,
      restricted: { leaving: new Set((before?.owners ?? []).flatMap((owner, at) => (isLeaving(owner) ? [at] : []))) },
      candidates: pairs.filter((pair) => !isLeaving(pair)).sort((a, b) => (a.node < b.node ? -1 : 1)),
      traits: this.#traits,
      time: { atMs: this.nowMs },
      settings: this.#settings,
      workerIds: { last: 400 },
    });
    if (plan === undefined) return this;
    for (let shard = 0; shard < this.#shards; shard++) {
      const [from, to] = [before, plan].map((map) => map?.owners[map.ownerOf[shard] as number]);
      const hasMoved = from !== undefined && (from.node !== to?.node || from.boot !== to.boot);
      this.moves[shard] = (this.moves[shard] ?? 0) + Number(hasMoved);
    }
    this.plan = plan;
    this.peak = Math.max(this.peak, ...Object.values(this.loads()));
    return this;
  }

  loads(): Readonly<Record<string, number>> {
    const { owners = [], ownerOf = new Uint16Array() } = this.plan ?? {};
    const loads = countLoads(ownerOf, owners.length);
    return Object.fromEntries(owners.map((owner, at) => [owner.node, loads[at] as number]));
  }

  /**
   * Returns the number of moves, the number of shards that moved exactly once, and the peak load since the last call.
   */
  counts(): { readonly moves: number; readonly once: number; readonly peak: number } {
    const { moves, peak } = this;
    this.moves = [];
    this.peak = 0;
    return { moves: moves.reduce((all, one) => all + one, 0), once: moves.filter((count) => count === 1).length, peak };
  }
}

/** Creates ten long-running nodes of the same deployment. */
function ten(settings: Partial<ShardSettings> = {}, shards = 10_000): Cluster {
  const cluster = new Cluster(shards, settings).start('v1', TEN);
  cluster.nowMs += 2 * UPDATE_STEP_MS;
  cluster.counts();
  return cluster;
}

describe('a rolling update of ten nodes', () => {
  it('moves each shard once if each new node starts before an old one stops, and so does a rollback', () => {
    const cluster = ten();
    for (const name of TEN) cluster.start('v2', [`${name}-new`]).stop(name);
    assert.deepEqual(cluster.counts(), { moves: 10_000, once: 10_000, peak: 1_000 });
    for (const name of TEN) cluster.start('v1', [name]).stop(`${name}-new`);
    assert.deepEqual(cluster.counts(), { moves: 10_000, once: 10_000, peak: 1_000 });
  });

  it('moves each shard once if several or all new nodes start first', () => {
    for (const step of [3, 10]) {
      const cluster = ten();
      for (let at = 0; at < TEN.length; at += step) {
        const old = TEN.slice(at, at + step);
        const added = old.map((name) => `${name}-new`);
        cluster.start('v2', added);
        for (const name of old) cluster.stop(name);
      }
      assert.deepEqual(cluster.counts(), { moves: 10_000, once: 10_000, peak: 1_000 });
    }
  });

  // The first node's shards can only move to old nodes, and the last new node needs its share, so 2,000 extra moves are
  // unavoidable.
  it('moves 89% of the shards once if done in place, and loads no node more than a single outage would', () => {
    const cluster = ten();
    for (const name of TEN) cluster.stop(name).start('v2', [name]);
    assert.deepEqual(cluster.counts(), { moves: 12_000, once: 8_889, peak: 1_112 });
    assert.deepEqual(new Set(Object.values(cluster.loads())), new Set([1_000]));
    for (const name of TEN.toReversed()) cluster.stop(name).start('v1', [name]);
    const { moves, once, peak } = cluster.counts();
    assert.deepEqual([moves, peak], [12_000, 1_112]);
    assert.ok(once >= 8_000, `${once} shards moved once`);
  });

  it('needs no additional moves if the nodes are drained in turn, a few shards at a time', () => {
    const cluster = ten({ moveCap: 400 });
    for (const name of TEN) {
      assert.equal(cluster.drain(name), 3);
      cluster.stop(name).start('v2', [name]);
    }
    while (Object.values(cluster.loads()).some((count) => count !== 1_000)) cluster.replan();
    assert.equal(cluster.counts().moves, 12_000);
  });

  it('moves few shards more than once if their costs differ and one is pinned', () => {
    const pins = [{ from: 7, to: 7, node: node('n3') }];
    const cluster = ten({ pins, shardCosts: [{ from: 0, to: 99, cost: 5 }] }, 1_000);
    for (const name of TEN) cluster.start('v2', [`${name}-new`]).stop(name);
    const { moves, once } = cluster.counts();
    assert.ok(moves <= 1_020 && once >= 980, `${moves} moves, ${once} shards moved once`);
  });

  it('gives the first new node its share if the update stalls, and continues from there', () => {
    const cluster = ten();
    cluster.stop('n0').start('v2', ['n0']);
    assert.equal(cluster.loads()['n0'], 0);
    cluster.nowMs += UPDATE_STEP_MS;
    assert.deepEqual(new Set(Object.values(cluster.replan().loads())), new Set([1_000]));
    for (const name of TEN.slice(1)) cluster.stop(name).start('v2', [name]);
    assert.ok(cluster.counts().moves <= 13_000);
  });
});

it('during an update, a node that keeps running never loses a shard to a node that starts', async () => {
  const step = fc.record({
    starts: fc.array(fc.tuple(fc.nat(9), fc.constantFrom('v1', 'v2', 'v3'), fc.constantFrom(0.5, 1, 3)), {
      maxLength: 3,
    }),
    stops: fc.array(fc.nat(9), { maxLength: 3 }),
  });
  const settings = fc.constantFrom<Partial<ShardSettings>>(
    {},
    { replicas: 1 },
    { avoided: [{ from: 0, to: 3, node: node('nobody') }] },
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 12 }), settings, (steps, chosen) => {
      const cluster = new Cluster(97, chosen).start('v0', ['old']);
      for (const { starts, stops } of steps) {
        cluster.stop(...stops.map((at) => `n${at}`));
        for (const [at, deployment, weight] of starts) {
          const before = cluster.loads();
          cluster.start(deployment, [`n${at}`], weight);
          const after = cluster.loads();
          for (const [name, count] of Object.entries(before))
            assert.ok((after[name] ?? 0) >= count || name === `n${at}`, `${name} has lost shards to n${at}`);
        }
      }
    }),
    { numRuns: 50 },
  );
});

it('the newest deployment is the one with the highest number, or else the latest to appear, including a rollback', () => {
  const older = (...nodes: readonly [name: string, startedMs: number][]): string | undefined => {
    const candidates = nodes.map((_, at) => ({ node: node(String(at)), boot: 1 as Boot }));
    const traits = nodes.map(([name, startedMs], at): [NodeId, NodeTraits] => {
      const deployment = name === '' ? undefined : { name, startedMs };
      return [node(String(at)), { weight: 1, zone: '', deployment }];
    });
    const update = rollingUpdate(candidates, new Map(traits), { atMs: 10 });
    return update && [...update.older].join('');
  };
  assert.equal(older(['9', 5], ['10', 1]), '0');
  assert.equal(older(['v9', 1], ['v10', 5], ['v9', 7]), '02');
  assert.equal(older(['v10', 5], ['v9', 9]), '0');
  assert.equal(older(['', 0], ['v9', 9]), '0');
  assert.equal(older(['v9', 1], ['v9', 9]), undefined);
  assert.equal(older(['', 1], ['', 9]), undefined);
  assert.equal(older(['v9', 10 - UPDATE_STEP_MS], ['v10', -UPDATE_STEP_MS]), undefined, 'it rests');
  assert.equal(older(['v9', -UPDATE_STEP_MS], ['v10', 1e13]), undefined, 'a clock that is years ahead');
});

it('a new node gets no shards until the leader knows its deployment, and gets its share after a five-minute stall', () => {
  const wallOffsetMs = 1_700_000_000_000;
  const rig = new Rig({ wallOffsetMs });
  const deployed = (name: string, agoMs: number): NodeTraits => ({
    weight: 1,
    zone: '',
    deployment: { name, startedMs: rig.now + wallOffsetMs - agoMs },
  });
  const old = deployed('v1', 10 * UPDATE_STEP_MS);
  const added = deployed('v2', UPDATE_STEP_MS - 2_000);
  const restsAt = rig.now + 2_000;
  /** Sets the gossip traits of `c`, which returns under its old name. */
  const tell = (its: NodeTraits): Rig =>
    rig.step({ kind: 'traits', nodes: new Map(Object.entries({ a: old, b: old, c: its }) as [NodeId, NodeTraits][]) });
  const nextMap = (untilMs: number): ShardCommand | undefined => {
    while (rig.unapplied === undefined && rig.now < untilMs) rig.pass(50).hear('b').hear('c');
    return rig.unapplied;
  };
  rig
    .propose(
      [
        ['a', 1],
        ['b', 1],
      ],
      [0, 0, 0, 1, 1, 1],
    )
    .commit();
  rig.lead();
  tell(old);
  const first = nextMap(rig.now + 500);
  assert.equal(ownersOf(first), 'aaabbb');
  assert.ok(first?.kind === 'shardPropose' && first.owners.length === 3, 'it is in the map, and so it is ready');
  rig.apply(first).applyAppended();
  assert.equal(nextMap(rig.now + 300), undefined);
  tell(added);
  assert.equal([...ownersOf(nextMap(restsAt + 100))].sort().join(''), 'aabbcc');
  assert.ok(rig.now >= restsAt, 'no shard moves before');
});
