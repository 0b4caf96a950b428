/**
 * Connects the sharding core to the node: tells it who leads and what was applied, proposes its shard maps, and carries lease messages between
 * the owners of shards and the leader. Nodes outside the Raft group renew their lease through the voter that they follow (ownership.md O-16).
 */
import { unreachable } from '../../../base/assert.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Boot, LogIndex, MemberId, NodeId, ShardId, Term } from '../../../model/ids.ts';
import { NO_INDEX, nodeIdOf } from '../../../model/ids.ts';
import type { Configuration, Entry } from '../../../model/log.ts';
import { describeTiming, isSameTiming, type Timing } from '../../../model/timing.ts';
import type { RaftEvent } from '../../raft/messages.ts';
import type {
  FailingApplications,
  NodeTraits,
  ShardingEffect,
  ShardingInput,
  WrittenShardCommand,
} from '../../sharding/messages.ts';
import type { Sharding } from '../../sharding/sharding.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import { decodeLeaseMessage, encodeLeaseMessage } from '../../../wire/sharding/lease.ts';
import { decodeShardCommand, encodeShardCommand } from '../../../wire/sharding/map-entry.ts';
import { ownTiming } from '../config.ts';
import type { ClusterContext } from '../context.ts';
import { drop, notify, warn } from '../effects.ts';
import type { ClusterEffect, ClusterInput } from '../messages.ts';
import { unreadableEntry } from '../replica/unreadable-state.ts';
import { ShardStateTransfer, type StateAck, type StateMessage } from './shard-state-transfer.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';

/** Members through which answers go back to owners outside the Raft group. One per owner. */
const ROUTES_MAX = 8_192;

/** The last inputs of the sharding core, so that only changes are passed on. */
interface LastInputs {
  leader: NodeId | undefined;
  /** Undefined: none yet. */
  term: Term | undefined;
  /** Undefined, as `isSettled`: none yet in this leadership. */
  lease: MonotonicMs | undefined;
  isSettled: boolean | undefined;
  isReady: boolean;
}

export class ShardingDriver {
  readonly sharding: Sharding;
  /** Of this start of the process, or of its last `renewOwnership`. */
  readonly boot: Boot;
  readonly stateTransfer: ShardStateTransfer;
  readonly #context: ClusterContext;
  readonly #routes: Map<NodeId, MemberId> = new Map();
  #last: LastInputs = { leader: undefined, term: undefined, lease: undefined, isSettled: undefined, isReady: false };
  #election: Extract<RaftEvent, { kind: 'becameLeader' }> | undefined;
  #predecessor: NodeId | undefined;
  /** Of the cluster, once it is adopted. */
  #timing: Timing | undefined;
  /** For the first map; node ids with a space in between. */
  #awaited = '';
  #traits: ReadonlyMap<NodeId, NodeTraits> | undefined;
  /** This node was asked to give its shards away, and no shard map names it any more. */
  isDrained = false;

