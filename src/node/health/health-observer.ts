/** Builds this node's health report from replication progress, leases, the quota and tests of its peers' ports. */
import type { PortState } from '../../io/transport/tcp-probe.ts';
import { endpointTag } from '../../model/node/cluster-source.ts';
import { type Endpoint, parseEndpoint, sameEndpoint } from '../../model/endpoint.ts';
import {
  type ClusterPair,
  frozenNodes,
  type HealthReport,
  type JobProblems,
  type MissingEndpoint,
  type MissingTasks,
  type NodePort,
  parseHealthReport,
  type PeerContact,
  type Service,
  type UnmetRule,
} from '../../model/health/health-report.ts';
import { type NodeId, nodeIdOf } from '../../model/ids.ts';
import type { NodeLocation } from '../../model/node/node-location.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import { isTooSmallToVote, storeProblem } from '../../model/health/store-problem.ts';
import { isSamePlacement, type Placement, placementOf, unmetRules } from '../../model/health/unmet-rules.ts';
import {
  TAG_CAPACITY,
  TAG_CLUSTER_ID,
  TAG_ENTITIES,
  TAG_EP_CLIENT,
  TAG_EP_HTTP,
  TAG_EP_LIVENESS,
  TAG_EP_MANAGEMENT,
  TAG_EP_RAFT,
  TAG_HEALTH,
  TAG_ROLE,
  TAG_ZONE,
} from '../../model/gossip/tags.ts';
import type { ClockComparison } from './clock-check.ts';
import { DiscoveredPeers, type PeerDiscovery } from './discovered-peers.ts';
import { findMissingTasks, tasksMissedByOthers } from './missing-tasks.ts';
import type { PortChecks } from './port-checks.ts';
import { RecentActivity } from './recent-activity.ts';
import { missedByOthers, RoutedServices } from './routed-services.ts';
import { findTaskProblems, type StoredSets } from './task-monitor.ts';

/** A condition is reported once it has lasted this long, so that elections and restarts are not. */
const PERSISTS_MS = 2_500;
/** The time that entities get to start, or to give up their shards. */
const ENTITIES_FAILED_MS = 10_000;
/** The time that a new owner gets to publish its endpoint or task sets. By default, routers hold requests as long. */
const ENDPOINT_MS = 5_000;
/** A voter is stalled if it lacks an entry that was committed this long ago. */
const LAG_MS = 5_000;
/** The interval between tests of an open port, for each watched peer. */
const ROUTINE_MS_PER_PEER = 15_000;
/** The interval between tests of a port that is closed, or whose protocol is not working. */
const SUSPECT_MS = 5_000;
/** The minimum interval between tests that callers request. */
const REQUESTED_MS = 1_000;
/** To avoid a flood in larger clusters, only voters report a lost lease, and only a node's watchers its endpoints. */
const REPORTERS_MAX = 64;
/** With fewer zones or voters than this, the quorum always depends on one zone. */
const ZONES_MIN = 3;

export interface HealthSample {
  readonly view: NodeView;
  readonly stats: NodeStats;
  readonly now: number;
  readonly contactWith: (node: NodeId) => PeerContact;
  /** Whether a caller has asked for all ports to be tested now. */
  readonly isRequested: boolean;
  readonly jobs?: JobProblems;
  readonly taskSets?: StoredSets;
  readonly lastSeen?: readonly NodeLocation[];
  readonly clock?: ClockComparison;
  readonly otherSecret?: readonly string[];
}

export class HealthObserver {
  readonly activity: RecentActivity = new RecentActivity();
  readonly #ports: PortChecks;
  readonly #services: RoutedServices = new RoutedServices();
  readonly #discovered: DiscoveredPeers | undefined;
  /** When each current condition was first observed. */
  #since: Map<string, number> = new Map();
  #previousSince: Map<string, number> = new Map();
  /** The commit index at recent samples, oldest first. */
  readonly #commits: { readonly at: number; readonly index: number }[] = [];
  /** The last evaluation of the placement rules, which takes time in proportion to the rules times the nodes. */
  #rules: { readonly placement: Placement; readonly unmet: readonly UnmetRule[] } | undefined;
  #wasRedundant = false;

  constructor(ports: PortChecks, discovery?: PeerDiscovery) {
    this.#ports = ports;
    this.#discovered = discovery && new DiscoveredPeers(ports, discovery);
  }

