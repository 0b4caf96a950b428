/**
 * Manages the restart permit, which allows one node at a time to restart, and only while all voters and shards are
 * healthy. The log records who holds the permit. The leader grants it, and releases it when it expires, when the node
 * has restarted and is ready, or when the node is no longer expected to return.
 *
 * The permit prevents tools that restart nodes from stopping two at once. The safety of shards and votes does not
 * depend on it.
 */
import { startsWithByteOrderMark, utf8 } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { isAttachedBoot, isSameProcess, type LogIndex, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import {
  PERMIT_HOLDER_BYTES_MAX,
  PERMIT_LEASE_MS_MAX,
  PERMIT_LEASE_MS_MIN,
  type RestartPermit,
} from '../../../model/cluster/restart-permit.ts';
import { awaitsAdmission, TAG_DRAINED } from '../../../model/gossip/tags.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import { type Done, notify, refusal } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Autopilot } from './autopilot.ts';

/** The interval at which the leader checks whether the node has restarted. */
const CHECK_INTERVAL_MS = 250;
/** If a request is not committed within this time, its outcome is reported as unknown. */
const REQUEST_MS = 5_000;
const PENDING_REQUESTS_MAX = 64;

interface PendingRequest {
  readonly deadline: MonotonicMs;
  /** Derives the outcome from the current permit. Returns undefined while the request is undecided. */
  readonly outcome: (permit: RestartPermit | undefined) => 'done' | 'lost' | undefined;
  readonly done: Done;
}

/** What a node notes when it learns of a permit, so that it can monitor the permit if it becomes the leader. */
interface SeenPermit {
  readonly index: LogIndex;
  readonly expiresAt: MonotonicMs;
  /** The voters at that time. */
  readonly voters: readonly NodeId[];
}

export interface RestartPermitsContext {
  readonly ownMember: {
    readonly autopilot: Pick<Autopilot, 'unsettled'>;
    readonly replica: Pick<Replica, 'isLeader' | 'propose' | 'raft' | 'state'>;
    readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
  };
  readonly peers: Pick<Peers, 'peer' | 'traits'>;
}

export class RestartPermits {
  readonly #context: RestartPermitsContext;
  #pendingRequests: PendingRequest[] = [];
  #seen: SeenPermit | undefined;
  #isEnding = false;
  #nextAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: RestartPermitsContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    return this.#nextAt;
  }

  onRoleChanged(isLeader: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#isEnding = false;
    this.#nextAt = isLeader ? now : Number.POSITIVE_INFINITY;
    if (isLeader) return;
    const waits = this.#pendingRequests;
    this.#pendingRequests = [];
    for (const { done } of waits)
      done(refusal('OUTCOME_UNKNOWN', 'leadership was lost before the request completed'), now, effects);
  }

  take(
    request: { readonly holder: string; readonly node: NodeId; readonly leaseMs: number },
    done: Done,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { holder, node, leaseMs } = request;
    const problem = validateRequest(request) ?? this.#rejectionReason(holder, node, now);
    if (problem !== undefined) {
      done(refusal('REFUSED', problem), now, effects);
      return;
    }
    const { replica, shardingDriver } = this.#context.ownMember;
    const boot = shardingDriver.sharding.holderBoot(node) ?? 0;
    const after = replica.state.permit?.index ?? 0;
    const command = encodeCommand({ kind: 'takePermit', holder, node, boot: boot as RestartPermit['boot'], leaseMs });
    replica.propose([command], now, effects);
    const outcome = (permit: RestartPermit | undefined): ReturnType<PendingRequest['outcome']> => {
      if (permit === undefined || permit.index === after) return undefined;
      return permit.holder === holder ? 'done' : 'lost';
    };
    this.#wait({ deadline: now + REQUEST_MS, outcome, done }, now, effects);
  }

  /** Releases the permit. This also succeeds if the permit is not held. */
  release(holder: string, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const held = this.#context.ownMember.replica.state.permit;
    if (held === undefined) {
      done({ kind: 'done', count: 0 }, now, effects);
      return;
    }
    if (held.holder !== holder) {
      done(refusal('REFUSED', `${held.holder} holds the permit for node ${held.node}`), now, effects);
      return;
    }
    this.#end(held, now, effects);
    const outcome = (permit: RestartPermit | undefined): ReturnType<PendingRequest['outcome']> =>
      permit?.index === held.index ? undefined : 'done';
    this.#wait({ deadline: now + REQUEST_MS, outcome, done }, now, effects);
  }

  /** Called when a log entry has changed the permit. */
  onApplied(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { permit } = this.#context.ownMember.replica.state;
    notify({ kind: 'restartPermitChanged', permit }, effects);
    if (permit !== undefined) this.#see(permit, now);
    this.#isEnding = false;
    this.#respondToFinishedRequests(now, effects);
    if (this.#nextAt !== Number.POSITIVE_INFINITY) this.#nextAt = now;
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const { permit } = replica.state;
    // A permit can also arrive in a snapshot.
    if (permit !== undefined) this.#see(permit, now);
    if (now < this.#nextAt) return;
    this.#respondToFinishedRequests(now, effects);
    this.#nextAt = now + CHECK_INTERVAL_MS;
    if (!replica.isLeader || replica.raft?.isReady !== true) return;
    if (permit === undefined) {
      // There is no permit to monitor, so check less often. Any change to the permit triggers a check immediately.
      if (this.#pendingRequests.length === 0) this.#nextAt = now + REQUEST_MS;
      return;
    }
    if (this.#isEnding) return;
    const seen = this.#see(permit, now);
    if (now >= seen.expiresAt || this.#hasRestarted(permit, now) || this.#isGoneForGood(permit, seen))
      this.#end(permit, now, effects);
  }

  /** No node learns of a permit before it is granted, so the permit never expires early, whichever node leads. */
  #see({ index, leaseMs }: RestartPermit, now: MonotonicMs): SeenPermit {
    if (this.#seen?.index === index) return this.#seen;
    const voters = this.#context.ownMember.replica.state.configuration.voters.map(nodeIdOf);
    this.#seen = { index, expiresAt: now + leaseMs, voters };
    return this.#seen;
  }

  /**
   * Returns true if the node has stopped, and an operator has removed it or a scale-in has taken its vote. A single
   * voter that loses its vote may only be slow to restart. A scale-in has stopped another voter without the permit.
   */
  #isGoneForGood({ node }: RestartPermit, seen: SeenPermit): boolean {
    const { peers, ownMember } = this.#context;
    const { state } = ownMember.replica;
    const peer = peers.peer(node);
    if (peer?.isAlive === true) return false;
    if (peer !== undefined && state.isExcluded(peer.member)) return true;
    const voters = state.configuration.voters.map(nodeIdOf);
    const removed = seen.voters.filter((voter) => !voters.includes(voter) && peers.peer(voter)?.isAlive !== true);
    return removed.includes(node) && removed.length >= 2 && voters.length < seen.voters.length;
  }

  /** Returns true if the node, or its attached application, is running again, and all voters and shards are healthy. */
  #hasRestarted({ node, boot }: RestartPermit, now: MonotonicMs): boolean {
    const currentBoot = this.#context.ownMember.shardingDriver.sharding.holderBoot(node);
    if (boot === 0 || currentBoot === undefined) return false;
    const isNew = isAttachedBoot(boot)
      ? isAttachedBoot(currentBoot) && currentBoot !== boot
      : !isSameProcess(currentBoot, boot);
    return isNew && this.#unsettled(now) === undefined && !this.#unhealthyApplications().includes(node);
  }

  #rejectionReason(holder: string, node: NodeId, now: MonotonicMs): string | undefined {
    const { permit } = this.#context.ownMember.replica.state;
    if (permit !== undefined && permit.holder !== holder) {
      const leftMs = Math.max(0, this.#see(permit, now).expiresAt - now);
      return `${permit.holder} holds the permit for node ${permit.node}; it expires in at most ${formatExactDuration(Math.ceil(leftMs / 1_000) * 1_000)}`;
    }
    if (this.#pendingRequests.length >= PENDING_REQUESTS_MAX) return 'too many concurrent requests';
    // A holder may always extend its permit, because its node may currently be down.
    if (permit !== undefined) return undefined;
    // Restarting a broken application costs no capacity, and may be the rollback that fixes it.
    const unhealthy = this.#unhealthyApplications();
    const blocker = unhealthy.includes(node) ? undefined : unhealthy[0];
    return this.#unsettled(now) ?? (blocker && `the application on node ${blocker} is unhealthy`);
  }

  /** Returns the nodes that would take shards if their applications were healthy. */
  #unhealthyApplications(): NodeId[] {
    const { peers, ownMember } = this.#context;
    return [...peers.traits()].flatMap(([node, { application, tags = new Map<string, string>() }]) => {
      if (application !== 'down' && application !== 'starting') return [];
      const hasLease = peers.peer(node)?.isAlive && ownMember.shardingDriver.sharding.holderBoot(node) !== undefined;
      return hasLease && !tags.has(TAG_DRAINED) && !awaitsAdmission(tags) ? [node] : [];
    });
  }

  /** Returns the reason that a restart is not allowed right now, or undefined if it is allowed. */
  #unsettled(now: MonotonicMs): string | undefined {
    const { autopilot, shardingDriver } = this.#context.ownMember;
    return autopilot.unsettled(now) ?? shardingDriver.sharding.unsettled(now);
  }

  #end(permit: RestartPermit, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#isEnding = true;
    const command = encodeCommand({ kind: 'givePermit', index: permit.index });
    this.#context.ownMember.replica.propose([command], now, effects);
  }

  #wait(wait: PendingRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#pendingRequests.push(wait);
    this.#nextAt = now;
    this.#respondToFinishedRequests(now, effects);
  }

  #respondToFinishedRequests(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#pendingRequests.length === 0) return;
    const { permit } = this.#context.ownMember.replica.state;
    const left: PendingRequest[] = [];
    for (const wait of this.#pendingRequests) {
      const outcome = wait.outcome(permit);
      if (outcome === 'done') wait.done({ kind: 'done', count: 1 }, now, effects);
      else if (outcome === 'lost')
        wait.done(refusal('REFUSED', `${permit?.holder ?? 'another request'} got the permit first`), now, effects);
      else if (now >= wait.deadline)
        wait.done(
          refusal('OUTCOME_UNKNOWN', 'the request was not committed in time, and may still take effect'),
          now,
          effects,
        );
      else left.push(wait);
    }
    this.#pendingRequests = left;
  }
}

function validateRequest({
  holder,
  leaseMs,
}: {
  readonly holder: string;
  readonly leaseMs: number;
}): string | undefined {
  const size = utf8(holder).length;
  if (size === 0 || size > PERMIT_HOLDER_BYTES_MAX)
    return `the holder's name must be 1 to ${PERMIT_HOLDER_BYTES_MAX} bytes long`;
  if (startsWithByteOrderMark(holder)) return "the holder's name must not start with a byte order mark (U+FEFF)";
  const isValid = Number.isInteger(leaseMs) && leaseMs >= PERMIT_LEASE_MS_MIN && leaseMs <= PERMIT_LEASE_MS_MAX;
  return isValid
    ? undefined
    : `the lease must be a whole number of milliseconds from ${PERMIT_LEASE_MS_MIN} to ${PERMIT_LEASE_MS_MAX}`;
}
