/**
 * An attached application in the model, with its own clock and pauses, together with its node's end of the stream
 * (ownership.md 9.1). The stream delivers messages in order, but sometimes very late.
 */
import { randomBetween } from '../../../../src/base/random.ts';
import type { Boot, LogIndex, ShardId } from '../../../../src/model/ids.ts';
import type { Member } from './member.ts';
import { Host, type Timeline } from './world.ts';

export type ApplicationMistake = 'countsFromReceipt' | 'releasesLostShards' | 'trustsClosedStream';

const RENEW_MS = 100;
/** How long an application is kept after its attachment has ended. This is longer than any lease. */
const OVER_MS = 5_000;

export class Application {
  readonly host: Host;
  readonly member: Member;
  /** The node's boot ID during this attachment. */
  boot: Boot | undefined;
  readonly #timeline: Timeline;
  readonly #mistake: ApplicationMistake | undefined;
  readonly #onChange: () => void;
  readonly #arrivesAt = { node: 0, application: 0 };
  #endedAt = Number.POSITIVE_INFINITY;
  // The application's state.
  readonly #working: Set<ShardId> = new Set();
  #leaseUntil = Number.NEGATIVE_INFINITY;
  // The node's state.
  readonly #held: Map<ShardId, { readonly epoch: LogIndex; isReleasing: boolean }> = new Map();
  #release: LogIndex | undefined;
  #expiresAt = Number.NEGATIVE_INFINITY;

  constructor(
    timeline: Timeline,
    member: Member,
    rate: number,
    mistake: ApplicationMistake | undefined,
    onChange: () => void,
  ) {
    this.#timeline = timeline;
    this.member = member;
    this.host = new Host(timeline, rate);
    this.#mistake = mistake;
    this.#onChange = onChange;
    member.application = this;
    member.run(() => {
      member.feed({ kind: 'attachment', isAttached: true, isGraceful: true });
      this.boot = member.boot;
      this.#expiresAt = member.host.mono() + member.machine.leaseWaitMs;
      this.#watch();
      this.#toApplication(() => this.#renew());
    });
  }

  get isOver(): boolean {
    return this.#timeline.now > this.#endedAt + OVER_MS;
  }

  /** Returns the shards that the application may work on at the current true time. */
  served(): readonly ShardId[] {
    return this.host.mono() < this.#leaseUntil ? [...this.#working] : [];
  }

  /** Closes the stream at the node's end only. */
  disconnect(): void {
    this.#endedAt = Math.min(this.#endedAt, this.#timeline.now);
    if (this.#mistake === 'trustsClosedStream') this.#expiresAt = Number.NEGATIVE_INFINITY;
  }

  onRelease(version: LogIndex): void {
    this.#release = version;
  }

  /** Sends the changes to the node's shards, and reports a finished release (O-37). */
  sync(): void {
    const { machine } = this.member;
    const map = machine.activeMap();
    if (this.boot === undefined || map === undefined) return;
    for (let shard = 0 as ShardId; shard < map.shardCount; shard++) {
      const held = this.#held.get(shard);
      const epoch = machine.serving(shard);
      const isLost = held !== undefined && map.epochs[shard] !== held.epoch && this.#mistake !== 'releasesLostShards';
      if (isLost) this.#lose(shard);
      else if (held !== undefined && held.epoch !== epoch && !held.isReleasing) this.#askToRelease(shard, held);
      if (epoch !== undefined && !this.#held.has(shard) && this.#isOpen) this.#acquire(shard, epoch);
    }
    const version = this.#release;
    if (version === undefined || [...this.#held.values()].some(({ isReleasing }) => isReleasing)) return;
    this.#release = undefined;
    this.member.feed({ kind: 'released', version });
  }

  get #isOpen(): boolean {
    return this.#endedAt === Number.POSITIVE_INFINITY;
  }

  #acquire(shard: ShardId, epoch: LogIndex): void {
    this.#held.set(shard, { epoch, isReleasing: false });
    this.#toApplication(() => this.#working.add(shard));
  }

  #lose(shard: ShardId): void {
    this.#held.delete(shard);
    this.#toApplication(() => this.#working.delete(shard));
  }

  #askToRelease(shard: ShardId, held: { isReleasing: boolean }): void {
    held.isReleasing = true;
    const { random } = this.#timeline;
    const finish = (): void => {
      if (this.#held.get(shard) !== held) return;
      this.#working.delete(shard);
      this.#toNode(() => this.#held.get(shard) === held && this.#held.delete(shard));
    };
    const jobMs = randomBetween(random, 0, random.next() < 0.3 ? 1_200 : 10);
    this.#toApplication(() => this.#timeline.after(jobMs, () => this.host.run(finish)));
  }

  /** O-35. */
  #renew(): void {
    const sentAt = this.host.mono();
    this.#toNode(() => {
      const { machine, host } = this.member;
      this.sync();
      const leaseMs = machine.applicationLeaseMs(this.member.clock());
      this.#expiresAt = Math.max(this.#expiresAt, host.mono() + machine.leaseWaitMs);
      this.#toApplication(() => {
        const from = this.#mistake === 'countsFromReceipt' ? this.host.mono() : sentAt;
        this.#leaseUntil = Math.max(this.#leaseUntil, from + leaseMs);
        this.#timeline.after(RENEW_MS, () => this.host.run(() => this.#renew()));
      });
    });
  }

  /** Ends the attachment once the application's lease has expired on every clock (O-38). */
  #watch(): void {
    const { member } = this;
    this.#timeline.after(20, () => {
      if (!member.host.isAlive) return this.disconnect();
      member.run(() => {
        if (member.host.mono() < this.#expiresAt && (this.#isOpen || this.#held.size > 0)) return this.#watch();
        this.disconnect();
        member.application = undefined;
        member.feed({ kind: 'attachment', isAttached: false, isGraceful: this.#held.size === 0 });
        // The model needs every node to serve, with or without an application.
        member.feed({ kind: 'withheld', active: false });
      });
    });
  }

  #toNode(arrive: () => unknown): void {
    this.#send('node', () => this.member.run(() => this.#isOpen && arrive()));
  }

  #toApplication(arrive: () => unknown): void {
    if (!this.#isOpen) return;
    this.#send('application', () =>
      this.host.run(() => {
        arrive();
        this.#onChange();
      }),
    );
  }

  #send(to: 'node' | 'application', arrive: () => void): void {
    const { random, now } = this.#timeline;
    const isLate = now < 6_000 && random.next() < 0.02;
    this.#arrivesAt[to] = Math.max(this.#arrivesAt[to], now) + randomBetween(random, 0.1, isLate ? 700 : 1);
    this.#timeline.at(this.#arrivesAt[to], arrive);
  }
}
