/**
 * Derives the list of peers from Serf's members and their tags, and maintains this node's own tags. It also chooses the
 * addresses to use for joining gossip, and for rejoining after a failure.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Random, randomBelow } from '../../../base/random.ts';
import type { Endpoint } from '../../../model/endpoint.ts';
import { parseHealthReport } from '../../../model/health/health-report.ts';
import { formatEndpoint, parseEndpoint, sameEndpoint } from '../../../model/endpoint.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import { isClusterId, isNodeId, isDataId, memberId, nodeIdOf } from '../../../model/ids.ts';
import type { JoinName } from '../../../model/gossip/join-name.ts';
import { isPresent, type Member } from '../../../model/gossip/member.ts';
import { mergeStatusOf } from '../../../model/cluster/merge-status.ts';
import type { NodeKind } from '../../../model/node/node-state.ts';
import { NODE_WEIGHT_MAX, NODE_WEIGHT_MIN } from '../../../model/shards/shard-settings.ts';
import {
  applicationState,
  TAG_CAPACITY,
  TAG_CLUSTER_ID,
  TAG_DATA_ID,
  TAG_DEPLOYMENT,
  TAG_EP_HTTP,
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_FEATURES,
  TAG_HEALTH,
  TAG_HEALTH_PROBLEM,
  TAG_MIN_VOTERS,
  TAG_OWN_HTTP,
  TAG_PRIORITY,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_STORAGE,
  TAG_FINISHING,
  TAG_TASKS,
  TAG_WEIGHT,
  TAG_YIELDS,
  TAG_ZONE,
} from '../../../model/gossip/tags.ts';
import type { Serf } from '../../serf/serf.ts';
import { parseTaskSets } from '../../../model/workloads/task-sets.ts';
import type { Deployment, NodeTraits } from '../../sharding/messages.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterInput } from '../messages.ts';
import { type Peer, PeerTable } from './peer-table.ts';

/** The maximum number of discovered addresses to track that do not belong to a member yet. */
const DISCOVERED_MAX = 256;
/** Any one of these members can supply the whole member list. */
const SERVICES_REMEMBERED_MAX = 8;
/** The delay before retrying an address that did not respond. It doubles after each attempt, up to the maximum. */
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 15_000;
/**
 * The interval between attempts to rejoin a failed member, so that gossip recovers soon after a network partition
 * heals.
 */
const REJOIN_MS = 1_000;

/**
 * No further address is tried while this many nodes have accepted a join and have yet to respond. Their member lists
 * usually make the other joins unnecessary, and nodes that start together would otherwise all join each other.
 */
const ACCEPTED_JOINS_MAX = 2;
/** After this time, a join no longer counts toward that limit, because its node may be paused. */
const ACCEPTED_JOIN_MS = 2_000;

/** The largest absolute value of a leader priority. */
export const LEADER_PRIORITY_MAX = 100;
/** The minimum interval between push/pulls that are triggered by a stale member table. */
const COMPARE_MS = 1_000;

/** The reason that joining through an address failed. */
export interface JoinFailure {
  /** The message, in the form `host:port: reason`. */
  readonly text: string;
  /** Whether a gossip node responded at that address and rejected this node. */
  readonly hasResponded: boolean;
}

interface DiscoveredAddress {
  readonly endpoint: Endpoint;
  isTrying: boolean;
  retryMs: number;
  nextAt: MonotonicMs;
}

type PeersContext = Pick<BaseContext, 'config' | 'random' | 'serf'>;

