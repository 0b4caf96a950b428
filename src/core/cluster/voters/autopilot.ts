/**
 * Changes the Raft group's membership while this node is the leader. It carries out the decisions of
 * {@link nextChange}, operators' requests, and the decisions of {@link planStops} for stopping voters. It makes one
 * change at a time (raft.md 9.2 rule 2).
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, NodeId, RequestId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/cluster/log.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { MembershipChange, RaftEvent, RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { type Done, notify, refusal, warn } from '../effects.ts';
import type { ClusterCreation } from '../identity/cluster-creation.ts';
import type { ClusterEffect, ClusterOutcome, ClusterRefusal } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { Features } from '../replica/features.ts';
import type { NumberRecords } from '../replica/number-records.ts';
import type { Replica } from '../replica/replica.ts';
import type { ShardingDriver } from '../shards/sharding-driver.ts';
import type { ClusterTiming } from '../timing/cluster-timing.ts';
import { type AutopilotInput, nextChange, type Presence, successor } from './autopilot-plan.ts';
import type { ClusterSize } from './cluster-size.ts';
import { LearnerWatch } from './learner-watch.ts';
import type { LeavePhase } from './leave-steps.ts';
import type { Pauses } from './pauses.ts';
import { SmallNodes, type SmallNodesContext } from './small-nodes.ts';
import { SpareSearch } from './spare-search.ts';
import { planStops, type StoppingVoter } from './stop-plan.ts';
import { type RespondToStop, StopRequests } from './stop-requests.ts';

const EVALUATE_MS = 250;
/** The interval while a stopping voter waits, for example until a new leader has heard from the other voters. */
const EVALUATE_STOPS_MS = 10;
const PERIOD_SLACK_MS = 60;
/** For this long after its creation, a cluster grows without the usual delays. */
const NEW_CLUSTER_MS = 60_000;
/** The timeout for an operator's request. */
const REQUEST_MS = 10_000;
const REQUESTS_MAX = 256;
/** The maximum lag in log entries. A voter that is further behind could not immediately help form a quorum. */
const LAG_MAX = 1_000;
/** How long a stopping leader waits for stop requests that it expects, each of which is retried every 250 ms. */
const COLLECT_STOPS_MS = 350;

type PendingRequest =
  | { readonly kind: 'add'; readonly node: NodeId; readonly deadline: MonotonicMs; readonly done: Done }
  | {
      readonly kind: 'remove' | 'readmit';
      readonly member: MemberId;
      readonly deadline: MonotonicMs;
      readonly done: Done;
    };

export type AutopilotContext = Pick<BaseContext, 'config' | 'nextRequestId' | 'serf' | 'wallMs'> &
  SmallNodesContext & {
    readonly clusterCreation: Pick<ClusterCreation, 'initialNodes'>;
    readonly gracefulLeave: { readonly phase: LeavePhase | undefined };
    readonly ownMember: {
      readonly features: Pick<Features, 'isLockedOut' | 'problemOf' | 'updateRecord'>;
      readonly pauses: Pick<Pauses, 'active' | 'votersKept'>;
      readonly records: Pick<NumberRecords, 'isWriting'>;
      readonly replica: Pick<
        Replica,
        | 'clusterId'
        | 'configuration'
        | 'hasVoters'
        | 'isLeader'
        | 'isShortOfDiskSpace'
        | 'propose'
        | 'raft'
        | 'state'
        | 'step'
        | 'yieldsTo'
      >;
      readonly self: MemberId;
      readonly shardingDriver: Pick<ShardingDriver, 'sharding'>;
      readonly size: Pick<
        ClusterSize,
        'declaredSize' | 'recordShrink' | 'refreshRecords' | 'updateRecords' | 'votersMin'
      >;
      readonly timing: Pick<ClusterTiming, 'current'>;
    };
    readonly peers: Pick<
      Peers,
      'withVoterRole' | 'alive' | 'hasLeft' | 'isLeaving' | 'memberIdOf' | 'mostPreferred' | 'peer' | 'unfit'
    >;
  };

