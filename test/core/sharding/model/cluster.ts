/**
 * Runs three voters and two non-voters under seeded random faults, and checks the invariants of ownership.md after
 * every turn. Each run has a phase with faults, followed by a fault-free phase in which the cluster must recover.
 */
import assert from 'node:assert/strict';
import { randomBelow, randomBetween, SeededRandom, shuffle } from '../../../../src/base/random.ts';
import type { ShardId, Term } from '../../../../src/model/ids.ts';
import type { Owner, ShardMap } from '../../../../src/model/shards/shard-map.ts';
import { type ShardingConfig, shardingConfig } from '../../../../src/core/sharding/config.ts';
import type { ShardCommit, ShardingEffect } from '../../../../src/core/sharding/messages.ts';
import { OWNERSHIP_RULES, type OwnershipRules } from '../../../../src/core/sharding/rules.ts';
import { Application, type ApplicationMistake } from './application.ts';
import type { Disk } from './consensus.ts';
import { Member, type ModelEnvironment } from './member.ts';
import { changeLease } from './timing.ts';
import { CALM, Network, Timeline } from './world.ts';

const VOTERS = ['v1', 'v2', 'v3'];
const NON_VOTERS = ['x1', 'x2'];
const NAMES = [...VOTERS, ...NON_VOTERS];
const SHARDS = 7;
const LEASES_MS = [300, 450, 900, 2_000];

export interface RunOptions {
  readonly seed: number;
  readonly rules?: OwnershipRules;
  readonly config?: Partial<ShardingConfig>;
  /** If true, the nodes do not check the wall clock. */
  readonly ignoresJumps?: boolean;
  /** If false, only externally visible behavior is checked, and the state machine's own assertions are skipped. */
  readonly hasInsideChecks?: boolean;
  /** If true, the leader keeps changing the lease while there are faults. */
  readonly changesTiming?: boolean;
  /** If true, applications attach to the processes, and fail independently of them. */
  readonly hasApplications?: boolean;
  readonly applicationMistake?: ApplicationMistake;
  readonly stormMs?: number;
  readonly calmMs?: number;
}

export interface RunReport {
  readonly elections: number;
  readonly commits: number;
  readonly turns: number;
  readonly grants: number;
}

/** Runs one seed, and throws if an invariant is violated. */
export function runSeed(options: RunOptions): RunReport {
  const cluster = new Cluster(options);
  cluster.hasInsideChecks = options.hasInsideChecks ?? true;
  const { stormMs = 6_000, changesTiming = false } = options;
  if (changesTiming) cluster.changeTimingUntil(stormMs);
  if (options.hasApplications === true) cluster.runApplicationsUntil(stormMs, options.applicationMistake);
  cluster.storm(stormMs);
  cluster.calm(options.calmMs ?? (changesTiming ? 10_000 : 4_500));
  return cluster.report();
}

export class Cluster implements ModelEnvironment {
  readonly timeline: Timeline;
  readonly network: Network;
  readonly leaders: Map<Term, string> = new Map();
  readonly voters: readonly string[] = VOTERS;
  readonly config: ShardingConfig;
  readonly ignoresJumps: boolean;
  readonly rules: OwnershipRules;
  hasInsideChecks = true;
  readonly #disks: Map<string, Disk> = new Map();
  /** Each seed has its own mix of faults (swarm testing). */
  readonly #mix: Map<string, number> = new Map();
  readonly #committed: Map<number, ShardMap> = new Map();
  #members: Member[] = [];
  /** Processes whose hosts were replaced. They take no more turns, but their applications serve while a lease lasts. */
  readonly #stranded: Member[] = [];
  /** The applications that may still hold a lease, including those whose nodes have exited. */
  #applications: Application[] = [];
  #boots = 0;
  #isStormy = true;
  #turns = 0;
  #grants = 0;

