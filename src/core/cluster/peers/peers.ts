/**
 * The other nodes: reads them from Serf's members and their tags, keeps this node's own tags, and chooses the addresses through which gossip
 * is joined, and joined again after a failure.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Random, randomBelow } from '../../../base/random.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import { formatEndpoint, parseEndpoint, sameEndpoint } from '../../../model/endpoint.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import { isClusterId, isNodeId, isDataId, memberId, nodeIdOf } from '../../../model/ids.ts';
import type { JoinName } from '../../../model/join-name.ts';
import type { Member } from '../../../model/member.ts';
import type { NodeKind } from '../../../model/node-state.ts';
import {
  APPLICATION_STATES,
  TAG_HEALTH_PROBLEM,
  TAG_CLUSTER_ID,
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_FEATURES,
  TAG_MIN_VOTERS,
  TAG_PRIORITY,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_DATA_ID,
  TAG_STORAGE,
  TAG_APPLICATION,
  TAG_DEPLOYMENT,
  TAG_WEIGHT,
  TAG_YIELDS,
  TAG_ZONE,
} from '../../../model/tags.ts';
import { NODE_WEIGHT_MAX, NODE_WEIGHT_MIN } from '../../../model/shard-settings.ts';
import type { Serf } from '../../serf/serf.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterInput } from '../messages.ts';
import type { Deployment, NodeTraits } from '../../sharding/messages.ts';

/** Addresses that were found and are not members yet. */
const FOUND_MAX = 256;
/** Until the next try of an address that did not answer; doubled after each, up to the maximum. */
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 15_000;
/** Failed members are asked to join again, one in each interval: gossip is whole again soon after a network split has healed. */
const REJOIN_MS = 1_000;

/** Priorities reach from minus this to this. */
export const LEADER_PRIORITY_MAX = 100;
/** Between two push/pulls that are made because the own table of members must be old. */
const COMPARE_MS = 1_000;

/** A gossip member that is a funknode of this cluster's name. */
export interface Peer {
  readonly node: NodeId;
  readonly member: MemberId;
  readonly kind: NodeKind;
  readonly clusterId: ClusterId | undefined;
  /** The cluster that its own cluster has yielded to. */
  readonly yieldsTo?: ClusterId | undefined;
  readonly raft: Endpoint;
  readonly liveness: Endpoint | undefined;
  readonly isAlive: boolean;
  /** Its disk is nearly full, or it has a health problem: it should not lead. */
  readonly isUnfit: boolean;
  /** The highest feature of the log that it reads; 0 for none. */
  readonly reads: number;
  /** How much operators want it to lead; see {@link LEADER_PRIORITY_MAX}. */
  readonly priority: number;
  /** The minimum number of voters that its options declare; 0 for none. */
  readonly votersMin: number;
}

/** Why a join through an address failed. */
export interface JoinFailure {
  /** `host:port: reason` */
  readonly text: string;
  /** A node gossips there, and refused this one. */
  readonly hasAnswered: boolean;
}

interface Found {
  readonly endpoint: Endpoint;
  isTrying: boolean;
  retryMs: number;
  nextAt: MonotonicMs;
}

export class Peers {
  readonly #serf: Serf;
  readonly #random: Random;
  readonly #self: NodeId;
  readonly #clusterName: string;
  readonly #tags: Map<string, string> = new Map();
  readonly #found: Map<string, Found> = new Map();
  /** By address: why the last join through it failed; undefined when it succeeded. */
  readonly #answers: Map<string, JoinFailure | undefined> = new Map();
  #named: readonly JoinName[] | undefined;
  /** Where this node is reached, by tag. */
  endpoints: ReadonlyMap<string, Endpoint> = new Map();
  /** Set while the machine has lost the address of this node: what to tell the operator. */
  addressLost: string | undefined;
  #peers: Peer[] | undefined;
  /** By node id, and by member id, which has an `@`. */
  #index: ReadonlyMap<NodeId | MemberId, Peer> | undefined;
  #traits: ReadonlyMap<NodeId, NodeTraits> | undefined;
  #isSearchOver = false;
  #rejoinAt: MonotonicMs = 0;
  #isTableOld = false;
  #compareAt: MonotonicMs = 0;