export class Autopilot {
  readonly #context: AutopilotContext;
  readonly #absentSince: Map<MemberId, MonotonicMs> = new Map();
  readonly #aliveSince: Map<MemberId, MonotonicMs> = new Map();
  readonly #learners: LearnerWatch = new LearnerWatch();
  readonly #stops: StopRequests = new StopRequests();
  readonly #spareSearch: SpareSearch = new SpareSearch();
  readonly #smallNodes: SmallNodes;
  #pendingRequests: PendingRequest[] = [];
  #changing: RequestId | undefined;
  /** Whether that change affects the voters. Changes of learners must not postpone those of voters. */
  #changesVoters = false;
  /** Outcomes that are valid only if this node is still the leader. Each is waiting for a read index. */
  readonly #confirming: Map<RequestId, { readonly outcome: ClusterOutcome; readonly done: Done }> = new Map();
  #lastChangeAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #evenSince: MonotonicMs | undefined;
  #electedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #handOverAt: MonotonicMs | undefined;
  #nextAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #periodEndsAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** Set if the leader was not ready yet, so that `tick` evaluates again as soon as it becomes ready. */
  #awaitsReadiness = false;

  constructor(context: AutopilotContext) {
    this.#context = context;
    this.#smallNodes = new SmallNodes(context);
  }

  nextDeadline(): MonotonicMs {
    // A periodic evaluation can wait for the turn of the next heartbeat, which saves a wake-up.
    return this.#nextAt === this.#periodEndsAt ? this.#nextAt + PERIOD_SLACK_MS : this.#nextAt;
  }

  /** Schedules an evaluation in this turn, because the members, the configuration or a learner have changed. */
  evaluateSoon(now: MonotonicMs): void {
    if (this.#context.ownMember.replica.isLeader) this.#nextAt = Math.min(this.#nextAt, now);
  }

  onConfiguration(
    { configuration, committed }: Extract<RaftEvent, { kind: 'configurationChanged' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    this.evaluateSoon(now);
    const { voters, votersOutgoing, learners } = configuration;
    // Do not report a joint configuration. The final configuration is reported when the transition completes.
    if (!committed || votersOutgoing.length > 0) return;
    notify({ kind: 'configurationChanged', voters: voters.map(nodeIdOf), learners: learners.map(nodeIdOf) }, effects);
  }

  onRoleChanged(isLeader: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#absentSince.clear();
    this.#learners.clear();
    this.#changing = undefined;
    this.#evenSince = undefined;
    this.#electedAt = now;
    this.#handOverAt = undefined;
    this.#stops.dropResponses();
    this.#nextAt = isLeader ? now : Number.POSITIVE_INFINITY;
    if (!isLeader) this.#refuseAll('OUTCOME_UNKNOWN', 'leadership was lost before the request completed', now, effects);
  }

  addNode(node: NodeId, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, features } = this.#context.ownMember;
    const peer = this.#context.peers.peer(node);
    const service = peer === undefined ? this.#context.peers.memberIdOf(node) : undefined;
    if (service !== undefined && replica.state.isExcluded(service)) return this.#readmit(service, done, now, effects);
    if (!replica.hasVoters) {
      if (peer !== undefined && replica.state.isExcluded(peer.member)) this.#readmit(peer.member, done, now, effects);
      else done(refusal('REFUSED', 'this cluster keeps its log in etcd, and has no voters'), now, effects);
      return;
    }
    const isVoter = replica.configuration.voters.some((voter) => nodeIdOf(voter) === node && peer?.member === voter);
    // If the voter's removal is still pending, this request cancels it.
    if (isVoter && !(peer !== undefined && replica.state.isExcluded(peer.member))) {
      this.#confirm(refusal('ALREADY_MEMBER', `node ${node} is already a voter`), done, now, effects);
      return;
    }
    if (peer === undefined || !peer.isAlive) {
      done(refusal('UNKNOWN_NODE', 'this cluster has no live gossip member with that id'), now, effects);
      return;
    }
    if (peer.kind !== 'voter') {
      if (replica.state.isExcluded(peer.member)) this.#readmit(peer.member, done, now, effects);
      else
        done(
          refusal(
            'REFUSED',
            `node ${this.#context.locations.describe(node)} runs as ${peer.kind}: start it with --role voter`,
          ),
          now,
          effects,
        );
      return;
    }
    const problem = features.problemOf(peer.member) ?? this.#smallNodes.problemOf(peer);
    if (problem !== undefined) {
      done(refusal('REFUSED', problem), now, effects);
      return;
    }
    if (replica.state.isExcluded(peer.member))
      replica.propose([encodeCommand({ kind: 'include', member: peer.member })], now, effects);
    this.#wait({ kind: 'add', node, deadline: now + REQUEST_MS, done }, now, effects);
  }

  /** Readmits a removed member that does not vote. */
  #readmit(member: MemberId, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#context.ownMember.replica.propose([encodeCommand({ kind: 'include', member })], now, effects);
    this.#wait({ kind: 'readmit', member, deadline: now + REQUEST_MS, done }, now, effects);
  }