export class Peers {
  readonly #serf: Serf;
  readonly #random: Random;
  readonly #self: NodeId;
  readonly #clusterName: string;
  readonly #tags: Map<string, string> = new Map();
  readonly #found: Map<string, DiscoveredAddress> = new Map();
  /** The result of the last join through each address: the failure, or undefined if it succeeded. */
  readonly #joinResults: Map<string, JoinFailure | undefined> = new Map();
  #joinNames: readonly JoinName[] | undefined;
  /** This node's endpoints, keyed by tag name. */
  endpoints: ReadonlyMap<string, Endpoint> = new Map();
  /** The message to show the operator while this node's address is not assigned to any network interface. */
  addressLost: string | undefined;
  readonly #table: PeerTable = new PeerTable();
  #traits: ReadonlyMap<NodeId, NodeTraits> | undefined;
  #isSearchOver = false;
  #rejoinAt: MonotonicMs = 0;
  #isTableStale = false;
  #compareAt: MonotonicMs = 0;

  constructor({ serf, random, config }: PeersContext) {
    this.#serf = serf;
    this.#random = random;
    this.#self = config.nodeId;
    this.#clusterName = config.clusterName;
  }

  /** Must be called whenever one of Serf's members changes. */
  memberChanged(name: string): void {
    const member = this.#serf.member(name);
    this.#table.set(name, member && this.#toPeer(member));
    this.#traits = undefined;
  }

  /** Returns all nodes with this cluster name that Serf knows, sorted by ID. This includes dead nodes and this node. */
  all(): readonly Peer[] {
    return this.#table.all;
  }

  alive(): readonly Peer[] {
    return this.#table.alive;
  }

  /** Returns the nodes with the `voter` role, including dead ones. */
  withVoterRole(): readonly Peer[] {
    return this.#table.voters;
  }

  /** Returns true if any node, alive or not, advertises a cluster other than this one. */
  hasOtherCluster(clusterId: ClusterId | undefined): boolean {
    return this.#table.hasOtherCluster(clusterId);
  }

  peer(id: NodeId | MemberId): Peer | undefined {
    return this.#table.get(id);
  }

  /** Returns the member ID of a peer, a service node or a seed, all of which an operator can remove. */
  memberIdOf(node: NodeId): MemberId | undefined {
    const peer = this.peer(node);
    if (peer !== undefined) return peer.member;
    const tags = this.#serf.member(node)?.tags;
    const dataId = tags?.get(TAG_DATA_ID) ?? '';
    const isServiceNode = tags?.get(TAG_ROLE) === 'non-member' && !tags.has(TAG_EP_RAFT);
    return isServiceNode && isNodeId(node) && isDataId(dataId) ? memberId(node, dataId) : undefined;
  }

  /** Returns true if the node is alive and not suspect. */
  isResponsive(node: NodeId): boolean {
    return this.peer(node)?.isAlive === true && !this.#serf.isSuspect(node);
  }

