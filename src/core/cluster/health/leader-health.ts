/**
 * Decides whether this node should remain the leader. A leader can keep committing entries through its followers while
 * its own disk is stalled or its event loop is delayed, and its heartbeats hide the problem. Each node therefore
 * monitors itself and publishes any health problem as a tag, and an unhealthy leader transfers leadership to a healthy
 * voter. A healthy leader transfers leadership only to a voter with a higher priority. See raft.md 11.6, 12.3 and 12.4.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { UnfitReason } from '../../../model/cluster/unfit-reason.ts';
import { type MemberId, nodeIdOf, type Term } from '../../../model/ids.ts';
import { TAG_HEALTH_PROBLEM } from '../../../model/gossip/tags.ts';
import { electionSpreadMs } from '../../../model/cluster/timing.ts';
import type { BaseContext } from '../base-context.ts';
import { notify, warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Pauses } from '../voters/pauses.ts';
import { slowDiskAdvice, SlowDiskWarning } from './slow-disk.ts';

/** The disk is considered stalled if a write is still not durable after this time (raft.md 12.4). */
const DISK_STALL_MS = 5_000;
/**
 * The interval between an unhealthy leader's attempts to transfer leadership. Each failed attempt causes the leader to
 * briefly lose its lease.
 */
const TRANSFER_RETRY_MS = 5_000;
/**
 * How long to wait for other nodes' health reports before transferring leadership. Nodes that share a disk or a machine
 * tend to have the same problem at the same time, and the delay lets gossip reveal this before leadership moves between
 * them.
 */
const AWAIT_PEER_REPORTS_MS = 500;
/**
 * The corresponding wait for event loop problems. Event loop delay is measured over ten seconds, so other nodes on the
 * same busy machine may report the problem up to that much later.
 */
const AWAIT_PEER_LOOP_REPORTS_MS = 12_000;
/**
 * The delay before leadership is transferred to a preferred voter. It doubles after each failed attempt, up to the
 * maximum.
 */
const PREFERRED_TRANSFER_DELAY_MS = 10_000;
const PREFERRED_TRANSFER_DELAY_MAX_MS = 300_000;
/** The delay before the next attempt if a shard map is pending or the membership is changing. */
const POSTPONE_MS = 1_000;

interface Preference {
  readonly member: MemberId;
  readonly term: Term;
  waitMs: number;
  at: MonotonicMs;
}

interface LeaderHealthContext extends Pick<BaseContext, 'config' | 'nextRequestId' | 'timing'> {
  readonly gossip: Pick<Gossip, 'changeTags'>;
  readonly ownMember: {
    readonly pauses: Pick<Pauses, 'active'>;
    readonly replica: Pick<Replica, 'configuration' | 'isLeader' | 'isShortOfDiskSpace' | 'raft' | 'step'>;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
  };
  readonly peers: Pick<Peers, 'isLeaving' | 'mostPreferred' | 'peer' | 'unfit'>;
}

export class LeaderHealth {
  readonly #context: LeaderHealthContext;
  readonly #slowDisk: SlowDiskWarning = new SlowDiskWarning();
  #isLoopDelayed = false;
  #problem: UnfitReason | undefined;
  /** The earliest time to transfer leadership, or undefined if no transfer is needed. */
  #transferAt: MonotonicMs | undefined;
  #lastTryAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #preference: Preference | undefined;

  constructor(context: LeaderHealthContext) {
    this.#context = context;
  }

  get problem(): UnfitReason | undefined {
    return this.#problem;
  }

  /**
   * Marks the event loop as delayed when the delay comes close to costing a leader its lease. For shorter pauses, a
   * transfer would cost more than they do. It is marked as recovered only below half of that, so that it does not flap.
   */
  onLoopDelay(p99Ms: number): void {
    const { electionMs } = this.#context.timing;
    const limitMs = Math.max(electionMs / 2, electionMs - electionSpreadMs(electionMs));
    this.#isLoopDelayed = p99Ms >= limitMs / (this.#isLoopDelayed ? 2 : 1);
  }

