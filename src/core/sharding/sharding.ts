/**
 * The sharding core, which decides which shards this process may serve and, on the leader, which node gets each shard.
 * The rules are defined in docs/internals/ownership.md.
 *
 * Its inputs are applied log entries and snapshots, lease messages, leadership changes, and the application's releases
 * (`ShardingInput`). Its outputs are lease messages, log entries to append, shards to start and release, and lease
 * expiry (`ShardingEffect`).
 *
 * - leases/lease.ts determines how long a holder may serve.
 * - served-shards.ts determines which shards the maps assign to a holder.
 * - participation.ts determines whether this process asks for shards.
 * - leader-role.ts creates the next two components for each term that this node wins.
 * - leases/grants.ts decides, on the leader, which processes get a lease and which are gone.
 * - coordinator/coordinator.ts proposes a map on the leader, collects acknowledgements and commits it.
 * - map-state.ts holds the replicated maps.
 * - placement/planner.ts computes the next map from the current one.
 *
 * Start reading at `map-state.ts` and `served-shards.ts`.
 *
 * The core guarantees that two processes never serve the same shard at the same time (SO-1). `owns(shard)` equals
 * `serving(shard)` as long as `now + max(0, jump - 5 ms) < leaseUntil`, where both clocks are read at the time of the
 * call.
 */
