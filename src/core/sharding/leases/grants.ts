/**
 * The leader's side of the shard lease. It decides which processes get a lease, and when a process has definitely
 * stopped serving. The leader must never consider a lease expired too early, so it measures the lease from when it sent
 * the grant (docs/internals/ownership.md section 4).
 */
import { assert } from '../../../base/assert.ts';
import { type Boot, isAttachedBoot, type LogIndex, type NodeId, type ShardId, type Term } from '../../../model/ids.ts';
import type { Owner } from '../../../model/shards/shard-map.ts';
import type { ShardingStats } from '../../../model/node/node-stats.ts';
import type { LeaseRefusalReason, LeaseRelease, LeaseRenew } from '../../../wire/sharding/lease.ts';
import { leaderWaitMs, type ShardingConfig } from '../config.ts';
import { Flapping } from './flapping.ts';
import { type Holder, Holders, keyOf } from './holders.ts';
import { delaysFailover, MASS_SILENCE_LEASES, MassSilence } from './mass-silence.ts';
import type { PriorLeaseHolder, ShardingEffect } from '../messages.ts';
import type { LockHolder, OwnerPair, OwnershipRules } from '../rules.ts';
import type { Strain } from './strain.ts';

/** A list of held shards follows each renewal. It remains valid for this many renewals, in case one list is lost. */
const HELD_AGE_MAX = 2;

/** The information that this leader has at the time of its election. */
export interface Election {
  readonly term: Term;
  /** The time at which the deciding vote was counted (O-14). */
  readonly electedAt: number;
  readonly priorLeaseHolder: PriorLeaseHolder | undefined;
  readonly predecessor: NodeId | undefined;
}

/**
 * Determines what a plan may do with an owner in the active map:
 *
 * - `candidate`: it may gain and lose shards.
 * - `leaving`: it may only lose shards.
 * - `frozen`: it keeps exactly the shards that it has.
 * - `gone`: it has definitely stopped serving, so its shards move without its acknowledgement.
 */
export type OwnerStatus = 'candidate' | 'leaving' | 'frozen' | 'gone';

/** The input to a plan. */
export interface Candidates {
  /** The status of each owner in the active map. */
  readonly statuses: readonly OwnerStatus[];
  /** The processes that may get shards, sorted by node ID. */
  readonly eligible: readonly OwnerPair[];
  /** The processes that should get no shards only because they have failed repeatedly. Owners remain eligible. */
  readonly onHold?: readonly OwnerPair[];
  /** Those of them that are eligible only for the tasks that no other process declares. */
  readonly tasksOnly?: readonly NodeId[];
  /** The next time at which this input may change simply because time has passed, or Infinity if it cannot. */
  readonly nextChangeAt: number;
}

export type HolderReport = Readonly<
  Pick<Holder, 'releasedVersion' | 'isReleasing' | 'isResending' | 'isStopping' | 'held'>
>;

/** The time at which a process that is exiting was last known to run, until it has ended. */
export type ExitStatus = number | 'ended';

/** If an exit is forgotten, the shards move when the lease has expired. */
export const EXITS_MAX = 64;

/** An owner is considered gone only strictly after its lease has expired, so deadlines are set this much later. */
const STRICTLY_LATER_MS = 0.001;

