/** Dispatches each caller request to the component that handles it. Every request gets exactly one reply. */
import { InvariantError, unreachable } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { isHealthy } from '../../model/gossip/endpoint-health.ts';
import { type ClusterId, type MemberId, NO_INDEX, type NodeId, nodeIdOf, type RequestId } from '../../model/ids.ts';
import { parseHealthReport } from '../../model/health/health-report.ts';
import type { ShardSettingsChange, ShardWhatIf } from '../../model/shards/shard-plan.ts';
import { stoppedReason } from '../../model/cluster/stopped-cluster.ts';
import {
  TAG_ATTACHMENT,
  TAG_CERTIFICATE,
  TAG_CLUSTER_ID,
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_MERGE,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_SET,
  TAG_DATA_ID,
  TAG_ENTITIES,
  TAG_FINISHING,
  TAG_HEALTH,
  TRUST_TAGS,
} from '../../model/gossip/tags.ts';
import { encodeShardCommand } from '../../wire/sharding/map-entry.ts';
import type { RaftOutcome } from '../raft/messages.ts';
import type { BaseContext } from './base-context.ts';
import { type Done, toFailedOutcome, refusal, reply } from './effects.ts';
import type { StartCheck } from './identity/start-check.ts';
import type { ClusterEffect, ClusterOutcome, ClusterRequest } from './messages.ts';
import type { EarlyBroadcasts } from './peers/early-broadcasts.ts';
import type { Gossip } from './peers/gossip.ts';
import type { Peers } from './peers/peers.ts';
import type { Features } from './replica/features.ts';
import type { Proposals } from './replica/proposals.ts';
import type { Replica } from './replica/replica.ts';
import type { StateCopy } from './replica/snapshots.ts';
import { PlanReports } from './shards/plan-reports.ts';
import type { ShardingDriver } from './shards/sharding-driver.ts';
import type { TimingChanges } from './timing/timing-changes.ts';
import type { Autopilot } from './voters/autopilot.ts';
import type { GracefulLeave } from './voters/graceful-leave.ts';
import type { Pauses } from './voters/pauses.ts';
import type { RestartPermits } from './voters/restart-permits.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const NOT_READY = 'this node has just become the leader: try again in a second';
const CHANGED_CONCURRENTLY = 'the settings were changed concurrently by another request: review them and try again';
const LOADING = 'this node is loading a snapshot: try again, or use another node';
const REPLAYING =
  'this node has had no leader since it restarted, so a backup would miss its latest changes: ' +
  'use another node, or stop this one and run "funknode backup save"';
const NOTHING_TO_COPY =
  'this node has no cluster state to copy: it is a gossip-only node, or has not joined a cluster yet';
/** The tags that other nodes use to identify, reach and trust this node. Callers cannot change them. */
const OWN_TAGS: readonly string[] = [
  TAG_SET,
  TAG_CLUSTER_ID,
  TAG_MERGE,
  TAG_ROLE,
  TAG_DATA_ID,
  TAG_SERVICE_NAME,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_EP_LIVENESS,
  ...TRUST_TAGS,
];
/** A placeholder with the length of a cluster ID. */
const NO_CLUSTER_ID: string = '0'.repeat(22);

type LeaderRequest =
  | 'addNode'
  | 'removeNode'
  | 'stepDown'
  | 'planShards'
  | 'configureShards'
  | 'takePermit'
  | 'releasePermit'
  | 'pause'
  | 'resume'
  | 'setTiming';

interface RequestsContext extends Pick<BaseContext, 'check' | 'serf'> {
  readonly earlyBroadcasts: Pick<EarlyBroadcasts, 'request'>;
  readonly gossip: Pick<Gossip, 'join' | 'readdress' | 'step'>;
  readonly gracefulLeave: Pick<GracefulLeave, 'drain' | 'leave' | 'stopServing' | 'undrain'>;
  readonly ownMember: {
    readonly autopilot: Pick<Autopilot, 'addNode' | 'removeNode'>;
    readonly features: Pick<Features, 'enable'>;
    readonly pauses: Pick<Pauses, 'request'>;
    readonly permits: Pick<RestartPermits, 'release' | 'take'>;
    readonly proposals: Pick<Proposals, 'submit'>;
    readonly replica: Pick<
      Replica,
      'configuration' | 'hasVoters' | 'isLeader' | 'isShortOfDiskSpace' | 'knownLeader' | 'snapshots' | 'state' | 'step'
    >;
    readonly self: MemberId;
    readonly supersededBy: ClusterId | undefined;
    readonly shardingDriver: Pick<ShardingDriver, 'exits' | 'sharding' | 'step'>;
    readonly timingChanges: Pick<TimingChanges, 'request'>;
  };
  readonly peers: Pick<Peers, 'addressLost' | 'setTags' | 'tags' | 'tagsWith' | 'unfit'>;
  readonly startCheck: Pick<StartCheck, 'isReplaying'>;
}

export class Requests {
  readonly #context: RequestsContext;
  readonly planReports: PlanReports = new PlanReports();
  /** The leadership transfers in progress. */
  readonly #transfers: Set<RequestId> = new Set();

