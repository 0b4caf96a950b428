/**
 * Connects the sharding core to the node. It notifies the core of leader changes and applied entries, proposes its
 * shard maps, and carries lease messages between shard owners and the leader. Nodes outside the Raft group renew their
 * leases through the voter that they follow (ownership.md O-16).
 */
import { unreachable } from '../../../base/assert.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { featureNumber } from '../../../model/cluster/features.ts';
import { FAST_PACE } from '../../../model/cluster/follow-pace.ts';
import type { Boot, LogIndex, MemberId, NodeId, ShardId, Term } from '../../../model/ids.ts';
import { isAttachedBoot, NO_INDEX, nodeIdOf } from '../../../model/ids.ts';
import type { Configuration, Entry } from '../../../model/cluster/log.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import { awaitsAdmission, TAG_ATTACHMENT } from '../../../model/gossip/tags.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import { decodeLeaseMessage, encodeLeaseMessage } from '../../../wire/sharding/lease.ts';
import { decodeShardCommand, encodeShardCommand } from '../../../wire/sharding/map-entry.ts';
import type { RaftEvent } from '../../raft/messages.ts';
import type {
  FailingApplications,
  NodeTraits,
  ShardingEffect,
  ShardingInput,
  WrittenShardCommand,
} from '../../sharding/messages.ts';
import type { Sharding } from '../../sharding/sharding.ts';
import type { BaseContext } from '../base-context.ts';
import { drop, notify, warn } from '../effects.ts';
import type { StartCheck } from '../identity/start-check.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { KvWatches } from '../kv/kv-watches.ts';
import type { ClusterEffect, ClusterInput } from '../messages.ts';
import type { Gossip } from '../peers/gossip.ts';
import type { Peers } from '../peers/peers.ts';
import type { Features } from '../replica/features.ts';
import type { Replica } from '../replica/replica.ts';
import { unreadableEntry } from '../replica/unreadable-state.ts';
import { LeaseRelay, type LeaseRelayContext } from './lease-relay.ts';
import { ProcessExits, type ProcessExitsContext } from './process-exits.ts';
import type { ShardHolds } from './shard-holds.ts';
import {
  ShardStateTransfer,
  type ShardStateTransferContext,
  type StateAck,
  type StateMessage,
} from './shard-state-transfer.ts';
import type { ClusterHash } from './cluster-hash.ts';

/**
 * The maximum number of routes. Each owner has one route, which identifies the member that relays responses to it if it
 * is outside the Raft group.
 */
const ROUTES_MAX = 8_192;

/** The latest inputs to the sharding core, which are kept so that only changes are passed on. */
interface LastInputs {
  leader: NodeId | undefined;
  /** The term, or undefined if none has been passed to the core yet. */
  term: Term | undefined;
  /** The leader lease's expiry time. Like `isSettled`, it is reset to undefined whenever leadership changes. */
  lease: MonotonicMs | undefined;
  isSettled: boolean | undefined;
  isReady: boolean;
}

export type ShardingDriverContext = Pick<BaseContext, 'config' | 'hasChanged' | 'router'> &
  ShardStateTransferContext &
  ProcessExitsContext &
  LeaseRelayContext & {
    readonly gossip: Pick<Gossip, 'publishUrgently'>;
    readonly livenessWatch: { onRenewal(member: MemberId, now: MonotonicMs): void };
    readonly locations: { describe(node: NodeId): string };
    readonly ownMember: {
      readonly features: Pick<Features, 'enable' | 'needed'>;
      readonly hash: Pick<ClusterHash, 'addTo'>;
      readonly kv: Pick<KvService, 'isLogSettled'>;
      readonly replica: Pick<
        Replica,
        | 'clusterId'
        | 'configuration'
        | 'followed'
        | 'hasVoters'
        | 'isInGroup'
        | 'knownLeader'
        | 'pace'
        | 'propose'
        | 'raft'
        | 'sendThroughVoter'
        | 'state'
      >;
      readonly self: MemberId;
      readonly watches: Pick<KvWatches, 'flush'>;
    };
    readonly peers: Pick<Peers, 'peer' | 'shardCandidates' | 'tags' | 'traits'>;
    readonly shardHolds: Pick<ShardHolds, 'onHeld'>;
    readonly startCheck: Pick<StartCheck, 'isReplaying'>;
  };