export class Grants {
  readonly #config: ShardingConfig;
  readonly #self: LockHolder;
  readonly #rules: OwnershipRules;
  readonly #stats: ShardingStats;
  readonly #strain: Strain;
  readonly #election: Election;
  readonly #holders: Holders = new Holders();
  readonly #leftOut: Map<string, OwnerPair> = new Map();
  readonly #reportedGone: Set<string> = new Set();
  readonly #flapping: Flapping;
  readonly #massSilence: MassSilence = new MassSilence();
  /** Owners that have sent `LeaseRelease`. */
  readonly #leftGracefully: Set<string> = new Set();
  /**
   * For each gracefully stopped owner, the time until which its shards are reserved for its return (`restartGraceMs`).
   */
  readonly #awaitedUntil: Map<string, number> = new Map();
  /** When each process that is exiting was last known to run. */
  readonly #exitingAt: Map<string, number> = new Map();
  readonly #reportedDeadAt: ReadonlyMap<NodeId, number>;
  /** The time at which the connection to the previous leader broke, if it did (O-19). */
  #predecessorLostAt: number = Number.POSITIVE_INFINITY;
  #isReady = false;
  #leaseUntil: number = Number.NEGATIVE_INFINITY;
  /** The last time at which the leader lease was extended. */
  #extendedAt: number = Number.POSITIVE_INFINITY;
  /** The times of the extensions before and after the leader lease last expired (O-42). */
  #lapse: { readonly from: number; readonly until: number } | undefined;
  #isSuspended = false;
  #voters: ReadonlySet<NodeId> = new Set();
  #activeVersion: LogIndex = 0 as LogIndex;
  #appendedVersion: LogIndex = 0 as LogIndex;
  #ownFrozenUntil: number = Number.NEGATIVE_INFINITY;
  #wantsShards = true;
  #hasChanged = true;
  /** Whether any holder may have a deferred renewal. It saves a pass over all holders after each heartbeat. */
  #hasDeferred = false;