  /** Returns true if another live node is stopping, and its tasks have not returned yet. */
  hasFinishingTasks(): boolean {
    return this.alive().some(({ node }) => node !== this.#self && this.#serf.member(node)?.tags.has(TAG_FINISHING));
  }

  /** Returns the members that should not be the leader, because they are unfit or stopping. */
  unfit(): MemberId[] {
    return this.all()
      .filter((peer) => peer.isUnfit || this.isLeaving(peer.node))
      .map((peer) => peer.member);
  }

  /** Returns undefined if gossip does not know the member, or knows its node under a different data ID. */
  raftEndpoint(member: MemberId): Endpoint | undefined {
    return this.peer(member)?.raft;
  }

  /**
   * Returns the nodes that a node outside the Raft group can follow: the voters in the given configuration (`known`),
   * those and the nodes that advertise the cluster's log (`likely`), and all nodes that might be voters (`possible`).
   */
  votersOf(
    clusterId: ClusterId | undefined,
    voters: readonly MemberId[],
  ): { known: MemberId[]; likely: MemberId[]; possible: MemberId[] } {
    // If a node has just joined, its cluster ID tag may not have reached this node yet.
    const isOurs = (peer: Peer): boolean => peer.clusterId === clusterId || peer.clusterId === undefined;
    const all = this.#table.voters.filter((peer) => isOurs(peer) && peer.node !== this.#self);
    const alive = all.filter((peer) => peer.isAlive);
    // The voters may be reachable even if gossip is partitioned, so fall back to all voters that have not left.
    const present = alive.length > 0 ? alive : all.filter(({ member }) => !this.hasLeft(member));
    const possible = present.map((peer) => peer.member);
    const likely = present
      .filter((peer) => voters.includes(peer.member) || (peer.clusterId !== undefined && holdsLog(peer)))
      .map((peer) => peer.member);
    return { known: possible.filter((member) => voters.includes(member)), likely, possible };
  }

  /** Returns the member with the highest priority above `floor`. If there is a tie, the first one wins. */
  mostPreferred(members: readonly MemberId[], floor: number = Number.NEGATIVE_INFINITY): MemberId | undefined {
    let best: { member?: MemberId; priority: number; since?: MonotonicMs } = { priority: floor };
    for (const member of members) {
      const priority = this.peer(nodeIdOf(member))?.priority ?? 0;
      // A voter that has just restarted cannot take over for an election timeout (raft.md 4.4).
      const since = this.#serf.knownSince(nodeIdOf(member)) ?? Number.POSITIVE_INFINITY;
      const isOlder = priority === best.priority && since < (best.since ?? since);
      if (priority > best.priority || isOlder) best = { member, priority, since };
    }
    return best.member;
  }

  /**
   * Returns the live nodes, including this one, that may own shards in the cluster: those that belong to it and those
   * that have no cluster yet.
   */
  shardCandidates(clusterId: ClusterId | undefined): NodeId[] {
    return this.alive()
      .filter((peer) => peer.kind !== 'non-member' && (peer.clusterId ?? clusterId) === clusterId)
      .map((peer) => peer.node);
  }

  /**
   * Returns the traits, such as weight and zone, that each node publishes in its tags. Dead nodes are included. The
   * result is cached until the membership changes.
   */
  traits(): ReadonlyMap<NodeId, NodeTraits> {
    this.#traits ??= new Map(
      this.all().map(({ node }) => {
        const { tags, tagsComplete, status } = this.#serf.member(node) ?? {};
        const published = Number(tags?.get(TAG_WEIGHT) ?? 1);
        const weight = published >= NODE_WEIGHT_MIN && published <= NODE_WEIGHT_MAX ? published : 1;
        const application = applicationState((name) => tags?.get(name));
        const zone = tags?.get(TAG_ZONE) ?? '';
        const report = tags?.get(TAG_HEALTH);
        const isLoading = report !== undefined && parseHealthReport(report).loading > 0;
        const tasks = tagsComplete === true || tags?.has(TAG_TASKS) ? parseTaskSets(tags?.get(TAG_TASKS)) : undefined;
        const deployment = parseDeploymentTag(tags);
        return [
          node,
          { weight, zone, application, isLoading, hasFailed: status === 'failed', deployment, tags, tasks },
        ];
      }),
    );
    return this.#traits;
  }

