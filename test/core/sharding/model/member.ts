/**
 * One process in the model, consisting of a real Sharding instance, the consensus oracle, and the node code that
 * connects them.
 */
import { randomBetween, SeededRandom } from '../../../../src/base/random.ts';
import type { Boot, LogIndex, NodeId, ShardId } from '../../../../src/model/ids.ts';
import type { ShardingConfig } from '../../../../src/core/sharding/config.ts';
import type { LeaseMessage, ShardingEffect, ShardingInput } from '../../../../src/core/sharding/messages.ts';
import type { OwnershipRules } from '../../../../src/core/sharding/rules.ts';
import { Sharding } from '../../../../src/core/sharding/sharding.ts';
import type { Application } from './application.ts';
import { Consensus, type Disk } from './consensus.ts';
import type { Term } from '../../../../src/model/ids.ts';
import { completeChange } from './timing.ts';
import { Host, type Network, type Timeline } from './world.ts';

const RELAY_TIMEOUT_MS = 180;

/** The environment that a member shares with the rest of its cluster. */
export interface ModelEnvironment {
  readonly timeline: Timeline;
  readonly network: Network;
  readonly leaders: Map<Term, string>;
  readonly voters: readonly string[];
  readonly config: ShardingConfig;
  readonly rules: OwnershipRules;
  readonly ignoresJumps: boolean;
  /** The probability that the process pauses at the end of a turn, before the turn's effects are performed. */
  midTurnPause(): number;
  /** The probability that the application releases shards slowly or never. */
  slowRelease(): number;
  members(): readonly Member[];
  /** Called after every turn. */
  turned(member: Member): void;
  effect(member: Member, effect: ShardingEffect): void;
}

export class Member {
  readonly name: string;
  readonly isVoter: boolean;
  readonly host: Host;
  readonly machine: Sharding;
  readonly consensus: Consensus;
  isDraining = false;
  /** The application that is attached to this process, if there is one. */
  application: Application | undefined;
  readonly #disk: Disk;
  /** The shards that the application is still working on, with the version of the release that it will report. */
  readonly working: Map<ShardId, LogIndex> = new Map();
  #via: string;
  #viaSince = 0;
  readonly #routes: Map<NodeId, string> = new Map();
  readonly #world: ModelEnvironment;
  #wakeAt = Number.POSITIVE_INFINITY;

  constructor(
    world: ModelEnvironment,
    identity: { readonly name: string; readonly boot: number; readonly rate: number; readonly disk: Disk },
  ) {
    const { timeline } = world;
    this.#world = world;
    this.name = identity.name;
    this.#disk = identity.disk;
    this.isVoter = world.voters.includes(identity.name);
    this.host = new Host(timeline, identity.rate);
    this.#via = world.voters[Math.floor(timeline.random.next() * world.voters.length)] as string;
    this.machine = new Sharding(
      world.config,
      { node: this.name as NodeId, boot: identity.boot as Boot, exitedBoot: identity.disk.lockHolder },
      new SeededRandom(Math.floor(timeline.random.next() * 1e9)),
      this.host.mono(),
      world.rules,
    );
    identity.disk.lockHolder = this.boot;
    this.consensus = new Consensus(world, this, () => world.members(), world.voters, identity.disk);
  }

  get boot(): Boot {
    return this.machine.boot;
  }