  /**
   * `reportedDeadAt` contains the nodes that the liveness checker currently considers dead, each with the time of its
   * last such report (O-19).
   */
  constructor(
    settings: {
      readonly config: ShardingConfig;
      readonly rules: OwnershipRules;
      readonly stats: ShardingStats;
      readonly strain: Strain;
    },
    self: LockHolder,
    election: Election,
    reportedDeadAt: ReadonlyMap<NodeId, number>,
  ) {
    this.#config = settings.config;
    this.#rules = settings.rules;
    this.#stats = settings.stats;
    this.#strain = settings.strain;
    this.#self = self;
    this.#election = election;
    this.#reportedDeadAt = reportedDeadAt;
    this.#flapping = new Flapping(settings.config.flapHoldMs);
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /** Whether the cluster has yielded to another, in which case this leader does not grant leases or propose maps. */
  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /**
   * The minimum map version that a holder must have applied to be granted a lease (O-11). It never decreases within a
   * term (SO-8).
   */
  get floor(): LogIndex {
    return this.#rules.floor({ active: this.#activeVersion, appended: this.#appendedVersion });
  }

  get hasChanged(): boolean {
    return this.#hasChanged;
  }

  /** Called when the lease has become longer. Failures under the shorter lease no longer count against a node. */
  onLongerLease(): void {
    this.#flapping.clear();
  }

  /** Returns true if anything that may affect the plan has changed since the last call. */
  takeChange(): boolean {
    const changed = this.#hasChanged;
    this.#hasChanged = false;
    return changed;
  }

  noteChange(): void {
    this.#hasChanged = true;
  }

  onReady(now: number, effects: ShardingEffect[]): void {
    this.#isReady = true;
    this.#hasChanged = true;
    this.#respondToDeferred(now, effects);
  }

  onLeaderLease(until: number, now: number, effects: ShardingEffect[]): void {
    if (until > Math.max(now, this.#leaseUntil)) {
      if (now >= this.#leaseUntil) {
        this.#lapse = { from: this.#extendedAt, until: now };
        this.#hasChanged = true;
      }
      this.#extendedAt = now;
    }
    this.#leaseUntil = until;
    this.#respondToDeferred(now, effects);
  }

  onSuspended(active: boolean, now: number, effects: ShardingEffect[]): void {
    this.#isSuspended = active;
    this.#respondToDeferred(now, effects);
  }

  /** Sets whether this leader itself may get shards. */
  setWantsShards(wantsShards: boolean): void {
    if (wantsShards !== this.#wantsShards) this.#hasChanged = true;
    this.#wantsShards = wantsShards;
  }

  onPredecessorUnreachable(since: number): void {
    this.#predecessorLostAt = Math.min(this.#predecessorLostAt, since);
    this.#hasChanged = true;
  }

  /** Called with the nodes that gossip has declared failed. */
  onFailed(nodes: ReadonlySet<NodeId>): void {
    this.#massSilence.failed = nodes;
    this.#hasChanged = true;
  }

  onVoters(voters: ReadonlySet<NodeId>): void {
    this.#voters = voters;
    this.#hasChanged = true;
  }

  /**
   * Called when a map has become active. A process that missed its acknowledgement deadline may be granted a lease
   * again once it is no longer in the active map (O-12).
   */
  onActive(version: LogIndex, owners: readonly Owner[]): void {
    assert(version >= this.#activeVersion, 'SO-8: the active map version must not decrease within a term');
    this.#activeVersion = version;
    // An owner that is gone can still be in this map, if it was proposed earlier. It must not count as failing twice.
    const kept = new Set(this.#reportedGone.size + this.#leftGracefully.size > 0 ? owners.map(keyOf) : []);
    for (const keys of [this.#reportedGone, this.#leftGracefully]) {
      for (const key of keys) if (!kept.has(key)) keys.delete(key);
    }
    for (const [key, pair] of this.#leftOut) {
      if (!owners.some((owner) => owner.node === pair.node && owner.boot === pair.boot)) this.#leftOut.delete(key);
    }
    this.#hasChanged = true;
  }

  /**
   * Records that a commit was appended. From then on, holders that have not applied that version are not granted a
   * lease (O-11).
   */
  onCommitAppended(version: LogIndex): void {
    if (version > this.#appendedVersion) this.#appendedVersion = version;
  }

  /** Marks a process whose acknowledgement is overdue, so that it is left out of the next map (O-12, O-20). */
  leaveOut(pair: OwnerPair, now: number): void {
    this.#hasChanged = true;
    if (this.#isSelf(pair)) this.#ownFrozenUntil = now + this.#config.ownReleaseRetryMs;
    else this.#leftOut.set(keyOf(pair), pair);
  }

  /** Stops refusing the owners that were left out and are gone, because no node can take their shards (O-12). */
  readmitGone(now: number): void {
    for (const [key, pair] of this.#leftOut) if (now > this.#replacedAt(pair, now)) this.#leftOut.delete(key);
  }

  onRenew(renew: LeaseRenew, now: number, effects: ShardingEffect[]): void {
    if (renew.node === this.#self.node) {
      if (renew.boot !== this.#self.boot) this.#refuse(renew, 'idInUse', effects);
      return;
    }
    const before = this.#holders.get(renew.node);
    if (!this.#holders.hasEnded(renew)) this.#strain.onRenewal(renew, before, this.#voters, now);
    const hasNews =
      before?.wantsShards !== renew.wantsShards ||
      before.isStopping !== (renew.isStopping === true) ||
      before.isResending !== (renew.isResending === true);
    const wasSilent = before === undefined || this.#isSilent(before, now);
    const heard = this.#holders.hear(renew, now);
    if (heard.kind === 'ignored') return;
    const { holder } = heard;
    if (heard.kind === 'claimant') {
      this.#onClaim(holder, renew, now, effects);
      return;
    }
    if (heard.isNew || wasSilent || hasNews) this.#hasChanged = true;
    this.#expireHeld(holder);
    this.#respond(holder, renew, now, effects);
  }

  onRelease(release: LeaseRelease, now: number): void {
    if (this.#isSelf(release)) return;
    this.#holders.end(release);
    this.#leftGracefully.add(keyOf(release));
    for (const [key, until] of this.#awaitedUntil) if (until <= now) this.#awaitedUntil.delete(key);
    if (this.#config.restartGraceMs > 0) this.#awaitedUntil.set(keyOf(release), now + this.#config.restartGraceMs);
    this.#hasChanged = true;
  }

  /** Called for a process that exits without a graceful stop. That counts as a failure (O-45). */
  onExit(pair: OwnerPair, status: ExitStatus): void {
    if (this.#isSelf(pair) || this.#rules.mayOutlive(pair.boot, 'exit')) return;
    if (status === 'ended') this.#holders.end(pair);
    else this.#exitingAt.set(keyOf(pair), status);
    if (this.#exitingAt.size > EXITS_MAX) this.#exitingAt.delete(this.#exitingAt.keys().next().value as string);
    this.#hasChanged = true;
  }

  /** Called when this leader has taken a new boot ID in place of `previous` (O-34). */
  onOwnNewBoot(previous: OwnerPair, isGraceful: boolean, now: number): void {
    this.#ownFrozenUntil = Number.NEGATIVE_INFINITY;
    this.#hasChanged = true;
    if (isGraceful) this.onRelease({ kind: 'release', ...previous }, now);
    else this.#holders.end(previous);
  }

  isVoter(node: NodeId): boolean {
    return this.#voters.has(node);
  }

  isStopping(node: NodeId): boolean {
    return this.#holders.get(node)?.isStopping === true;
  }

  /** Returns what the process has last reported. */
  reportOf(pair: OwnerPair): HolderReport | undefined {
    return this.#holders.find(pair);
  }

  /** An outdated report is harmless, because it only shapes a proposal that the holder must still acknowledge. */
  onHolds(pair: OwnerPair, shards: readonly ShardId[]): void {
    const holder = this.#holders.find(pair);
    if (holder?.isReleasing !== true) return;
    holder.heldAge = 0;
    if (holder.held?.join() === shards.join()) return;
    holder.held = shards;
    this.noteChange();
  }

  /** A holder stops sending its list when a wider release starts, which then delays all its moves again (O-33). */
  #expireHeld(holder: Holder): void {
    if (holder.held === undefined) return;
    holder.heldAge = (holder.heldAge ?? 0) + 1;
    if (holder.heldAge <= HELD_AGE_MAX) return;
    holder.held = undefined;
    this.noteChange();
  }

  /** A number that increases whenever a holder reports progress with a release, or is replaced. */
  get releaseReports(): number {
    return this.#holders.releaseReports;
  }

  /** Returns the node's boot ID, or undefined if the node is not renewing its lease. */
  liveBoot(node: NodeId, now: number): Boot | undefined {
    const holder = this.#holders.get(node);
    return holder === undefined || this.#isSilent(holder, now) ? undefined : holder.boot;
  }

  /** Returns an owner that is not renewing its lease or has not released its shards in time, if there is one. */
  silentOwner(owners: readonly Owner[], now: number): NodeId | undefined {
    return owners.find((owner) => this.#isSilent(owner, now) || this.#leftOut.has(keyOf(owner)))?.node;
  }

  /**
   * Handles clusterfunk's acknowledgement. It does not include a boot ID, so it is attributed to the process that this
   * leader currently accepts for the node. An attached application speaks only for itself (O-37).
   */
  confirm(node: NodeId, version: LogIndex): void {
    const holder = this.#holders.get(node);
    if (holder !== undefined && !isAttachedBoot(holder.boot) && version > holder.releasedVersion)
      this.#holders.noteRelease(holder, version, holder.isReleasing);
  }

  /** Returns true if the process is definitely not serving any shards (O-14, O-15). */
  isGone(pair: OwnerPair, now: number): boolean {
    return this.#hasEnded(pair) || now > this.#exemptAt(pair) || now > this.#goneAt(pair);
  }

  /**
   * Returns the time at which the process's lease will definitely have expired. Returns Infinity if that time has
   * passed, or for this leader itself.
   */
  goneAfter(pair: OwnerPair, now: number): number {
    const at = Math.min(this.#goneAt(pair), this.#exemptAt(pair)) + STRICTLY_LATER_MS;
    return at > now ? at : Number.POSITIVE_INFINITY;
  }

  /**
   * Returns the input for the next plan. It also removes holders that are gone, are silent and do not own any shards.
   */
  candidates(owners: readonly Owner[], now: number, effects: ShardingEffect[]): Candidates {
    this.#settleClaims(now, effects);
    const silent = delaysFailover(this.#config, owners.length)
      ? owners.filter((one) => this.#isSilent(one, now) && !this.#hasEnded(one))
      : [];
    this.#massSilence.update(silent, owners.length);
    const statuses = owners.map((owner) => this.#statusOf(owner, now));
    let nextChangeAt = this.#ownFrozenUntil > now ? this.#ownFrozenUntil : Number.POSITIVE_INFINITY;
    const watch = (pair: OwnerPair): void => {
      for (const at of [
        this.#silentAt(pair),
        this.#replacedAt(pair, now) + STRICTLY_LATER_MS,
        this.#exemptAt(pair) + STRICTLY_LATER_MS,
      ]) {
        if (at > now && at < nextChangeAt) nextChangeAt = at;
      }
    };
    const owned = new Set<string>();
    const waitedFor = new Set<NodeId>();
    for (const [i, owner] of owners.entries()) {
      owned.add(keyOf(owner));
      this.#reportGone(owner, { isGone: statuses[i] === 'gone', now }, effects);
      if (statuses[i] === 'gone') continue;
      watch(owner);
      const awaitedUntil = this.#awaitedUntil.get(keyOf(owner)) ?? now;
      if (awaitedUntil > now && awaitedUntil < nextChangeAt) nextChangeAt = awaitedUntil;
      if (this.#bootOf(owner.node) !== owner.boot) waitedFor.add(owner.node);
    }
    const candidates: OwnerPair[] = [];
    const held: OwnerPair[] = [];
    const heldOwners: OwnerPair[] = [];
    const addCandidate = ({ node, boot }: OwnerPair, mayBeHeld: boolean): void => {
      const heldUntil = mayBeHeld ? this.#flapping.heldUntil(node) : now;
      if (heldUntil > now) nextChangeAt = Math.min(nextChangeAt, heldUntil);
      (heldUntil > now ? held : candidates).push({ node, boot });
    };
    // A leader has not crashed, but its application may have.
    if (this.#ownStatus(now) === 'candidate')
      addCandidate(this.#self, isAttachedBoot(this.#self.boot) && !owned.has(keyOf(this.#self)));
    for (const holder of [...this.#holders.accepted()]) {
      const isOwner = owned.has(keyOf(holder));
      if (!isOwner && this.isGone(holder, now) && this.#isSilent(holder, now)) {
        this.#holders.forget(holder);
        continue;
      }
      watch(holder);
      if (!this.#mayReceiveShards(holder, isOwner, now)) continue;
      addCandidate(holder, !isOwner);
      const heldUntil = this.#flapping.heldUntil(holder.node);
      if (!isOwner || heldUntil <= now) continue;
      nextChangeAt = Math.min(nextChangeAt, heldUntil);
      heldOwners.push({ node: holder.node, boot: holder.boot });
    }
    // A node is not assigned shards while an earlier process of that node may still be serving, because a map lists
    // each node only once.
    const isFree = ({ node }: OwnerPair): boolean => !waitedFor.has(node);
    const free = candidates.filter(isFree);
    // If there are no other candidates, fall back to the nodes that are on hold for failing repeatedly.
    const [ready, onHold] =
      free.length > 0 ? [free, [...held, ...heldOwners].filter(isFree)] : [held.filter(isFree), []];
    return { statuses, eligible: ready.sort((a, b) => (a.node < b.node ? -1 : 1)), onHold, nextChangeAt };
  }

  /** Returns the time at which this leader first heard from the process. For the leader itself, this is -Infinity. */
  heardSince(pair: OwnerPair): number {
    return this.#holders.find(pair)?.since ?? Number.NEGATIVE_INFINITY;
  }

  /** Returns true if every owner has either contacted this leader or is already considered silent (O-19). */
  hasHeardAll(owners: readonly Owner[], now: number): boolean {
    return owners.every(
      (owner) =>
        this.#isSelf(owner) ||
        this.#hasEnded(owner) ||
        this.#holders.find(owner) !== undefined ||
        this.#isSilent(owner, now),
    );
  }

  check(now: number): void {
    for (const holder of this.#holders.accepted()) {
      const { grantedAt } = holder;
      assert(
        grantedAt === undefined || (grantedAt >= this.#election.electedAt && grantedAt <= now),
        'O-10: lease records must belong to the current term',
      );
      assert(!this.#holders.hasEnded(holder), 'a process that has exited must not hold a lease');
    }
    assert(
      this.#isReady || [...this.#holders.accepted()].every((h) => h.grantedAt === undefined),
      'O-9: the leader must not grant leases before it is ready',
    );
  }

  #respond(holder: Holder, renew: LeaseRenew, now: number, effects: ShardingEffect[]): void {
    const holdsLease = now < this.#leaseUntil;
    const leader = { isReady: this.#isReady, isSuspended: this.#isSuspended, holdsLease };
    if (!this.#rules.mayGrant(leader)) {
      holder.kept = renew;
      this.#hasDeferred = true;
      return;
    }
    holder.kept = undefined;
    if (this.#leftOut.has(keyOf(holder))) {
      this.#strain.onLeftOut(holder, now);
      this.#refuse(renew, 'leftOut', effects);
    } else if (renew.appliedIndex < this.floor) {
      this.#refuse(renew, 'behind', effects);
    } else {
      if (holder.grantedAt === undefined || now - holder.grantedAt > this.#config.silentAfterMs)
        this.#hasChanged = true;
      holder.grantedAt = now;
      this.#stats.grantsGiven += 1;
      const { node, boot, seq } = renew;
      const grant = { kind: 'grant', node, boot, seq, term: this.#election.term, leaderNow: now } as const;
      const message = this.#config.hasTimingChanged ? { ...grant, leaseMs: this.#config.leaseMs } : grant;
      effects.push({ kind: 'sendToHolder', node, message });
    }
  }

  #refuse(renew: LeaseRenew, reason: LeaseRefusalReason, effects: ShardingEffect[]): void {
    this.#stats.grantsRefused += 1;
    const { node, boot, seq } = renew;
    const message = { kind: 'refusal', node, boot, seq, term: this.#election.term, reason } as const;
    effects.push({ kind: 'sendToHolder', node, message });
  }

  #respondToDeferred(now: number, effects: ShardingEffect[]): void {
    if (!this.#isReady || this.#isSuspended || now >= this.#leaseUntil) return;
    if (!this.#hasDeferred) return;
    this.#hasDeferred = false;
    for (const holder of this.#holders.accepted()) {
      if (holder.kept !== undefined) this.#respond(holder, holder.kept, now, effects);
    }
  }

  /** Handles a second process with the same node ID, which is rejected until the first one is gone (O-13). */
  #onClaim(claimant: Holder, renew: LeaseRenew, now: number, effects: ShardingEffect[]): void {
    claimant.kept = renew;
    this.#settleClaims(now, effects);
    if (!this.#isReady || this.#holders.find(claimant) === claimant) return;
    this.#refuse(renew, 'idInUse', effects);
  }

  /** Promotes each claimant to holder if the node's older process is gone, and responds to its last renewal. */
  #settleClaims(now: number, effects: ShardingEffect[]): void {
    for (const claimant of [...this.#holders.claimed()]) {
      const accepted = this.#holders.get(claimant.node);
      if (accepted !== undefined && this.#rules.isProvenDead(accepted, claimant)) this.#holders.end(accepted);
      else if (accepted !== undefined && !this.isGone(accepted, now)) continue;
      this.#holders.accept(claimant);
      this.#hasDeferred = true;
      this.#hasChanged = true;
      const { kept } = claimant;
      if (kept !== undefined && !this.#isSilent(claimant, now)) this.#respond(claimant, kept, now, effects);
    }
  }

  /**
   * Returns true if the process has released its lease or has been replaced by a newer process. These are conditions
   * (b) and (c) of O-14.
   */
  #hasEnded(pair: OwnerPair): boolean {
    if (this.#isSelf(pair)) return false;
    if (this.#holders.hasEnded(pair)) return true;
    const current = pair.node === this.#self.node ? this.#self : this.#holders.get(pair.node);
    return current !== undefined && current.boot !== pair.boot && this.#rules.isProvenDead(pair, current);
  }

  /**
   * Returns the time after which there is no need to wait for the process's lease to expire, or Infinity. This applies
   * to the previous term's leader if it was serving under its leader lease and has not been granted a lease by this
   * leader. Raft knows only its node ID, which an older process that still holds a grant may share (O-15).
   */
  #exemptAt(pair: OwnerPair): number {
    const prior = this.#election.priorLeaseHolder;
    if (pair.node !== prior?.node || this.#holders.find(pair)?.grantedAt !== undefined) return Number.POSITIVE_INFINITY;
    if (this.#rules.mayOutlive(pair.boot, 'leadership') || this.#exitingAt.has(keyOf(pair)))
      return Number.POSITIVE_INFINITY;
    return this.#rules.priorGrantsEndAt({ ledAt: prior.ledAt, waitMs: leaderWaitMs(this.#config) });
  }

  /**
   * Returns the time after which the process is considered gone because its lease has expired. This is condition (a) of
   * O-14.
   */
  #goneAt(pair: OwnerPair): number {
    if (this.#isSelf(pair)) return Number.POSITIVE_INFINITY;
    const recordedAt = this.#holders.find(pair)?.grantedAt;
    const grantedAt = this.#rules.lastGrantAt({ electedAt: this.#election.electedAt, recordedAt });
    // The threads of an exiting process can outlast its node, so each sign of life counts like a grant (O-45).
    const exitingAt = this.#exitingAt.size === 0 ? undefined : this.#exitingAt.get(keyOf(pair));
    return Math.max(grantedAt, exitingAt ?? grantedAt) + leaderWaitMs(this.#config);
  }

  /** Returns the time after which plans take the shards of a process that has stopped renewing (O-27, O-42). */
  #replacedAt(pair: OwnerPair, now: number): number {
    const { leaseMs, silentAfterMs } = this.#config;
    const at = this.#goneAt(pair) + (this.#massSilence.delays(pair) ? MASS_SILENCE_LEASES * leaseMs : 0);
    // A leader that was paused could not hear the others, which may have been paused with it, as on a sleeping laptop.
    const lapse = now >= this.#leaseUntil ? { from: this.#extendedAt, until: Number.POSITIVE_INFINITY } : this.#lapse;
    const heardAt = this.#holders.find(pair)?.heardAt ?? this.#election.electedAt;
    return lapse !== undefined && heardAt + silentAfterMs > lapse.from ? Math.max(at, lapse.until + silentAfterMs) : at;
  }

  /**
   * Returns the time at which the process will be considered silent unless it is heard from first (O-19). A report from
   * the liveness checker can bring this time forward.
   */
  #silentAt(pair: OwnerPair): number {
    if (this.#isSelf(pair)) return Number.POSITIVE_INFINITY;
    const heardAt = this.#holders.find(pair)?.heardAt;
    const { electedAt, predecessor } = this.#election;
    const deadAt = this.#reportedDeadAt.get(pair.node);
    const byTime =
      heardAt === undefined && pair.node === predecessor
        ? Math.min(electedAt, this.#predecessorLostAt) + this.#config.predecessorGraceMs
        : (heardAt ?? electedAt) + this.#config.silentAfterMs;
    return deadAt !== undefined && deadAt >= (heardAt ?? Number.NEGATIVE_INFINITY) ? Math.min(byTime, deadAt) : byTime;
  }

  #isSilent(pair: OwnerPair, now: number): boolean {
    return now >= this.#silentAt(pair);
  }

  #isSelf(pair: OwnerPair): boolean {
    return pair.node === this.#self.node && pair.boot === this.#self.boot;
  }

  /** Returns the boot ID that this leader accepts for the node. */
  #bootOf(node: NodeId): Boot | undefined {
    return node === this.#self.node ? this.#self.boot : this.#holders.get(node)?.boot;
  }

  #reportGone(owner: OwnerPair, { isGone, now }: { isGone: boolean; now: number }, effects: ShardingEffect[]): void {
    const key = keyOf(owner);
    if (isGone === this.#reportedGone.has(key)) return;
    if (!isGone) {
      this.#reportedGone.delete(key);
      return;
    }
    this.#reportedGone.add(key);
    this.#stats.holdersGone += 1;
    effects.push({ kind: 'notify', event: { kind: 'holderGone', node: owner.node, boot: owner.boot } });
    const isReplacedByApplication =
      !isAttachedBoot(owner.boot) && isAttachedBoot(this.#bootOf(owner.node) ?? owner.boot);
    const isBlameless = this.#leftGracefully.has(key) || this.#massSilence.affects(owner) || isReplacedByApplication;
    const hold = isBlameless ? undefined : this.#flapping.onDeath(owner.node, now);
    if (hold !== undefined) effects.push({ kind: 'notify', event: { kind: 'held', ...hold } });
  }

  #ownStatus(now: number): OwnerStatus {
    if (now < this.#ownFrozenUntil) return 'frozen';
    return this.#wantsShards ? 'candidate' : 'leaving';
  }

  /** Decides how the next plan treats this owner (O-18, O-12, O-19). */
  #statusOf(owner: OwnerPair, now: number): OwnerStatus {
    if (this.#isSelf(owner)) return this.#ownStatus(now);
    if (this.#isAwaited(owner, now)) return 'frozen';
    if (this.#hasEnded(owner)) return 'gone';
    const isTimedOut = now > this.#replacedAt(owner, now);
    if (isTimedOut) return 'gone';
    if (this.#leftOut.has(keyOf(owner))) return 'frozen';
    if (this.#isSilent(owner, now)) return now > this.#exemptAt(owner) ? 'gone' : 'frozen';
    const holder = this.#holders.find(owner);
    if (holder === undefined) return 'frozen';
    return holder.wantsShards ? 'candidate' : 'leaving';
  }

  /**
   * Returns true if the owner stopped gracefully and may still return within `restartGraceMs`, and the restarted node
   * has not been granted a lease, or does not accept shards yet.
   */
  #isAwaited(owner: OwnerPair, now: number): boolean {
    const until = this.#awaitedUntil.get(keyOf(owner));
    if (until === undefined || now >= until) return false;
    if (owner.node === this.#self.node) return !this.#wantsShards;
    const successor = this.#holders.get(owner.node);
    return successor?.grantedAt === undefined || !successor.wantsShards;
  }

  /**
   * Returns true if the holder may be assigned shards. It must be renewing its lease, accept shards, and have a grant,
   * which proves that it is keeping up with the maps.
   */
  #mayReceiveShards(holder: Holder, isOwner: boolean, now: number): boolean {
    if (isOwner) return this.#statusOf(holder, now) === 'candidate';
    if (!holder.wantsShards || this.#isSilent(holder, now)) return false;
    if (this.#leftOut.has(keyOf(holder))) return false;
    return holder.grantedAt !== undefined && now <= this.#goneAt(holder);
  }
}
