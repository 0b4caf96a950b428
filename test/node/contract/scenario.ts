/** A seeded sequence of operations on a cluster with random placement settings. */
import assert from 'node:assert/strict';
import { randomBelow, randomBetween, SeededRandom, shuffle } from '../../../src/base/random.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { ShardSettingsChange } from '../../../src/model/shards/shard-plan.ts';
import { type Host, type HostOptions, VOTERS } from './host.ts';
import { Site } from './site.ts';
import { World } from './world.ts';

const STEPS = 8;
const HOSTS_MAX = 6;
/** The ranges for the time that a hook takes. */
const HOOK_MS = [
  [0, 0],
  [0, 0],
  [1, 60],
  [150, 250],
  [300, 500],
  [300, 500],
  [0, 2_500],
] as const;

export class Scenario {
  readonly site: Site;
  readonly #random: SeededRandom;
  readonly #isAttached: boolean;
  readonly #preparesForResize: boolean;
  readonly #steps: string[] = [];
  readonly #shardCounts: number[];
  readonly #shards: number;
  readonly #moveCap: number;
  /** The hosts that an operation of the current step concerns. */
  readonly #busy: Set<number> = new Set();
  #hostCount = 0;
  #isPaused = false;

  constructor(seed: number, isAttached: boolean, preparesForResize: boolean) {
    this.#random = new SeededRandom(seed);
    this.#isAttached = isAttached;
    this.#preparesForResize = preparesForResize;
    this.site = new Site(new World(seed, this.#pick([0.1, 1, 5, 15])));
    this.#shardCounts = shuffle(this.#random, [2, 7, 12, 16, 23, 30, 31, 48, 60, 64]);
    this.#shards = this.#shardCounts.pop() as number;
    this.#moveCap = this.#pick([0, 0, 1, 5]);
  }

  async run(): Promise<void> {
    const hosts = Array.from({ length: this.#pick([3, 4, 5]) }, () => this.#newHost());
    try {
      await this.site.run(hosts, async () => {
        await this.#configure(this.#randomSettings());
        await this.site.settle();
        for (let step = 0; step < STEPS; step++) await this.#step();
        await this.site.checkReports();
      });
    } catch (cause) {
      throw new Error(`${(cause as Error).message}; after ${this.#steps.join(', ')}`, { cause });
    }
  }

  async #step(): Promise<void> {
    const { site } = this;
    const before = site.proposals.size;
    const slots = site.map.epochs.length;
    const graceful = [this.#join, this.#stop, this.#restart, this.#restart, this.#drain];
    const onLeader = [this.#resize, this.#resize, this.#resize, this.#stepDown, this.#pauseMoves];
    this.#busy.clear();
    if (randomBelow(this.#random, 5) === 0) {
      await this.#pick([this.#freezeVoters, this.#freezeApplication, this.#killLeader, this.#failToLoad]).call(this);
      return await site.settle();
    }
    const running = [this.#pick([...graceful, ...onLeader]).call(this)];
    if (this.#pick([true, false]))
      running.push(this.#sleep(20, this.#pick([60, 1_000])).then(() => this.#pick(graceful).call(this)));
    await Promise.all(running);
    await site.settle();
    // An operation moves shards in up to four rounds. In each, every slow owner can cost a few more proposals.
    const rounds = running.length * (4 + (this.#moveCap && slots / this.#moveCap));
    const count = site.proposals.size - before;
    assert.ok(count <= rounds * site.hosts.length, `a graceful step took ${count} proposals`);
  }

  async #join(): Promise<void> {
    if (this.site.hosts.length >= HOSTS_MAX) return;
    const options = this.#newHost();
    this.#busy.add(options.index);
    this.#note(`start n${options.index}`);
    await this.site.add(options);
  }

  async #stop(): Promise<void> {
    await this.#take('stop', ({ options }) => options.index >= VOTERS)?.stop();
  }

  async #restart(): Promise<void> {
    if (this.#isAttached && this.#pick([true, false])) {
      const host = this.#take('restart the application on');
      await host?.stopApplication();
      await this.#sleep(0, 1_500);
      return await host?.startApplication();
    }
    const isVoterBusy = [...this.#busy].some((index) => index < VOTERS);
    const host = this.#take('restart', ({ options }) => options.index >= VOTERS || !isVoterBusy);
    if (host === undefined) return;
    await host.stop();
    await this.#sleep(0, 1_500);
    await this.site.add(host.options);
  }

  async #drain(): Promise<void> {
    const isAnyDrained = this.site.hosts.some(({ isDrained }) => isDrained);
    const host = this.#take(isAnyDrained ? 'undrain' : 'drain', ({ isDrained }) => isDrained === isAnyDrained);
    if (host === undefined) return;
    host.isDrained = !isAnyDrained;
    await (isAnyDrained ? host.handle.undrain() : host.handle.drain());
  }

  async #resize(): Promise<void> {
    const { nextShardCount = 0 } = this.site.leader.handle.view().shardSettings ?? {};
    this.#busy.add(this.site.leader.options.index);
    if (this.#isPaused) await this.#pauseMoves();
    else if (nextShardCount > 0) await this.#configure({ resize: { kind: this.#pick(['done', 'done', 'abort']) } });
    else await this.#configure({ resize: { kind: 'begin', to: this.#shardCounts.pop() as number } });
  }

  async #stepDown(): Promise<void> {
    const { leader } = this.site;
    this.#busy.add(leader.options.index);
    await this.#sleep(0, 600);
    this.#note(`step down ${leader.id}`);
    await leader.handle.stepDown();
  }

  async #pauseMoves(): Promise<void> {
    const { handle, options } = this.site.leader;
    this.#busy.add(options.index);
    this.#isPaused = !this.#isPaused;
    this.#note(this.#isPaused ? 'pause' : 'resume');
    if (this.#isPaused) await handle.ask('pause', { holder: 'test', reason: 'update', forMs: 3_600_000 });
    else await handle.ask('resume', { holder: 'test' });
  }

  async #freezeVoters(): Promise<void> {
    const frozen = this.site.hosts.filter(({ options }) => options.index < VOTERS).slice(1);
    await this.#freeze(
      'two voters',
      frozen.map(({ clock }) => clock),
    );
  }

  async #freezeApplication(): Promise<void> {
    const { id, applicationClock } = this.#pick(this.site.hosts);
    await this.#freeze(id, [applicationClock]);
  }

  /** Freezes processes, sometimes in the middle of a move. */
  async #freeze(what: string, clocks: readonly Host['clock'][]): Promise<void> {
    this.site.hasFailure = true;
    await this.#pick([this.#join, this.#resize, async () => undefined]).call(this);
    await this.#sleep(0, 800);
    this.#note(`freeze ${what}`);
    for (const clock of clocks) clock.pause();
    await this.#sleep(600, 2_500);
    for (const clock of clocks) clock.resume();
  }

  async #killLeader(): Promise<void> {
    const { leader } = this.site;
    this.#note(`kill ${leader.id}`);
    this.site.hasFailure = true;
    leader.kill();
    await this.#sleep(0, 2_500);
    await this.site.add(leader.options);
  }

  /** No state is lost, whether the application recovers or is stopped. */
  async #failToLoad(): Promise<void> {
    const host = await this.site.add(this.#newHost(), true);
    this.#note(`start ${host.id}, which fails`);
    await this.site.settle();
    await this.site.checkReports();
    if (this.#pick([true, false])) await host.stop();
    host.isFailing = false;
  }

  /** Chooses a host for an operation, so that another one is left to take its shards. */
  #take(operation: string, isSuitable: (host: Host) => boolean = () => true): Host | undefined {
    const free = this.site.hosts.filter(({ options }) => !this.#busy.has(options.index));
    const suitable = free.filter(
      (host) => isSuitable(host) && free.some((other) => other !== host && !other.isDrained),
    );
    if (suitable.length === 0) return undefined;
    const host = this.#pick(suitable);
    this.#busy.add(host.options.index);
    this.#note(`${operation} ${host.id}`);
    return host;
  }

  #newHost(): HostOptions {
    const ranges = { acquire: this.#pick(HOOK_MS), release: this.#pick(HOOK_MS) };
    return {
      index: this.#hostCount++,
      isAttached: this.#isAttached,
      preparesForResize: this.#preparesForResize,
      node: { shards: this.#shards, shardWeight: this.#pick([1, 1, 3]), tag: { zone: this.#pick(['a', 'b']) } },
      hookMs: (hook) => randomBetween(this.site.world.random, ranges[hook][0], ranges[hook][1]),
    };
  }

  #randomSettings(): ShardSettingsChange {
    const range = (): { from: number; to: number } => ({ from: 0, to: randomBelow(this.#random, this.#shards) });
    return {
      moveCap: this.#moveCap,
      replicas: this.#pick([0, 0, 1, 2]),
      ...this.#pick<ShardSettingsChange>([
        {},
        { balance: 'load' },
        { shardCosts: [{ ...range(), cost: 7 }] },
        { pin: [{ ...range(), node: 'n1' as NodeId }] },
        { avoid: [{ ...range(), node: 'n2' as NodeId }] },
      ]),
    };
  }

  async #configure(change: ShardSettingsChange): Promise<void> {
    this.#note(JSON.stringify(change));
    await this.site.leader.handle.configureShards(change);
  }

  #note(step: string): void {
    this.#steps.push(`${step} at ${Math.round(this.site.world.clock.now)}`);
  }

  #sleep(leastMs: number, mostMs: number): Promise<void> {
    return this.site.world.clock.sleep(randomBetween(this.#random, leastMs, mostMs));
  }

  #pick<const Item>(items: readonly Item[]): Item {
    return items[randomBelow(this.#random, items.length)] as Item;
  }
}