  /** Whether the last sample showed a condition that is reported if it persists. */
  get hasConditions(): boolean {
    return this.#since.size > 0 || this.#discovered?.hasSuspicions === true;
  }

  observe(sample: HealthSample): HealthReport {
    const { view, stats, now } = sample;
    this.#previousSince = this.#since;
    this.#since = new Map();
    this.#ports.prune();
    const isLeader = view.role === 'Leader';
    const responsive = isLeader ? view.members.filter((member) => this.#isWronglyFailed(member, sample)) : [];
    const peers = watchedPeers(view);
    const entityTags = ownEntityTags(sample);
    const lacksEntities = ({ name, status, tags, tagsComplete }: MemberView): boolean =>
      status === 'alive' &&
      tagsComplete &&
      entityTags.some((tag) => !tags.has(tag)) &&
      ownsShards(view, name) &&
      this.#persists(`entities ${name}`, now);
    const unreachable = [
      ...peers.flatMap((peer) => this.#unreachablePorts(peer, sample, entityTags, peers.length)),
      ...responsive.map(({ name, address }): NodePort => ({ node: name, service: 'ping', port: address.port })),
    ];
    const { unreachable: discovered = [], otherClusters = [] } = this.#discovered?.observe(view, now) ?? {};
    const isLastVoter = this.#hasLostRedundancy(view) && isLeader;
    const { bytes, chargedBytes = bytes } = stats.kv;
    return {
      ...this.activity.observe(view, stats, now, unreachable),
      lastVoter: isLastVoter ? [view.id] : [],
      jobs: isLeader ? (sample.jobs ?? {}) : {},
      isMostlyHistory: chargedBytes > 2 * bytes,
      unreachable,
      discovered: discovered.filter(({ node }) => !unreachable.some((port) => port.node === node)),
      lastSeen: sample.lastSeen ?? [],
      minutesAhead: sample.clock?.minutesAhead ?? 0,
      untimely: sample.clock?.blocksTls === true ? [view.id] : [],
      otherSecret: sample.otherSecret ?? [],
      otherClusters: this.#otherClusters(sample, otherClusters),
      stalled: isLeader ? this.#stalledVoters(sample) : [],
      responsive: responsive.map(({ name }) => name),
      uncompacted: stats.raft?.isEtcdUncompacted === true ? [view.id] : [],
      small: isLeader ? smallNodes(sample) : [],
      noEntities: [
        ...peers.filter(lacksEntities).map(({ name }) => name),
        ...(this.#hasFailedEntities(sample) ? [view.id] : []),
      ],
      noEndpoint: [...this.#missingEndpoints(sample, peers), ...missedByOthers(view)],
      noTasks: [...this.#missingTasks(sample, peers), ...tasksMissedByOthers(view)],
      tasks: findTaskProblems(view, stats, (what, forMs) => this.#persists(what, now, forMs), sample.taskSets),
      noLease: this.#lacksLease(sample) ? [view.id] : [],
      loading: this.#countStillLoading(sample),
      sameZone: isLeader ? votersInCriticalZone(view) : [],
      unmetRules: isLeader ? this.#unmetRules(view) : [],
      store: isLeader ? storeProblem(stats.kv) : undefined,
    };
  }

  /** The log records a graceful shrink and a declared size. Only the running nodes remember that voters were removed. */
  #hasLostRedundancy({ configuration: { voters }, members, leader, shrunkFrom = 0, minVoters = 0 }: NodeView): boolean {
    // A pair of nodes has two voters while one hands over to the other.
    if (voters.length > 2) this.#wasRedundant = true;
    if (voters.length !== 1 || minVoters === 1) return false;
    const reported = members.find(({ name }) => name === leader)?.tags.get(TAG_HEALTH);
    if (reported !== undefined && parseHealthReport(reported).lastVoter.length > 0) this.#wasRedundant = true;
    return this.#wasRedundant || shrunkFrom > 2 || minVoters > 1;
  }

  #otherClusters({ view, now }: HealthSample, discovered: readonly ClusterPair[]): ClusterPair[] {
    const { clusterId: ours, ignoredClusters = [], role, members } = view;
    if (ours === undefined || (role !== 'Leader' && role !== 'Follower' && members.length > REPORTERS_MAX)) return [];
    const ignored = ignoredClusters
      .filter(({ clusterId }) => this.#persists(`cluster ${clusterId}`, now))
      .map(({ clusterId: theirs, address }) => ({ ours, theirs, address }));
    return [...new Map([...discovered, ...ignored].map((pair) => [pair.theirs, pair])).values()];
  }

  #unmetRules(view: NodeView): readonly UnmetRule[] {
    const placement = placementOf(view, view.shardSettings);
    if (placement === undefined) return [];
    if (this.#rules === undefined || !isSamePlacement(this.#rules.placement, placement))
      this.#rules = { placement, unmet: unmetRules(placement) };
    return this.#rules.unmet;
  }

  /** Records that a condition holds. It is forgotten at the first sample in which this is not called. */
  #persists(condition: string, now: number, forMs: number = PERSISTS_MS): boolean {
    const since = this.#previousSince.get(condition) ?? now;
    this.#since.set(condition, since);
    return now - since >= forMs;
  }

  #isWronglyFailed({ name, status }: MemberView, { view, contactWith, now }: HealthSample): boolean {
    if (status !== 'failed') return false;
    const { respondsToRaft, renewsLease } = contactWith(name as NodeId);
    // Gossip can detect a killed process before its lease has expired.
    const forMs = Math.max(PERSISTS_MS, view.timing?.leaseMs ?? 0);
    return (respondsToRaft || renewsLease) && this.#persists(`responsive ${name}`, now, forMs);
  }

  /** A node whose entities fail keeps its shards only if no other node can take them, as when the database is down. */
  #hasFailedEntities({ view, now }: HealthSample): boolean {
    const hasFailed = view.members.some(({ name, tags }) => name === view.id && tags.has(TAG_ENTITIES));
    if (!hasFailed || view.leader === undefined || view.waiting?.reason === 'conflict') return false;
    const isNeeded = view.shardMap === undefined || ownsShards(view, view.id);
    return isNeeded && this.#persists('own entities', now, ENTITIES_FAILED_MS);
  }

  #missingEndpoints({ view, stats, now }: HealthSample, watched: readonly MemberView[]): MissingEndpoint[] {
    // Without a leader, the shard map may be out of date.
    if (view.leader === undefined) return [];
    const peers = view.members.length > REPORTERS_MAX ? watched : view.members;
    return this.#services
      .findMissing(view, stats.routing, peers, now)
      .filter(({ node }) => ownsShards(view, node))
      .filter(({ node, service }) => this.#persists(`endpoint ${service} ${node}`, now, ENDPOINT_MS));
  }

  #missingTasks({ view, now, taskSets }: HealthSample, watched: readonly MemberView[]): MissingTasks[] {
    if (view.leader === undefined) return [];
    return findMissingTasks(view, view.members.length > REPORTERS_MAX ? watched : view.members)
      .filter(({ node, set }) => ownsShards(view, node) && !taskSets?.paused.includes(set))
      .filter(({ node, set }) => this.#persists(`tasks ${set} ${node}`, now, ENDPOINT_MS));
  }

  #countStillLoading({ stats: { sharding }, now }: HealthSample): number {
    const { shardsLoading, shardsFailing } = sharding;
    return shardsLoading > 0 && this.#persists('loading', now) ? shardsLoading : shardsFailing;
  }

  #lacksLease({ view, now }: HealthSample): boolean {
    if (view.holdsLease || view.leader === undefined) return false;
    if (view.role === 'NonVoter' && view.members.length > REPORTERS_MAX) return false;
    return ownsShards(view, view.id) && this.#persists('lease', now);
  }

