/**
 * Prevents new entry types from being written to the log until every node in the cluster supports them
 * (model/cluster/features.ts). The leader then enables the feature with a log entry. From then on, nodes that run older
 * versions are locked out. They do not receive entries, snapshots or leases, so they never stop on data that they
 * cannot read. They resume once they are upgraded.
 *
 * A node that lacks even the base features is always locked out, and its frames are dropped as if it were cut off.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import {
  BASE_FEATURE,
  FEATURES,
  type Feature,
  type FeatureName,
  type FeatureState,
  LAST_FEATURE,
  OLDEST_PEER_FEATURE,
  OLDEST_PEER_VERSION,
} from '../../../model/cluster/features.ts';
import { type MemberId, type NodeId, nodeIdOf, type RequestId, type Term } from '../../../model/ids.ts';
import { shellOperand } from '../../../model/text/printed-text.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { PeerFrame } from '../../../wire/peer/peer-message.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peer } from '../peers/peer-table.ts';
import type { Peers } from '../peers/peers.ts';
import type { ConsensusEffect } from './consensus.ts';
import type { NumberRecords } from './number-records.ts';
import type { Replica } from './replica.ts';

/** The maximum number of nodes listed in a rejection message. */
const LISTED_NODES_MAX = 5;
/** How long a rejection remains valid. A locked-out node retries several times within this period. */
const REFUSED_MS = 5_000;

/** A node that, as far as this node knows, does not support a feature. */
interface Laggard {
  readonly node: NodeId;
  readonly condition: 'alive' | 'down' | 'unknown';
}

export interface FeaturesContext extends Pick<BaseContext, 'config' | 'nextRequestId' | 'router'> {
  readonly locations: { describe(node: NodeId): string };
  readonly ownMember: {
    readonly records: Pick<NumberRecords, 'read' | 'write'>;
    readonly replica: Pick<Replica, 'clusterId' | 'configuration' | 'isLeader' | 'raft' | 'state' | 'step'>;
  };
  readonly peers: Pick<Peers, 'all' | 'hasLeft' | 'peer'>;
}

export class Features {
  readonly #context: FeaturesContext;
  readonly #known: readonly Feature[];
  /** The features for which this leader has appended an entry, which it may not have applied yet. */
  #appended: { readonly numbers: readonly number[]; readonly term: Term } | undefined;
  /** Set while that entry is being proposed, because Raft may reject it synchronously. */
  #proposing: RequestId | undefined;
  /** The locked-out members that have already been reported. */
  readonly #reported: Set<MemberId> = new Set();
  /** The inputs of the last evaluation. */
  #seen: { readonly peers: readonly Peer[]; readonly needed: number; readonly isLeader: boolean } | undefined;
  /** Set if a voter has recently reported that this node cannot read the log. */
  #tooOld: { readonly since: string; readonly until: MonotonicMs } | undefined;

  /** Tests can pass `known` to replace the feature table. */
  constructor(context: FeaturesContext, known: readonly Feature[] = FEATURES) {
    this.#context = context;
    this.#known = known;
  }