  nextDeadline(): MonotonicMs {
    const { replica } = this.#context.ownMember;
    const unsyncedSince = this.#problem === 'disk' ? undefined : replica.raft?.unsyncedSince;
    return Math.min(
      unsyncedSince === undefined ? Number.POSITIVE_INFINITY : unsyncedSince + DISK_STALL_MS,
      (replica.isLeader ? this.#transferAt : undefined) ?? Number.POSITIVE_INFINITY,
      this.#preference?.at ?? Number.POSITIVE_INFINITY,
    );
  }

  /** Called after every input once the node has started, until it begins to stop. */
  evaluate(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const syncMs = replica.raft?.sustainedSyncMs ?? 0;
    if (this.#slowDisk.isDue(syncMs, now)) warn(slowDiskAdvice(syncMs, this.#context.config.dataDir), effects);
    const since = replica.raft?.unsyncedSince;
    const isStalled = since !== undefined && now - since >= DISK_STALL_MS;
    this.#setProblem(isStalled ? 'disk' : this.#isLoopDelayed ? 'loop' : undefined, now, effects);
    if (this.#problem === undefined && !replica.isShortOfDiskSpace) {
      this.#transferAt = undefined;
      this.#transferToPreferred(now, effects);
      return;
    }
    this.#preference = undefined;
    const reportWaitMs = this.#problem === 'loop' ? AWAIT_PEER_LOOP_REPORTS_MS : AWAIT_PEER_REPORTS_MS;
    this.#transferAt ??= Math.max(now + reportWaitMs, this.#lastTryAt + TRANSFER_RETRY_MS);
    if (replica.isLeader && now >= this.#transferAt) this.#transfer(now, effects);
  }

  #setProblem(problem: UnfitReason | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#transferAt = undefined;
    this.#context.gossip.changeTags(new Map([[TAG_HEALTH_PROBLEM, problem]]), now, effects);
    notify({ kind: 'ailmentChanged', ailment: problem }, effects);
  }

  /**
   * Transfers leadership to a healthy voter. If there is none, this node remains the leader, because a transfer would
   * not help.
   */
  #transfer(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#lastTryAt = now;
    this.#transferAt = now + TRANSFER_RETRY_MS;
    if (this.#healthyOthers().length === 0) return;
    const { peers, ownMember } = this.#context;
    const requestId = this.#context.nextRequestId();
    ownMember.replica.step({ kind: 'transferLeader', requestId, avoid: peers.unfit() }, now, effects);
  }

  /** Transfers leadership to a voter with a higher priority, once that voter has been healthy for a while. */
  #transferToPreferred(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver, pauses } = this.#context.ownMember;
    const { raft } = replica;
    const mayMove = raft?.isReady === true && pauses.active(now).length === 0;
    const preferred = mayMove ? this.#preferred() : undefined;
    if (raft === undefined || preferred === undefined) {
      this.#preference = undefined;
      return;
    }
    const before = this.#preference;
    if (before === undefined || before.member !== preferred || before.term !== raft.term) {
      this.#preference = {
        member: preferred,
        term: raft.term,
        waitMs: PREFERRED_TRANSFER_DELAY_MS,
        at: now + PREFERRED_TRANSFER_DELAY_MS,
      };
      return;
    }
    if (now < before.at) return;
    const isBusy = shardingDriver.sharding.pendingVersion !== undefined || raft.configuration.votersOutgoing.length > 0;
    if (isBusy) {
      before.at = now + POSTPONE_MS;
      return;
    }
    before.waitMs = Math.min(2 * before.waitMs, PREFERRED_TRANSFER_DELAY_MAX_MS);
    before.at = now + before.waitMs;
    replica.step({ kind: 'transferLeader', requestId: this.#context.nextRequestId(), target: preferred }, now, effects);
  }

  /**
   * Returns the healthy voter with the highest priority, provided that it is higher than this node's. Ties are broken
   * by the smallest ID.
   */
  #preferred(): MemberId | undefined {
    const { peers, config } = this.#context;
    return peers.mostPreferred(this.#healthyOthers(), config.leaderPriority);
  }

  #healthyOthers(): MemberId[] {
    const { peers, ownMember } = this.#context;
    const { replica, self } = ownMember;
    return replica.configuration.voters.filter((voter) => {
      const peer = peers.peer(nodeIdOf(voter));
      return voter !== self && peer?.member === voter && peer.isAlive && !peer.isUnfit && !peers.isLeaving(peer.node);
    });
  }
}
