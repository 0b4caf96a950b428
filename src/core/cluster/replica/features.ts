/**
 * Entries that older versions cannot read stay out of the log until every node of the cluster reads them (model/features.ts). The leader then turns
 * the feature on, by an entry. From there on nodes of older versions are kept out: they get no entry, no snapshot and no lease, so that nothing
 * stops them, and go on when they are upgraded.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { FEATURES, type Feature, type FeatureName, type FeatureState, LAST_FEATURE } from '../../../model/features.ts';
import { type MemberId, type NodeId, nodeIdOf, type RequestId, type Term } from '../../../model/ids.ts';
import { encodeCommand } from '../../../wire/command/command.ts';
import type { RaftOutcome } from '../../raft/messages.ts';
import type { ClusterContext } from '../context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peer } from '../peers/peers.ts';
import type { ConsensusEffect } from './consensus.ts';
import { shellOperand } from '../../../model/text/printed-text.ts';

/** Nodes that a refusal names. */
const NAMED_MAX = 5;
/** A node that is kept out asks again several times within this. */
const REFUSED_MS = 5_000;

/** A node that does not read a feature, as far as this one knows. */
interface Laggard {
  readonly node: NodeId;
  readonly condition: 'alive' | 'down' | 'unknown';
}

export class Features {
  readonly #context: ClusterContext;
  readonly #known: readonly Feature[];
  /** The entry that turns a feature on, appended by this leader and not applied yet. */
  #appended: { readonly number: number; readonly term: Term } | undefined;
  /** Set while Raft is given that entry: it may refuse it within that call. */
  #proposing: RequestId | undefined;
  /** Members that were kept out and reported. */
  readonly #reported: Set<MemberId> = new Set();
  /** As of the last turn. */
  #seen: { readonly peers: readonly Peer[]; readonly needed: number; readonly isLeader: boolean } | undefined;
  /** A voter said lately that this node cannot read the log. */
  #tooOld: { readonly since: string; readonly until: MonotonicMs } | undefined;

  /** `known`: another table, for tests. */
  constructor(context: ClusterContext, known: readonly Feature[] = FEATURES) {
    this.#context = context;
    this.#known = known;
  }