  removeNode(node: NodeId, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, self } = this.#context.ownMember;
    const configured = membersOf(replica.configuration).find((member) => nodeIdOf(member) === node);
    const member = configured ?? this.#context.peers.memberIdOf(node);
    const isGone = member !== undefined && configured === undefined && replica.state.isExcluded(member);
    if (member === undefined || isGone) {
      const why = isGone ? 'it has already been removed' : 'no gossip member or Raft member has that id';
      done(refusal('UNKNOWN_NODE', why), now, effects);
      return;
    }
    if (member === self) {
      done(refusal('REFUSED', 'it is the leader: make it step down first, then remove it'), now, effects);
      return;
    }
    this.#context.ownMember.size.refreshRecords(now, effects);
    replica.propose([encodeCommand({ kind: 'exclude', member })], now, effects);
    this.#wait({ kind: 'remove', member, deadline: now + REQUEST_MS, done }, now, effects);
  }

  /** Records that a member of the group is stopping and is waiting for a decision about its vote. */
  onStopRequest(
    member: MemberId,
    request: { readonly hasSuccessor: boolean; readonly respond: RespondToStop },
    now: MonotonicMs,
  ): void {
    this.#stops.add(member, request, now);
    this.#nextAt = now;
  }

  /**
   * Transfers leadership to another voter because this node is stopping. It is called repeatedly until the node is no
   * longer the leader. If it is new, or another voter is still draining to stop, it first waits for their stop requests,
   * so that leadership does not pass from one stopping node to the next. `formerLeader` has failed to replace this node,
   * so other voters come first.
   */
  handOverToStop(now: MonotonicMs, effects: ClusterEffect[], formerLeader?: MemberId): void {
    const { peers, ownMember } = this.#context;
    const { replica, self, shardingDriver } = ownMember;
    const { voters } = replica.configuration;
    const isAlone = !voters.some((voter) => voter !== self && shardingDriver.sharding.isStopping(nodeIdOf(voter)));
    this.#handOverAt ??= Math.max(now, (isAlone ? this.#electedAt : now) + COLLECT_STOPS_MS);
    this.#nextAt = now;
    if (now < this.#handOverAt) return;
    const requestId = this.#context.nextRequestId();
    if (!replica.hasVoters) {
      replica.step({ kind: 'transferLeader', requestId }, now, effects);
      return;
    }
    const input = this.#input(now);
    const eligibleVoters = voters.filter(
      (voter) => voter !== self && !input.retiring.has(voter) && input.presence(voter) === 'running',
    );
    const avoid = peers.unfit();
    const fit = eligibleVoters.filter((voter) => !avoid.includes(voter));
    const target = peers.mostPreferred(fit.filter((voter) => voter !== formerLeader)) ?? fit[0] ?? eligibleVoters[0];
    if (target !== undefined) {
      replica.step({ kind: 'transferLeader', requestId, target }, now, effects);
      return;
    }
    const next = voters.length === 1 && input.isAutoJoin ? successor(input) : undefined;
    if (next !== undefined) this.#change({ kind: 'promote', member: next }, now, effects);
  }

  /** The time at which {@link handOverToStop} starts the transfer, or undefined if it has not been called yet. */
  get handOverAt(): MonotonicMs | undefined {
    return this.#handOverAt;
  }

  /** Returns true if no other node could become the leader. */
  isLast(now: MonotonicMs): boolean {
    const { replica, self } = this.#context.ownMember;
    const { voters } = replica.configuration;
    const { candidates, presence, isAutoJoin } = this.#input(now);
    const others = voters.filter((voter) => voter !== self);
    if (others.some((voter) => !this.#stops.isWaiting(voter) && presence(voter) !== 'stopped')) return false;
    // A spare node can take over the vote of the only voter, or of a voter that is still waiting to stop.
    if (!isAutoJoin || (others.length > 0 && this.#stoppingVoters(now).length === 0)) return true;
    return !candidates.some(({ member }) => !voters.includes(member) && !this.#stops.isWaiting(member));
  }

  /**
   * Returns the reason that the Raft group is not stable, or undefined if every voter is alive and no change is
   * pending.
   */
  unsettled(now: MonotonicMs): string | undefined {
    const { peers, ownMember } = this.#context;
    const { replica, self } = ownMember;
    if (!this.#hasLeaderLease(now)) return 'this node could not confirm that it is still the leader';
    const { voters, votersOutgoing } = replica.configuration;
    for (const voter of [...voters, ...votersOutgoing]) {
      if (voter === self) continue;
      const peer = peers.peer(nodeIdOf(voter));
      if (peer === undefined || peer.member !== voter || !peer.isAlive)
        return `voter ${this.#context.locations.describe(nodeIdOf(voter))} is not alive`;
      if (peers.isLeaving(peer.node) || this.#stops.isWaiting(voter)) return `voter ${nodeIdOf(voter)} is stopping`;
      const lag = replica.raft?.stats.lag[nodeIdOf(voter)] ?? 0;
      if (lag > LAG_MAX) return `voter ${nodeIdOf(voter)} is ${lag} log entries behind`;
    }
    const isChanging = this.#changing !== undefined || this.#pendingRequests.length > 0 || votersOutgoing.length > 0;
    if (isChanging || this.#nextChange(now) !== undefined) return 'a voter change is in progress';
    return undefined;
  }

  /** Returns true if the reply belongs to a request from this component. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    const confirming = this.#confirming.get(requestId);
    if (confirming !== undefined) {
      this.#confirming.delete(requestId);
      const isConfirmed = outcome.kind === 'readReady';
      const other = refusal('OUTCOME_UNKNOWN', 'this node could not confirm that it is still the leader');
      confirming.done(isConfirmed ? confirming.outcome : other, now, effects);
      return true;
    }
    if (requestId !== this.#changing) return false;
    this.#changing = undefined;
    if (outcome.kind === 'changed') {
      if (this.#changesVoters) this.#lastChangeAt = now;
      this.#nextAt = now;
    }
    return true;
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const isReady = replica.raft?.isReady === true;
    if (now < this.#nextAt && !(this.#awaitsReadiness && isReady)) return;
    this.#nextAt = now + EVALUATE_MS;
    this.#periodEndsAt = this.#nextAt;
    this.#awaitsReadiness = false;
    if (!replica.isLeader) {
      this.#nextAt = Number.POSITIVE_INFINITY;
      return;
    }
    this.#observe(now);
    this.#respondToFinishedRequests(now, effects);
    this.#awaitsReadiness = !isReady;
    // When the disk is nearly full, the remaining space is reserved for urgent work, namely reassigning the shards of
    // dead owners.
    if (!isReady || this.#changing !== undefined || replica.isShortOfDiskSpace) return;
    if (!replica.hasVoters) return;
    this.#smallNodes.report(effects);
    const change = this.#decideStops(now, effects) ?? this.#nextChange(now);
    if (change !== undefined) return this.#change(change, now, effects);
    const waiting = this.#stoppingVoters(now).map(({ member }) => member);
    if (waiting.length === 0) this.#updateRecords(now, effects);
    else this.#nextAt = now + EVALUATE_STOPS_MS;
    if (replica.configuration.learners.length === 0) return;
    const target = this.#spareSearch.nextLeader(this.#input(now), waiting, replica.raft?.sustainedSyncMs ?? 0);
    if (target === undefined) return;
    warn(
      `a voter must be replaced, but no spare node responds, so this node is transferring leadership to ${nodeIdOf(target)}: ` +
        'run funkctl check to find the blocked links',
      effects,
    );
    replica.step({ kind: 'transferLeader', requestId: this.#context.nextRequestId(), target }, now, effects);
  }

  #updateRecords(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica, records, size, features } = this.#context.ownMember;
    if (records.isWriting || replica.yieldsTo !== undefined) return;
    size.updateRecords(now, effects);
    features.updateRecord(now, effects);
  }

  /**
   * Either allows the stopping voters to stop without losing their votes, or returns the membership change that must be
   * made first.
   */
  #decideStops(now: MonotonicMs, effects: ClusterEffect[]): MembershipChange | undefined {
    const stopping = this.#stoppingVoters(now);
    if (stopping.length === 0) return undefined;
    const plan = planStops(this.#input(now), stopping);
    if (plan.kind === 'keepVotes') for (const { member } of stopping) this.#stops.respond(member, 'voteKept', effects);
    if (plan.kind !== 'change') return undefined;
    if (plan.shrinks) this.#context.ownMember.size.recordShrink(now, effects);
    return plan.change;
  }

  #stoppingVoters(now: MonotonicMs): StoppingVoter[] {
    const { voters } = this.#context.ownMember.replica.configuration;
    return this.#stops.waiting(now).filter(({ member }) => voters.includes(member));
  }

  #nextChange(now: MonotonicMs): MembershipChange | undefined {
    return this.#context.ownMember.replica.hasVoters ? nextChange(this.#input(now)) : undefined;
  }

  #change(change: MembershipChange, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#changing !== undefined) return;
    const { replica } = this.#context.ownMember;
    const removesLearner = change.kind === 'remove' && replica.configuration.learners.includes(change.member);
    this.#changesVoters = change.kind !== 'addLearner' && !removesLearner;
    this.#changing = this.#context.nextRequestId();
    replica.step({ kind: 'changeMembers', requestId: this.#changing, change }, now, effects);
  }

  #wait(wait: PendingRequest, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#pendingRequests.length >= REQUESTS_MAX) {
      wait.done(refusal('REFUSED', 'too many concurrent membership requests'), now, effects);
      return;
    }
    this.#pendingRequests.push(wait);
    this.#nextAt = now;
  }

  /** Responds to the requests that have completed or timed out. */
  #respondToFinishedRequests(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { replica } = this.#context.ownMember;
    const { voters } = replica.configuration;
    const members = membersOf(replica.configuration);
    const isCommitted = this.#changing === undefined;
    for (const { member } of isCommitted ? this.#stops.waiting(now) : [])
      if (!members.includes(member)) this.#stops.respond(member, 'removed', effects);
    const left: PendingRequest[] = [];
    for (const wait of this.#pendingRequests) {
      const isDone =
        wait.kind === 'add'
          ? voters.some((voter) => nodeIdOf(voter) === wait.node && !replica.state.isExcluded(voter))
          : wait.kind === 'readmit'
            ? !replica.state.isExcluded(wait.member)
            : !members.includes(wait.member) && replica.state.isExcluded(wait.member);
      if (isDone && isCommitted && wait.kind === 'add')
        this.#confirm({ kind: 'done', count: 1 }, wait.done, now, effects);
      else if (isDone && isCommitted) wait.done({ kind: 'done', count: 1 }, now, effects);
      else if (now >= wait.deadline)
        wait.done(
          refusal('OUTCOME_UNKNOWN', 'the change did not complete in time, and may still take effect'),
          now,
          effects,
        );
      else left.push(wait);
    }
    this.#pendingRequests = left;
  }

  /**
   * Reports the outcome once a quorum has confirmed that this node is still the leader (raft.md 7.1). After a network
   * partition, another leader may have changed the configuration.
   */
  #confirm(outcome: ClusterOutcome, done: Done, now: MonotonicMs, effects: ClusterEffect[]): void {
    const requestId = this.#context.nextRequestId();
    this.#confirming.set(requestId, { outcome, done });
    this.#context.ownMember.replica.step({ kind: 'readIndex', requestId }, now, effects);
  }

  /**
   * Returns true if no other node can be the leader now, assuming that clock rates differ by no more than the
   * configured drift.
   */
  #hasLeaderLease(now: MonotonicMs): boolean {
    const { raft } = this.#context.ownMember.replica;
    return raft?.isReady === true && now < raft.leaderLeaseUntil;
  }

  #refuseAll(code: ClusterRefusal, reason: string, now: MonotonicMs, effects: ClusterEffect[]): void {
    const waits = this.#pendingRequests;
    this.#pendingRequests = [];
    for (const wait of waits) wait.done(refusal(code, reason), now, effects);
  }

  #observe(now: MonotonicMs): void {
    const { peers, ownMember } = this.#context;
    const { replica } = ownMember;
    const { voters } = replica.configuration;
    const members = membersOf(replica.configuration);
    for (const member of this.#absentSince.keys()) if (!members.includes(member)) this.#absentSince.delete(member);
    // A stopping voter waits for only a fixed time, in which several spare nodes must get their turn.
    const leaseMs = this.#stoppingVoters(now).length > 0 ? undefined : ownMember.timing.current.leaseMs;
    if (replica.raft !== undefined) this.#learners.observe(replica.raft, leaseMs, now);
    this.#evenSince = voters.length % 2 === 0 ? (this.#evenSince ?? now) : undefined;
    const alive = new Set(peers.alive().map((peer) => peer.member));
    for (const member of alive) if (!this.#aliveSince.has(member)) this.#aliveSince.set(member, now);
    for (const member of this.#aliveSince.keys()) if (!alive.has(member)) this.#aliveSince.delete(member);
    for (const member of members) {
      if (alive.has(member)) this.#absentSince.delete(member);
      else if (!this.#absentSince.has(member)) this.#absentSince.set(member, now);
    }
    this.#stops.expire(alive, now);
  }

  #input(now: MonotonicMs): AutopilotInput {
    const { peers, ownMember, config, serf } = this.#context;
    const { self, replica, features } = ownMember;
    const { clusterId } = replica;
    // Once a stopping leader knows which other nodes are stopping, it may transfer leadership to a node that has just
    // restarted.
    const hasCollectedStops = this.#handOverAt !== undefined && now >= this.#handOverAt;
    const { voters } = replica.configuration;
    const stopping = this.#stops
      .members()
      .filter((member) => !hasCollectedStops || this.#stops.isWaiting(member) || voters.includes(member));
    const excluded = new Set(membersOf(replica.configuration).filter((member) => replica.state.isExcluded(member)));
    const retiring = new Set([...stopping, ...excluded]);
    if (this.#handOverAt !== undefined) retiring.add(self);
    const isNewCluster = this.#context.wallMs(now) - (replica.state.creation?.createdMs ?? 0) < NEW_CLUSTER_MS;
    const initialNodes = isNewCluster ? this.#context.clusterCreation.initialNodes : [];
    const candidates = peers
      .alive()
      .filter((peer) => peer.kind === 'voter' && (peer.clusterId === undefined || peer.clusterId === clusterId))
      .filter((peer) => !replica.state.isExcluded(peer.member) && !peers.isLeaving(peer.node))
      .filter((peer) => !features.isLockedOut(peer.member) && this.#smallNodes.problemOf(peer) === undefined)
      .filter((peer) => initialNodes.length === 0 || initialNodes.includes(peer.node))
      .map((peer) => ({ member: peer.member, aliveSince: this.#aliveSince.get(peer.member) ?? now }))
      .sort((a, b) => a.aliveSince - b.aliveSince || (a.member < b.member ? -1 : 1));
    const hasZones = peers.withVoterRole().some(({ isAlive, zone }) => isAlive && zone);
    const zoneOf = (peer: Peer | undefined): string | undefined => (hasZones ? peer?.zone : peer?.raft.host);
    const hasLeftGossip = (member: MemberId): boolean => peers.hasLeft(member) || serf.hasLeftUnseen(nodeIdOf(member));
    return {
      self,
      now,
      configuration: replica.configuration,
      votersWanted: Math.min(config.votersWanted, ownMember.pauses.votersKept(now) ?? config.votersWanted),
      votersMin: ownMember.size.votersMin,
      declaredSize: ownMember.size.declaredSize,
      isAutoJoin: config.isAutoJoin,
      isPaused: ownMember.pauses.active(now).length > 0,
      isRestarting: replica.state.permit !== undefined,
      candidates,
      zoneOf: (member) => zoneOf(peers.peer(nodeIdOf(member))) ?? '',
      priorityOf: (member) => peers.peer(member)?.priority ?? 0,
      isUnfit: (member) => peers.peer(member)?.isUnfit === true,
      isCaughtUp: (member) => replica.raft?.isCaughtUp?.(member) === true,
      isStalled: (member) => replica.raft?.isStalled?.(member) === true,
      isOverdue: (member) => this.#learners.isOverdue(member, now),
      isUnreachable: (member) => this.#learners.isUnreachable(member, now),
      absentForMs: (member) => this.#absentFor(member, now),
      hasLeft: (member) => hasLeftGossip(member) && !this.#isInContactWith(member),
      isDeparting: (member) => stopping.includes(member) || peers.isLeaving(nodeIdOf(member)) || hasLeftGossip(member),
      presence: (member) => this.#presence(member),
      retiring,
      excluded,
      wanted: new Set(this.#pendingRequests.flatMap((wait) => (wait.kind === 'add' ? [wait.node] : []))),
      isNewCluster,
      lastChangeAt: this.#lastChangeAt,
      evenSince: this.#evenSince,
    };
  }

  #absentFor(member: MemberId, now: MonotonicMs): number {
    const since = this.#absentSince.get(member);
    return since === undefined ? 0 : Math.max(1, now - since);
  }

  #presence(member: MemberId): Presence {
    const { peers, ownMember, gracefulLeave } = this.#context;
    if (member === ownMember.self) return gracefulLeave.phase === undefined ? 'running' : 'stopped';
    const peer = peers.peer(member);
    if (peer !== undefined && peers.isLeaving(peer.node)) return 'stopped';
    if (!this.#isInContactWith(member)) return peer?.isAlive === true ? 'unknown' : 'stopped';
    const isReplaced = peer === undefined && peers.peer(nodeIdOf(member)) !== undefined;
    return isReplaced || this.#stops.members().includes(member) || peers.hasLeft(member) ? 'unknown' : 'running';
  }

  #isInContactWith(member: MemberId): boolean {
    return this.#context.ownMember.replica.raft?.hears?.(member) === true;
  }
}

function membersOf(configuration: Configuration): MemberId[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])];
}
