/**
 * Routes messages between nodes. It encodes and addresses outgoing messages, validates incoming ones, and dispatches
 * them to the responsible component. A frame from another cluster or for another member has no effect (I-30), with two
 * exceptions: the requests `describe`, `claim` and `hasAbandoned`, and the Raft messages with which a leader adds a
 * node that is not yet bound to a cluster.
 */
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { ClusterClaim } from '../../../model/cluster/cluster-claim.ts';
import { type Endpoint, NO_RAFT_ENDPOINT } from '../../../model/endpoint.ts';
import type { NodeProof } from '../../../model/security/identity.ts';
import { type MemberId, type NodeId, nodeIdOf } from '../../../model/ids.ts';
import { FrameCodec } from '../../../wire/peer/frame-codec.ts';
import { isKvMessage, type PeerFrame, type PeerMessage, type PeerResponse } from '../../../wire/peer/peer-message.ts';
import { isEncodedAppend, isEncodedStoreTraffic } from '../../../wire/raft/rpc.ts';
import type { BaseContext } from '../base-context.ts';
import { drop } from '../effects.ts';
import type { LivenessWatch } from '../health/liveness-watch.ts';
import type { ClusterIdentity } from '../identity/cluster-identity.ts';
import type { ClusterJoin } from '../identity/cluster-join.ts';
import type { StartCheck } from '../identity/start-check.ts';
import type { KvService } from '../kv/kv-service.ts';
import type { ClusterEffect, ClusterInput } from '../messages.ts';
import type { Features } from '../replica/features.ts';
import type { Replica } from '../replica/replica.ts';
import type { LoadReports } from '../shards/load-reports.ts';
import type { ShardHolds } from '../shards/shard-holds.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { Autopilot } from '../voters/autopilot.ts';
import type { GracefulLeave } from '../voters/graceful-leave.ts';
import type { RespondToStop } from '../voters/stop-requests.ts';
import type { Peers } from './peers.ts';
import { checkSenderPermission } from './sender-permissions.ts';

/** A peer's response proves for this many heartbeat intervals that the link to it works. */
const PROOF_HEARTBEATS = 3;
/** Only members of the Raft group respond, so more entries than this are left over from former members. */
const RESPONDING_MAX = 64;

interface PeerRouterContext extends Pick<BaseContext, 'hasChanged' | 'hasOnlyStoreTraffic' | 'timing'> {
  readonly clusterIdentity: Pick<ClusterIdentity, 'abandonedCluster'>;
  readonly clusterJoin: Pick<ClusterJoin, 'bind' | 'onResponse'>;
  readonly gracefulLeave: Pick<GracefulLeave, 'onEndDrain' | 'onLeaderReported' | 'onRetired' | 'onVoteKept'>;
  readonly livenessWatch: Pick<LivenessWatch, 'onHeardFrom'>;
  readonly ownMember: {
    readonly autopilot: Pick<Autopilot, 'onStopRequest'>;
    claim(now: MonotonicMs): ClusterClaim | undefined;
    readonly features: Pick<Features, 'acceptsFrame' | 'onTooOld'>;
    readonly kv: Pick<KvService, 'onPeerMessage'>;
    readonly loadReports: Pick<LoadReports, 'onMessage'>;
    readonly replica: Pick<
      Replica,
      'clusterId' | 'configuration' | 'isLeader' | 'knownLeader' | 'onPeerMessage' | 'raft' | 'state'
    >;
    readonly self: MemberId;
    readonly shardingDriver: Pick<ShardingDriver, 'onLeaseFrame' | 'onRaftFrame' | 'onStateAck' | 'onStateMessage'>;
  };
  readonly peers: Pick<Peers, 'memberIdOf' | 'onHeardFrom' | 'peer' | 'raftEndpoint'>;
  readonly shardHolds: Pick<ShardHolds, 'respondTo' | 'onResponse'>;
  readonly startCheck: Pick<StartCheck, 'isWaiting'>;
}

export class PeerRouter {
  readonly #context: PeerRouterContext;
  readonly #codec: FrameCodec = new FrameCodec();
  readonly #respondedAt: Map<MemberId, MonotonicMs> = new Map();

  constructor(context: PeerRouterContext) {
    this.#context = context;
  }