  /**
   * For a leader, before it proposes entries of the feature. Undefined when the log may hold them from now on: it is on, or the entry that turns it on
   * was appended just now. Else the reason, which names the nodes that hold it back.
   */
  enable(name: FeatureName, now: MonotonicMs, effects: ClusterEffect[]): string | undefined {
    const feature = FEATURES.find((one) => one.name === name) as Feature;
    const { number } = feature;
    const { replica } = this.#context.ownMember;
    if (replica.state.features.has(number) || this.#pending === number) return undefined;
    const laggards = this.#laggards(number);
    if (laggards.length > 0) return refusalText(feature, laggards);
    const requestId = this.#context.nextRequestId();
    this.#proposing = requestId;
    replica.step({ kind: 'propose', requestId, items: [encodeCommand({ kind: 'feature', number })] }, now, effects);
    // If Raft has refused it, it refuses what the caller proposes next as well, and says why: nothing is smaller than this entry.
    const { raft } = replica;
    if (this.#proposing === requestId && raft !== undefined) this.#appended = { number, term: raft.term };
    this.#proposing = undefined;
    return undefined;
  }

  /** Why a member cannot be sent requests of the feature; undefined if it reads them. */
  refusalBy(member: MemberId, name: FeatureName): string | undefined {
    const feature = FEATURES.find((one) => one.name === name) as Feature;
    const node = nodeIdOf(member);
    const reads = this.#context.peers.peer(node)?.reads ?? 0;
    return reads >= feature.number ? undefined : refusalText(feature, [{ node, condition: 'alive' }]);
  }

  /** The highest feature that this node reads. */
  get reads(): number {
    return this.#context.config.reads ?? LAST_FEATURE;
  }

  /** True when the reply was to a proposal of this part. */
  onRaftReply(requestId: RequestId, outcome: RaftOutcome): boolean {
    if (requestId !== this.#proposing) return false;
    if (outcome.kind === 'refused') this.#proposing = undefined;
    return true;
  }

  /** A node must read the features up to this number to take part in the cluster; 0 while every version may. */
  get needed(): number {
    return Math.max(this.#pending ?? 0, this.#context.ownMember.replica.state.highestFeature);
  }

  /** The log may hold entries that this member cannot read. */
  isKeptOut(member: MemberId): boolean {
    const { needed } = this;
    return needed > 0 && (this.#context.peers.peer(nodeIdOf(member))?.reads ?? needed) < needed;
  }

  /** For operators: why a member is kept out; undefined if it is not. */
  problemOf(member: MemberId): string | undefined {
    if (!this.isKeptOut(member)) return undefined;
    const since = this.#sinceOf(this.needed);
    return (
      `node ${nodeIdOf(member)} runs a version of funknode that cannot read this cluster's log, ` +
      `so it cannot participate: install version ${since} or newer on that node`
    );
  }

  /** Entries for a voter that was replaced by an older version: to Raft they are lost on the way. */
  isWithheld(effect: ConsensusEffect): boolean {
    return (
      effect.kind === 'send' &&
      effect.message.kind === 'appendReq' &&
      effect.message.entries.length > 0 &&
      this.isKeptOut(effect.to)
    );
  }

  /** What this node says that it reads when it asks `voter` for the log: version 0.1.0 knows the question only without that. */
  readsFor(voter: MemberId): number {
    return (this.#context.peers.peer(nodeIdOf(voter))?.reads ?? 0) === 0 ? 0 : this.reads;
  }

  /** Whether a node that asks this one for the log gets it; `reads`: the highest feature that it reads, as it says itself. */
  mayFollow(member: MemberId, reads: number, effects: ClusterEffect[]): boolean {
    if (reads >= this.needed) return true;
    // Gossip may not know yet that its node was upgraded, or replaced by an older version.
    if (this.isKeptOut(member)) this.#report(member, effects);
    const answer = { kind: 'tooOld', since: this.#sinceOf(this.needed) } as const;
    if (reads > 0) this.#context.router.send(member, { kind: 'response', id: 0, answer }, effects);
    return false;
  }

  /** A voter has refused the log to this node. */
  onTooOld(since: string, now: MonotonicMs): void {
    this.#tooOld = { since, until: now + REFUSED_MS };
  }

  /** The version that this node needs to take part in its cluster; undefined if it has that. */
  lacking(now: MonotonicMs): string | undefined {
    return this.#tooOld !== undefined && now < this.#tooOld.until ? this.#tooOld.since : undefined;
  }

  /** After every input: a leader reports the nodes that it keeps out. */
  evaluate(effects: ClusterEffect[]): void {
    const { needed } = this;
    if (needed === 0) return;
    const { isLeader } = this.#context.ownMember.replica;
    const all = this.#context.peers.all();
    const seen = this.#seen;
    if (seen?.peers === all && seen.needed === needed && seen.isLeader === isLeader) return;
    this.#seen = { peers: all, needed, isLeader };
    for (const member of this.#reported) if (!this.isKeptOut(member)) this.#reported.delete(member);
    if (!isLeader) return;
    for (const peer of all)
      if (peer.isAlive && this.#isOurs(peer) && peer.reads < needed) this.#report(peer.member, effects);
  }

  /**
   * On the leader: records which features the whole Raft group reads. Gossip forgets a voter that is down when the others restart, and that voter must not
   * hold back a feature that it can read.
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

  /** Empty while this node does not know the state of its cluster. */
  states(): FeatureState[] {
    const { state } = this.#context.ownMember.replica;
    if (state.creation === undefined) return [];
    return FEATURES.map(({ name, number, since }) => ({
      name,
      since,
      isOn: state.features.has(number),
      lagging: this.#laggards(number).map(({ node }) => node),
    }));
  }

  #sinceOf(number: number): string {
    return this.#known[number - 1]?.since ?? '';
  }

  get #pending(): number | undefined {
    const { raft, isLeader } = this.#context.ownMember.replica;
    return isLeader && this.#appended?.term === raft?.term ? this.#appended?.number : undefined;
  }

  /** All who get the log: members of the Raft group, and nodes that follow it, also those that have failed and may return. */
  #laggards(number: number): Laggard[] {
    const { peers, ownMember } = this.#context;
    const { configuration } = ownMember.replica;
    const found = new Map<NodeId, Laggard['condition']>();
    for (const peer of peers.all())
      if (this.#isOurs(peer) && peer.reads < number) found.set(peer.node, peer.isAlive ? 'alive' : 'down');
    for (const member of [...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners]) {
      const peer = peers.peer(nodeIdOf(member));
      if (peer === undefined && ownMember.records.read('all-read') < number) found.set(nodeIdOf(member), 'unknown');
      else if (peer !== undefined && peer.reads < number) found.set(peer.node, peer.isAlive ? 'alive' : 'down');
    }
    return [...found].map(([node, condition]) => ({ node, condition }));
  }

  /** It reads the log of this cluster, or is about to. */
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

function refusalText({ since }: Feature, laggards: readonly Laggard[]): string {
  const named = laggards.slice(0, NAMED_MAX).map(({ node, condition }) => `${node} ${CURES[condition](node)}`);
  const more = laggards.length > NAMED_MAX ? [`and ${laggards.length - NAMED_MAX} more (funkctl status)`] : [];
  return `this operation requires version ${since} or newer on every node: ${[...named, ...more].join('; ')}`;
}

const CURES: Readonly<Record<Laggard['condition'], (node: NodeId) => string>> = {
  alive: () => 'runs an older version: upgrade it',
  down: (node) =>
    `ran an older version and is down: upgrade it, or remove it with "funkctl node rm ${shellOperand(node)}"`,
  unknown: (node) =>
    `is not a known gossip member: start it, or remove it with "funkctl node rm ${shellOperand(node)}"`,
};
