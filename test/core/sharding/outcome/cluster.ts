/**
 * A leader's sharding core with simulated owners, which renew their leases, release shards at once, and report the
 * requests that they complete. The leader is always `a`.
 */
import assert from 'node:assert/strict';
import { SeededRandom } from '../../../../src/base/random.ts';
import type { NodeTraits } from '../../../../src/core/sharding/messages.ts';
import type { ShardMap } from '../../../../src/model/shards/shard-map.ts';
import type { ShardSettingsChange } from '../../../../src/model/shards/shard-plan.ts';
import { boot, index, node, Rig } from '../rig.ts';

export const WALL_MS = 1_800_000_000_000;
const REPORT_SECONDS = 5;
/** A failed owner's lease has expired after this time. */
const FAILOVER_SECONDS = 12;
const SETTLE_SECONDS_MAX = 3_000;

export interface ClusterOptions {
  readonly seed?: number;
  /** The index of each shard's owner in a map that the leader inherits. By default, it plans the first map. */
  readonly inherited?: (shard: number) => number;
  readonly traitsOf?: (name: string) => Partial<NodeTraits>;
}

export class Cluster {
  readonly rig: Rig;
  /** The running nodes, each named by one letter. */
  readonly names: string[];
  /** The true demand: the mean number of requests per second for each shard. */
  rates: number[] = [];
  /** The most requests that a node completes in a second. By default, there is no limit. */
  readonly capacities: Map<string, number> = new Map();
  /** The number of shards that each map has moved. */
  readonly moves: number[] = [];
  onMap: ((before: ShardMap, after: ShardMap) => void) | undefined;
  readonly #random: SeededRandom;
  readonly #boots: Map<string, number> = new Map();
  #traitsOf: NonNullable<ClusterOptions['traitsOf']>;
  #stopping: string | undefined;
  #seconds = 0;
  /** The owners in each of the last seconds, because a report covers the shards that its sender had in that time. */
  #history: string[] = [];
  #owners = '';

  constructor(nodes: number, shardCount: number, { seed = 1, inherited, traitsOf = () => ({}) }: ClusterOptions = {}) {
    this.names = [...'abcdefghijklmnop'.slice(0, nodes)];
    this.#random = new SeededRandom(seed);
    this.#traitsOf = traitsOf;
    const config = { shardCount, leaseMs: 10_000, flapHoldMs: 0 };
    this.rig = new Rig({ config, wallOffsetMs: WALL_MS, isChecked: shardCount <= 300 });
    if (inherited !== undefined) {
      const owners = this.names.map((name) => [name, 1] as const);
      const ownerOf = Array.from({ length: shardCount }, (_, shard) => inherited(shard));
      this.#owners = this.rig.propose(owners, ownerOf).commit().owners();
    }
    this.elect();
  }

  get map(): ShardMap {
    return this.rig.machine.activeMap() as ShardMap;
  }

  get state(): string | undefined {
    return this.rig.machine.load()?.state;
  }