  constructor(options: RunOptions) {
    const { seed } = options;
    this.config = shardingConfig({ shardCount: SHARDS, ownReleaseRetryMs: 1_500, flapHoldMs: 150, ...options.config });
    this.ignoresJumps = options.ignoresJumps ?? false;
    this.timeline = new Timeline(seed);
    this.network = new Network(this.timeline);
    this.rules = options.rules ?? OWNERSHIP_RULES;
    const mixing = new SeededRandom(seed ^ 0x5eed);
    for (const fault of Object.keys(this.#faults)) this.#mix.set(fault, mixing.next() < 0.5 ? mixing.next() : 0);
    const rough = mixing.next();
    this.network.weather = {
      loss: mixing.next() < 0.5 ? 0.1 * mixing.next() : 0,
      duplicates: mixing.next() < 0.5 ? 0.2 * mixing.next() : 0,
      slow: mixing.next() < 0.5 ? 0.05 * rough : 0,
      slowMs: mixing.next() < 0.5 ? 100 : 1_500,
    };
    for (const name of NAMES) this.startProcess(name);
  }

  members(): readonly Member[] {
    return this.#members;
  }

  midTurnPause(): number {
    return this.#isStormy ? 0.0005 * (this.#mix.get('pause') ?? 0) : 0;
  }

  slowRelease(): number {
    if (this.#isStormy && this.config.releaseTimeoutMs > 0) return 0.5;
    return this.#isStormy ? 0.3 * (this.#mix.get('drain') ?? 0) : 0;
  }

  report(): RunReport {
    return { elections: this.leaders.size, commits: this.#committed.size, turns: this.#turns, grants: this.#grants };
  }

  startProcess(name: string, rate: number = randomBetween(this.timeline.random, 0.98, 1.02)): Member {
    const disk = this.#disks.get(name) ?? { term: 0 as Term, log: [] };
    if (VOTERS.includes(name)) this.#disks.set(name, disk);
    this.#boots += 1;
    const own = VOTERS.includes(name) ? disk : { term: 0 as Term, log: [] };
    const member = new Member(this, { name, boot: this.#boots, rate, disk: own });
    this.#members = [...this.#members, member];
    member.start();
    return member;
  }

  kill(member: Member): void {
    member.kill();
    this.#members = this.#members.filter((other) => other !== member);
  }

  storm(ms: number): void {
    const end = this.timeline.now + ms;
    this.#scheduleFault(end);
    this.timeline.runUntil(end);
  }

  /**
   * Stops the faults and restarts every node that is down. Within `ms`, all shards must be served and be evenly spread
   * over all nodes.
   */
  calm(ms: number): void {
    this.#isStormy = false;
    this.network.heal();
    this.network.weather = CALM;
    for (const name of NAMES) {
      const here = this.#members.filter((member) => member.name === name);
      for (const member of here.slice(1)) this.kill(member);
      if (here[0]?.isDraining === true) this.kill(here[0]);
      if (here[0] === undefined || here[0].isDraining) this.startProcess(name);
    }
    this.timeline.runUntil(this.timeline.now + ms);
    this.#checkHealed();
  }

  /** Changes the lease at random times. Often a node is isolated at about the same time, so that it misses a change. */
  changeTimingUntil(end: number): void {
    const { random } = this.timeline;
    this.timeline.after(randomBetween(random, 100, 1_200), () => {
      if (this.timeline.now >= end || this.#members.length === 0) return;
      const leader = this.#leader();
      const leaseMs = LEASES_MS[randomBelow(random, LEASES_MS.length)] as number;
      leader.run(() => changeLease(leader, leaseMs, random.next() < 0.3));
      if (random.next() < 0.5) this.timeline.after(randomBetween(random, 0, 10), () => this.#faults['isolate']?.());
      this.changeTimingUntil(end);
    });
  }

  /** Attaches applications at random times, and makes them fail (O-34 to O-38). */
  runApplicationsUntil(end: number, mistake: ApplicationMistake | undefined): void {
    const { random } = this.timeline;
    this.timeline.after(randomBetween(random, 10, 250), () => {
      if (this.timeline.now >= end || this.#members.length === 0) return;
      const member = this.#any();
      const draw = random.next();
      if (member.application === undefined) {
        const rate = 1 + randomBetween(random, -1, 1) * this.config.clockDrift;
        this.#applications.push(new Application(this.timeline, member, rate, mistake, () => this.#checkApplications()));
      } else if (draw < 0.1) member.application.host.pause(this.#duration());
      else if (draw < 0.2) member.application.disconnect();
      else if (draw < 0.3 && this.#members.length > 1) this.#stopAtOnce(member);
      else if (draw < 0.4) this.#isolate(member.name, 1_200);
      this.runApplicationsUntil(end, mistake);
    });
  }

  /** Stops a process gracefully without a drain, as when the drain has timed out. */
  #stopAtOnce(member: Member): void {
    if (member.isDraining) return;
    member.isDraining = true;
    member.run(() => member.feed({ kind: 'stopping' }));
    this.timeline.after(5, () => {
      if (this.#isStormy && this.#members.includes(member)) this.#restart(member);
    });
  }

  /** Checks SO-12. */
  #checkApplications(): void {
    this.#applications = this.#applications.filter((application) => !application.isOver);
    for (const application of this.#applications) {
      const { member, boot } = application;
      for (const shard of application.served()) {
        const isServed =
          this.#members.some((one) => (one !== member || one.boot !== boot) && one.owns(shard) !== undefined) ||
          this.#applications.some((other) => other !== application && other.served().includes(shard));
        assert.ok(!isServed, `SO-12: shard ${shard} is served by the application of ${member.name} and by another`);
      }
    }
  }

  /** Disables random faults, leaving only those that the test injects. */
  quiet(): void {
    this.#isStormy = false;
    this.network.weather = CALM;
  }

  /** Returns the shards that some node is currently serving. */
  served(): number[] {
    const shards = Array.from({ length: SHARDS }, (_, shard) => shard);
    return shards.filter((shard) => this.#members.some((member) => member.owns(shard as ShardId) !== undefined));
  }

  /** Advances time until every shard is served, and returns how long this took. */
  untilServed(): number {
    const start = this.timeline.now;
    while (this.served().length < SHARDS && this.timeline.now < start + 10_000) {
      this.timeline.runUntil(this.timeline.now + 1);
    }
    return this.timeline.now - start;
  }

  turned(member: Member): void {
    this.#turns += 1;
    if (this.hasInsideChecks) member.machine.check();
    this.#checkOneOwner(member);
    this.#checkApplications();
    this.#checkMap(member);
  }

  effect(member: Member, effect: ShardingEffect): void {
    if (effect.kind === 'append' && effect.command.kind === 'shardCommit') this.#checkCommit(member, effect.command);
    if (effect.kind !== 'sendToHolder' || effect.message.kind !== 'grant') return;
    this.#grants += 1;
    const { leading, leaseUntil } = member.consensus;
    assert.ok(
      leading?.isReady === true && member.host.mono() < leaseUntil,
      'SO-4: only a ready leader with a lease grants',
    );
  }

  /**
   * Checks SO-1 and SO-3. Only the member that has just run a turn can have started serving, so it is compared with all
   * others.
   */
  #checkOneOwner(member: Member): void {
    if (member.holdsLease()) {
      for (const other of [...this.#members, ...this.#stranded]) {
        if (other === member || !other.holdsLease()) continue;
        for (let shard = 0; shard < SHARDS; shard++) {
          if (member.owns(shard as ShardId) !== undefined && other.owns(shard as ShardId) !== undefined)
            assert.fail(`SO-1: shard ${shard} is served by ${label(member)} and by ${label(other)}`);
        }
      }
    }
    const leases = this.#members.filter((one) => one.clock() < one.consensus.leaseUntil);
    if (leases.length > 1) assert.fail(`SO-3: leader leases run at ${leases.map(label).join(' and ')}`);
  }

  /** Checks SO-7 and SH-2: each commit has exactly one map, and an epoch increases if and only if the owner changes. */
  #checkMap(member: Member): void {
    const map = member.machine.activeMap();
    if (map === undefined) return;
    const known = this.#committed.get(map.committedAt);
    if (known === map) return;
    if (known !== undefined) {
      assert.deepEqual(map, known, 'SH-2: one commit makes one map');
      return;
    }
    const before = [...this.#committed.values()].at(-1);
    this.#committed.set(map.committedAt, map);
    if (before === undefined) return;
    for (let shard = 0; shard < SHARDS; shard++) {
      const now: Owner | undefined = map.owners[map.ownerOf[shard] as number];
      const then: Owner | undefined = before.owners[before.ownerOf[shard] as number];
      const isSame: boolean = now?.node === then?.node && now?.boot === then?.boot;
      assert.equal(map.epochs[shard], isSame ? before.epochs[shard] : map.committedAt, 'SO-7: epochs rise with owners');
    }
  }

  /**
   * Checks SO-2: when a leader with a lease commits a map, the old owners no longer serve the shards that it takes from
   * them.
   */
  #checkCommit(member: Member, commit: ShardCommit): void {
    if (member.host.mono() >= member.consensus.leaseUntil) return;
    const command = member.consensus.disk.log[commit.version - 1]?.command;
    const active = member.machine.activeMap();
    if (command?.kind !== 'shardPropose' || active === undefined) return;
    for (let shard = 0; shard < SHARDS; shard++) {
      const loser: Owner | undefined = active.owners[active.ownerOf[shard] as number];
      const winner: Owner | undefined = command.owners[command.ownerOf[shard] as number];
      if (loser === undefined || (loser.node === winner?.node && loser.boot === winner.boot)) continue;
      const serving: Member | undefined = this.#members.find(
        ({ name, boot }) => name === loser.node && boot === loser.boot,
      );
      const serves: boolean = serving?.owns(shard as ShardId) !== undefined;
      assert.ok(!serves, `SO-2: ${loser.node} still serves shard ${shard} that ${label(member)} commits away`);
      const isWorking: boolean = serving?.holdsLease() === true && serving.working.has(shard as ShardId);
      assert.ok(
        !isWorking,
        `SO-11: ${loser.node} is still releasing shard ${shard} that ${label(member)} commits away`,
      );
    }
  }

  #checkHealed(): void {
    const loads = this.#members.map((member) => {
      const served = Array.from({ length: SHARDS }, (_, shard) => member.owns(shard as ShardId));
      return served.filter((epoch) => epoch !== undefined).length;
    });
    const text = this.#members.map((member, i) => `${label(member)}: ${loads[i]}`).join(', ');
    const total = loads.reduce((sum, load) => sum + load, 0);
    assert.equal(total, SHARDS, `SH-7: after the calm every shard is served (${text})`);
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `SH-7: after the calm loads are even (${text})`);
  }

  #scheduleFault(end: number): void {
    const { random } = this.timeline;
    this.timeline.after(randomBetween(random, 20, 500), () => {
      if (this.timeline.now >= end) return;
      if (this.#members.length === 0) {
        this.#scheduleFault(end);
        return;
      }
      const faults = Object.entries(this.#faults).filter(([name]) => (this.#mix.get(name) ?? 0) > 0);
      const sum = faults.reduce((total, [name]) => total + (this.#mix.get(name) ?? 0), 0);
      let draw = random.next() * sum;
      for (const [name, inflict] of faults) {
        draw -= this.#mix.get(name) ?? 0;
        if (draw > 0) continue;
        inflict();
        break;
      }
      this.#scheduleFault(end);
    });
  }

  #any(): Member {
    return this.#members[randomBelow(this.timeline.random, this.#members.length)] as Member;
  }

  #leader(): Member {
    return this.#members.find((member) => member.consensus.leading !== undefined) ?? this.#any();
  }

  readonly #faults: Readonly<Record<string, () => void>> = {
    pause: () => this.#any().host.pause(this.#duration()),
    pauseLeader: () => this.#leader().host.pause(this.#duration()),
    suspend: () => this.#any().host.suspend(this.#duration()),
    restart: () => this.#restart(this.#any()),
    restartLeader: () => this.#restart(this.#leader()),
    cutOneWay: () => {
      const [from, to] = this.#two();
      this.network.cut(from, to);
      this.#healLater();
    },
    isolate: () => {
      const name = this.timeline.random.next() < 0.5 ? this.#leader().name : this.#any().name;
      this.#isolate(name, this.#duration());
    },
    twin: () => this.#startTwin(),
    drain: () => this.#drain(this.#any()),
    transfer: () => {
      const leader = this.#leader();
      leader.run(() => leader.consensus.transfer());
    },
    falseAlarm: () => {
      const node = this.#any().name as never;
      const judge = this.#leader();
      judge.run(() => judge.feed({ kind: 'livenessChanged', node, alive: false }));
      this.timeline.after(100, () => judge.run(() => judge.feed({ kind: 'livenessChanged', node, alive: true })));
    },
    replaceHost: () => this.#replaceHost(this.#any()),
  };

  #duration(): number {
    const { random } = this.timeline;
    return random.next() < 0.5 ? randomBetween(random, 10, 300) : randomBetween(random, 300, 2_000);
  }

  #two(): readonly [string, string] {
    const [from, to] = shuffle(this.timeline.random, [...NAMES]);
    return [from as string, to as string];
  }

  #isolate(name: string, ms: number): void {
    for (const other of NAMES) {
      this.network.cut(name, other);
      this.network.cut(other, name);
    }
    this.timeline.after(ms, () => this.network.heal());
  }

  #healLater(): void {
    this.timeline.after(this.#duration(), () => this.network.heal());
  }

  #restart(member: Member): void {
    if (this.#members.length < 2) return;
    this.kill(member);
    this.timeline.after(randomBetween(this.timeline.random, 1, 1_500), () => this.#startAgain(member.name));
  }

  #startAgain(name: string): void {
    const isHere = this.#members.some((member) => member.name === name);
    if (this.#isStormy && !(isHere && VOTERS.includes(name))) this.startProcess(name);
  }

  /** Cuts a process off for good, and starts another with the same ID on a copy of its disk. */
  #replaceHost(member: Member): void {
    member.host.pause(3_600_000);
    this.#members = this.#members.filter((other) => other !== member);
    this.#stranded.push(member);
    const { term, log } = member.consensus.disk;
    this.#disks.set(member.name, { term, log: [...log] });
    // A restart gives the replacement a lock that proves something, but not about the stranded process.
    if (this.timeline.random.next() < 0.5) this.kill(this.startProcess(member.name));
    this.startProcess(member.name);
  }

  /** Starts a second process with a non-voter's ID. No lock prevents both from running. */
  #startTwin(): void {
    const { random } = this.timeline;
    const name = NON_VOTERS[randomBelow(random, NON_VOTERS.length)] as string;
    if (this.#members.filter((member) => member.name === name).length > 1) return;
    const twin = this.startProcess(name);
    this.timeline.after(randomBetween(random, 100, 2_500), () => {
      if (this.#members.includes(twin) && this.#isStormy) this.kill(twin);
    });
    const older = this.#members.find((member) => member.name === name && member !== twin);
    if (older !== undefined && random.next() < 0.5) older.host.pause(this.#duration());
  }

  #drain(member: Member): void {
    if (member.isDraining) return;
    member.isDraining = true;
    member.run(() => member.feed({ kind: 'drain' }));
    const isTakenBack = this.timeline.random.next() < 0.3;
    this.timeline.after(randomBetween(this.timeline.random, 300, 1_500), () => {
      if (!this.#isStormy) return;
      if (isTakenBack) {
        member.isDraining = false;
        member.run(() => member.feed({ kind: 'undrain' }));
        return;
      }
      member.run(() => {
        member.feed({ kind: 'stopping' });
        this.timeline.after(5, () => {
          if (!this.#members.includes(member) || !this.#isStormy) return;
          this.kill(member);
          this.timeline.after(randomBetween(this.timeline.random, 1, 800), () => this.#startAgain(member.name));
        });
      });
    });
  }
}

function label(member: Member): string {
  return `${member.name}#${member.boot}`;
}
