/** Runs one seed of the outcome test: random settings and demand, and then joins, restarts and failures. */
import assert from 'node:assert/strict';
import { randomBelow, SeededRandom } from '../../../../src/base/random.ts';
import type { NodeId } from '../../../../src/model/ids.ts';
import { selectorId } from '../../../../src/model/shards/node-selector.ts';
import type { ShardMap } from '../../../../src/model/shards/shard-map.ts';
import type { ShardCost, ShardRange, ShardRule } from '../../../../src/model/shards/shard-settings.ts';
import { node } from '../rig.ts';
import { Cluster } from './cluster.ts';
import { bestLevels, fewestMoves, type Shard } from './oracle.ts';

const EVENTS = 5;
/** Longer than the two rounds that placement by load needs to notice an imbalance and to correct it. */
const LOAD_QUIET_SECONDS = 150;

interface Machine {
  readonly weight: number;
  readonly zone: string;
  readonly disk: string;
}

interface AvoidRule extends ShardRule {
  readonly forbids: (name: string) => boolean;
}

const covers = ({ from, to }: ShardRange, shard: number): boolean => from <= shard && shard <= to;

export class Scenario {
  readonly demand: 'equal' | 'costs' | 'load';
  /** The moves that the events have caused, and a lower bound for reaching the same balance. */
  readonly tally: { moves: number; fewest: number } = { moves: 0, fewest: 0 };
  readonly replicas: number;
  readonly #random: SeededRandom;
  readonly #shardCount: number;
  readonly #machines: ReadonlyMap<string, Machine>;
  readonly #pins: ShardRule[];
  readonly #avoided: AvoidRule[];
  readonly #costs: ShardCost[];
  readonly #cluster: Cluster;
  readonly #story: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.demand = this.#pick('equal', 'equal', 'costs', 'costs', 'load');
    this.#shardCount = this.#pick(5, 8, 16, 64, 101, 256, 600, 1_024, this.demand === 'load' ? 2_000 : 10_000);
    const names = [...(this.#shardCount < 64 ? 'abcd' : 'abcdefg')];
    const weights = this.#pick([1], [1, 1, 2], [0.5, 1, 1.5, 3]);
    const zones = this.#pick('x', 'xy', 'xyz');
    const machine = (): Machine => ({
      weight: this.#pick(...weights),
      zone: this.#pick(...zones),
      disk: this.#pick('ssd', 'hdd'),
    });
    this.#machines = new Map(names.map((name) => [name, machine()]));
    this.#pins = this.#some([0, 0, 1, 2], () => ({ ...this.#range(0.3), node: node(this.#pick(...names)) }));
    this.#avoided = this.#some([0, 1, 2, 4], () => this.#avoidRule(this.#pick(...names)));
    this.#costs = this.demand === 'costs' ? this.#randomCosts() : [];
    this.replicas = this.#pick(0, 0, 1, 2);
    this.#cluster = new Cluster(2 + randomBelow(this.#random, names.length - 2), this.#shardCount, {
      seed,
      traitsOf: (name) => {
        const { weight, zone, disk } = this.#machine(name);
        return { weight, zone, tags: new Map(Object.entries({ zone, disk })) };
      },
    });
  }

  run(): void {
    const cluster = this.#cluster;
    const moveCap = this.#pick(0, 0, Math.ceil(this.#shardCount / 50));
    if (this.demand === 'load') this.#startLoad();
    const balance = this.demand === 'load' ? 'load' : 'count';
    const rules = { pin: this.#pins, avoid: this.#avoided, shardCosts: this.#costs };
    const settings = { ...rules, balance, replicas: this.replicas, moveCap } as const;
    this.#apply(`set ${JSON.stringify(settings)}`, () => cluster.configure(settings));
    for (let event = 0; event < EVENTS; event++) {
      const absent = [...this.#machines.keys()].filter((name) => !cluster.names.includes(name));
      const kind = cluster.names.length < 3 ? 'join' : this.#pick('join', 'restart', 'kill', 'stop', 'elect');
      if (kind === 'elect') this.#apply('elect', () => cluster.elect());
      else if (kind === 'join' && absent.length > 0) this.#start(this.#pick(...absent));
      else {
        const name = this.#pick(...cluster.names.slice(1));
        cluster.onMap = (before, after) => this.#checkSuccession(name, before, after);
        this.#apply(`${kind} ${name}`, () => (kind === 'kill' ? cluster.kill(name) : cluster.stop(name)));
        cluster.onMap = undefined;
        if (kind === 'restart') this.#start(name);
      }
    }
  }

  #start(name: string): void {
    this.#apply(`start ${name}`, () => this.#cluster.start(name));
  }

  /** Lets the placement settle after an event, and judges it. */
  #apply(event: string, act: () => Cluster): void {
    const cluster = this.#cluster;
    const quietSeconds = this.demand === 'load' ? LOAD_QUIET_SECONDS : 3;
    const before = cluster.owners();
    this.#story.push(event);
    this.tally.moves += cluster.countMoves(() => act().settle(quietSeconds));
    const indexes = (owners: string): number[] => Array.from(owners, (name) => cluster.names.indexOf(name));
    const shards = Array.from(before, (_, shard) => this.#shard(shard, cluster.names));
    const loads = cluster.names.map(() => 0);
    for (const [shard, owner] of indexes(cluster.owners()).entries()) {
      const { demand, nodes } = shards[shard] as Shard;
      if (owner < 0 || ((nodes >> owner) & 1) === 0) this.#fail(`shard ${shard} is on a node that may not own it`);
      loads[owner] = (loads[owner] as number) + demand;
    }
    this.tally.fewest += fewestMoves(shards, indexes(before), loads);
    this.#checkBalance(shards, loads);
    // Writing the same settings makes the leader plan again.
    const moved = cluster.countMoves(() => cluster.configure({}).run(quietSeconds));
    if (moved > 0) this.#fail(`${moved} shards moved after the placement had settled`);
  }

  /** Each rank must be within 10% of the best level, or within one average shard. */
  #checkBalance(shards: readonly Shard[], loads: readonly number[]): void {
    const weights = this.#cluster.names.map((name) => this.#machine(name).weight);
    const levelOf = (at: number): number => (loads[at] as number) / (weights[at] as number);
    const order = [...loads.keys()].sort((a, b) => levelOf(b) - levelOf(a));
    const best = bestLevels(shards, weights, order);
    const average = loads.reduce((sum, load) => sum + load) / shards.length;
    const ranked = (load: (all: number) => number): number[] =>
      loads.map((all, at) => load(all) / (weights[at] as number)).sort((a, b) => b - a);
    const tolerated = ranked((load) => Math.min(load / 1.1, load - average));
    if (tolerated.some((level, rank) => level > (best[rank] as number) + 1e-6)) {
      const text = (levels: readonly number[]): string => levels.map((level) => level.toFixed(1)).join(' ');
      this.#fail(`the levels are ${text(ranked((load) => load))}, but could be ${text(best)} (weights ${weights})`);
    }
  }

  /** A shard that leaves the node that has gone must move to its first standby. */
  #checkSuccession(gone: string, before: ShardMap, after: ShardMap): void {
    for (const [shard, owner] of before.ownerOf.entries()) {
      const next = after.owners[after.ownerOf[shard] as number]?.node;
      if (before.owners[owner]?.node !== gone || next === gone) continue;
      const standby = before.owners[before.standbys?.[0]?.[shard] ?? -1]?.node ?? next;
      if (next !== standby) this.#fail(`shard ${shard} went to ${next} instead of its standby ${standby}`);
    }
  }

  #fail(problem: string): never {
    const state = this.#cluster.state ?? 'placed by count';
    assert.fail(`${problem}; ${this.#shardCount} shards, ${state}, after: ${this.#story.join(', ')}`);
  }

  /** Applies the manual's rules: a pin wins, and avoid rules that leave no node are ignored. */
  #shard(shard: number, names: readonly string[]): Shard {
    const bits = (mayOwn: (name: string) => boolean): number =>
      names.reduce((set, name, at) => (mayOwn(name) ? set | (1 << at) : set), 0);
    const pin = this.#pins.findLast((rule) => covers(rule, shard))?.node;
    const allowed = bits((name) => !this.#avoided.some((rule) => covers(rule, shard) && rule.forbids(name)));
    return {
      demand: this.#cluster.rates[shard] ?? this.#costs.findLast((rule) => covers(rule, shard))?.cost ?? 1,
      nodes: bits((name) => name === pin) || allowed || bits(() => true),
    };
  }

  #avoidRule(name: string): AvoidRule {
    const select = (text: string): NodeId => selectorId(text) as NodeId;
    const nodes = this.#pick<Pick<AvoidRule, 'node' | 'forbids'>>(
      { node: node(name), forbids: (other) => other === name },
      { node: select('disk!=ssd'), forbids: (other) => this.#machine(other).disk !== 'ssd' },
      { node: select('zone=y'), forbids: (other) => this.#machine(other).zone === 'y' },
      { node: select('standby:zone=z'), forbids: () => false },
    );
    return { ...this.#range(1), ...nodes };
  }

  #randomCosts(): ShardCost[] {
    const hot = (): number => 2 + randomBelow(this.#random, this.#pick(0.2, 0.5, 1.5) * this.#shardCount);
    return [
      ...this.#some([0, 1, 3], () => ({ ...this.#range(0.5), cost: this.#pick(2, 3, 5) })),
      ...this.#some([1, 2, 4], () => ({ ...this.#range(0), cost: hot() })),
    ];
  }

  #startLoad(): void {
    const cluster = this.#cluster;
    const rate = this.#pick(3_000, 10_000);
    const shape = this.#pick('uniform', 'hot shard', 'zipf', 'tenants', 'low keys');
    this.#story.push(`${rate}/s ${shape}`);
    if (shape === 'zipf') cluster.zipf(this.#pick(0.8, 0.99), rate);
    else if (shape === 'tenants') cluster.zipf(0, rate, 20);
    else cluster.uniform(rate);
    if (shape === 'hot shard') cluster.rates[this.#range(0).from] = rate * this.#pick(0.3, 1.1);
    if (shape === 'low keys') cluster.rates.fill(0, Math.ceil(this.#shardCount / 2));
  }

  #machine(name: string): Machine {
    return this.#machines.get(name) as Machine;
  }

  /** Returns a range with at most this part of the shards, and at least one. */
  #range(part: number): ShardRange {
    const length = 1 + randomBelow(this.#random, part * this.#shardCount);
    const from = randomBelow(this.#random, this.#shardCount - length + 1);
    return { from, to: from + length - 1 };
  }

  #some<T>(counts: readonly number[], create: () => T): T[] {
    return Array.from({ length: this.#pick(...counts) }, create);
  }

  #pick<const T>(...choices: readonly T[]): T {
    return choices[randomBelow(this.#random, choices.length)] as T;
  }
}
