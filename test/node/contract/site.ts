/** A cluster of hosts under load, and the checks that compare what their applications do with what they should. */
import assert from 'node:assert/strict';
import { type ClusterReading, runChecks } from '../../../cmd/funkctl/checks.ts';
import type { ShardMap } from '../../../src/model/shards/shard-map.ts';
import { memberMessage, shardMapMessage, statusMessage } from '../../../src/servers/management/node-messages.ts';
import { type PageSources, renderPage } from '../../../src/servers/metrics/http-pages.ts';
import { NodeMetrics } from '../../../src/servers/metrics/node-metrics.ts';
import { type Job, nameOf } from './counters.ts';
import { Host, type HostOptions } from './host.ts';
import type { World } from './world.ts';

const KEYS = 300;
const WORK_INTERVAL_MS = 130;
/** The cluster has settled when it has had no proposal for this long. */
const QUIET_MS = 1_400;
/** A node reports a problem that has lasted this long. */
const REPORTED_MS = 5_500;
/** Far more simulated time than passes during a scrape. */
const SCRAPE_MS = 2_000;
const ANY = { warning: 1, critical: 1 };

export class Site {
  readonly world: World;
  readonly proposals: Set<number> = new Set();
  /** Whether counters may be lost, because something has failed since the cluster last settled. */
  hasFailure = false;
  #hosts: Host[] = [];
  /** The highest fencing token that the store has seen for each key. */
  readonly #tokens: number[] = Array.from({ length: KEYS }, () => 0);
  readonly #counts: Map<string, number> = new Map();
  #changedAt = 0;

  constructor(world: World) {
    this.world = world;
  }

  get hosts(): Host[] {
    return this.#hosts.filter(({ isRunning }) => isRunning);
  }

  get leader(): Host {
    return this.#findLeader() ?? assert.fail('there is no leader');
  }

  get map(): ShardMap {
    return this.leader.handle.view().shardMap ?? assert.fail('there is no map');
  }

  /** Runs a scenario in simulated time, while the applications work. */
  async run(hosts: readonly HostOptions[], scenario: () => Promise<void>): Promise<void> {
    const { clock } = this.world;
    // Simulated time would pass while the first scrape loads this module.
    await import('../../../src/servers/metrics/metric-pages.ts');
    const keepWorking = (): void => {
      this.#work();
      if (this.hosts.length > 0) clock.after(WORK_INTERVAL_MS, keepWorking);
    };
    try {
      await clock.skip(Promise.all(hosts.map((options) => this.add(options))));
      keepWorking();
      await clock.skip(this.settle().then(scenario));
    } finally {
      for (const host of this.hosts) host.kill();
      await clock.skip(clock.sleep(60_000));
    }
  }

  async add(options: HostOptions, isFailing: boolean = false): Promise<Host> {
    const host = new Host(this.world, options);
    host.isFailing = isFailing;
    this.#hosts = [...this.hosts, host];
    host.handle.subscribe((event) => {
      if (event.kind === 'shardMapProposed') this.proposals.add(event.version);
      if (event.kind.startsWith('shard') || event.kind.startsWith('lease')) this.#changedAt = this.world.clock.now;
    });
    await host.start();
    return host;
  }

  /** Waits until every application works on exactly the shards that the map assigns to it. */
  async settle(): Promise<void> {
    this.#changedAt = this.world.clock.now;
    await this.world.until(
      () => this.#findUnrest() ?? this.hosts.map((host) => this.#findWrongWork(host)).find(Boolean),
    );
    this.#work();
    assert.equal(this.world.problems[0], undefined, this.world.problems[0]);
    this.hasFailure = false;
  }

  /** Returns the shards that the map assigns to the host's node, and that its application has asked for. */
  shardsOf({ id, counters }: Host): Job[] {
    const { owners, ownerOf, epochs, shardCount, nextShardCount = 0 } = this.map;
    return [...epochs].flatMap((epoch, slot): Job[] => {
      if (owners[ownerOf[slot] as number]?.node !== id) return [];
      const isNext = slot >= shardCount;
      if (isNext && counters.hooks.preparesForResize !== true) return [];
      return [
        { shard: isNext ? slot - shardCount : slot, shardCount: isNext ? nextShardCount : shardCount, epoch, isNext },
      ];
    });
  }