  constructor(context: RequestsContext) {
    this.#context = context;
  }

  /**
   * Handles a request. If an exception is thrown, the request is rejected. If the exception has corrupted the node's
   * state, the node stops instead.
   */
  onRequest(requestId: RequestId, request: ClusterRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    try {
      this.#perform(requestId, request, now, effects);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      this.#context.check();
      effects.push({ kind: 'failure', entryPoint: 'other', operation: `the request "${request.kind}"`, error });
      const reason = `the request "${request.kind}" failed: ${errorMessage(error)}`;
      reply(requestId, refusal('REFUSED', reason), effects);
    }
  }

  #perform(requestId: RequestId, request: ClusterRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { gossip, gracefulLeave, peers, serf } = this.#context;
    switch (request.kind) {
      case 'join':
        gossip.join(requestId, request, now, effects);
        return;
      case 'setTags':
      case 'setTrustTags':
        reply(requestId, this.#changeTags(request, now, effects), effects);
        return;
      case 'readdress':
        gossip.readdress(request, now, effects);
        reply(requestId, { kind: 'done', count: 1 }, effects);
        return;
      case 'checkGossip':
        serf.keyring.checks = request;
        reply(requestId, { kind: 'done', count: 1 }, effects);
        return;
      case 'addressLost':
        peers.addressLost = request.text;
        reply(requestId, { kind: 'done', count: 1 }, effects);
        return;
      case 'setKeys': {
        const problem = this.#context.serf.keyring.replace(request.keys);
        reply(requestId, problem === undefined ? { kind: 'done', count: 1 } : refusal('REFUSED', problem), effects);
        return;
      }
      case 'addNode':
      case 'removeNode':
      case 'stepDown':
      case 'planShards':
      case 'configureShards':
      case 'takePermit':
      case 'releasePermit':
      case 'pause':
      case 'resume':
      case 'setTiming':
        this.#onLeaderRequest(requestId, request, now, effects);
        return;
      case 'gossip':
        this.#context.earlyBroadcasts.request(requestId, request.request, now, effects);
        return;
      case 'drain':
      case 'drainToStop':
        gracefulLeave.drain(requestId, now, effects, request.kind === 'drainToStop');
        return;
      case 'undrain':
        gracefulLeave.undrain(requestId, now, effects);
        return;
      case 'copy':
        this.#copy(requestId, request.inParts === true, now, effects);
        return;
      case 'stopServing':
        gracefulLeave.stopServing(requestId, now, effects);
        return;
      case 'exit':
        this.#context.ownMember.shardingDriver.exits.announce(request.connections, effects);
        reply(requestId, { kind: 'done', count: 1 }, effects);
        return;
      case 'leave':
        gracefulLeave.leave(requestId, now, effects);
        return;
      default:
        unreachable(request);
    }
  }

  onRaftReply(requestId: RequestId, outcome: RaftOutcome, effects: ClusterEffect[]): void {
    if (!this.#transfers.delete(requestId)) return;
    const isDone = outcome.kind === 'transferred';
    reply(requestId, isDone ? { kind: 'done', count: 1 } : toFailedOutcome(outcome), effects);
  }

  #onLeaderRequest(
    requestId: RequestId,
    request: Extract<ClusterRequest, { kind: LeaderRequest }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { self, replica, autopilot, permits, pauses, timingChanges, supersededBy } = this.#context.ownMember;
    const done = (outcome: ClusterOutcome, _now: MonotonicMs, out: ClusterEffect[]): void => {
      reply(requestId, outcome, out);
    };
    if (supersededBy !== undefined) {
      done(refusal('REFUSED', stoppedReason(supersededBy)), now, effects);
    } else if (!replica.isLeader) {
      const { leader } = replica.knownLeader(self, now);
      done(refusal('NOT_LEADER', 'this node is not the leader', leader), now, effects);
    } else if (request.kind === 'planShards') {
      this.#whatIf(requestId, request.question, now, effects);
    } else if (request.kind !== 'stepDown' && replica.isShortOfDiskSpace) {
      const reason = "the leader's disk is full: free disk space, or transfer leadership to another node";
      done(refusal('STORAGE_FULL', reason), now, effects);
    } else if (request.kind === 'addNode') autopilot.addNode(request.node, done, now, effects);
    else if (request.kind === 'removeNode') autopilot.removeNode(request.node, done, now, effects);
    else if (request.kind === 'configureShards') this.#configure(request.change, done, now, effects);
    else if (request.kind === 'takePermit') permits.take(request, done, now, effects);
    else if (request.kind === 'releasePermit') permits.release(request.holder, done, now, effects);
    else if (request.kind === 'pause' || request.kind === 'resume') pauses.request(request, done, now, effects);
    else if (request.kind === 'setTiming') timingChanges.request(request.change, done, now, effects);
    else this.#handOver(requestId, request.to, now, effects);
  }