  /** Starts a new term, in which the leader knows only what is in the log. */
  elect(): this {
    this.rig.follow('b').lead({ leaseUntil: Number.MAX_SAFE_INTEGER });
    return this.setTraits(this.#traitsOf).run(1);
  }

  configure(change: ShardSettingsChange): this {
    const command = this.rig.machine.configure(change);
    assert(command !== undefined && !('problem' in command), JSON.stringify(command));
    this.rig.apply(command);
    return this.run(1);
  }

  setTraits(traitsOf: (name: string) => Partial<NodeTraits>): this {
    this.#traitsOf = traitsOf;
    const entries = this.names.map((name) => [node(name), { weight: 1, zone: '', ...traitsOf(name) }] as const);
    this.rig.step({ kind: 'traits', nodes: new Map(entries) });
    return this;
  }

  start(name: string): this {
    this.names.push(name);
    this.#boots.set(name, this.#bootOf(name) + 1);
    return this.setTraits(this.#traitsOf).settle();
  }

  stop(name: string): this {
    this.#stopping = name;
    this.settle();
    this.#stopping = undefined;
    this.names.splice(this.names.indexOf(name), 1);
    this.rig.receive({ kind: 'release', node: node(name), boot: boot(this.#bootOf(name)) });
    return this.run(1);
  }

  kill(name: string): this {
    this.names.splice(this.names.indexOf(name), 1);
    return this.run(FAILOVER_SECONDS).settle();
  }

  /** Runs until there has been no new map for this long. */
  settle(quietSeconds: number = 2): this {
    let quiet = 0;
    for (let seconds = 0; quiet < quietSeconds; seconds++) {
      assert(seconds < SETTLE_SECONDS_MAX, 'the placement does not settle');
      const { map } = this;
      quiet = this.run(1).map === map ? quiet + 1 : 0;
    }
    return this;
  }

  /** Spreads `rate` requests per second over tenants on random shards. */
  zipf(exponent: number, rate: number, tenants: number = 500): this {
    const weights = Array.from({ length: tenants }, (_, rank) => (rank + 1) ** -exponent);
    const total = weights.reduce((sum, weight) => sum + weight);
    this.rates = new Array<number>(this.map.shardCount).fill(0);
    for (const weight of weights) {
      const shard = Math.floor(this.#random.next() * this.rates.length);
      this.rates[shard] = (this.rates[shard] as number) + (rate * weight) / total;
    }
    return this;
  }

  uniform(rate: number): this {
    this.rates = new Array<number>(this.map.shardCount).fill(rate / this.map.shardCount);
    return this;
  }

  run(seconds: number): this {
    for (let second = 0; second < seconds; second++) {
      this.#seconds += 1;
      this.#history = [...this.#history, this.#owners].slice(-REPORT_SECONDS);
      for (const name of this.names)
        if ((this.#seconds + name.charCodeAt(0)) % REPORT_SECONDS === 0) this.#report(name);
      this.#renew();
      this.rig.pass(1_000);
      while (this.rig.unapplied !== undefined) this.#applyEntry();
    }
    return this;
  }

  /** Returns the number of shards that move in this time, or during this action. */
  countMoves(during: number | (() => unknown)): number {
    this.moves.length = 0;
    if (typeof during === 'number') this.run(during);
    else during();
    return this.moves.reduce((sum, moved) => sum + moved, 0);
  }

  /** Returns one letter for each shard. */
  owners(): string {
    return this.#owners;
  }

  countOf(name: string): number {
    return this.#owners.split(name).length - 1;
  }

  loadOf(name: string): number {
    return this.rates.reduce((sum, rate, shard) => (this.#owners[shard] === name ? sum + rate : sum), 0);
  }

  /** The load of the busiest node, relative to the mean or the hottest shard, whichever is higher. */
  get excess(): number {
    const mean = this.rates.reduce((sum, rate) => sum + rate) / this.names.length;
    return Math.max(...this.names.map((name) => this.loadOf(name))) / Math.max(mean, ...this.rates) - 1;
  }

  send(name: string, loads: ReadonlyMap<number, number>): void {
    const columns = { shards: Uint16Array.from(loads.keys()), loads: Float64Array.from(loads.values()) };
    const report = { shardCount: this.rates.length, spanMs: 1_000 * REPORT_SECONDS, ...columns };
    this.rig.step({ kind: 'load', node: node(name), report });
  }

  #applyEntry(): void {
    const map = this.rig.machine.activeMap();
    const before = this.#owners;
    if (this.rig.applyAppended().kind === 'shardCommit') {
      this.#owners = this.rig.owners().slice(0, this.map.shardCount);
      this.moves.push([...this.#owners].filter((owner, shard) => owner !== before[shard]).length);
      if (map !== undefined) this.onMap?.(map, this.map);
    }
    this.#renew();
  }

  #report(name: string): void {
    const capacity = this.capacities.get(name);
    const completed = capacity === undefined ? 1 : Math.min(1, capacity / (this.loadOf(name) || 1));
    const loads = new Map<number, number>();
    for (let shard = 0; shard < this.rates.length; shard++) {
      let mean = 0;
      for (const owners of this.#history) if (owners[shard] === name) mean += completed * (this.rates[shard] as number);
      const count = mean === 0 ? 0 : this.#arrivals(mean);
      if (count > 0) loads.set(shard, count);
    }
    if (loads.size > 0) this.send(name, loads);
  }

  /** Draws from a Poisson distribution, or from its normal approximation if the mean is large. */
  #arrivals(mean: number): number {
    const exponential = (): number => -Math.log(1 - this.#random.next());
    if (mean > 20)
      return Math.round(mean + Math.sqrt(2 * mean * exponential()) * Math.cos(2 * Math.PI * this.#random.next()));
    let count = -1;
    for (let time = 0; time < mean; time += exponential()) count += 1;
    return count;
  }

  #bootOf(name: string): number {
    return this.#boots.get(name) ?? 1;
  }

  #renew(): void {
    const releasedVersion = this.rig.machine.pendingVersion ?? index(0);
    if (releasedVersion > 0) this.rig.step({ kind: 'released', version: releasedVersion });
    for (const name of this.names.slice(1))
      this.rig.hear(name, { releasedVersion, boot: boot(this.#bootOf(name)), wantsShards: name !== this.#stopping });
  }
}