export class ShardingDriver {
  readonly sharding: Sharding;
  readonly stateTransfer: ShardStateTransfer;
  readonly relay: LeaseRelay;
  readonly exits: ProcessExits;
  readonly #context: ShardingDriverContext;
  /** The latest map, while it may be older than one that this node reported before it restarted. */
  #unreportedMap: ShardMap | undefined;
  readonly #routes: Map<NodeId, MemberId> = new Map();
  #last: LastInputs = { leader: undefined, term: undefined, lease: undefined, isSettled: undefined, isReady: false };
  #election: Extract<RaftEvent, { kind: 'becameLeader' }> | undefined;
  #predecessor: NodeId | undefined;
  /** When the connection to the previous leader broke, if no Raft message has come from it since (O-19). */
  #predecessorLostAt: MonotonicMs | undefined;
  /** The space-separated IDs of the live nodes that may own shards. */
  #awaited = '';
  #traits: ReadonlyMap<NodeId, NodeTraits> | undefined;
  #bindsTasks = false;
  #hasTasks = false;
  /** The renewal interval last passed to the core. It is undefined if the core uses its own. */
  #renewIntervalMs: number | undefined;
  /** The last lease message that this node sent through a voter. */
  #relayed: { readonly voter: MemberId | undefined; readonly at: MonotonicMs } | undefined;
  /** Whether this node was asked to drain and no longer appears in any shard map. */
  isDrained = false;

  constructor(context: ShardingDriverContext, sharding: Sharding) {
    this.#context = context;
    this.sharding = sharding;
    this.stateTransfer = new ShardStateTransfer(context, sharding.boot);
    this.relay = new LeaseRelay(context);
    this.exits = new ProcessExits(context, this);
  }