  constructor(context: ClusterContext, boot: Boot, sharding: Sharding) {
    this.#context = context;
    this.boot = boot;
    this.sharding = sharding;
    this.stateTransfer = new ShardStateTransfer(context, boot);
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.sharding.nextDeadline(), this.stateTransfer.nextDeadline());
  }

  step(input: ShardingInput, now: MonotonicMs, effects: ClusterEffect[]): void {
    const out: ShardingEffect[] = [];
    this.sharding.step(input, now, out);
    this.#perform(out, now, effects);
    if (input.kind === 'applied' || input.kind === 'imageInstalled') this.#onMapsChanged();
  }

  /** Takes over from an earlier boot of this process: the agreed state and the leader stay, leases are neither held nor granted yet. */
  continueFrom(before: ShardingDriver, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { appliedIndex } = this.#context.ownMember.replica.state;
    this.step({ kind: 'imageInstalled', index: appliedIndex, image: before.sharding.image() }, now, effects);
    if (before.#election === undefined) return;
    // Like a new leader it does not know which leases were granted: all that others may hold count from now (O-14).
    this.onRaftEvent({ ...before.#election, electedAt: now, restedOnLease: undefined }, now, effects);
    this.onApplied(appliedIndex, now, effects);
  }

  /** The application has released shards, whose state is sent before the leader is told; or it is ready to serve shards. */
  onApplication(
    input: Extract<ClusterInput, { kind: 'released' | 'acquired' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    if (input.kind === 'acquired') this.step(input, now, effects);
    else if (!this.stateTransfer.begin(input, now, effects))
      this.step({ kind: 'released', version: input.version }, now, effects);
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
  }

  undrain(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.isDrained = false;
    this.step({ kind: 'undrain' }, now, effects);
  }

  #settleStateTransfer(now: MonotonicMs, effects: ClusterEffect[]): void {
    const version = this.stateTransfer.tick(now, effects);
    if (version !== undefined) this.step({ kind: 'released', version }, now, effects);
  }

  #onMapsChanged(): void {
    const active = this.sharding.activeMap();
    const { nodeId } = this.#context.config;
    this.stateTransfer.onMaps(this.sharding.pendingVersion ?? active?.version ?? NO_INDEX, (shard: ShardId) => {
      const owner = active?.owners[active.ownerOf[shard] as number];
      return owner?.node === nodeId && owner.boot === this.boot;
    });
  }

  onRaftEvent(event: RaftEvent, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (event.kind === 'becameLeader') {
      this.#election = event;
      this.#routes.clear();
      // There was no event for a configuration that came from a snapshot on disk (O-13 needs it).
      this.#tellVoters(this.#context.ownMember.replica.configuration, now, effects);
      this.#tellLeadership(false, now, effects);
    } else if (event.kind === 'steppedDown') {
      this.#election = undefined;
      this.#tellLeadership(false, now, effects);
    } else if (
      event.kind === 'leaderChanged' &&
      event.leader !== undefined &&
      event.leader !== this.#context.ownMember.self
    ) {
      this.#predecessor = nodeIdOf(event.leader);
    } else if (event.kind === 'configurationChanged') {
      this.#tellVoters(event.configuration, now, effects);
    }
  }

  onShardCommand(entry: Entry, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    const command = decodeShardCommand(bytes, this.sharding.activeMap());
    if (command instanceof DecodeError) {
      // Others have applied it: a node that skipped it would have another shard map than they.
      effects.push({ kind: 'stop', reason: unreadableEntry(entry.index, command), exitCode: 70 });
      return;
    }
    // Proposed by the leader of another term (raft.md 6.5).
    if (command.term !== entry.term) return;
    this.step({ kind: 'applied', index: entry.index, term: entry.term, command }, now, effects);
  }

  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.step({ kind: 'appliedTo', index }, now, effects);
    const election = this.#election;
    if (election !== undefined && !this.#last.isReady && index >= election.noopIndex) {
      this.#last.isReady = true;
      this.#tellLeadership(true, now, effects);
    }
  }

  /** Tells the sharding core what has changed since the last turn. Cheap when nothing has. */
  refresh(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#adoptTiming(now, effects);
    this.#refreshReplica(now, effects);
    const { peers, ownMember } = this.#context;
    if (this.#election !== undefined) this.#refreshTraits(peers.traits(), now, effects);
    if (this.#election === undefined || this.sharding.activeMap() !== undefined) return;
    const nodes = peers.shardCandidates(ownMember.replica.clusterId);
    const awaited = nodes.join(' ');
    if (awaited === this.#awaited) return;
    this.#awaited = awaited;
    this.step({ kind: 'awaitedForFirstMap', nodes }, now, effects);
  }

  /** All nodes must use the same lease time, or a shard could have two owners: the times of the cluster replace the options of this node. */
  #adoptTiming(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { config, ownMember } = this.#context;
    const { replica } = ownMember;
    const { creation } = replica.state;
    const timing = creation?.timing ?? replica.timing;
    // Two clusters of different names with the same prefix in etcd would take the shards from each other.
    if (!replica.hasVoters && creation !== undefined && creation.clusterName !== config.clusterName) {
      const reason =
        `the log under --etcd-prefix belongs to cluster "${creation.clusterName}", but this node belongs ` +
        `to "${config.clusterName}": use a different --etcd-prefix or --cluster-name`;
      effects.push({ kind: 'stop', reason, exitCode: 78 });
    }
    if (timing === undefined || timing === this.#timing) return;
    const own = ownTiming(config);
    const before = this.#timing ?? own;
    this.#timing = timing;
    if (isSameTiming(timing, before)) return;
    this.step({ kind: 'timing', ...timing }, now, effects);
    replica.step({ kind: 'timing', timing }, now, effects);
    warn(
      'this node uses the timing that its cluster was created with ' +
        `(${describeTiming(timing)}), not the timing in its options (${describeTiming(own)})`,
      effects,
    );
  }

  /** Members change often, their weights and zones hardly ever. */
  #refreshTraits(traits: ReadonlyMap<NodeId, NodeTraits>, now: MonotonicMs, effects: ClusterEffect[]): void {
    const before = this.#traits;
    if (traits === before) return;
    this.#traits = traits;
    const isSame =
      before?.size === traits.size && [...traits].every(([node, its]) => isSameTraits(before.get(node), its));
    if (!isSame) this.step({ kind: 'traits', nodes: traits }, now, effects);
  }

  #refreshReplica(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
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
    const isSettled = replica.raft !== undefined && replica.raft.lastIndex === replica.state.appliedIndex;
    if (isSettled !== this.#last.isSettled) {
      this.#last.isSettled = isSettled;
      this.step({ kind: 'logSettled', settled: isSettled }, now, effects);
    }
  }

  /** A Raft message of `from` was taken in this step. */
  onRaftFrame(from: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#election === undefined && this.#context.ownMember.replica.raft?.leader === from)
      this.step({ kind: 'leaderHeard' }, now, effects);
  }

  /** A lease message for this node, or to be passed on. */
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
    const isForLeader = lease.kind === 'renew' || lease.kind === 'release';
    if (!isForLeader) {
      if (lease.node === this.#context.config.nodeId) this.step({ kind: 'received', message: lease }, now, effects);
      else
        this.#context.router.sendToNode(
          lease.node,
          { kind: 'lease', bytes: message.bytes, relayFor: undefined },
          effects,
        );
      return;
    }
    if (!this.#maySpeakFor(lease.node, from, message.relayFor)) return;
    if (this.#isExcluded(lease.node)) return;
    if (this.#election === undefined) {
      if (message.relayFor === undefined) this.#relayToLeader(lease.node, message.bytes, effects);
      return;
    }
    if (this.#routes.has(lease.node) || this.#routes.size < ROUTES_MAX) this.#routes.set(lease.node, from);
    this.step({ kind: 'received', message: lease }, now, effects);
  }

  /** A node sends lease messages for itself; only members of the Raft group may relay those of others (O-16). */
  #maySpeakFor(holder: NodeId, from: MemberId, relayFor: NodeId | undefined): boolean {
    if (relayFor === undefined) return nodeIdOf(from) === holder;
    return relayFor === holder && this.#context.ownMember.replica.isInGroup(from);
  }

  /** A node that an operator removed, or that cannot read the log, gets no lease: its shards move like those of a dead node. */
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
        const to = replica.isInGroup(self) ? replica.raft?.leader : replica.followed;
        const bytes = encodeLeaseMessage(effect.message);
        // A leader serves under its leader lease, and sends nothing to itself (O-3).
        if (to !== undefined && to !== self) router.send(to, { kind: 'lease', bytes, relayFor: undefined }, effects);
        return;
      }
      case 'sendToHolder': {
        const to = this.#routes.get(effect.node) ?? peers.peer(effect.node)?.member;
        if (to === undefined) return;
        const relayFor = nodeIdOf(to) === effect.node ? undefined : effect.node;
        router.send(to, { kind: 'lease', bytes: encodeLeaseMessage(effect.message), relayFor }, effects);
        return;
      }
      case 'append':
        // Refused when this node does not lead any more. The sharding core tries again at its next deadline.
        ownMember.replica.propose([this.#encode(effect.command)], now, effects);
        return;
      case 'release':
        this.stateTransfer.onRelease(effect);
        notify({ ...effect, kind: 'shardsReleasing' }, effects);
        if (!config.hasReleaseHook) this.step({ kind: 'released', version: effect.version }, now, effects);
        return;
      case 'releaseOver':
        this.stateTransfer.onReleaseOver(effect.version);
        notify({ ...effect, kind: 'shardsReleaseOver' }, effects);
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
        notify({ kind: 'shardMapChanged', map: event.map }, effects);
        return;
      case 'leaseGained':
      case 'leaseLost':
        notify({ kind: event.kind }, effects);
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
          `node ${node} failed ${deaths} times in five minutes to renew its lease: ` +
            `it will not be assigned shards for ${formatExactDuration(seconds * 1_000)}`,
          effects,
        );
        return;
      }
      case 'clocksApart': {
        const apart =
          "this node's clock and the leader's run at different rates " +
          '(--clock-drift): this node serves no shards until the rates match';
        const text = event.isApart ? apart : "this node's clock and the leader's run at the same rate again";
        warn(text, effects);
        return;
      }
      case 'applicationsSpared':
        warn(sparedText(event.spared), effects);
        return;
      case 'proposalVoided':
      case 'holderGone':
        return;
      default:
        unreachable(event);
    }
  }

  #tellVoters({ voters }: Configuration, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.step({ kind: 'votersChanged', nodes: voters.map(nodeIdOf) }, now, effects);
  }

  #tellLeadership(isReady: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const election = this.#election;
    // A new leader's own shards change from its owner lease to its leader lease in one step (O-3): the end of that must be known before.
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
        restedOnLease: election?.restedOnLease === undefined ? undefined : nodeIdOf(election.restedOnLease),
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

  #relayToLeader(holder: NodeId, bytes: Uint8Array, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
    const leader = replica.raft?.leader;
    if (leader === undefined || leader === self) return;
    this.#context.router.send(leader, { kind: 'lease', bytes, relayFor: holder }, effects);
  }
}

function sparedText(spared: FailingApplications | undefined): string {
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
    a.deployment?.name === b.deployment?.name &&
    a.deployment?.startedMs === b.deployment?.startedMs &&
    isSameTags(a.tags, b.tags)
  );
}

function isSameTags(a: NodeTraits['tags'], b: NodeTraits['tags']): boolean {
  if (a === b) return true;
  return a?.size === b?.size && [...(a ?? [])].every(([name, value]) => b?.get(name) === value);
}