  /** Sends a message on a best-effort basis. It is dropped if gossip does not know the member's address. */
  send(to: MemberId, message: PeerMessage, effects: ClusterEffect[], when?: 'soon' | 'routine'): void {
    if (this.#context.startCheck.isWaiting) return;
    const endpoint = this.#context.peers.raftEndpoint(to) ?? this.#serviceEndpoint(to, message);
    if (endpoint === undefined) return;
    const { self, replica } = this.#context.ownMember;
    const bytes = this.#codec.encode({
      clusterId: replica.clusterId,
      from: self,
      to,
      message,
    });
    effects.push({ kind: 'sendPeer', to, endpoint, bytes, when, isUrgent: isUrgent(message) });
  }

  /** A service node or a seed is not a peer, and receives only the responses to its reads of the security state. */
  #serviceEndpoint(to: MemberId, { kind }: PeerMessage): Endpoint | undefined {
    const isResponse = kind === 'kvResponses' || kind === 'kvResponsePart';
    return isResponse && this.#context.peers.memberIdOf(nodeIdOf(to)) === to ? NO_RAFT_ENDPOINT : undefined;
  }

  /** Records that a peer has responded to a heartbeat or to a lease renewal. */
  onResponse(from: MemberId, now: MonotonicMs): void {
    if (this.#respondedAt.size > RESPONDING_MAX) this.#respondedAt.clear();
    this.#respondedAt.set(from, now);
  }

  /**
   * Returns how to send a Raft, lease or key-value message. While the peer responds to heartbeats or renewals, the link
   * needs no echoes, which would wake up both nodes.
   */
  periodicMode(to: MemberId, now: MonotonicMs): 'routine' | undefined {
    const ageMs = now - (this.#respondedAt.get(to) ?? Number.NEGATIVE_INFINITY);
    return ageMs <= PROOF_HEARTBEATS * this.#context.timing.heartbeatMs ? 'routine' : undefined;
  }

  /** Sends a message to the node's current Raft member, according to gossip. */
  sendToNode(node: NodeId, message: PeerMessage, effects: ClusterEffect[]): void {
    const member = this.#context.peers.peer(node)?.member;
    if (member !== undefined) this.send(member, message, effects);
  }

  onFrame(
    { bytes, sender }: Extract<ClusterInput, { kind: 'peerFrame' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { startCheck, ownMember, peers, livenessWatch } = this.#context;
    if (startCheck.isWaiting) return;
    let frame: PeerFrame;
    try {
      frame = this.#codec.decode(bytes);
    } catch (error) {
      if (!(error instanceof DecodeError))
        effects.push({ kind: 'failure', entryPoint: 'peer', operation: 'decoding a frame', error });
      drop('peer', 'malformed frame', effects);
      return;
    }
    if (frame.to !== ownMember.self || frame.from === ownMember.self) {
      drop('peer', 'addressed to another member', effects);
      return;
    }
    const wrong = sender && checkSenderPermission(frame, sender);
    if (wrong !== undefined) {
      drop('peer', wrong, effects);
      return;
    }
    peers.onHeardFrom(frame.from, now);
    if (!ownMember.features.acceptsFrame(frame, effects)) return;
    livenessWatch.onHeardFrom(frame.from, now);
    this.#deliver(frame, sender, now, effects);
  }

  #deliver(frame: PeerFrame, sender: NodeProof | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, shardingDriver, kv, loadReports } = this.#context.ownMember;
    const { message, from } = frame;
    const isOurs = frame.clusterId !== undefined && frame.clusterId === replica.clusterId;
    if (!isOurs || !isRoutine(message)) this.#context.hasChanged = true;
    const isStoreTraffic = message.kind === 'raft' ? isEncodedStoreTraffic(message.bytes) : isKvMessage(message);
    if (!isStoreTraffic) this.#context.hasOnlyStoreTraffic = false;
    if (message.kind === 'request') this.#onRequest(frame, message, now, effects);
    else if (message.kind === 'response') this.#routeResponse(from, message.response, now, effects);
    else if (!isOurs || (isForRaft(message) && replica.raft === undefined)) this.#onForeign(frame, effects);
    else if (message.kind === 'lease') shardingDriver.onLeaseFrame(from, message, now, effects);
    else if (message.kind === 'load') loadReports.onMessage(from, message, now, effects);
    else if (isKvMessage(message)) kv.onPeerMessage({ from, role: sender?.role }, message, now, effects);
    else if (message.kind === 'handOver') shardingDriver.onStateMessage(from, message, effects);
    else if (message.kind === 'handOverAck') shardingDriver.onStateAck(from, message, now, effects);
    else {
      replica.onPeerMessage(from, message, now, effects);
      if (message.kind === 'raft') shardingDriver.onRaftFrame(from, isStoreTraffic, now, effects);
    }
  }

  /**
   * Handles a frame from outside this node's cluster. Even if the frame causes this node to join that cluster, it is
   * not processed any further, because Raft will resend it.
   */
  #onForeign(frame: PeerFrame, effects: ClusterEffect[]): void {
    const { peers, clusterJoin } = this.#context;
    const peer = peers.peer(nodeIdOf(frame.from));
    const sender = peer?.member === frame.from ? peer : undefined;
    if (frame.clusterId !== undefined && isForRaft(frame.message) && clusterJoin.bind(frame.clusterId, sender, effects))
      return;
    this.#dropForeign(frame, effects);
  }

  /** A node that is starting or joining has no cluster ID or no Raft state yet, which is not a sign of a conflict. */
  #dropForeign({ clusterId }: PeerFrame, effects: ClusterEffect[]): void {
    const ours = this.#context.ownMember.replica.clusterId;
    const isOtherCluster = clusterId !== undefined && ours !== undefined && clusterId !== ours;
    drop('peer', isOtherCluster ? 'of another cluster' : 'before joining', effects);
  }

  #routeResponse(from: MemberId, response: PeerResponse, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (response.kind === 'description' && response.clusterId === this.#context.ownMember.replica.clusterId)
      this.#context.gracefulLeave.onLeaderReported(from, now);
    if (response.kind === 'done') this.#context.gracefulLeave.onRetired(from, now, effects);
    else if (response.kind === 'voteKept') this.#context.gracefulLeave.onVoteKept(from);
    else if (response.kind === 'shardHold') this.#context.shardHolds.onResponse(from, response, now);
    else if (response.kind === 'tooOld') this.#context.ownMember.features.onTooOld(response.since, now);
    else this.#context.clusterJoin.onResponse(from, response, now);
  }

  #onRequest(
    frame: PeerFrame,
    request: Extract<PeerMessage, { kind: 'request' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { ownMember, clusterIdentity } = this.#context;
    const { replica, autopilot, self } = ownMember;
    const respond = (response: PeerResponse, out: ClusterEffect[]): void =>
      this.send(frame.from, { kind: 'response', id: request.id, response }, out);
    if (request.subject === 'describe') {
      // Do not respond without a leader. Another cluster must not yield to a leaderless one, which may never elect a
      // leader again.
      if (replica.knownLeader(self, now).leader === undefined) return;
      const voters = replica.configuration.voters.length;
      respond(
        { kind: 'description', clusterId: replica.clusterId, voters, isEmpty: replica.state.isStoreEmpty },
        effects,
      );
    } else if (request.subject === 'claim') {
      const claim = ownMember.claim(now);
      if (claim !== undefined) respond({ kind: 'claim', claim }, effects);
    } else if (request.subject === 'hasAbandoned') {
      const abandoned = frame.clusterId && clusterIdentity.abandonedCluster(frame.clusterId);
      if (abandoned !== undefined) respond({ kind: 'abandoned', ...abandoned }, effects);
    } else if (frame.clusterId !== replica.clusterId) {
      this.#dropForeign(frame, effects);
    } else if (request.subject === 'shardHold') {
      const hold = this.#context.shardHolds.respondTo(frame.from, now);
      if (hold !== undefined) respond(hold, effects);
    } else if (request.subject === 'endDrain') {
      this.#context.gracefulLeave.onEndDrain();
    } else if (!replica.isLeader) {
      respond({ kind: 'refused', reason: 'not the leader', leader: replica.knownLeader(self, now).leader }, effects);
    } else {
      const isRetire = request.subject === 'retire';
      // A sender of `retire` waits only for `done`.
      const onDecision: RespondToStop = (decision, out) =>
        respond({ kind: decision === 'removed' || isRetire ? 'done' : 'voteKept' }, out);
      autopilot.onStopRequest(frame.from, { hasSuccessor: isRetire, respond: onDecision }, now);
    }
  }
}

/**
 * Returns true for routine messages. If such a message causes a change that affects other components, the component
 * that handles it must report the change.
 */
function isRoutine(message: PeerMessage): boolean {
  const { kind } = message;
  return (
    kind === 'raft' ||
    kind === 'lease' ||
    kind === 'load' ||
    kind === 'follow' ||
    kind === 'followEntries' ||
    isKvMessage(message)
  );
}

/** Returns true for messages that only a member of the Raft group can process. */
function isForRaft(message: PeerMessage): boolean {
  return message.kind === 'raft' || (message.kind === 'snapshotChunk' && message.forRaft);
}

/** Returns true for messages that may overtake bulk data, because they do not depend on the messages before them. */
function isUrgent(message: PeerMessage): boolean {
  switch (message.kind) {
    case 'raft':
      return !isEncodedAppend(message.bytes);
    case 'followEntries':
      return message.entries.length === 0;
    case 'kvRequests':
      return message.requests.every(({ request }) => request.kind === 'renewLease');
    case 'snapshotChunk':
    case 'snapshotAck':
    case 'digest':
    case 'load':
      return false;
    default:
      return true;
  }
}