  start(): void {
    this.consensus.start();
    this.run(() => this.feed({ kind: 'votersChanged', nodes: this.#world.voters as readonly NodeId[] }));
    if (!this.isVoter) this.#watchVia();
  }

  kill(): void {
    this.host.isAlive = false;
  }

  /** Runs a turn, which handles clock jumps first, then the thunk, and then everything that is due. */
  run(thunk: () => void): void {
    this.host.run(() => {
      const jump = this.host.takeJump();
      if (jump >= 5 && !this.#world.ignoresJumps) {
        this.feed({ kind: 'clockJumped', byMs: jump });
        this.consensus.onJump(jump);
      }
      thunk();
      completeChange(this);
      if (this.host.mono() >= this.machine.nextDeadline()) this.#tick();
      this.application?.sync();
      this.#world.turned(this);
      this.#arm();
    });
  }

  feed(input: ShardingInput): void {
    const effects: ShardingEffect[] = [];
    this.machine.step(input, this.host.mono(), effects);
    if (input.kind === 'attachment') {
      this.#disk.lockHolder = this.boot;
      this.working.clear();
    }
    this.#perform(effects);
  }

  /** Applies O-1, including the lease. Returns what the node's `owns` would return at the current true time. */
  owns(shard: ShardId): LogIndex | undefined {
    return this.holdsLease() ? this.machine.serving(shard) : undefined;
  }

  holdsLease(): boolean {
    return this.host.isAlive && this.clock() < this.machine.leaseUntil;
  }

  /**
   * Returns the time against which the lease is checked, which is the monotonic clock plus any amount that the wall
   * clock has gained on it.
   */
  clock(): number {
    return this.host.mono() + (this.#world.ignoresJumps ? 0 : Math.max(0, this.host.jump() - 5));
  }

  /** Relays a voter's applied entries to the non-voters that follow it. */
  relay(leader: string): void {
    if (!this.isVoter) return;
    for (const peer of this.#world.members()) {
      if (peer.isVoter || peer.#via !== this.name || leader === '') continue;
      this.#world.network.send(this.name, peer.name, () =>
        peer.run(() => peer.consensus.onAppend(this.consensus.pass())),
      );
    }
  }

  /** Occasionally installs a snapshot from a node that is further ahead, instead of applying many log entries. */
  trySnapshot(commit: number): void {
    const { random } = this.#world.timeline;
    if (random.next() < 0.5) return;
    const { applied } = this.consensus;
    const source = this.#world
      .members()
      .find(({ consensus }) => consensus.applied > applied && consensus.applied <= commit);
    if (source === undefined) return;
    this.consensus.applied = source.consensus.applied;
    this.consensus.reportTiming();
    this.feed({ kind: 'imageInstalled', index: source.consensus.applied as LogIndex, image: source.machine.image() });
  }

  #tick(): void {
    const effects: ShardingEffect[] = [];
    this.machine.tick(this.host.mono(), effects);
    this.#perform(effects);
  }

  #arm(): void {
    const deadline = this.machine.nextDeadline();
    if (deadline === Number.POSITIVE_INFINITY) return;
    const { timeline } = this.#world;
    const at = timeline.now + Math.max(0, deadline - this.host.mono()) / this.host.rate + 1e-6;
    if (at >= this.#wakeAt && this.#wakeAt >= timeline.now) return;
    this.#wakeAt = at;
    timeline.at(at, () => {
      if (this.#wakeAt !== at) return;
      this.#wakeAt = Number.POSITIVE_INFINITY;
      this.run(() => undefined);
    });
  }

  #perform(effects: readonly ShardingEffect[]): void {
    const { random } = this.#world.timeline;
    for (const effect of effects) this.#world.effect(this, effect);
    if (random.next() < this.#world.midTurnPause()) {
      this.host.pause(randomBetween(random, 10, 1_500), () => this.#performAll(effects));
      return;
    }
    this.#performAll(effects);
  }

  #performAll(effects: readonly ShardingEffect[]): void {
    for (const effect of effects) {
      switch (effect.kind) {
        case 'sendToLeader':
          this.#sendToLeader(effect.message);
          break;
        case 'sendToHolder':
          this.#sendToHolder(effect.node, effect.message);
          break;
        case 'append':
          this.consensus.append(effect.command);
          break;
        case 'release':
          this.#release(effect.version, effect.shards);
          break;
        case 'resendState':
          this.#finishIn(randomBetween(this.#world.timeline.random, 0, 10), effect.version);
          break;
        case 'start':
          for (const shard of effect.shards) this.working.delete(shard);
          break;
        case 'releaseOver':
        case 'renumbered':
        case 'notify':
          break;
      }
    }
  }

  #release(version: LogIndex, shards: readonly ShardId[]): void {
    if (this.application !== undefined) return this.application.onRelease(version);
    for (const shard of shards) this.working.set(shard, version);
    const { timeline } = this.#world;
    const isSlow = timeline.random.next() < this.#world.slowRelease();
    if (isSlow && timeline.random.next() < 0.3) return;
    const slowestMs = Math.max(900, 1.2 * this.#world.config.releaseTimeoutMs);
    const delay = isSlow ? randomBetween(timeline.random, 200, slowestMs) : randomBetween(timeline.random, 0, 10);
    this.#finishIn(delay, version);
    if (!isSlow || this.#world.config.releaseTimeoutMs === 0 || version % 3 === 0) return;
    for (const part of [2, 4]) {
      const held = shards.filter((_, at) => at % part === 0);
      timeline.after((delay * part) / 6, () => this.run(() => this.#releaseExcept(version, held)));
    }
  }

  #releaseExcept(version: LogIndex, held: readonly ShardId[]): void {
    for (const [shard, its] of this.working) if (its === version && !held.includes(shard)) this.working.delete(shard);
    this.feed({ kind: 'releasedExcept', version, held });
  }

  #finishIn(ms: number, version: LogIndex): void {
    const hasState = this.#world.config.releaseTimeoutMs > 0 && version % 2 === 0;
    this.#world.timeline.after(ms, () =>
      this.run(() => {
        for (const [shard, its] of this.working) if (its === version) this.working.delete(shard);
        this.feed({ kind: 'released', version, hasState });
      }),
    );
  }

  #sendToLeader(message: LeaseMessage): void {
    const first = this.isVoter ? this.consensus.leader : this.#via;
    if (first === undefined) return;
    this.#toName(this.name, first, (peer) => peer.#onLease(message, this.name));
  }

  /** Handles a lease message on the leader, or relays it to the leader that this voter knows (O-16). */
  #onLease(message: LeaseMessage, via: string): void {
    if (this.consensus.leading !== undefined) {
      this.#routes.set(message.node, via);
      this.feed({ kind: 'received', message });
      return;
    }
    const { leader } = this.consensus;
    if (leader !== undefined && via === message.node) {
      this.#toName(this.name, leader, (peer) => {
        if (peer.consensus.leading !== undefined) peer.#onLease(message, this.name);
      });
    }
  }

  #sendToHolder(holder: NodeId, message: LeaseMessage): void {
    const via = this.#routes.get(holder) ?? holder;
    const deliver = (peer: Member): void => peer.feed({ kind: 'received', message });
    if (via === holder) this.#toName(this.name, holder, deliver);
    else this.#toName(this.name, via, (relay) => relay.#toName(relay.name, holder, deliver));
  }

  #toName(from: string, to: string, arrive: (peer: Member) => void): void {
    this.#world.network.send(from, to, () => {
      for (const peer of this.#world.members()) if (peer.name === to) peer.run(() => arrive(peer));
    });
  }

  /** O-16: switches to another voter if the current one has not responded for too long. */
  #watchVia(): void {
    this.#world.timeline.after(60, () => {
      if (!this.host.isAlive) return;
      this.host.run(() => {
        const now = this.host.mono();
        if (now - Math.max(this.machine.respondedAt, this.#viaSince) > RELAY_TIMEOUT_MS) {
          const { voters } = this.#world;
          this.#via = voters[(voters.indexOf(this.#via) + 1) % voters.length] as string;
          this.#viaSince = now;
        }
      });
      this.#watchVia();
    });
  }
}