  #handOver(requestId: RequestId, to: NodeId | undefined, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const target = replica.configuration.voters.find((voter) => nodeIdOf(voter) === to);
    if (to !== undefined && target === undefined) {
      reply(requestId, refusal('UNKNOWN_NODE', 'it is not a voter'), effects);
      return;
    }
    this.#transfers.add(requestId);
    const choice = target === undefined ? { avoid: this.#context.peers.unfit() } : { target };
    replica.step({ kind: 'transferLeader', requestId, ...choice }, now, effects);
  }

  #whatIf(requestId: RequestId, request: ShardWhatIf, now: MonotonicMs, effects: ClusterEffect[]): void {
    const steps = this.#context.ownMember.shardingDriver.sharding.whatIf(request, now);
    if (steps === undefined) reply(requestId, refusal('REFUSED', NOT_READY), effects);
    else this.planReports.add(requestId, steps, now, effects);
  }

  #configure(change: ShardSettingsChange, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { ownMember } = this.#context;
    const refuse = (reason: string): void => done(refusal('REFUSED', reason), now, effects);
    const command = ownMember.shardingDriver.sharding.configure(change);
    if (command === undefined || 'problem' in command) return refuse(command?.problem ?? NOT_READY);
    ownMember.proposals.submit({ kind: 'shard', bytes: encodeShardCommand(command) }, done, now, effects, (index) => {
      const { settings } = ownMember.shardingDriver.sharding;
      // If two changes are based on the same settings, only the first takes effect.
      return settings.version >= index ? { kind: 'shardSettings', settings } : refusal('REFUSED', CHANGED_CONCURRENTLY);
    });
  }

  #copy(requestId: RequestId, inParts: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { self, replica, shardingDriver, supersededBy } = this.#context.ownMember;
    const { creation } = replica.state;
    const { leader, term } = replica.knownLeader(self, now);
    const mapVersion = shardingDriver.sharding.activeMap()?.version ?? NO_INDEX;
    const refuse = (reason: string, out: ClusterEffect[]): void => reply(requestId, refusal('REFUSED', reason), out);
    if (this.#context.startCheck.isReplaying) {
      refuse(REPLAYING, effects);
      return;
    }
    if (creation === undefined) {
      refuse(NOTHING_TO_COPY, effects);
      return;
    }
    if (replica.state.isLoading) {
      refuse(LOADING, effects);
      return;
    }
    const done = ({ meta, bytes }: StateCopy, out: ClusterEffect[]): void => {
      // A cluster restored from the copy needs at least one voter, even if this cluster has none because it stores its
      // log in etcd.
      const configuration = replica.hasVoters ? meta.configuration : { ...meta.configuration, voters: [self] };
      const stamp = {
        meta: { ...meta, configuration },
        image: bytes instanceof Uint8Array ? bytes : EMPTY_BYTES,
        term,
        ledBy: supersededBy === undefined ? (leader ?? '') : '',
        uncertain: 0,
        mapVersion,
      } as const;
      reply(
        requestId,
        { kind: 'copy', copy: { ...stamp, ...creation }, ...(!(bytes instanceof Uint8Array) && { parts: bytes }) },
        out,
      );
    };
    const hasLeft = (out: ClusterEffect[]): void =>
      refuse(replica.state.isLoading ? LOADING : 'this node has left the cluster', out);
    if (!replica.snapshots.copy(now, effects, done, hasLeft, inParts)) refuse(NOTHING_TO_COPY, effects);
  }

  #changeTags(
    { kind, tags: changes }: Extract<ClusterRequest, { kind: 'setTags' | 'setTrustTags' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): ClusterOutcome {
    const { gossip, peers, serf } = this.#context;
    const before = peers.tags;
    const own = OWN_TAGS.find((tag) => changes.has(tag) && changes.get(tag) !== before.get(tag));
    if (own !== undefined && kind === 'setTags') return refusal('REFUSED', `tag ${own} is set by the node itself`);
    const tags = peers.tagsWith(changes);
    // Reserve space for the cluster ID, which a node without a cluster will publish later.
    const problem = serf.checkTags(new Map([[TAG_CLUSTER_ID, NO_CLUSTER_ID], ...tags]));
    if (problem !== undefined) return refusal('TAGS_TOO_LARGE', problem);
    // Shards follow an admission at once, so callers need the application's endpoints just as soon. Other nodes
    // may reject a new certificate until they have seen its announcement. Gossip can miss a node until the next full
    // sync, and that node would count shards as served that the application has not loaded. It would also keep
    // sending requests to an application that has started to fail.
    const isUrgent =
      changes.has(TAG_ENTITIES) ||
      changes.has(TAG_FINISHING) ||
      tags.has(TAG_ATTACHMENT) !== before.has(TAG_ATTACHMENT) ||
      (isHealthy(before) && !isHealthy(tags)) ||
      countLoading(tags) !== countLoading(before) ||
      (changes.has(TAG_CERTIFICATE) && kind === 'setTrustTags');
    if (peers.setTags(tags)) gossip.step({ kind: 'setTags', tags, isUrgent }, now, effects);
    return { kind: 'done', count: 1 };
  }
}

function countLoading(tags: ReadonlyMap<string, string>): number {
  return parseHealthReport(tags.get(TAG_HEALTH) ?? '').loading;
}