  /** Compares `funkctl check`, `/readyz` and the metrics with the shards that the applications really serve. */
  async checkReports(): Promise<void> {
    const { clock } = this.world;
    this.#changedAt = clock.now;
    await this.world.until(() => (clock.now - this.#changedAt < REPORTED_MS ? 'the shards keep moving' : undefined));
    const { hosts, leader } = this;
    const idle = hosts.map((host) => this.shardsOf(host).filter((shard) => host.owns(shard) === undefined).length);
    const unserved = idle.reduce((sum, count) => sum + count);
    const view = leader.handle.view();
    const now = leader.handle.now();
    const reading = {
      nodeId: leader.id,
      members: view.members.map((one) => ({ ...memberMessage(view, one, now), tags: Object.fromEntries(one.tags) })),
      nodes: new Map(hosts.map(({ id, handle }) => [id, { status: statusMessage(handle.view(), now) }])),
      owners: shardMapMessage(this.map, { parts: 'owners' }).owners,
    } as unknown as ClusterReading;
    const { findings: checks } = runChecks(reading, {
      spareVoters: ANY,
      unserved: ANY,
      clock: ANY,
      loopDelay: ANY,
      certificate: ANY,
    });
    assert.equal(checks.find(({ name }) => name === 'shards')?.value, unserved, 'the unserved shards in check');
    for (const [i, host] of hosts.entries()) {
      if (this.shardsOf(host).length === 0) continue;
      const { status, body } = await readyPage(host);
      const isReady = this.shardsOf(host).every((shard) => shard.isNext || host.owns(shard) !== undefined);
      assert.equal(status, isReady ? 200 : 503, `/readyz with ${idle[i]} unserved shards: ${body}`);
      if (host.isFailing) assert.equal(await gauge(host, 'sharding_shards_loading'), idle[i], 'shards_loading');
    }
    assert.equal(await gauge(leader, 'health_shards_unserved'), unserved, 'shards_unserved');
  }

  #findLeader(): Host | undefined {
    return this.hosts.find(({ id, handle, clock }) => handle.view().leader === id && !clock.isPaused);
  }

  #findUnrest(): string | undefined {
    if (this.world.clock.now - this.#changedAt < QUIET_MS) return 'the shards keep moving';
    const view = this.#findLeader()?.handle.view();
    if (view?.shardMap === undefined || view.pendingVersion !== undefined) return 'no map is committed';
    if (view.configuration.voters.length < 3) return 'a voter is missing';
    const boots = this.hosts.map(({ handle, isDrained }) => !isDrained && handle.view().boot);
    const stale = view.shardMap.owners.find(({ boot }) => !boots.includes(boot));
    if (stale !== undefined) return `${stale.node} is still in the map`;
    return this.hosts.every(({ handle }) => handle.view().holdsLease) ? undefined : 'a node has no lease';
  }

  #findWrongWork(host: Host): string | undefined {
    const describe = (jobs: readonly Job[]): string =>
      jobs
        .map((job) => `${nameOf(job)}${job.isNext ? ' (next)' : ''} at ${job.epoch}`)
        .sort()
        .join();
    const expected = host.isFailing ? [] : this.shardsOf(host);
    const owned = describe(expected);
    const working = describe([...host.counters.jobs.values()]);
    if (owned !== working) return `${host.id} works on [${working}], but owns [${owned}]`;
    if (host.counters.values.size !== expected.length) return `${host.id} has the data of other shards`;
    return expected.every((job) => host.owns(job) === job.epoch) ? undefined : `${host.id} does not serve its shards`;
  }

  #work(): void {
    const { problems, clock } = this.world;
    const served = new Set<string>();
    for (const host of this.hosts) {
      if (host.applicationClock.isPaused) continue;
      for (const [name, job] of host.counters.jobs) {
        if (host.owns(job) === undefined) continue;
        const report = (problem: string): number =>
          problems.push(`${clock.now | 0} ms, ${host.id}, shard ${name}: ${problem}`);
        if (served.has(name)) report('it has two owners');
        served.add(name);
        const value = host.counters.increment(job);
        const expected = (this.#counts.get(name) ?? 0) + 1;
        if (value !== expected && !(this.hasFailure && value === 1)) report(`the counter is ${value}, not ${expected}`);
        this.#counts.set(name, value);
        for (let key = job.shard; key < KEYS && !job.isNext; key += job.shardCount) {
          if (job.epoch < (this.#tokens[key] as number)) report(`the fencing token of key ${key} fell`);
          this.#tokens[key] = job.epoch;
        }
      }
    }
  }
}

export function readyPage({ handle }: Host): ReturnType<typeof renderPage> {
  return renderPage('/readyz', '', { handle } as unknown as PageSources);
}

async function gauge({ handle, clock }: Host, name: string): Promise<number> {
  const page = new NodeMetrics({ handle, version: '', wall: () => clock.wall() }).render('text');
  // A scrape takes real time. Without a fixed wait, that would decide when the next simulated step starts.
  const [{ body }] = await Promise.all([page, new Promise<void>((resolve) => clock.after(SCRAPE_MS, resolve))]);
  return Number(new RegExp(`^funknode_${name}(?:\\{.*\\})? (\\d+)`, 'mu').exec(String(body))?.[1]);
}
