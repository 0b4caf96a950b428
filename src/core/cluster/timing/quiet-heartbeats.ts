/**
 * Halves the heartbeat rate of an idle leader in an adaptive cluster, and sends the voters' lease grants with those
 * heartbeats (raft.md 12.6). This affects only availability: the leader lease then tolerates a shorter stall, so
 * any work or delay restores the usual rate. While clients are waiting for their turn, the rate is raised instead.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { LogIndex, MemberId } from '../../../model/ids.ts';
import { leaderLeaseMs } from '../../raft/config.ts';
import type { BaseContext } from '../base-context.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { ClusterTiming } from './cluster-timing.ts';

/** The longest quiet interval. Voters renew their leases at this interval, with their heartbeat responses. */
export const QUIET_HEARTBEAT_MS = 100;
/** A heartbeat round may complete this late without counting as a delay. A metrics scrape takes less. */
const LATENESS_MS = 50;
/** How long the leader must have been free of work and delays. */
const QUIET_AFTER_MS = 10_000;
/** The interval while clients are waiting. It lets the lease survive the longer garbage collections that they cause. */
const BUSY_HEARTBEAT_MS = 20;
/** How long that interval is kept after a report of a backlog. Reports come once a second. */
const BUSY_FOR_MS = 5_000;

interface QuietHeartbeatsContext extends Pick<BaseContext, 'router' | 'timing'> {
  readonly ownMember: {
    readonly kv: Pick<KvService, 'isIdle'>;
    readonly replica: Pick<Replica, 'hasVoters' | 'isLeader' | 'raft' | 'step'>;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
    readonly timing: Pick<ClusterTiming, 'current' | 'isAdaptive'>;
  };
}

export class QuietHeartbeats {
  readonly #context: QuietHeartbeatsContext;
  #quietFrom: MonotonicMs = Number.NEGATIVE_INFINITY;
  /** The quiet interval, or undefined while the usual one is in use. */
  #intervalMs: number | undefined;
  /** The end of the busy interval, or undefined while it is not in use. */
  #busyUntil: MonotonicMs | undefined;
  #lastIndex: LogIndex | undefined;
  /** The grant that waits for each voter's next heartbeat. */
  readonly #grants: Map<MemberId, Uint8Array> = new Map();

  constructor(context: QuietHeartbeatsContext) {
    this.#context = context;
  }

  get isQuiet(): boolean {
    return this.#intervalMs !== undefined;
  }

  /** Records requests in a turn that does not call {@link evaluate}. */
  onRequests(now: MonotonicMs): void {
    this.#quietFrom = now + QUIET_AFTER_MS;
  }

  /** A busy leader needs the full margin of its lease. */
  onClientBacklog(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.onRequests(now);
    this.#use(undefined, now, effects);
    if (!this.#mayChangeInterval()) return;
    this.#busyUntil = now + BUSY_FOR_MS;
    this.#context.ownMember.replica.step({ kind: 'heartbeatInterval', intervalMs: BUSY_HEARTBEAT_MS }, now, effects);
  }

  /** Runs after the inputs and before Raft's tick. While the leader is quiet, it runs in every turn. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, timing } = this.#context.ownMember;
    if (this.#busyUntil !== undefined && now >= this.#busyUntil) {
      this.#busyUntil = undefined;
      replica.step({ kind: 'heartbeatInterval', intervalMs: undefined }, now, effects);
    }
    const lastIndex = replica.isLeader ? replica.raft?.lastIndex : undefined;
    if (lastIndex === undefined || lastIndex !== this.#lastIndex || this.#isDisturbed(now)) {
      this.#quietFrom = now + QUIET_AFTER_MS;
      this.#lastIndex = lastIndex;
      this.#use(undefined, now, effects);
    } else if (this.#intervalMs === undefined && now >= this.#quietFrom) {
      const { heartbeatMs } = timing.current;
      if (this.#mayChangeInterval()) this.#use(Math.min(2 * heartbeatMs, QUIET_HEARTBEAT_MS), now, effects);
      else this.#quietFrom = now + QUIET_AFTER_MS;
    }
  }

  /**
   * Holds an encoded grant for `to` until the next heartbeat, or returns false if it must be sent now. A voter that
   * renews again before then needs its lease urgently. Delaying a grant is safe (ownership.md O-2).
   */
  holdGrant(to: MemberId, bytes: Uint8Array): boolean {
    if (this.#intervalMs === undefined) return false;
    const hadHeldGrant = this.#grants.delete(to);
    if (hadHeldGrant) return false;
    if (this.#context.ownMember.replica.raft?.hears?.(to) !== true) return false;
    this.#grants.set(to, bytes);
    return true;
  }

  /** Sends the held grant for `to`. It must precede the heartbeat, so that the voter's next renewal echoes it. */
  sendGrant(to: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const bytes = this.#grants.get(to);
    if (bytes === undefined) return;
    this.#grants.delete(to);
    const { router } = this.#context;
    router.send(to, { kind: 'lease', bytes, relayFor: undefined }, effects, router.periodicMode(to, now));
  }

  #mayChangeInterval(): boolean {
    const { replica, timing } = this.#context.ownMember;
    const isFastAndAdaptive = timing.isAdaptive && timing.current.heartbeatMs < QUIET_HEARTBEAT_MS;
    return isFastAndAdaptive && replica.isLeader && replica.hasVoters;
  }

  /** Returns true if there are requests, or if the last round that a quorum acknowledged is older than it should be. */
  #isDisturbed(now: MonotonicMs): boolean {
    const { ownMember, timing } = this.#context;
    if (!ownMember.kv.isIdle) return true;
    // The sharding core gets the leader lease at the end of a turn, so this turn's responses cannot hide a delay.
    const roundAt = ownMember.shardingDriver.sharding.leaseUntil - leaderLeaseMs(timing);
    return now - roundAt > (this.#intervalMs ?? timing.heartbeatMs) + LATENESS_MS;
  }

  #use(intervalMs: number | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (intervalMs === this.#intervalMs) return;
    this.#intervalMs = intervalMs;
    for (const to of this.#grants.keys()) this.sendGrant(to, now, effects);
    this.#context.ownMember.replica.step({ kind: 'heartbeatInterval', intervalMs }, now, effects);
  }
}