  /**
   * Enables the feature. The leader calls this before it proposes entries that need it. Returns undefined if the log
   * may now contain such entries, because the feature is enabled or the enabling entry has just been appended.
   * Otherwise returns the reason, which names the nodes that block the feature. A base feature is never refused.
   */
  enable(name: FeatureName, now: MonotonicMs, effects: ClusterEffect[]): string | undefined {
    const feature = FEATURES.find((one) => one.name === name) as Feature;
    const { number } = feature;
    const { replica } = this.#context.ownMember;
    if (replica.state.features.has(number) || this.#pending().includes(number)) return undefined;
    const laggards = number > BASE_FEATURE ? this.#laggards(number) : [];
    if (laggards.length > 0) return refusalText(feature, laggards, this.#context);
    const requestId = this.#context.nextRequestId();
    this.#proposing = requestId;
    replica.step({ kind: 'propose', requestId, items: [encodeCommand({ kind: 'feature', number })] }, now, effects);
    // This is the smallest possible entry. If Raft rejected it, Raft will also reject the caller's next proposal and
    // report the reason then.
    const { raft } = replica;
    if (this.#proposing === requestId && raft !== undefined)
      this.#appended = { numbers: [...this.#pending(), number], term: raft.term };
    this.#proposing = undefined;
    return undefined;
  }

  /** The highest feature that this node supports. */
  get reads(): number {
    return this.#context.config.reads ?? LAST_FEATURE;
  }

  get #oldest(): number {
    return this.#context.config.oldestPeerReads ?? OLDEST_PEER_FEATURE;
  }

  /** Returns true if the reply belongs to a proposal from this component. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome): boolean {
    if (requestId !== this.#proposing) return false;
    if (outcome.kind === 'refused') this.#proposing = undefined;
    return true;
  }

  /** The feature level that a node must support to participate in the cluster. */
  get needed(): number {
    return Math.max(this.#oldest, ...this.#pending(), this.#context.ownMember.replica.state.highestFeature);
  }

  /** Returns true if the log may contain entries that the member cannot read. */
  isLockedOut(member: MemberId): boolean {
    const { needed } = this;
    return (this.#context.peers.peer(nodeIdOf(member))?.reads ?? needed) < needed;
  }

  /** Returns a message that tells operators why the member is locked out, or undefined if it is not. */
  problemOf(member: MemberId): string | undefined {
    if (!this.isLockedOut(member)) return undefined;
    const since = this.#firstVersionWith(this.needed);
    const node = this.#context.locations.describe(nodeIdOf(member));
    if (this.#isTooOld(member))
      return (
        `node ${node} runs a version of funknode older than ${OLDEST_PEER_VERSION}, which cannot run in a cluster with ` +
        `this node: install version ${since} or newer on that node, and on all others that are as old`
      );
    return (
      `node ${node} runs a version of funknode that cannot read this cluster's log, ` +
      `so it cannot participate: install version ${since} or newer on that node`
    );
  }

  /**
   * Returns true if the effect sends entries to a voter that has been downgraded. Such messages are dropped, which Raft
   * treats as packet loss.
   */
  isWithheld(effect: ConsensusEffect): boolean {
    return (
      effect.kind === 'send' &&
      effect.message.kind === 'appendReq' &&
      effect.message.entries.length > 0 &&
      this.isLockedOut(effect.to)
    );
  }

  /**
   * Returns true if the member may receive the log from this node. `reads` is the highest feature that the member
   * claims to support.
   */
  mayFollow(member: MemberId, reads: number, effects: ClusterEffect[]): boolean {
    if (reads >= this.needed) return true;
    // Gossip may not know yet that the node has been upgraded or downgraded.
    if (this.isLockedOut(member)) this.#report(member, effects);
    this.#sendRefusal(member, effects);
    return false;
  }

  /** Returns false, and tells the sender which version it needs, if it is older than the oldest peer. */
  acceptsFrame({ from, message }: PeerFrame, effects: ClusterEffect[]): boolean {
    if (!this.#isTooOld(from)) return true;
    this.#report(from, effects);
    if (message.kind !== 'response') this.#sendRefusal(from, effects);
    return false;
  }

  #isTooOld(member: MemberId): boolean {
    return (this.#context.peers.peer(member)?.reads ?? this.#oldest) < this.#oldest;
  }

  #sendRefusal(member: MemberId, effects: ClusterEffect[]): void {
    const response = { kind: 'tooOld', since: this.#firstVersionWith(this.needed) } as const;
    this.#context.router.send(member, { kind: 'response', id: 0, response }, effects);
  }

  /** Records that a voter has refused to send the log to this node. */
  onTooOld(since: string, now: MonotonicMs): void {
    this.#tooOld = { since, until: now + REFUSED_MS };
  }

  /**
   * Returns the version that this node needs in order to participate in its cluster, or undefined if it needs no
   * upgrade.
   */
  requiredUpgrade(now: MonotonicMs): string | undefined {
    return this.#tooOld !== undefined && now < this.#tooOld.until ? this.#tooOld.since : undefined;
  }

  /** Runs after a change, or every 250 ms. On the leader, reports the nodes that are locked out. */
  evaluate(effects: ClusterEffect[]): void {
    const { needed } = this;
    const { isLeader } = this.#context.ownMember.replica;
    const all = this.#context.peers.all();
    const seen = this.#seen;
    if (seen?.peers === all && seen.needed === needed && seen.isLeader === isLeader) return;
    this.#seen = { peers: all, needed, isLeader };
    for (const member of this.#reported) if (!this.isLockedOut(member)) this.#reported.delete(member);
    if (!isLeader) return;
    for (const peer of all)
      if (peer.isAlive && peer.reads < needed && this.#isOurs(peer)) this.#report(peer.member, effects);
  }

  /**
   * On the leader, records the feature level that the whole Raft group supports. Gossip forgets a voter that is down
   * while the others restart, and such a voter must not block a feature that it supports.
   */
  updateRecord(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { peers, ownMember } = this.#context;
    const { replica, records } = ownMember;
    const { voters, learners } = replica.configuration;
    const recorded = records.read('all-read');
    if (voters.length === 1 && recorded === 0) return;
    const lowest = Math.min(
      ...[...voters, ...learners].map((member) => peers.peer(nodeIdOf(member))?.reads ?? recorded),
    );
    if (lowest !== recorded) records.write('all-read', lowest, now, effects);
  }

  /** Returns the state of each feature that a node can lack, or an empty list without the cluster's state. */
  states(): FeatureState[] {
    const { state } = this.#context.ownMember.replica;
    if (state.creation === undefined) return [];
    return FEATURES.slice(BASE_FEATURE).map(({ name, number, since }) => ({
      name,
      since,
      isOn: state.features.has(number),
      lagging: this.#laggards(number).map(({ node }) => node),
    }));
  }

  #firstVersionWith(number: number): string {
    return number <= this.#oldest ? OLDEST_PEER_VERSION : (this.#known[number - 1]?.since ?? '');
  }

  #pending(): readonly number[] {
    const { raft, isLeader } = this.#context.ownMember.replica;
    const appended = this.#appended;
    return isLeader && appended !== undefined && appended.term === raft?.term ? appended.numbers : [];
  }

  /**
   * Returns the nodes that receive the log but do not support the feature. This covers both members of the Raft group
   * and nodes that follow it, including failed nodes that may return.
   */
  #laggards(number: number): Laggard[] {
    const { peers, ownMember } = this.#context;
    const { configuration } = ownMember.replica;
    const found = new Map<NodeId, Laggard['condition']>();
    for (const peer of peers.all())
      if (peer.reads < number && this.#isOurs(peer)) found.set(peer.node, peer.isAlive ? 'alive' : 'down');
    for (const member of [...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners]) {
      const peer = peers.peer(nodeIdOf(member));
      if (peer === undefined && ownMember.records.read('all-read') < number) found.set(nodeIdOf(member), 'unknown');
      else if (peer !== undefined && peer.reads < number) found.set(peer.node, peer.isAlive ? 'alive' : 'down');
    }
    return [...found].map(([node, condition]) => ({ node, condition }));
  }

  /** Returns true if the peer reads this cluster's log, or is about to. */
  #isOurs({ kind, member, clusterId, isAlive }: Peer): boolean {
    const { peers, ownMember } = this.#context;
    const { replica } = ownMember;
    if (kind === 'non-member' || peers.hasLeft(member) || replica.state.isExcluded(member)) return false;
    return clusterId === undefined ? isAlive : clusterId === replica.clusterId;
  }

  #report(member: MemberId, effects: ClusterEffect[]): void {
    const problem = this.#reported.has(member) ? undefined : this.problemOf(member);
    if (problem === undefined) return;
    this.#reported.add(member);
    warn(problem, effects);
  }
}

function refusalText({ since }: Feature, laggards: readonly Laggard[], { locations }: FeaturesContext): string {
  const named = laggards
    .slice(0, LISTED_NODES_MAX)
    .map(({ node, condition }) => `${locations.describe(node)} ${REMEDIES[condition](node)}`);
  const more =
    laggards.length > LISTED_NODES_MAX ? [`and ${laggards.length - LISTED_NODES_MAX} more (funkctl status)`] : [];
  return `this operation requires version ${since} or newer on every node: ${[...named, ...more].join('; ')}`;
}

const REMEDIES: Readonly<Record<Laggard['condition'], (node: NodeId) => string>> = {
  alive: () => 'runs an older version: upgrade it',
  down: (node) =>
    `ran an older version and is down: upgrade it, or remove it with "funkctl node rm ${shellOperand(node)}" if it is permanently lost`,
  unknown: (node) =>
    `is not a known gossip member: start it, or remove it with "funkctl node rm ${shellOperand(node)}" if it is permanently lost`,
};