  /** This process's boot ID. It is generated at startup, and changes with `renewOwnership` and `onAttachment`. */
  get boot(): Boot {
    return this.sharding.boot;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.sharding.nextDeadline(), this.stateTransfer.nextDeadline(), this.relay.nextDeadline());
  }

  step(input: ShardingInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const out: ShardingEffect[] = [];
    this.sharding.step(input, now, out);
    this.#perform(out, now, effects);
    if (input.kind === 'applied' || input.kind === 'imageInstalled') this.#onMapsChanged(now);
  }

  /**
   * Takes over from the driver for this process's previous boot ID. The replicated state and the known leader carry
   * over, but the new driver does not hold or grant any leases yet.
   */
  continueFrom(before: ShardingDriver, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { appliedIndex } = this.#context.ownMember.replica.state;
    this.step({ kind: 'imageInstalled', index: appliedIndex, image: before.sharding.image() }, now, effects);
    if (before.#election === undefined) return;
    // Like a new leader, this driver does not know which leases were granted, so the wait for them to expire starts now
    // (O-14).
    this.onRaftEvent({ ...before.#election, electedAt: now, priorLeaseHolder: undefined }, now, effects);
    this.onApplied(appliedIndex, now, effects);
  }

  /**
   * Handles the application's report that it is ready to serve shards, or that it has released shards. The state of
   * released shards is sent before the leader is notified.
   */
  onApplication(
    input: Extract<ClusterInput, { kind: 'released' | 'releasedExcept' | 'releaseFailed' | 'acquired' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (input.kind !== 'released') this.step(input, now, effects);
    else if (!this.stateTransfer.begin(input, now, effects)) this.#reportReleased(input.version, now, effects);
  }

  onAttachment(
    state: Extract<ClusterInput, { kind: 'attachment' }>['state'],
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const tag = state === 'attached' ? undefined : state === 'leaving' ? state : 'absent';
    this.#context.gossip.publishUrgently(new Map([[TAG_ATTACHMENT, tag]]), now, effects);
    if (state === 'leaving') return;
    this.step({ kind: 'attachment', isAttached: state === 'attached', isGraceful: state === 'left' }, now, effects);
    this.stateTransfer.onNewBoot(this.boot);
  }

  applicationLeaseMs(now: MonotonicMs): number {
    return isAttachedBoot(this.boot) ? this.sharding.applicationLeaseMs(now) : 0;
  }

  #reportReleased(version: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.step({ kind: 'released', version, hasState: this.stateTransfer.hasOwnStates }, now, effects);
  }

  onStateMessage(from: MemberId, message: StateMessage, effects: ClusterEffect[]): void {
    this.stateTransfer.onPieces(nodeIdOf(from), message, effects);
  }

  onStateAck(from: MemberId, ack: StateAck, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.stateTransfer.onAck(nodeIdOf(from), ack, now, effects);
    this.#settleStateTransfer(now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const out: ShardingEffect[] = [];
    this.sharding.tick(now, out);
    this.#perform(out, now, effects);
    this.#settleStateTransfer(now, effects);
    if (now >= this.relay.nextDeadline()) this.relay.flush(effects);
  }

  /** Called before a poll is sent to `voter`, so that the poll shares its packet with a renewal. */
  renewThrough(voter: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
    const isSent = this.#relayed?.at === now && this.#relayed.voter === voter;
    if (!isSent && !replica.isInGroup(self)) this.step({ kind: 'renewNow' }, now, effects);
  }

  undrain(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.isDrained = false;
    this.step({ kind: 'undrain' }, now, effects);
  }

  #settleStateTransfer(now: MonotonicMs, effects: ClusterEffect[]): void {
    const version = this.stateTransfer.tick(now, effects);
    if (version !== undefined) this.#reportReleased(version, now, effects);
  }

  #onMapsChanged(now: MonotonicMs): void {
    const active = this.sharding.activeMap();
    const { nodeId } = this.#context.config;
    this.stateTransfer.onMaps(this.sharding.pendingVersion ?? active?.version ?? NO_INDEX, now, (shard: ShardId) => {
      const owner = active?.owners[active.ownerOf[shard] as number];
      return owner?.node === nodeId && owner.boot === this.boot;
    });
  }

  onRaftEvent(event: RaftEvent, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (event.kind === 'becameLeader') {
      this.#election = event;
      this.#routes.clear();
      // No event reports the voters of a configuration that was loaded from a snapshot on disk.
      this.#reportVoters(this.#context.ownMember.replica.configuration, now, effects);
      this.#reportLeadership(false, now, effects);
      this.#reportPredecessor(now, effects);
    } else if (event.kind === 'steppedDown') {
      this.#election = undefined;
      if (event.isDeposed === true) this.step({ kind: 'deposed' }, now, effects);
      this.#reportLeadership(false, now, effects);
    } else if (
      event.kind === 'leaderChanged' &&
      event.leader !== undefined &&
      event.leader !== this.#context.ownMember.self
    ) {
      this.#predecessor = nodeIdOf(event.leader);
      this.#predecessorLostAt = undefined;
    } else if (event.kind === 'configurationChanged') {
      this.#reportVoters(event.configuration, now, effects);
    }
  }

  onShardCommand(entry: Entry, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    const command = decodeShardCommand(bytes, this.sharding.activeMap());
    if (command instanceof DecodeError) {
      // Other nodes have applied the entry, so skipping it would make this node's shard map diverge.
      effects.push({ kind: 'stop', reason: unreadableEntry(entry.index, command), exitCode: 70 });
      return;
    }
    // Ignore a command that was proposed by the leader of a different term (raft.md 6.5).
    if (command.term !== entry.term) return;
    const { epochFloor } = this.#context.ownMember.replica.state;
    this.step({ kind: 'applied', index: entry.index, term: entry.term, command, epochFloor }, now, effects);
  }

  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#reportMap(effects);
    this.step({ kind: 'appliedTo', index }, now, effects);
    const election = this.#election;
    if (election !== undefined && !this.#last.isReady && index >= election.noopIndex) {
      this.#last.isReady = true;
      // The first map can follow at once.
      this.#refreshTraits(now, effects);
      this.#reportLeadership(true, now, effects);
    }
  }

  /** Notifies the sharding core of the changes since the last turn. This is cheap if nothing has changed. */
  refresh(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#reportMap(effects);
    this.#checkClusterName(effects);
    this.#refreshAdmission(now, effects);
    if (this.#election !== undefined) this.#refreshTraits(now, effects);
    this.#refreshReplica(now, effects);
  }

  #refreshAwaited(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { peers, ownMember } = this.#context;
    const nodes = peers.shardCandidates(ownMember.replica.clusterId);
    const awaited = nodes.join(' ');
    if (awaited === this.#awaited) return;
    this.#awaited = awaited;
    this.step({ kind: 'awaited', nodes }, now, effects);
  }

  #reportMap(effects: ClusterEffect[]): void {
    const map = this.#unreportedMap;
    if (map === undefined || this.#context.startCheck.isReplaying) return;
    this.#unreportedMap = undefined;
    // A task that was deleted before this map must not start with it.
    this.#context.ownMember.watches.flush(effects);
    notify({ kind: 'shardMapChanged', map }, effects);
  }

  #refreshAdmission(now: MonotonicMs, effects: ClusterEffect[]): void {
    const active = awaitsAdmission(this.#context.peers.tags);
    if (active !== this.sharding.isWithheld) this.step({ kind: 'withheld', active }, now, effects);
  }

  #checkClusterName(effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    const { replica } = ownMember;
    const { creation } = replica.state;
    // Two differently named clusters with the same etcd prefix would take shards from each other.
    if (!replica.hasVoters && creation !== undefined && creation.clusterName !== config.clusterName) {
      const reason =
        `the log under --etcd-prefix belongs to cluster "${creation.clusterName}", but this node belongs ` +
        `to "${config.clusterName}": use a different --etcd-prefix or --cluster-name`;
      effects.push({ kind: 'stop', reason, exitCode: 78 });
    }
  }

  /** Passes on the traits only if they have changed. Members change often, but their weights and zones rarely do. */
  #refreshTraits(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, peers, ownMember } = this.#context;
    const traits = peers.traits();
    const bindsTasks = ownMember.replica.state.features.has(featureNumber('task-table'));
    const before = bindsTasks === this.#bindsTasks ? this.#traits : undefined;
    if (traits !== before) this.#hasTasks = [...traits.values()].some(({ tasks }) => tasks?.length);
    // Until every node supports the table, tasks stay on the shards of their keys.
    if (!bindsTasks && this.#last.isReady && (this.#hasTasks || config.bindsTasks === true))
      ownMember.features.enable('task-table', now, effects);
    if (traits === before) return;
    this.#traits = traits;
    this.#bindsTasks = bindsTasks;
    this.#refreshAwaited(now, effects);
    const isSame =
      before?.size === traits.size && [...traits].every(([node, its]) => isSameTraits(before.get(node), its));
    if (!isSame) this.step({ kind: 'traits', nodes: traits, bindsTasks }, now, effects);
  }

  #refreshReplica(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
    const intervalMs = replica.pace === FAST_PACE || replica.isInGroup(self) ? undefined : replica.pace.intervalMs;
    if (intervalMs !== this.#renewIntervalMs) {
      this.#renewIntervalMs = intervalMs;
      this.step({ kind: 'renewInterval', intervalMs }, now, effects);
    }
    const known = replica.knownLeader(self, now);
    const { leader } = known;
    if (leader !== this.#last.leader || known.term !== this.#last.term) {
      this.#last.leader = leader;
      this.#last.term = known.term;
      this.step({ kind: 'leaderKnown', leader, term: known.term }, now, effects);
    }
    if (this.#election === undefined) return;
    const lease = replica.raft?.leaderLeaseUntil ?? Number.NEGATIVE_INFINITY;
    if (lease !== this.#last.lease) {
      this.#last.lease = lease;
      this.step({ kind: 'leaderLease', until: lease }, now, effects);
    }
    const isSettled = this.#context.ownMember.kv.isLogSettled;
    if (isSettled !== this.#last.isSettled) {
      this.#last.isSettled = isSettled;
      this.step({ kind: 'logSettled', settled: isSettled }, now, effects);
    }
  }

  /** Called when a connection to `peer` has ended or could not be opened. */
  onPeerUnreachable(peer: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (nodeIdOf(peer) !== this.#predecessor || this.#predecessorLostAt !== undefined) return;
    this.#predecessorLostAt = now;
    this.#reportPredecessor(now, effects);
  }

  #reportPredecessor(now: MonotonicMs, effects: ClusterEffect[]): void {
    const since = this.#predecessorLostAt;
    if (this.#election !== undefined && since !== undefined)
      this.step({ kind: 'predecessorUnreachable', since }, now, effects);
  }

  /**
   * Called when a Raft message from `from` has been processed in this step. Renewals travel with the responses to
   * heartbeats. With the response to an append, they would delay a client's write.
   */
  onRaftFrame(from: MemberId, isStoreTraffic: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#predecessorLostAt !== undefined && nodeIdOf(from) === this.#predecessor)
      this.#predecessorLostAt = undefined;
    if (isStoreTraffic || this.#election !== undefined || this.#context.ownMember.replica.raft?.leader !== from) return;
    this.step({ kind: 'leaderHeard' }, now, effects);
    this.relay.flush(effects);
  }

  /** Handles a lease message that is either addressed to this node or must be relayed. */
  onLeaseFrame(
    from: MemberId,
    message: { bytes: Uint8Array; relayFor: NodeId | undefined },
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const lease = decodeLeaseMessage(message.bytes);
    if (lease instanceof DecodeError) {
      drop('peer', 'lease message', effects);
      return;
    }
    const { config, peers, ownMember, livenessWatch, router } = this.#context;
    const holder = peers.peer(lease.node)?.member;
    if (lease.kind === 'grant' || lease.kind === 'refusal') {
      router.onResponse(from, now);
      if (lease.node === config.nodeId) this.step({ kind: 'received', message: lease }, now, effects);
      else if (holder !== undefined) this.relay.toHolder(holder, message.bytes, now, effects);
      return;
    }
    if (!this.#mayActFor(lease.node, from, message.relayFor)) return;
    if (this.#isExcluded(lease.node)) return;
    const isDirect = message.relayFor === undefined;
    if (lease.kind === 'exit') this.exits.onAnnounced(lease, now, effects);
    const isFollower = !isDirect || !ownMember.replica.isInGroup(from);
    const isFromHolder = lease.kind === 'renew' || lease.kind === 'release' || lease.kind === 'exit';
    if (isDirect && isFollower && isFromHolder) this.relay.onRequest(lease);
    if (this.#election === undefined) {
      // While a map is pending, a renewal may carry an acknowledgement that the leader is waiting for.
      const mayWait = this.sharding.pendingVersion === undefined;
      if (isDirect) this.relay.toLeader({ bytes: message.bytes, relayFor: lease.node }, mayWait, now, effects);
      return;
    }
    if (lease.kind === 'exit') return;
    if (isFollower && holder !== undefined) livenessWatch.onRenewal(holder, now);
    if (this.#routes.has(lease.node) || this.#routes.size < ROUTES_MAX) this.#routes.set(lease.node, from);
    this.step({ kind: 'received', message: lease }, now, effects);
  }

  /**
   * A node sends lease messages only on its own behalf, except that members of the Raft group may relay them for others
   * (O-16).
   */
  #mayActFor(holder: NodeId, from: MemberId, relayFor: NodeId | undefined): boolean {
    if (relayFor === undefined) return nodeIdOf(from) === holder;
    return relayFor === holder && this.#context.ownMember.replica.isInGroup(from);
  }

  /**
   * Returns true if an operator has removed the node, or if it cannot read the log. Such a node is not granted a lease,
   * so its shards move as if it were dead.
   */
  #isExcluded(node: NodeId): boolean {
    const { peers, ownMember } = this.#context;
    const peer = peers.peer(node);
    if (peer === undefined) return false;
    return ownMember.replica.state.isExcluded(peer.member) || peer.reads < ownMember.features.needed;
  }

  #perform(out: readonly ShardingEffect[], now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const effect of out) this.#performOne(effect, now, effects);
  }

  #performOne(effect: ShardingEffect, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, ownMember, peers, router } = this.#context;
    switch (effect.kind) {
      case 'sendToLeader': {
        const { replica, self } = ownMember;
        const bytes = encodeLeaseMessage(effect.message);
        if (!replica.isInGroup(self)) {
          this.#relayed = { voter: replica.followed, at: now };
          replica.sendThroughVoter(bytes, now, effects);
          return;
        }
        const to = replica.raft?.leader;
        // The leader serves its shards under the leader lease, so it does not send lease messages to itself (O-3).
        if (to === undefined || to === self) return;
        router.send(to, { kind: 'lease', bytes, relayFor: undefined }, effects, router.periodicMode(to, now));
        return;
      }
      case 'sendToHolder': {
        const to = this.#routes.get(effect.node) ?? peers.peer(effect.node)?.member;
        if (to === undefined) return;
        const bytes = encodeLeaseMessage(effect.message);
        if (nodeIdOf(to) !== effect.node) router.send(to, { kind: 'lease', bytes, relayFor: effect.node }, effects);
        else this.relay.toHolder(to, bytes, now, effects);
        return;
      }
      case 'append':
        // The proposal is rejected if this node is no longer the leader. The sharding core retries at its next
        // deadline.
        ownMember.replica.propose([this.#encode(effect.command)], now, effects);
        return;
      case 'release':
        if (effect.version !== NO_INDEX) this.stateTransfer.onRelease(effect);
        notify({ ...effect, kind: 'shardsReleasing' }, effects);
        if (!config.hasReleaseHook) this.step({ kind: 'released', version: effect.version }, now, effects);
        return;
      case 'resendState':
        if (!this.stateTransfer.resend(effect, now, effects)) this.#reportReleased(effect.version, now, effects);
        return;
      case 'releaseOver':
        this.stateTransfer.onReleaseOver(effect.version);
        notify({ ...effect, kind: 'shardsReleaseOver' }, effects);
        return;
      case 'renumbered':
        this.stateTransfer.onRenumbered(effect.remaining);
        return;
      case 'start':
        this.stateTransfer.onStart(effect, this.sharding.activeMap()?.version ?? NO_INDEX);
        notify({ ...effect, kind: 'shardsStarted' }, effects);
        return;
      case 'notify':
        this.#context.hasChanged = true;
        this.#onEvent(effect.event, now, effects);
        return;
      default:
        unreachable(effect);
    }
  }

  #onEvent(
    event: Extract<ShardingEffect, { kind: 'notify' }>['event'],
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    switch (event.kind) {
      case 'mapProposed':
        notify({ kind: 'shardMapProposed', version: event.version }, effects);
        return;
      case 'mapChanged':
        this.#unreportedMap = this.#context.ownMember.hash.addTo(event.map);
        this.#reportMap(effects);
        return;
      case 'leaseGained':
      case 'leaseLost':
        notify(event, effects);
        return;
      case 'refused':
        if (event.reason === 'idInUse') {
          warn('another process with this node id holds shards: waiting for its lease to expire', effects);
        }
        return;
      case 'drained':
        this.isDrained = true;
        return;
      case 'held': {
        const { node, deaths, forMs } = event;
        const seconds = Math.ceil(forMs / 1_000);
        this.#context.shardHolds.onHeld(node, { deaths, until: now + forMs }, now);
        warn(
          `node ${this.#context.locations.describe(node)} failed to renew its lease ${deaths} times in five minutes: ` +
            `it will not be assigned shards for ${formatExactDuration(seconds * 1_000)}`,
          effects,
        );
        return;
      }
      case 'clocksApart': {
        const apart =
          "this node's clock and the leader's run at different rates " +
          '(--clock-drift): this node will not serve shards until the rates match';
        const text = event.isApart ? apart : "this node's clock and the leader's run at the same rate again";
        warn(text, effects);
        return;
      }
      case 'applicationsSpared':
        warn(formatFailingApplications(event.spared), effects);
        return;
      case 'proposalVoided':
      case 'holderGone':
        return;
      default:
        unreachable(event);
    }
  }

  #reportVoters({ voters }: Configuration, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.step({ kind: 'votersChanged', nodes: voters.map(nodeIdOf) }, now, effects);
  }

  #reportLeadership(isReady: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const election = this.#election;
    const prior = election?.priorLeaseHolder;
    // A new leader's shards switch from its shard lease to its leader lease atomically (O-3), so the core must know the
    // leader lease's expiry time first.
    const until = isReady ? this.#context.ownMember.replica.raft?.leaderLeaseUntil : undefined;
    if (until !== undefined) this.step({ kind: 'leaderLease', until }, now, effects);
    this.#last = { ...this.#last, lease: undefined, isSettled: undefined, isReady };
    this.step(
      {
        kind: 'leadership',
        isLeader: election !== undefined,
        isReady: election !== undefined && isReady,
        term: (election?.term ?? 0) as Term,
        electedAt: election?.electedAt ?? Number.NEGATIVE_INFINITY,
        priorLeaseHolder: prior && { node: nodeIdOf(prior.member), ledAt: prior.ledAt },
        predecessor: election === undefined ? undefined : this.#predecessor,
      },
      now,
      effects,
    );
    this.#refreshReplica(now, effects);
  }

  #encode(command: WrittenShardCommand): Uint8Array {
    return encodeCommand({ kind: 'shard', bytes: encodeShardCommand(command, this.sharding.activeMap()) });
  }
}

function formatFailingApplications(spared: FailingApplications | undefined): string {
  if (spared === undefined) return 'the applications have recovered: shard placement follows their health checks again';
  const { failing, of } = spared;
  return (
    `the applications on ${failing} of ${of} nodes are failing at the same time: ` +
    'their shards stay in place until most of them recover; look for a common cause'
  );
}

function isSameTraits(a: NodeTraits | undefined, b: NodeTraits): boolean {
  return (
    a?.weight === b.weight &&
    a.zone === b.zone &&
    a.application === b.application &&
    a.isLoading === b.isLoading &&
    a.hasFailed === b.hasFailed &&
    a.tasks?.length === b.tasks?.length &&
    a.deployment?.name === b.deployment?.name &&
    a.deployment?.startedMs === b.deployment?.startedMs &&
    isSameTags(a.tags, b.tags)
  );
}

function isSameTags(a: NodeTraits['tags'], b: NodeTraits['tags']): boolean {
  if (a === b) return true;
  return a?.size === b?.size && [...(a ?? [])].every(([name, value]) => b?.get(name) === value);
}