  /** Returns the gossip addresses of the live nodes, so that this node can find them after it restarts. */
  addressesToRemember(): Endpoint[] {
    return this.alive()
      .filter((peer) => peer.node !== this.#self && peer.kind !== 'non-member')
      .map((peer) => this.#serf.member(peer.node)?.address)
      .filter((address) => address !== undefined);
  }

  /**
   * Returns the gossip addresses of a few live members that only publish endpoints. They are the only ones that know
   * each other after all other nodes have restarted.
   */
  serviceAddresses(): Endpoint[] {
    const addresses: Endpoint[] = [];
    for (const { name, status, address, tags } of this.#serf.members()) {
      if (addresses.length === SERVICES_REMEMBERED_MAX) break;
      if (status !== 'alive' || name === this.#self || (tags.get(TAG_ROLE) ?? 'non-member') !== 'non-member') continue;
      if ([...tags.keys()].some((tag) => tag.startsWith('ep.'))) addresses.push(address);
    }
    return addresses;
  }

  /** Returns the node's gossip address. */
  gossipOf(node: NodeId): Endpoint | undefined {
    return this.#serf.member(node)?.address;
  }

  /** Returns true if the member has left gossip, as opposed to having failed. */
  hasLeft(member: MemberId): boolean {
    const node = nodeIdOf(member);
    return this.peer(node)?.member === member && this.#serf.member(node)?.status === 'left';
  }

  /** Returns the time at which gossip most recently started to consider the peer alive. */
  since({ node }: Peer): MonotonicMs {
    return this.#serf.knownSince(node) ?? Number.NEGATIVE_INFINITY;
  }

  /** Returns true if the node has announced that it is leaving gossip. */
  isLeaving(node: NodeId): boolean {
    return this.#serf.member(node)?.status === 'leaving';
  }

  get tags(): ReadonlyMap<string, string> {
    return this.#tags;
  }

  /** Returns a copy of the tags with `changes` applied. */
  tagsWith(changes: ReadonlyMap<string, string | undefined>): Map<string, string> {
    const tags = new Map(this.#tags);
    for (const [name, value] of changes) {
      if (value === undefined) tags.delete(name);
      else tags.set(name, value);
    }
    // An application may publish its own server as `http`, which must not hide the node's metrics.
    const http = this.endpoints.get(TAG_EP_HTTP);
    if (http === undefined || tags.get(TAG_EP_HTTP) === formatEndpoint(http)) tags.delete(TAG_OWN_HTTP);
    else tags.set(TAG_OWN_HTTP, formatEndpoint(http));
    return tags;
  }

  /** Stores new tags, which the caller must pass to Serf. Returns false if they are unchanged. */
  setTags(tags: ReadonlyMap<string, string>): boolean {
    const isSame = tags.size === this.#tags.size && [...tags].every(([name, value]) => this.#tags.get(name) === value);
    if (isSame) return false;
    this.#tags.clear();
    for (const [name, value] of tags) this.#tags.set(name, value);
    return true;
  }

  /**
   * Updates this node's endpoints and returns its updated tags. A tag that the application has set to a different
   * endpoint is preserved. Other nodes at the old address `from` run on the same machine, so this node looks for them
   * at the new address `to`.
   */
  readdress(endpoints: ReadonlyMap<string, Endpoint>, from: string, to: string, now: MonotonicMs): Map<string, string> {
    const changes = [...endpoints].filter(([name]) => {
      const before = this.endpoints.get(name);
      return before === undefined || this.#tags.get(name) === formatEndpoint(before);
    });
    this.endpoints = endpoints;
    this.setTags(this.tagsWith(new Map(changes.map(([name, at]) => [name, formatEndpoint(at)]))));
    this.addressLost = undefined;
    const sameHost = this.#serf.members().filter(({ name, address }) => name !== this.#self && address.host === from);
    const gossip = sameHost.map(({ address }) => ({ host: to, port: address.port }));
    this.onDiscovered({ gossip, searched: false }, now);
    return new Map(this.#tags);
  }

  // Discovery

  onDiscovered(
    { gossip, searched, named = this.#joinNames }: Omit<Extract<ClusterInput, { kind: 'discovered' }>, 'kind'>,
    now: MonotonicMs,
  ): void {
    this.#isSearchOver ||= searched;
    this.#joinNames = named;
    for (const endpoint of gossip) {
      const key = formatEndpoint(endpoint);
      if (this.#found.has(key)) continue;
      if (this.#found.size >= DISCOVERED_MAX) this.#evictMostFailed();
      this.#found.set(key, { endpoint, isTrying: false, retryMs: RETRY_MIN_MS, nextAt: now });
    }
  }

  /** Whether the mDNS search has finished, and every address that it found has either responded or failed. */
  get hasSearchResponse(): boolean {
    return this.#isSearchOver && !this.hasPendingJoins;
  }

  /** Whether the mDNS search has finished. */
  get isSearchOver(): boolean {
    return this.#isSearchOver;
  }

  /** Whether the `--join` names are known, and each has either been resolved or failed to resolve. */
  get areJoinNamesResolved(): boolean {
    return this.#joinNames?.every(({ addresses, problem }) => addresses.length > 0 || problem !== undefined) ?? false;
  }

  /** Whether at least one join has succeeded, which means that another node has sent its full member list. */
  get hasJoined(): boolean {
    for (const failure of this.#joinResults.values()) if (failure === undefined) return true;
    return false;
  }

  /** Whether this node is alone, and has yet to get a response or an error from one of its `--join` addresses. */
  get isFirstJoinPending(): boolean {
    return this.alive().length <= 1 && (!this.areJoinNamesResolved || this.hasPendingJoins);
  }

  /** Returns the addresses that `--join` leads to, other than this node's. */
  joinAddresses(): string[] {
    const own = this.gossipOf(this.#self);
    const all = this.#joinNames?.flatMap(({ addresses }) => addresses) ?? [];
    return all.filter((at) => own === undefined || !sameEndpoint(at, own)).map(formatEndpoint);
  }

  /** Whether any discovered address has neither responded nor failed yet. */
  get hasPendingJoins(): boolean {
    for (const found of this.#found.values())
      if (found.retryMs === RETRY_MIN_MS && !this.#isMember(found.endpoint)) return true;
    return false;
  }

  /**
   * Like `hasPendingJoins`, but ignores an address if the join started before `since` and the TCP connection has still
   * not been accepted.
   */
  isAwaiting(since: MonotonicMs): boolean {
    for (const { endpoint, retryMs, isTrying, nextAt } of this.#found.values()) {
      if (retryMs !== RETRY_MIN_MS || this.#isMember(endpoint)) continue;
      if (!isTrying || nextAt > since || this.#serf.awaitsResponseFrom(endpoint)) return true;
    }
    return false;
  }

  /** Returns the next address to join through, if a join is due. */
  nextJoin(now: MonotonicMs): Endpoint | undefined {
    const mayJoin = now >= this.#mayJoinAt();
    for (const [key, found] of this.#found) {
      if (this.#isMember(found.endpoint)) {
        this.#found.delete(key);
        continue;
      }
      if (!mayJoin || found.isTrying || now < found.nextAt) continue;
      found.isTrying = true;
      found.nextAt = now;
      return found.endpoint;
    }
    return this.#nextCompare(now) ?? this.#nextRejoin(now);
  }

  /**
   * Handles a message from `member`. If gossip considers the member dead or does not know it, the member table is
   * stale, so it is synchronized with another node immediately instead of at the next regular push/pull.
   */
  onHeardFrom(member: MemberId, now: MonotonicMs): void {
    if (this.peer(member)?.isAlive !== true) this.synchronizeSoon(now);
  }

  /** Schedules a push/pull with a random member. */
  synchronizeSoon(now: MonotonicMs): void {
    if (this.#isTableStale) return;
    this.#isTableStale = true;
    this.#compareAt = Math.max(this.#compareAt, now);
  }

  /**
   * Returns the `--join` names that this node has failed to join, along with the reasons. If a name has several
   * addresses, one successful join is enough.
   */
  unreached(): string[] {
    return (this.#joinNames ?? []).flatMap(({ name, addresses, problem }) => {
      if (problem !== undefined) return [`${name}: ${problem}`];
      const keys = addresses.map(formatEndpoint);
      const isJoined = addresses.some((at) => this.#isMember(at)) || keys.some((key) => this.#hasJoined(key));
      if (isJoined) return [];
      const failure = keys.map((key) => this.#joinResults.get(key)).find((response) => response !== undefined);
      if (failure === undefined) return [`${name}: no response yet`];
      return [keys.includes(name) ? failure.text : `${name}: ${failure.text}`];
    });
  }

  /** Whether a `--join` name, or a discovered or remembered address, has not led to a member. */
  get hasUnreached(): boolean {
    return this.unreached().length > 0 || [...this.#found.values()].some(({ endpoint }) => !this.#isMember(endpoint));
  }

  /** Returns the addresses that refused to gossip with this node, each with the reason. */
  refusals(): string[] {
    return [...this.#joinResults.values()].flatMap((response) =>
      response?.hasResponded === true ? [response.text] : [],
    );
  }

  /** Returns why the last join through this address failed, if it did. */
  joinFailureAt(endpoint: Endpoint): JoinFailure | undefined {
    return this.#joinResults.get(formatEndpoint(endpoint));
  }

  #hasJoined(key: string): boolean {
    return this.#joinResults.has(key) && this.#joinResults.get(key) === undefined;
  }

  onJoinEnded(endpoint: Endpoint, failure: JoinFailure | undefined, now: MonotonicMs): void {
    const key = formatEndpoint(endpoint);
    if (this.#joinResults.size >= DISCOVERED_MAX && !this.#joinResults.has(key)) this.#joinResults.clear();
    this.#joinResults.set(key, failure);
    const found = this.#found.get(key);
    if (found === undefined) return;
    found.isTrying = false;
    found.retryMs = Math.min(found.retryMs * 2, RETRY_MAX_MS);
    found.nextAt = now + found.retryMs;
  }

  nextDeadline(): MonotonicMs {
    let next = this.#hasFailed() ? this.#rejoinAt : Number.POSITIVE_INFINITY;
    if (this.#isTableStale) next = Math.min(next, this.#compareAt);
    let joinAt = Number.POSITIVE_INFINITY;
    for (const found of this.#found.values()) if (!found.isTrying) joinAt = Math.min(joinAt, found.nextAt);
    return joinAt < next ? Math.min(next, Math.max(joinAt, this.#mayJoinAt())) : next;
  }

  #mayJoinAt(): MonotonicMs {
    const starts: MonotonicMs[] = [];
    for (const { isTrying, endpoint, nextAt } of this.#found.values())
      if (isTrying && this.#serf.awaitsResponseFrom(endpoint)) starts.push(nextAt);
    return (starts.sort((a, b) => b - a)[ACCEPTED_JOINS_MAX - 1] ?? Number.NEGATIVE_INFINITY) + ACCEPTED_JOIN_MS;
  }

  #nextCompare(now: MonotonicMs): Endpoint | undefined {
    if (!this.#isTableStale || now < this.#compareAt) return undefined;
    this.#isTableStale = false;
    this.#compareAt = now + COMPARE_MS;
    const addresses = this.addressesToRemember();
    return addresses[randomBelow(this.#random, addresses.length)];
  }

  #nextRejoin(now: MonotonicMs): Endpoint | undefined {
    if (now < this.#rejoinAt || !this.#hasFailed()) return undefined;
    const failed = this.#table.dead
      .map((peer) => this.#serf.member(peer.node))
      .filter((member) => member?.status === 'failed');
    if (failed.length === 0) return undefined;
    this.#rejoinAt = now + REJOIN_MS * (0.75 + this.#random.next() / 2);
    return failed[randomBelow(this.#random, failed.length)]?.address;
  }

  #hasFailed(): boolean {
    return this.#table.dead.some((peer) => this.#serf.member(peer.node)?.status === 'failed');
  }

  /**
   * Evicts the address that has failed most often. Nodes change their addresses over time, and the old addresses never
   * respond again.
   */
  #evictMostFailed(): void {
    let least: [key: string, retryMs: number] | undefined;
    for (const [key, { retryMs }] of this.#found) if (least === undefined || retryMs > least[1]) least = [key, retryMs];
    if (least !== undefined) this.#found.delete(least[0]);
  }

  #isMember(endpoint: Endpoint): boolean {
    return this.#serf.members().some((member) => isPresent(member) && sameEndpoint(member.address, endpoint));
  }

  #toPeer(member: Member): Peer | undefined {
    if (!isNodeId(member.name) || member.tags.get(TAG_SERVICE_NAME) !== this.#clusterName) return undefined;
    const raft = parseEndpoint(member.tags.get(TAG_EP_RAFT) ?? '');
    const dataId = member.tags.get(TAG_DATA_ID) ?? '';
    const kind = parseRoleTag(member.tags.get(TAG_ROLE));
    if (raft === undefined || !isDataId(dataId) || kind === undefined) return undefined;
    const id = memberId(member.name, dataId);
    return {
      node: member.name,
      member: id,
      kind,
      clusterId: parseClusterIdTag(member.tags.get(TAG_CLUSTER_ID)),
      yieldsTo: parseClusterIdTag(member.tags.get(TAG_YIELDS)),
      merge: mergeStatusOf(member.tags),
      raft,
      liveness: parseEndpoint(member.tags.get(TAG_EP_LIVENESS) ?? ''),
      isAlive: isPresent(member) || member.name === this.#self,
      seenAt: this.peer(id)?.seenAt ?? this.#serf.knownSince(member.name) ?? Number.NEGATIVE_INFINITY,
      isUnfit: member.tags.has(TAG_STORAGE) || member.tags.has(TAG_HEALTH_PROBLEM),
      reads: parseFeaturesTag(member.tags.get(TAG_FEATURES)),
      priority: parsePriorityTag(member.tags.get(TAG_PRIORITY)),
      votersMin: Number(/^[1-7]$/.exec(member.tags.get(TAG_MIN_VOTERS) ?? '')?.[0] ?? 0),
      capacityBytes: parseCapacityTag(member.tags.get(TAG_CAPACITY)),
      zone: member.tags.get(TAG_ZONE),
    };
  }
}

/**
 * Returns true if the peer has its cluster's log, and so can keep that cluster going. The role is not enough, because
 * a machine with an empty disk advertises the ID that it has heard from any other node.
 */
export function holdsLog({ kind = 'voter', merge }: Partial<Pick<Peer, 'kind' | 'merge'>>): boolean {
  return kind === 'voter' && merge?.hasNoLog !== true;
}

/**
 * Returns a filter that rejects gossip merges with nodes that have a different cluster name. Plain Serf agents and
 * seeds are accepted.
 */
export function mergeFilterFor(clusterName: string): (tags: ReadonlyMap<string, string>) => string | undefined {
  return (tags) => {
    const name = tags.get(TAG_SERVICE_NAME);
    if (!tags.has(TAG_EP_RAFT) || name === undefined || name === clusterName) return undefined;
    return `it belongs to cluster "${name}", not "${clusterName}"`;
  };
}

function parseClusterIdTag(text: string | undefined): ClusterId | undefined {
  return text !== undefined && isClusterId(text) ? text : undefined;
}

function parseCapacityTag(text: string | undefined): number | undefined {
  return /^[1-9]\d{7,14}$/.test(text ?? '') ? Number(text) : undefined;
}

function parseFeaturesTag(text: string | undefined): number {
  return /^\d{1,4}$/.test(text ?? '') ? Number(text) : 0;
}

/** Returns 0 for a malformed tag, which any node could publish. */
function parsePriorityTag(text: string | undefined): number {
  const priority = /^-?\d{1,3}$/.test(text ?? '') ? Number(text) : 0;
  return Math.abs(priority) <= LEADER_PRIORITY_MAX ? priority : 0;
}

function parseRoleTag(text: string | undefined): NodeKind | undefined {
  return text === 'voter' || text === 'non-voter' || text === 'non-member' ? text : undefined;
}

/** Parses the {@link TAG_DEPLOYMENT} tag, which has the form `name@start`. */
function parseDeploymentTag(tags: ReadonlyMap<string, string> | undefined): Deployment | undefined {
  const [, name, startedMs] = /^([^@]+)@(\d{1,15})$/.exec(tags?.get(TAG_DEPLOYMENT) ?? '') ?? [];
  return name === undefined ? undefined : { name, startedMs: Number(startedMs) };
}