  #stalledVoters({ view, stats: { raft }, now, contactWith }: HealthSample): string[] {
    if (raft === undefined) return [];
    const commits = this.#commits;
    if (commits.at(-1)?.index !== raft.commitIndex) commits.push({ at: now, index: raft.commitIndex });
    while (now - (commits[1]?.at ?? now) >= LAG_MS) commits.shift();
    const dueIndex = commits.find(({ at }) => now - at >= LAG_MS)?.index ?? 0;
    return view.configuration.voters.map(nodeIdOf).filter((node) => {
      const lag = raft.lag?.[node];
      const member = view.members.find(({ name }) => name === node);
      // Every node already knows about voters that gossip considers gone.
      if (lag === undefined || member === undefined) return false;
      const { respondsToRaft } = contactWith(node);
      if (member.status !== 'alive' && !respondsToRaft) return false;
      // A node that has lost its data responds as a learner, while the voter with its node ID is gone.
      const isWorking = respondsToRaft && member.raft === 'Voter' && raft.lastIndex - lag >= dueIndex;
      return !isWorking && this.#persists(`stalled ${node}`, now);
    });
  }

  #unreachablePorts(peer: MemberView, sample: HealthSample, entityTags: readonly string[], peers: number): NodePort[] {
    const { view, now, isRequested } = sample;
    const { name: node, address, tags } = peer;
    const contact = sample.contactWith(node as NodeId);
    const isFailed = peer.status === 'failed';
    const suspects: Partial<Record<Service, boolean>> = {
      raft: isFailed || !view.holdsLease || (view.role === 'Leader' && peer.raft !== '' && !contact.respondsToRaft),
      gossip: isFailed || contact.missesGossipPings,
    };
    const ageMsMax = (service: Service, state: PortState | undefined): number => {
      if (isRequested) return state === undefined ? 0 : REQUESTED_MS;
      const isDoubtful = state === undefined ? service === 'entities' : state !== 'open';
      return suspects[service] === true || isDoubtful ? SUSPECT_MS : ROUTINE_MS_PER_PEER * peers;
    };
    // Entity calls fail only between nodes that are both part of the working cluster.
    const isCalled = entityTags.length > 0 && view.leader !== undefined && ownsShards(view, node);
    const tcp = tcpPortsOf(peer, isCalled ? entityTags : []).map((to) => ({
      ...to,
      state: this.#ports.refresh(peer, to, now, (state) => ageMsMax(to.service, state)).state,
    }));
    const ports: NodePort[] = tcp
      .filter(({ state }) => state === 'refused' || state === 'silent')
      .map(({ service, port }) => ({ node, service, port }));
    if (isFailed) {
      // A process that has exited is not a network problem. The wait ensures that its ports have been tested since.
      const hasExited = tcp.some(({ service, state }) => service === 'raft' && state === 'refused');
      // A reinstalled machine responds on the same ports, under a new ID.
      const isReplaced = view.members.some((one) => one.status === 'alive' && sameEndpoint(one.address, address));
      if (!this.#persists(`failed ${node}`, now, 2 * SUSPECT_MS) || hasExited || isReplaced) return [];
    }
    if (isFailed || (contact.missesGossipPings && this.#persists(`ping ${node}`, now)))
      ports.push({ node, service: 'ping', port: address.port });
    const liveness = contact.missesLivenessPings ? parseEndpoint(tags.get(TAG_EP_LIVENESS) ?? '') : undefined;
    if (liveness !== undefined && this.#persists(`liveness ${node}`, now))
      ports.push({ node, service: 'liveness', port: liveness.port });
    // Gossip takes several seconds to confirm that a machine has died. Until then, its ports look blocked.
    const isHeard = contact.respondsToRaft || contact.renewsLease || now - (peer.lastHeard ?? now) < PERSISTS_MS;
    const mayBeDead = !isFailed && ports.some(({ service }) => service === 'raft' || service === 'liveness');
    return mayBeDead && !this.#persists(`blocked ${node}`, now, 2 * SUSPECT_MS) && !isHeard ? [] : ports;
  }
}

/** Returns the endpoint tags of the entities that this node hosts. */
function ownEntityTags({ view, stats }: HealthSample): string[] {
  const own = view.members.find(({ name }) => name === view.id)?.tags;
  return (stats.entities ?? []).map(({ service }) => endpointTag(service)).filter((tag) => own?.has(tag));
}

/** Returns the nodes that are too small to be promoted, and the voters whose memory limits a nearly full store. */
function smallNodes({ view, stats: { kv } }: HealthSample): string[] {
  const { bytes, chargedBytes = bytes, bytesMax = 0 } = kv;
  const isShort = storeProblem({ ...kv, alarms: [] }) !== undefined;
  const isSmall = ({ status, tags, raft }: MemberView): boolean => {
    if (status !== 'alive' || (tags.get(TAG_CLUSTER_ID) ?? view.clusterId) !== view.clusterId) return false;
    const capacity = Number(tags.get(TAG_CAPACITY));
    return raft === 'Voter' ? isShort && capacity <= bytesMax : isTooSmallToVote(capacity, bytesMax, chargedBytes);
  };
  return view.members.filter(isSmall).map(({ name }) => name);
}

/** Returns the voters in a zone that the quorum depends on, if that is avoidable. Without zones, hosts count. */
function votersInCriticalZone({ members, clusterId, configuration }: NodeView): string[] {
  const { voters } = configuration;
  const mayVote = ({ status, tags }: MemberView): boolean =>
    status === 'alive' && tags.get(TAG_ROLE) === 'voter' && (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId;
  const hasZones = members.some((member) => mayVote(member) && member.tags.get(TAG_ZONE));
  const zoneOf = ({ tags, address }: MemberView): string => (hasZones ? (tags.get(TAG_ZONE) ?? '') : address.host);
  const zoned = members.filter((member) => zoneOf(member) !== '');
  if (voters.length < ZONES_MIN || new Set(zoned.filter(mayVote).map(zoneOf)).size < ZONES_MIN) return [];
  const voting = zoned.filter(({ memberId }) => memberId !== undefined && voters.includes(memberId));
  const groups = voting.map((voter) => voting.filter((other) => zoneOf(other) === zoneOf(voter)));
  return groups.find(({ length }) => 2 * length >= voters.length)?.map(({ name }) => name) ?? [];
}

// Chooses the peers and ports that a node tests. Their number is bounded, regardless of the size of the cluster.

/** With this many, every pair of nodes is tested in a cluster of up to seven. */
const SUCCESSORS = 6;

interface ServicePort extends Endpoint {
  readonly service: Service;
}

/**
 * Returns the nodes that follow this one in name order and, on a voter, the other voters. A failed node is included
 * only while the cluster still depends on it, or while it is frozen and so keeps its ports and its data directory.
 */
export function watchedPeers(view: NodeView): MemberView[] {
  const { id, clusterId, members, role } = view;
  const own = members.findIndex(({ name }) => name === id);
  const reported = members[own]?.tags.get(TAG_HEALTH);
  const frozen = frozenNodes(reported === undefined ? [] : [parseHealthReport(reported)]);
  const isWatchable = ({ name, status, tags, raft }: MemberView): boolean =>
    name !== id &&
    tags.has(TAG_EP_RAFT) &&
    tags.get(TAG_ROLE) !== 'non-member' &&
    (clusterId === undefined || (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId) &&
    (status === 'alive' || (status === 'failed' && (raft === 'Voter' || ownsShards(view, name) || frozen.has(name))));
  const watched = new Set<MemberView>();
  for (let step = 1; step < members.length && watched.size < SUCCESSORS; step++) {
    const member = members[(own + step) % members.length] as MemberView;
    if (isWatchable(member)) watched.add(member);
  }
  if (role === 'Leader' || role === 'Follower')
    for (const member of members) if (member.raft === 'Voter' && isWatchable(member)) watched.add(member);
  return [...watched];
}

function ownsShards({ shardMap }: NodeView, name: string): boolean {
  const owner = shardMap?.owners.findIndex(({ node }) => node === name) ?? -1;
  return owner >= 0 && shardMap?.ownerOf.includes(owner) === true;
}

/** Returns the TCP ports that this node needs on a peer. `entityTags` names the endpoints of its own entities. */
export function tcpPortsOf({ address, tags }: MemberView, entityTags: readonly string[]): ServicePort[] {
  const published = (service: Service, tag: string): ServicePort[] => {
    const endpoint = parseEndpoint(tags.get(tag) ?? '');
    return endpoint === undefined || endpoint.port === 0 ? [] : [{ service, ...endpoint }];
  };
  const forClients = [
    ...published('management', TAG_EP_MANAGEMENT),
    ...published('http', TAG_EP_HTTP),
    ...published('etcd', TAG_EP_CLIENT),
  ];
  return [
    { service: 'gossip', ...address },
    ...published('raft', TAG_EP_RAFT),
    ...entityTags.flatMap((tag) => published('entities', tag)),
    // An operator who moves these to loopback or to another network does not intend other nodes to reach them.
    ...forClients.filter(({ host }) => host === address.host),
  ];
}