import { assert, unreachable } from '../../base/assert.ts';
import type { Machine, MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import { type Boot, type LogIndex, type NodeId, nextBoot, type ShardId } from '../../model/ids.ts';
import type { ShardingStats } from '../../model/node/node-stats.ts';
import type { LoadSummary } from '../../model/shards/shard-load.ts';
import type { ServingEdition, ShardMap } from '../../model/shards/shard-map.ts';
import type { ShardPlanReport, ShardSettingsChange, ShardWhatIf } from '../../model/shards/shard-plan.ts';
import type { ShardSettings } from '../../model/shards/shard-settings.ts';
import {
  LEASE_MARGIN_MS,
  leaderWaitMs,
  releaseTimeMs,
  type ShardingConfig,
  type ShardingTiming,
  withClusterTiming,
} from './config.ts';
import { LeaderRole } from './leader-role.ts';
import type { HolderReport } from './leases/grants.ts';
import { HolderLease } from './leases/lease.ts';
import { type MapChange, MapState } from './map-state.ts';
import type { LeaseMessage, ShardingEffect, ShardingEvent, ShardingInput, WrittenShardCommand } from './messages.ts';
import { Participation } from './participation.ts';
import { ServedShards } from './served-shards.ts';
import { OWNERSHIP_RULES, type OwnershipRules } from './rules.ts';
import { changedSettings, type SettingsProblem } from './settings-change.ts';
import type { Sliced } from './placement/slices.ts';
import { emptyStats } from './stats.ts';
import { Strain, type StrainEvidence } from './leases/strain.ts';

export { countLoads, type Plan, planShards } from './placement/planner.ts';
export { scatteredOrder } from './placement/shard-order.ts';
export type { SettingsProblem } from './settings-change.ts';
export { runSlice, SLICE_PAUSE_MS, type Sliced } from './placement/slices.ts';

export interface ShardingSelf {
  readonly node: NodeId;
  readonly boot: Boot;
  /** An earlier process that held the same lock on the data directory, and has therefore exited (O-13). */
  readonly exitedBoot?: Boot | undefined;
  /**
   * The wall clock minus the monotonic clock at process startup, in milliseconds. Without it, the maps that this node
   * proposes do not have timestamps.
   */
  readonly wallOffsetMs?: number;
}

/**
 * A leader of at least this many nodes does not reconsider its plan after each renewal, because that takes a pass over
 * all of them. It waits one millisecond for every this many nodes, and covers all renewals in one pass.
 */
const NODES_PER_BATCH_MS = 50;

/** The replicated shard state is also exported separately, for tools that read a log. */
export { MapState };
export { nextEpoch } from './map-state.ts';

const NOTHING_LOADING = { loading: 0, loadingNext: 0, failing: 0 } as const;

export class Sharding implements Machine<ShardingInput, ShardingEffect> {
  /** All components share this object, so the cluster's timing settings take effect in all of them at once. */
  readonly #config: { -readonly [Setting in keyof ShardingConfig]: ShardingConfig[Setting] };
  readonly #ownConfig: ShardingConfig;
  readonly #strain: Strain;
  /** When this node last applied a change of the lease or the election timeout, or became a ready leader. */
  #timingSince: MonotonicMs;
  #electionMs: number | undefined;
  /** All components share this object too, so that they follow a change of the boot ID. */
  readonly #self: { -readonly [Field in keyof ShardingSelf]: ShardingSelf[Field] };
  readonly #rules: OwnershipRules;
  readonly #maps: MapState = new MapState();
  readonly #lease: HolderLease;
  #shards: ServedShards;
  readonly #stats: ShardingStats;
  readonly #leader: LeaderRole;
  readonly #participation: Participation = new Participation();
  #jumpedMs = 0;
  #appliedIndex: LogIndex = 0 as LogIndex;
  #leaseUntil: number = Number.NEGATIVE_INFINITY;
  #hasLease = false;
  /**
   * Whether to renew the lease as soon as an entry is applied. This is set if a renewal was rejected as `behind`, or if
   * a new leader's noop is in flight (O-8).
   */
  #renewOnApply = false;
  #application: Readonly<Record<'loading' | 'loadingNext' | 'failing', number>> = NOTHING_LOADING;
  #isStopped = false;
  /** The time at which the newest map was applied. */
  #proposedAt: MonotonicMs = 0;
  /** The time by which the coordinator must see the renewals that have arrived since it last ran. */
  #batchEndsAt: number = Number.POSITIVE_INFINITY;
  #now: MonotonicMs;

  constructor(
    config: ShardingConfig,
    self: ShardingSelf,
    random: Random,
    now: MonotonicMs,
    rules: OwnershipRules = OWNERSHIP_RULES,
  ) {
    this.#config = { ...config };
    this.#ownConfig = config;
    this.#strain = new Strain(this.#config, self.node);
    this.#timingSince = now;
    const isOutlived = self.exitedBoot !== undefined && rules.mayOutlive(self.exitedBoot, 'exit');
    this.#self = { ...self, exitedBoot: isOutlived ? undefined : self.exitedBoot };
    this.#rules = rules;
    this.#now = now;
    this.#lease = new HolderLease(this.#config, this.#self, random, rules);
    this.#shards = new ServedShards(this.#self, rules, this.#config);
    this.#stats = emptyStats();
    const { wallOffsetMs } = self;
    this.#leader = new LeaderRole({
      config: this.#config,
      rules,
      stats: this.#stats,
      strain: this.#strain,
      maps: this.#maps,
      self: this.#self,
      own: { pair: this.#self, report: () => this.#report() },
      wallMs: wallOffsetMs === undefined ? undefined : (at) => at + wallOffsetMs + this.#jumpedMs,
      wantsShards: () => this.#wantsShards(),
    });
  }

  get boot(): Boot {
    return this.#self.boot;
  }

  /** Returns the lease for an attached application whose renewal is handled at `now`, or 0 if it gets none (O-35). */
  applicationLeaseMs(now: MonotonicMs): number {
    if (now >= this.#leaseUntil) return 0;
    // A grant can be longer than the lease that this node has applied (O-24), which is all that it waits for (O-38).
    const fullMs = this.#config.leaseMs - LEASE_MARGIN_MS;
    return this.#leader.ready !== undefined ? fullMs : Math.min(fullMs, this.#leaseUntil - now);
  }

  get releaseTimeMs(): number {
    return releaseTimeMs(this.#config);
  }

  /** The time after which any lease has expired on every clock. */
  get leaseWaitMs(): number {
    return leaderWaitMs(this.#config);
  }

  /**
   * Returns the boot ID of the process that holds `node`'s lease, if it has renewed recently. Only the leader knows
   * this for other nodes, so elsewhere the result for them is undefined.
   */
  holderBoot(node: NodeId): Boot | undefined {
    return node === this.#self.node ? this.#self.boot : this.#leader.current?.grants.liveBoot(node, this.#now);
  }

  /**
   * Returns the reason that this leader does not consider the shards settled. Returns undefined if the map matches the
   * plan and every owner is renewing its lease.
   */
  unsettled(now: MonotonicMs): string | undefined {
    const leading = this.#leader.ready;
    if (leading === undefined) return 'this node is not the leader';
    if (this.#maps.active === undefined) return 'there is no shard map yet';
    return leading.coordinator.unsettled(now);
  }

  /**
   * Returns the epoch under which the maps allow this process to serve `shard`. This implements rule O-1, except that
   * it does not check the lease.
   */
  serving(shard: ShardId): LogIndex | undefined {
    return this.#isStopped ? undefined : this.#shards.epochOf(shard);
  }

  /** Whether this node has been asked to give up its shards. */
  get isDraining(): boolean {
    return this.#participation.phase !== 'active';
  }

  get isWithheld(): boolean {
    return this.#participation.isWithheld;
  }

  /** Whether the application is releasing shards. */
  get isReleasing(): boolean {
    return this.#shards.isReleasing;
  }

  /** Whether a map is pending, or the shards of a slow release have neither moved nor resumed yet (O-30). */
  get isMoving(): boolean {
    return this.#maps.pending !== undefined || this.#shards.hasSlowRelease;
  }

  /** Whether the active or the pending map lists this process. */
  get isOwner(): boolean {
    const { node, boot } = this.#self;
    return [this.#maps.active, this.#maps.pending].some((map) =>
      map?.owners.some((owner) => owner.node === node && owner.boot === boot),
    );
  }

  /** Whether the leader knows that this process accepts no shards, and has moved all that can be moved (O-23). */
  get hasHandedOver(): boolean {
    if (this.#wantsShards()) return false;
    if (this.#leader.ready !== undefined) return this.hasNoCandidates || !this.isOwner;
    return !this.isOwner && this.#lease.respondedSeq > this.#participation.wantedSeq;
  }

  /** Whether another node's lease renewals say that it is stopping. It can be true only on the leader. */
  isStopping(node: NodeId): boolean {
    return this.#leader.current?.grants.isStopping(node) === true;
  }

  /** Whether no node is eligible for shards and no map is pending. It can be true only on the leader. */
  get hasNoCandidates(): boolean {
    return this.#leader.current?.coordinator.hasNoEligibleNodes === true && this.#maps.pending === undefined;
  }

  /** An object that is replaced whenever a result of `serving` may have changed. */
  get servingEdition(): ServingEdition {
    return this.#shards.edition;
  }

  /**
   * The number of shards that the maps assign to this process, including those that the application is still loading.
   */
  get ownedCount(): number {
    return this.#shards.servingCount + this.#shards.loadingCount;
  }

  /** The time at which the lease expires, as of the last step, or -Infinity if there is no lease (O-2). */
  get leaseUntil(): number {
    return this.#leaseUntil;
  }

  /**
   * The time of the leader's last response, or -Infinity if there has been none. A non-voter switches to another voter
   * if the leader has not responded for too long (O-16).
   */
  get respondedAt(): number {
    return this.#lease.respondedAt;
  }

  /** How long a node may take to release shards under the current timing. */
  get ackTimeoutMs(): number {
    return this.#config.ackTimeoutMs;
  }

  /**
   * The time after which this leader may complete a change to a shorter lease (O-26). It is Infinity unless this node
   * is a ready leader.
   */
  get longLeasesEndAt(): MonotonicMs {
    if (this.#leader.ready === undefined) return Number.POSITIVE_INFINITY;
    return this.#rules.longLeasesEndAt({ since: this.#timingSince, waitMs: leaderWaitMs(this.#config) });
  }

  /** On the leader, returns the evidence for adapting the timing. The gaps cover the time since the last call. */
  takeObservations(now: MonotonicMs): StrainEvidence {
    return this.#strain.takeEvidence(now);
  }

  activeMap(): ShardMap | undefined {
    return this.#maps.active;
  }

  get pendingVersion(): LogIndex | undefined {
    return this.#maps.pending?.version;
  }

  /**
   * Returns true if a map is pending. A node that has shards stops saying so when the map has outlasted every ordinary
   * move, so that one slow release does not make the whole cluster fail its readiness checks (O-31).
   */
  isResharding(now: MonotonicMs): boolean {
    if (this.#maps.pending === undefined) return false;
    return this.ownedCount === 0 || now < this.#proposedAt + 2 * this.#config.ackTimeoutMs;
  }

  get stats(): Readonly<ShardingStats> {
    return this.#stats;
  }

  /** Returns the measured load if this node is the leader and shards are placed by load. */
  load(): LoadSummary | undefined {
    const { active } = this.#maps;
    return active && this.#leader.current?.coordinator.balancer?.summarize(active);
  }

  /** The replicated shard settings, as configured by operators. */
  get settings(): ShardSettings {
    return this.#maps.settings;
  }

  /**
   * On the leader, returns the plan for a hypothetical change, or an error if no plan can be computed. It has no side
   * effects.
   */
  whatIf(change: ShardWhatIf, now: MonotonicMs): Sliced<ShardPlanReport | SettingsProblem> | undefined {
    return this.#leader.ready?.coordinator.whatIf(change, now);
  }

  /** On the leader, returns the log entry that changes the settings, or the reason that the change is rejected. */
  configure(change: ShardSettingsChange): WrittenShardCommand | SettingsProblem | undefined {
    const leading = this.#leader.ready;
    if (leading === undefined) return undefined;
    const { settings, active } = this.#maps;
    const changed = changedSettings(settings, change, active);
    if ('problem' in changed) return changed;
    return {
      kind: 'shardConfigure',
      term: leading.term,
      expects: settings.version,
      settings: changed,
    };
  }

  /** Serializes the replicated shard state for a snapshot at the applied index. */
  image(): Uint8Array {
    return this.#maps.image();
  }

  /**
   * Handles clusterfunk's `ConfirmShardMap` RPC, which acknowledges a map. It fails if this node is not the leader or a
   * different map is pending.
   */
  confirm(
    confirmation: { readonly node: NodeId; readonly version: LogIndex },
    now: MonotonicMs,
    effects: ShardingEffect[],
  ): { readonly success: boolean; readonly currentIndex: LogIndex } {
    const pending = this.#maps.pending;
    const currentIndex = pending?.version ?? this.#maps.activeVersion;
    const success =
      this.#leader.current !== undefined && pending !== undefined && pending.version === confirmation.version;
    if (success) this.step({ kind: 'confirmed', ...confirmation }, now, effects);
    return { success, currentIndex };
  }

  step(input: ShardingInput, now: MonotonicMs, effects: ShardingEffect[]): void {
    this.#now = now;
    if (input.kind === 'leaderHeard' && !this.#lease.onLeaderHeard(now)) return;
    if (input.kind === 'appliedTo' && !this.#onAppliedTo(input.index, now)) return;
    this.#handleInput(input, now, effects);
    const isBatched = this.#leader.current !== undefined && input.kind === 'received' && input.message.kind === 'renew';
    const batchMs = isBatched ? Math.floor(this.#leader.nodeCount / NODES_PER_BATCH_MS) : 0;
    if (batchMs > 0) this.#batchEndsAt = Math.min(this.#batchEndsAt, now + batchMs);
    else this.#finish(now, effects);
  }

  tick(now: MonotonicMs, effects: ShardingEffect[]): void {
    this.#now = now;
    this.#finish(now, effects);
  }

  nextDeadline(): MonotonicMs {
    const leaseEnd = this.#hasLease ? this.#leaseUntil : Number.POSITIVE_INFINITY;
    return Math.min(
      this.#lease.renewAt,
      leaseEnd,
      this.#shards.nextDeadline(),
      this.#batchEndsAt,
      this.#leader.current?.coordinator.wakeAt ?? Number.POSITIVE_INFINITY,
    );
  }

  check(): void {
    this.#lease.check();
    if (!this.#isStopped) this.#shards.check(this.#maps);
    this.#leader.current?.grants.check(this.#now);
    assert(this.#leaseUntil === this.#lease.until, 'SO-9: the state that owns() reads must match the lease');
    assert(
      this.#shards.releasedVersion <=
        Math.max(this.#appliedIndex, this.#maps.activeVersion, this.#maps.pending?.version ?? 0),
      'shards must not be released for a map that has not been proposed',
    );
  }

  #handleInput(input: ShardingInput, now: number, effects: ShardingEffect[]): void {
    switch (input.kind) {
      case 'leadership':
        this.#lease.onLeadership(input, now);
        if (this.#leader.onLeadership(input, now, effects)) this.#timingSince = now;
        return;
      case 'leaderLease':
        this.#lease.onLeaderLease(input.until);
        this.#strain.onLeaderLease(input.until, now);
        return this.#leader.onLeaderLease(input.until, now, effects);
      case 'suspended':
        this.#lease.onSuspended(input.active);
        return this.#leader.onSuspended(input.active, now, effects);
      case 'paused':
        return this.#leader.onPaused(input.active);
      case 'leaderKnown':
        this.#renewOnApply = input.leader !== undefined;
        return this.#lease.onLeaderKnown(input.leader, input.term, now);
      case 'leaderHeard':
      case 'appliedTo':
        return;
      case 'renewNow':
        return this.#lease.renewNow(now);
      case 'renewInterval':
        return this.#lease.overrideInterval(input.intervalMs, now);
      case 'logSettled':
        return this.#leader.onSettled(input.settled);
      case 'applied':
        return this.#onApplied(input, now, effects);
      case 'imageInstalled':
        return this.#onImage(input, now, effects);
      case 'received':
        return this.#onMessage(input.message, now, effects);
      case 'processEnded':
        return this.#leader.onExit(input, 'ended');
      case 'livenessChanged':
        return this.#leader.onLiveness(input.node, input.alive, now);
      case 'load':
        return this.#leader.current?.coordinator.balancer?.meter.onReport(input.node, input.report, now);
      case 'votersChanged':
        return this.#leader.onVoters(input.nodes);
      case 'awaited':
        return this.#leader.onAwaited(input.nodes, now);
      case 'traits':
        return this.#leader.onTraits(input.nodes, input.bindsTasks === true);
      case 'released':
        if (this.#shards.onReleased(input, now, effects)) this.#lease.renewNow(now);
        if (this.#shards.isResending) this.#leader.current?.grants.noteChange();
        return;
      case 'releasedExcept':
        if (this.#shards.onReleasedExcept(input.version, input.held, now)) this.#lease.renewNow(now);
        return this.#leader.current?.grants.noteChange();
      case 'attachment':
        return this.#onAttachment(input, now, effects);
      case 'withheld':
        this.#participation.isWithheld = input.active;
        this.#lease.renewNow(now);
        return this.#leader.current?.grants.setWantsShards(this.#wantsShards());
      case 'releaseFailed':
        return this.#shards.onReleaseFailed(input.version);
      case 'predecessorUnreachable':
        return this.#leader.current?.grants.onPredecessorUnreachable(input.since);
      case 'acquired':
        return this.#shards.onAcquired(input.shards, input.epoch);
      case 'confirmed':
        return this.#leader.current?.grants.confirm(input.node, input.version);
      case 'clockJumped':
        this.#jumpedMs += input.byMs;
        this.#lease.onJump(input.byMs);
        this.#strain.onClockJumped();
        if (this.#hasLease && this.#lease.until <= now) this.#lease.renewNow(now);
        return;
      case 'timing':
        return this.#onTiming(input, now);
      case 'deposed':
        return this.#strain.onDeposed(now);
      case 'drain':
        this.#participation.drain(input.isStopping === true);
        this.#leader.current?.grants.noteChange();
        this.#lease.renewNow(now);
        return this.#leader.current?.grants.setWantsShards(false);
      case 'undrain':
        this.#participation.undrain();
        this.#lease.renewNow(now);
        return this.#leader.current?.grants.setWantsShards(this.#wantsShards());
      case 'stopping':
        return this.#onStopping(input, now, effects);
      case 'applicationStatus':
        this.#application = input;
        return;
      case 'applicationStalled':
        return this.#onStall(Math.ceil(input.ms), now, effects);
      default:
        unreachable(input);
    }
  }

  #onStall(ms: number, now: number, effects: ShardingEffect[]): void {
    const { node, boot } = this.#self;
    if (this.#leader.current !== undefined) this.#strain.onSilence(node, ms, now);
    else effects.push({ kind: 'sendToLeader', message: { kind: 'stall', node, boot, ms } });
  }

  #onTiming(timing: ShardingTiming, now: number): void {
    const before = { ...this.#config };
    const config = Object.assign(this.#config, withClusterTiming(this.#ownConfig, timing));
    if (config.initialLeaseMs < before.initialLeaseMs) this.#lease.discardGrant(now);
    if (config.leaseMs !== before.leaseMs) {
      this.#timingSince = now;
      this.#strain.onTimingChanged(this.#appliedIndex);
    }
    // A heartbeat may still be scheduled with the old interval, which a shorter election timeout must wait for (O-26).
    const electionMs = timing.record?.timing.electionMs;
    if (electionMs !== this.#electionMs) this.#timingSince = now;
    this.#electionMs = electionMs;
    if (config.leaseMs > before.leaseMs) this.#leader.current?.grants.onLongerLease();
    this.#leader.current?.grants.noteChange();
  }

  #onApplied(input: Extract<ShardingInput, { kind: 'applied' }>, now: number, effects: ShardingEffect[]): void {
    const voided = this.#maps.pending?.version;
    const before = this.#maps.active;
    const change = this.#maps.apply(input.index, input.term, input.command, input.epochFloor);
    this.#appliedIndex = input.index;
    if (change === 'proposed' && voided !== undefined) this.#voided(voided, effects);
    this.#followMaps({ change, before }, now, effects);
    this.#leader.current?.coordinator.onApplied(input.command, now);
    if (change === 'proposed') notify(effects, { kind: 'mapProposed', version: input.index });
  }

  #onImage(input: Extract<ShardingInput, { kind: 'imageInstalled' }>, now: number, effects: ShardingEffect[]): void {
    const { activeVersion, pending } = this.#maps;
    this.#maps.install(input.image);
    this.#appliedIndex = input.index;
    const survivors = [this.#maps.pending?.version, this.#maps.activeVersion];
    if (pending !== undefined && !survivors.includes(pending.version)) this.#voided(pending.version, effects);
    const change = this.#maps.activeVersion === activeVersion ? 'proposed' : 'committed';
    // This node has not seen the intermediate maps, so it does not know the previous owners.
    this.#followMaps({ change, before: undefined }, now, effects);
  }

  /** Returns true if the lease must be renewed now. */
  #onAppliedTo(index: LogIndex, now: number): boolean {
    assert(index >= this.#appliedIndex, 'the applied index must not decrease');
    this.#appliedIndex = index;
    if (!this.#renewOnApply) return false;
    this.#renewOnApply = false;
    this.#lease.renewNow(now);
    return true;
  }

  /**
   * Applies the new maps to this process's shards (O-5, O-6, O-7). On the leader, it also raises the minimum map
   * version for leases.
   */
  #followMaps(
    { change, before }: { readonly change: MapChange; readonly before: ShardMap | undefined },
    now: number,
    effects: ShardingEffect[],
  ): void {
    if (change === 'ignored' || change === 'configured') return;
    this.#proposedAt = now;
    if (!this.#isStopped) {
      const maps = { active: this.#maps.active, pending: this.#maps.pending, before };
      if (this.#shards.follow(maps, now, effects)) this.#lease.renewNow(now);
    }
    const active = this.#maps.active;
    if (change !== 'committed' || active === undefined) return;
    this.#leader.current?.grants.onActive(active.version, active.owners);
    // Only the leader counts changes, and it skips those that it replays from the log.
    if (this.#leader.ready !== undefined) {
      this.#stats.commits += 1;
      this.#stats.shardsMoved += this.#maps.moved;
    }
    notify(effects, { kind: 'mapChanged', map: active });
  }

  #onMessage(message: LeaseMessage, now: number, effects: ShardingEffect[]): void {
    switch (message.kind) {
      case 'renew':
        return this.#leader.current?.grants.onRenew(message, now, effects);
      case 'release':
        return this.#leader.current?.grants.onRelease(message, now);
      case 'exit':
        return this.#leader.onExit(message, now);
      case 'holds':
        return this.#leader.current?.grants.onHolds(message, message.shards);
      case 'stall':
        if (this.#leader.current !== undefined) this.#strain.onSilence(message.node, message.ms, now);
        return;
      case 'grant':
        if (message.node !== this.#self.node) return;
        this.#lease.onGrant(message, now, effects);
        this.#strain.onResponded();
        return;
      case 'refusal':
        if (message.node !== this.#self.node || message.boot !== this.#self.boot) return;
        this.#lease.onRefusal(message, now);
        if (message.reason === 'behind') this.#renewOnApply = true;
        notify(effects, { kind: 'refused', reason: message.reason });
    }
  }

  #onAttachment(
    { isAttached, isGraceful }: Extract<ShardingInput, { kind: 'attachment' }>,
    now: number,
    effects: ShardingEffect[],
  ): void {
    if (this.#isStopped) return;
    const { node, boot } = this.#self;
    // A release would make the leader move the shards away just before the next application asks for them.
    const isReleased = isGraceful && !isAttached;
    if (isReleased && this.#lease.renewAt !== Number.POSITIVE_INFINITY)
      effects.push({ kind: 'sendToLeader', message: { kind: 'release', node, boot } });
    this.#self.exitedBoot = boot;
    this.#self.boot = nextBoot(boot, isAttached);
    this.#participation.isWithheld = !isAttached;
    this.#application = NOTHING_LOADING;
    this.#lease.onNewBoot(now);
    if (this.#hasLease && now >= this.#lease.until) {
      this.#hasLease = false;
      notify(effects, { kind: 'leaseLost', isReplaced: true });
    }
    this.#participation.wantedSeq = this.#lease.lastSeq;
    this.#shards = new ServedShards(this.#self, this.#rules, this.#config);
    this.#shards.follow({ active: this.#maps.active, pending: this.#maps.pending }, now, effects);
    this.#leader.current?.grants.setWantsShards(this.#wantsShards());
    this.#leader.current?.grants.onOwnNewBoot({ node, boot }, isReleased, now);
  }

  /** Stops serving immediately, so that the release can be sent to the leader in the same step (O-23, O-36). */
  #onStopping(
    { isReplaced = false }: Extract<ShardingInput, { kind: 'stopping' }>,
    now: number,
    effects: ShardingEffect[],
  ): void {
    if (this.#isStopped) return;
    const hasLeader = this.#lease.renewAt !== Number.POSITIVE_INFINITY;
    const isOutlived = (this.ownedCount > 0 || this.isReleasing) && this.#rules.mayOutlive(this.boot, 'stop');
    this.#isStopped = true;
    this.#lease.stop();
    this.#noteLease(now, effects);
    if (isReplaced) this.#shards.abandon(now, effects);
    else this.#shards.stop();
    const { node, boot } = this.#self;
    if (isOutlived || !hasLeader) return;
    effects.push({ kind: 'sendToLeader', message: { kind: 'release', node, boot } });
  }

  /** Ends a tick, or a step that may have had an effect. It handles due deadlines, and updates lease and statistics. */
  #finish(now: number, effects: ShardingEffect[]): void {
    if (this.#shards.tick(now, effects)) this.#lease.renewNow(now);
    this.#batchEndsAt = Number.POSITIVE_INFINITY;
    this.#leader.current?.coordinator.evaluate(now, effects);
    if (now >= this.#lease.renewAt) this.#renew(now, effects);
    this.#noteLease(now, effects);
    this.#reportDrained(effects);
    this.#stats.shardCount = this.#maps.active?.shardCount ?? 0;
    const notLoaded = Math.min(this.#application.loading, this.#shards.servingCount);
    const servingNext = Math.max(0, this.#shards.servingNextCount - this.#application.loadingNext);
    this.#stats.shardsOwned = Math.max(0, this.#shards.servingCount - notLoaded - servingNext);
    this.#stats.shardsLoading = this.#shards.loadingCount + notLoaded;
    this.#stats.shardsFailing = Math.min(this.#application.failing, this.#stats.shardsLoading);
    this.#stats.mapVersion = this.#maps.activeVersion;
    this.#stats.mapCommittedAt = this.#maps.active?.committedAt ?? 0;
  }

  #report(): HolderReport {
    const { releasedVersion, isReleasingSlowly: isReleasing, isResending, held } = this.#shards;
    const { isStopping } = this.#participation;
    return { releasedVersion, isReleasing, isResending: isReleasing && isResending, isStopping, held };
  }

  #renew(now: number, effects: ShardingEffect[]): void {
    const { releasedVersion, isReleasing, isResending, isStopping, held: shards } = this.#report();
    const incidents = this.#strain.reported(now);
    const report = {
      appliedIndex: this.#appliedIndex,
      releasedVersion,
      ...(isReleasing && { isReleasing }),
      ...(isResending && { isResending }),
      ...(isStopping && { isStopping }),
      wantsShards: this.#wantsShards(),
      ...(incidents > 0 && { incidents }),
    };
    this.#stats.renewalsSent += 1;
    effects.push({ kind: 'sendToLeader', message: this.#lease.renew(report, now) });
    if (report.wantsShards) this.#participation.wantedSeq = this.#lease.lastSeq;
    if (shards === undefined) return;
    const { node, boot } = this.#self;
    effects.push({ kind: 'sendToLeader', message: { kind: 'holds', node, boot, shards } });
  }

  #noteLease(now: number, effects: ShardingEffect[]): void {
    const { until } = this.#lease;
    const isReleased = this.#isStopped && now < this.#leaseUntil;
    if (until > this.#leaseUntil) this.#stats.leaseRenewedAt = now;
    this.#leaseUntil = until;
    const hasLease = now < this.#leaseUntil;
    if (hasLease === this.#hasLease) return;
    this.#hasLease = hasLease;
    if (!hasLease) this.#stats.leaseLosses += 1;
    notify(effects, { kind: hasLease ? 'leaseGained' : 'leaseLost', ...(isReleased && { isReleased }) });
  }

  #reportDrained(effects: ShardingEffect[]): void {
    if (this.#participation.phase !== 'draining' || !this.hasHandedOver) return;
    this.#participation.onDrained();
    notify(effects, { kind: 'drained' });
  }

  #wantsShards(): boolean {
    return this.#config.wantsShards && this.#participation.acceptsShards;
  }

  #voided(version: LogIndex, effects: ShardingEffect[]): void {
    if (this.#leader.ready !== undefined) this.#stats.proposalsVoided += 1;
    notify(effects, { kind: 'proposalVoided', version });
  }
}

function notify(effects: ShardingEffect[], event: ShardingEvent): void {
  effects.push({ kind: 'notify', event });
}