  constructor({ serf, random, config }: ClusterContext) {
    this.#serf = serf;
    this.#random = random;
    this.#self = config.nodeId;
    this.#clusterName = config.clusterName;
  }

  /** To be called after each change of Serf's members. */
  membersChanged(): void {
    this.#peers = undefined;
    this.#index = undefined;
    this.#traits = undefined;
  }

  /** Nodes of this cluster name that Serf knows, dead ones and this node included; sorted by id. */
  all(): readonly Peer[] {
    this.#peers ??= this.#serf
      .members()
      .map((member) => this.#peerOf(member))
      .filter((peer) => peer !== undefined)
      .sort((a, b) => (a.node < b.node ? -1 : 1));
    return this.#peers;
  }

  alive(): readonly Peer[] {
    return this.all().filter((peer) => peer.isAlive);
  }

  peer(id: NodeId | MemberId): Peer | undefined {
    this.#index ??= new Map(this.all().flatMap((peer) => [peer.node, peer.member].map((key) => [key, peer] as const)));
    return this.#index.get(id);
  }

  /** Alive, and not suspected of being dead. */
  answers(node: NodeId): boolean {
    return this.peer(node)?.isAlive === true && !this.#serf.isSuspect(node);
  }

  /** Members that should not lead: unfit ones, and those that are stopping. */
  unfit(): MemberId[] {
    return this.all()
      .filter((peer) => peer.isUnfit || this.isLeaving(peer.node))
      .map((peer) => peer.member);
  }

  /** Undefined when gossip does not know that member, or knows its node under another data id. */
  raftEndpoint(member: MemberId): Endpoint | undefined {
    return this.peer(member)?.raft;
  }

  /** The nodes that one outside the group may follow: voters by the given configuration, and all that may be voters. */
  votersOf(clusterId: ClusterId | undefined, voters: readonly MemberId[]): { known: MemberId[]; possible: MemberId[] } {
    // The tag of a node that has just joined may not be known here yet.
    const isOurs = (peer: Peer): boolean => peer.clusterId === clusterId || peer.clusterId === undefined;
    const all = this.all().filter((peer) => peer.kind === 'voter' && isOurs(peer) && peer.node !== this.#self);
    const alive = all.filter((peer) => peer.isAlive);
    // Gossip may be cut while the voters can be reached: then all are tried that have not left.
    const likely = alive.length > 0 ? alive : all.filter(({ member }) => !this.hasLeft(member));
    const members = likely.map((peer) => peer.member);
    return { known: members.filter((member) => voters.includes(member)), possible: members };
  }

  /** The member of the highest priority above `floor`, the first of equals. */
  mostPreferred(members: readonly MemberId[], floor: number = Number.NEGATIVE_INFINITY): MemberId | undefined {
    let best: { readonly member?: MemberId; readonly priority: number } = { priority: floor };
    for (const member of members) {
      const priority = this.peer(nodeIdOf(member))?.priority ?? 0;
      if (priority > best.priority) best = { member, priority };
    }
    return best.member;
  }

  /** Living nodes that may own shards of that cluster: its own, and those without a cluster; this node included. */
  shardCandidates(clusterId: ClusterId | undefined): NodeId[] {
    return this.alive()
      .filter((peer) => peer.kind !== 'non-member' && (peer.clusterId ?? clusterId) === clusterId)
      .map((peer) => peer.node);
  }

  /** The weight and zone in the tags of each node, dead ones included. The same object until something may have changed. */
  traits(): ReadonlyMap<NodeId, NodeTraits> {
    this.#traits ??= new Map(
      this.all().map(({ node }) => {
        const tags = this.#serf.member(node)?.tags;
        const published = Number(tags?.get(TAG_WEIGHT) ?? 1);
        const weight = published >= NODE_WEIGHT_MIN && published <= NODE_WEIGHT_MAX ? published : 1;
        const application = APPLICATION_STATES.find((state) => state === tags?.get(TAG_APPLICATION));
        const zone = tags?.get(TAG_ZONE) ?? '';
        return [node, { weight, zone, application, deployment: deploymentIn(tags), tags }];
      }),
    );
    return this.#traits;
  }

  /** Gossip addresses of the living nodes, to find them after a restart of this one. */
  addressesToRemember(): Endpoint[] {
    return this.alive()
      .filter((peer) => peer.node !== this.#self && peer.kind !== 'non-member')
      .map((peer) => this.#serf.member(peer.node)?.address)
      .filter((address) => address !== undefined);
  }

  /** Where a node gossips. */
  gossipOf(node: NodeId): Endpoint | undefined {
    return this.#serf.member(node)?.address;
  }

  /** It has left gossip, as opposed to failed. */
  hasLeft(member: MemberId): boolean {
    const node = nodeIdOf(member);
    return this.peer(node)?.member === member && this.#serf.member(node)?.status === 'left';
  }

  /** Since when gossip has known it alive without interruption. */
  since({ node }: Peer): MonotonicMs {
    return this.#serf.knownSince(node) ?? Number.NEGATIVE_INFINITY;
  }

  /** It has announced that it leaves gossip. */
  isLeaving(node: NodeId): boolean {
    return this.#serf.member(node)?.status === 'leaving';
  }

  get tags(): ReadonlyMap<string, string> {
    return this.#tags;
  }

  /** What the tags would be after `changes`. */
  tagsWith(changes: ReadonlyMap<string, string | undefined>): Map<string, string> {
    const tags = new Map(this.#tags);
    for (const [name, value] of changes) {
      if (value === undefined) tags.delete(name);
      else tags.set(name, value);
    }
    return tags;
  }

  /** Keeps new tags; the caller gives them to Serf. False when nothing changes. */
  setTags(tags: ReadonlyMap<string, string>): boolean {
    const isSame = tags.size === this.#tags.size && [...tags].every(([name, value]) => this.#tags.get(name) === value);
    if (isSame) return false;
    this.#tags.clear();
    for (const [name, value] of tags) this.#tags.set(name, value);
    return true;
  }

  /**
   * Sets the endpoints of this node and returns its tags with them. A tag that the application has set to another endpoint stays. Other nodes with
   * the old address `from` run on the same machine, so they are looked for at the new one, `to`.
   */
  readdress(endpoints: ReadonlyMap<string, Endpoint>, from: string, to: string, now: MonotonicMs): Map<string, string> {
    const changes = [...endpoints].filter(([name]) => {
      const before = this.endpoints.get(name);
      return before === undefined || this.#tags.get(name) === formatEndpoint(before);
    });
    this.setTags(this.tagsWith(new Map(changes.map(([name, at]) => [name, formatEndpoint(at)]))));
    this.endpoints = endpoints;
    this.addressLost = undefined;
    const sameHost = this.#serf.members().filter(({ name, address }) => name !== this.#self && address.host === from);
    const gossip = sameHost.map(({ address }) => ({ host: to, port: address.port }));
    this.onDiscovered({ gossip, searched: false }, now);
    return new Map(this.#tags);
  }

  // Finding others.

  onDiscovered(
    { gossip, searched, named = this.#named }: Omit<Extract<ClusterInput, { kind: 'discovered' }>, 'kind'>,
    now: MonotonicMs,
  ): void {
    this.#isSearchOver ||= searched;
    this.#named = named;
    for (const endpoint of gossip) {
      const key = formatEndpoint(endpoint);
      if (this.#found.has(key)) continue;
      if (this.#found.size >= FOUND_MAX) this.#forgetLeastLikely();
      this.#found.set(key, { endpoint, isTrying: false, retryMs: RETRY_MIN_MS, nextAt: now });
    }
  }

  /** The mDNS search has run its time, and every address that it found has answered or failed to. */
  get isSearchAnswered(): boolean {
    return this.#isSearchOver && !this.isAsking;
  }

  /** The mDNS search has run its time. */
  get isSearchOver(): boolean {
    return this.#isSearchOver;
  }

  /** The names of `--join` are known, and each has been resolved or could not be. */
  get isNamed(): boolean {
    return this.#named?.every(({ addresses, problem }) => addresses.length > 0 || problem !== undefined) ?? false;
  }

  /** At least one join has succeeded: its node has sent all members that it knows. */
  get hasJoined(): boolean {
    for (const failure of this.#answers.values()) if (failure === undefined) return true;
    return false;
  }

  /** Some address was found and has neither answered yet nor failed to. */
  get isAsking(): boolean {
    for (const found of this.#found.values())
      if (found.retryMs === RETRY_MIN_MS && !this.#isMember(found.endpoint)) return true;
    return false;
  }

  /** The same, leaving out addresses where a join began before `since` and no TCP stream was accepted yet. */
  isAwaiting(since: MonotonicMs): boolean {
    for (const { endpoint, retryMs, isTrying, nextAt } of this.#found.values()) {
      if (retryMs !== RETRY_MIN_MS || this.#isMember(endpoint)) continue;
      if (!isTrying || nextAt > since || this.#serf.awaitsAnswerOf(endpoint)) return true;
    }
    return false;
  }

  /** The next address to join through, if one is due. */
  nextJoin(now: MonotonicMs): Endpoint | undefined {
    for (const [key, found] of this.#found) {
      if (this.#isMember(found.endpoint)) {
        this.#found.delete(key);
        continue;
      }
      if (found.isTrying || now < found.nextAt) continue;
      found.isTrying = true;
      found.nextAt = now;
      return found.endpoint;
    }
    return this.#nextCompare(now) ?? this.#nextRejoin(now);
  }

  /**
   * A message has come from `member`. If gossip calls it dead or does not know it, the table of members is old, and is compared with another node's
   * at once instead of at the next regular push/pull.
   */
  onHeardFrom(member: MemberId, now: MonotonicMs): void {
    if (this.peer(member)?.isAlive === true) return;
    if (this.#isTableOld) return;
    this.#isTableOld = true;
    this.#compareAt = Math.max(this.#compareAt, now);
  }

  /** The names of `--join` that no join has succeeded through, each with the reason. Of several addresses of a name one is enough. */
  unreached(): string[] {
    return (this.#named ?? []).flatMap(({ name, addresses, problem }) => {
      if (problem !== undefined) return [`${name}: ${problem}`];
      const keys = addresses.map(formatEndpoint);
      const isIn = addresses.some((at) => this.#isMember(at)) || keys.some((key) => this.#hasJoined(key));
      if (isIn) return [];
      const failure = keys.map((key) => this.#answers.get(key)).find((answer) => answer !== undefined);
      if (failure === undefined) return [`${name}: no response yet`];
      return [keys.includes(name) ? failure.text : `${name}: ${failure.text}`];
    });
  }

  /** The addresses that refused to gossip with this node, each with the reason. */
  refusals(): string[] {
    return [...this.#answers.values()].flatMap((answer) => (answer?.hasAnswered === true ? [answer.text] : []));
  }

  #hasJoined(key: string): boolean {
    return this.#answers.has(key) && this.#answers.get(key) === undefined;
  }

  onJoinEnded(endpoint: Endpoint, failure: JoinFailure | undefined, now: MonotonicMs): void {
    const key = formatEndpoint(endpoint);
    if (this.#answers.size >= FOUND_MAX && !this.#answers.has(key)) this.#answers.clear();
    this.#answers.set(key, failure);
    const found = this.#found.get(key);
    if (found === undefined) return;
    found.isTrying = false;
    found.retryMs = Math.min(found.retryMs * 2, RETRY_MAX_MS);
    found.nextAt = now + found.retryMs;
  }

  nextDeadline(): MonotonicMs {
    let next = this.#hasFailed() ? this.#rejoinAt : Number.POSITIVE_INFINITY;
    if (this.#isTableOld) next = Math.min(next, this.#compareAt);
    for (const found of this.#found.values()) if (!found.isTrying) next = Math.min(next, found.nextAt);
    return next;
  }

  #nextCompare(now: MonotonicMs): Endpoint | undefined {
    if (!this.#isTableOld || now < this.#compareAt) return undefined;
    this.#isTableOld = false;
    this.#compareAt = now + COMPARE_MS;
    const addresses = this.addressesToRemember();
    return addresses[randomBelow(this.#random, addresses.length)];
  }

  #nextRejoin(now: MonotonicMs): Endpoint | undefined {
    if (now < this.#rejoinAt || !this.#hasFailed()) return undefined;
    const failed = this.#serf
      .members()
      .filter((member) => member.status === 'failed' && this.#peerOf(member) !== undefined);
    if (failed.length === 0) return undefined;
    this.#rejoinAt = now + REJOIN_MS * (0.75 + this.#random.next() / 2);
    return failed[randomBelow(this.#random, failed.length)]?.address;
  }

  #hasFailed(): boolean {
    return this.all().some((peer) => !peer.isAlive && this.#serf.member(peer.node)?.status === 'failed');
  }

  /** Forgets the address that has failed most often: addresses change, and old ones never answer. */
  #forgetLeastLikely(): void {
    let least: [key: string, retryMs: number] | undefined;
    for (const [key, { retryMs }] of this.#found) if (least === undefined || retryMs > least[1]) least = [key, retryMs];
    if (least !== undefined) this.#found.delete(least[0]);
  }

  #isMember(endpoint: Endpoint): boolean {
    return this.#serf.members().some((member) => isPresent(member) && sameEndpoint(member.address, endpoint));
  }

  #peerOf(member: Member): Peer | undefined {
    if (!isNodeId(member.name) || member.tags.get(TAG_SERVICE_NAME) !== this.#clusterName) return undefined;
    const raft = parseEndpoint(member.tags.get(TAG_EP_RAFT) ?? '');
    const dataId = member.tags.get(TAG_DATA_ID) ?? '';
    const kind = kindOf(member.tags.get(TAG_ROLE));
    if (raft === undefined || !isDataId(dataId) || kind === undefined) return undefined;
    return {
      node: member.name,
      member: memberId(member.name, dataId),
      kind,
      clusterId: clusterIdOf(member.tags.get(TAG_CLUSTER_ID)),
      yieldsTo: clusterIdOf(member.tags.get(TAG_YIELDS)),
      raft,
      liveness: parseEndpoint(member.tags.get(TAG_EP_LIVENESS) ?? ''),
      isAlive: isPresent(member) || member.name === this.#self,
      isUnfit: member.tags.has(TAG_STORAGE) || member.tags.has(TAG_HEALTH_PROBLEM),
      reads: featuresOf(member.tags.get(TAG_FEATURES)),
      priority: priorityOf(member.tags.get(TAG_PRIORITY)),
      votersMin: Number(/^[1-7]$/.exec(member.tags.get(TAG_MIN_VOTERS) ?? '')?.[0] ?? 0),
    };
  }
}

/** Refuses to merge gossip with nodes of another cluster name. Plain Serf agents and seeds are accepted. */
export function mergeFilterFor(clusterName: string): (tags: ReadonlyMap<string, string>) => string | undefined {
  return (tags) => {
    const name = tags.get(TAG_SERVICE_NAME);
    if (!tags.has(TAG_EP_RAFT) || name === undefined || name === clusterName) return undefined;
    return `it belongs to cluster "${name}", not "${clusterName}"`;
  };
}

function isPresent(member: Member): boolean {
  return member.status === 'alive' || member.status === 'leaving';
}

function clusterIdOf(text: string | undefined): ClusterId | undefined {
  return text !== undefined && isClusterId(text) ? text : undefined;
}

function featuresOf(text: string | undefined): number {
  return /^\d{1,4}$/.test(text ?? '') ? Number(text) : 0;
}

/** 0 for a malformed tag: any node can publish one. */
function priorityOf(text: string | undefined): number {
  const priority = /^-?\d{1,3}$/.test(text ?? '') ? Number(text) : 0;
  return Math.abs(priority) <= LEADER_PRIORITY_MAX ? priority : 0;
}

function kindOf(text: string | undefined): NodeKind | undefined {
  return text === 'voter' || text === 'non-voter' || text === 'non-member' ? text : undefined;
}

/** `name@start`, as {@link TAG_DEPLOYMENT} says. */
function deploymentIn(tags: ReadonlyMap<string, string> | undefined): Deployment | undefined {
  const [, name, startedMs] = /^([^@]+)@(\d{1,15})$/.exec(tags?.get(TAG_DEPLOYMENT) ?? '') ?? [];
  return name === undefined ? undefined : { name, startedMs: Number(startedMs) };
}
