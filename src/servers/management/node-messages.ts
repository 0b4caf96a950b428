/**
 * Pure functions that build `funk.v1` messages from a view. Timestamps are converted to ages, because the receiver has
 * a different clock.
 */
import type { Member } from '../../gen/funk/v1/Member.ts';
import type { RestartPermit as RestartPermitMessage } from '../../gen/funk/v1/RestartPermit.ts';
import type { ShardMap as ShardMapMessage } from '../../gen/funk/v1/ShardMap.ts';
import type { Status } from '../../gen/funk/v1/Status.ts';
import type { Waiting as WaitingMessage } from '../../gen/funk/v1/Waiting.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { isReplicating, memberFactsOf } from '../../model/health/member-facts.ts';
import { memberEntries, type MemberEntry, memberEntry, raftStates } from '../../model/node/member-list.ts';
import type { MemberView, NodeView, Waiting } from '../../model/node/node-view.ts';
import type { RestartPermit } from '../../model/cluster/restart-permit.ts';
import { hashOf } from '../../model/shards/shard-hash.ts';
import { NO_STANDBY, shardCounts, type ShardMap } from '../../model/shards/shard-map.ts';
import { TAG_DRAINED, TAG_EP_MANAGEMENT } from '../../model/gossip/tags.ts';
import type { TimingView } from '../../model/cluster/timing.ts';
import type { ClusterTiming } from '../../gen/funk/v1/ClusterTiming.ts';
import { aliveCount } from './clusterfunk-messages.ts';
import { presentedClusterId } from '../../model/cluster/stopped-cluster.ts';
import { encodeMap } from '../../wire/sharding/map-image.ts';
import { endpointOf } from '../../model/gossip/endpoint-directory.ts';

const NEVER = -1;

/** Builds the node's status message. `now` is in monotonic milliseconds, on the same clock as the view's timestamps. */
export function statusMessage(view: NodeView, now: number): Status {
  const map = view.shardMap;
  const own = map?.owners.findIndex((owner) => owner.node === view.id && owner.boot === view.boot) ?? -1;
  const raft = [...raftStates(view.configuration).values()];
  const drainedNodes = view.members.filter(isDrained).map(({ name }) => name);
  return {
    nodeId: view.id,
    stamp: view.stamp,
    boot: view.boot,
    kind: view.kind,
    clusterName: view.clusterName,
    clusterId: presentedClusterId(view) ?? '',
    stoppedClusterId: view.supersededBy === undefined ? '' : (view.clusterId ?? ''),
    createdMs: view.clusterCreatedMs ?? 0,
    state: view.state,
    stateForMs: age(now, view.stateSince),
    role: view.role,
    term: view.term,
    leaderId: view.leader ?? '',
    commitIndex: view.commitIndex,
    appliedIndex: view.appliedIndex,
    voterCount: raft.filter((state) => state === 'Voter').length,
    votersDown: votersDown(view),
    minVoters: view.minVoters ?? 0,
    shrunkFrom: view.shrunkFrom ?? 0,
    learnerCount: raft.filter((state) => state !== 'Voter').length,
    memberCount: aliveCount(view),
    mapVersion: map?.version ?? 0,
    pendingVersion: view.pendingVersion ?? 0,
    shardCount: map?.shardCount ?? 0,
    shardsOwned: map === undefined || own < 0 ? 0 : (shardCounts(map)[own] ?? 0),
    holdsLease: view.holdsLease,
    room: view.room,
    restartPermit: view.restartPermit === undefined ? null : permitMessage(view.restartPermit),
    pauses: (view.pauses ?? []).map(({ holder, reason, endsAt }) => ({
      holder,
      reason,
      endsInMs: Math.max(0, Math.round(endsAt - now)),
    })),
    timing: timingMessage(view.timing),
    ailment: view.ailment ?? '',
    features: (view.features ?? []).map((feature) => ({ ...feature, lagging: [...feature.lagging] })),
    isRemoved: view.isRemoved === true,
    isBesideOriginal: view.isBesideOriginal === true,
    isDrained: drainedNodes.includes(view.id),
    drainedNodes,
    waiting: view.waiting === undefined ? null : waitingMessage(view.waiting, now),
    endpoints: [...view.endpoints].map(([name, endpoint]) => ({ name, value: formatEndpoint(endpoint) })),
  };
}

export function timingMessage(timing: TimingView | undefined): ClusterTiming | null {
  return timing === undefined ? null : { ...timing, cause: timing.cause ?? '', changedMs: timing.changedMs ?? 0 };
}

function votersDown(view: NodeView): number {
  return memberFactsOf(view).filter((member) => member.isVoter && !isReplicating(member)).length;
}

/** Returns all gossip and Raft members, sorted by name. */
export function memberMessages(view: NodeView, now: number): readonly Member[] {
  return memberEntries(view).map((entry) => entryMessage(view, entry, now));
}

export function memberMessage(view: NodeView, member: MemberView, now: number): Member & { readonly name: string } {
  return entryMessage(view, memberEntry(view, member), now);
}

function entryMessage(view: NodeView, entry: MemberEntry, now: number): Member & { readonly name: string } {
  const { name, role, kind, status: serfState, raft: raftState, isRemoved, gossip: member } = entry;
  if (member === undefined) return { name, role, kind, serfState, raftState, heardMsAgo: NEVER, ageMs: 0 };
  return {
    name,
    role,
    kind,
    serfState,
    raftState,
    address: formatEndpoint(member.address),
    memberId: member.memberId ?? '',
    ageMs: age(now, member.knownSince),
    // This node is serving the request, so it is alive.
    heardMsAgo: name === view.id ? 0 : member.lastHeard === undefined ? NEVER : age(now, member.lastHeard),
    tags: [...member.tags].map(([tag, value]) => ({ name: tag, value })),
    managementAddress: endpointOf(member, TAG_EP_MANAGEMENT),
    tagsIncomplete: !member.tagsComplete,
    isRemoved,
    isDrained: isDrained(member),
  };
}

function isDrained({ status, tags }: MemberView): boolean {
  return status === 'alive' && tags.has(TAG_DRAINED);
}

export interface ShardMapParts {
  /**
   * `owners` includes only the owners and their shard counts. `all` adds the owner, epoch and standbys of each shard,
   * and `packed` adds the same data in compact form.
   */
  readonly parts: 'owners' | 'all' | 'packed';
}

export function shardMapMessage(map: ShardMap, { parts }: ShardMapParts): ShardMapMessage {
  const counts = shardCounts(map);
  return {
    version: map.version,
    committedAt: map.committedAt,
    shardCount: map.shardCount,
    shardHash: hashOf(map),
    owners: map.owners.map((owner, at) => ({
      nodeId: owner.node,
      boot: owner.boot,
      workerId: owner.workerId,
      shardCount: counts[at] ?? 0,
    })),
    nextShardCount: map.nextShardCount ?? 0,
    ownerOf: parts === 'all' ? toArray(map.ownerOf) : [],
    epochs: parts === 'all' ? toArray(map.epochs) : [],
    standbys: parts === 'all' ? (map.standbys ?? []).map(standbysMessage) : [],
    packed: parts === 'packed' ? Buffer.from(encodeMap(map)) : Buffer.alloc(0),
  };
}

function standbysMessage(column: Uint16Array): { ownerOf: number[] } {
  return { ownerOf: toArray(column).map((place) => (place === NO_STANDBY ? 0 : place + 1)) };
}

/** `Array.from` iterates, which is several times slower. */
function toArray(column: ArrayLike<number>): number[] {
  const values = new Array<number>(column.length);
  for (let at = 0; at < column.length; at++) values[at] = column[at] as number;
  return values;
}

function permitMessage({ holder, node, leaseMs, index }: RestartPermit): RestartPermitMessage {
  return { holder, nodeId: node, leaseMs, index };
}

function waitingMessage(waiting: Waiting, now: number): WaitingMessage {
  return {
    reason: waiting.reason,
    nodes: [...waiting.nodes],
    forMs: age(now, waiting.since),
    advice: waiting.advice,
    remedy: waiting.remedy ?? '',
  };
}

/** Returns the elapsed time in whole milliseconds, which is never negative. */
function age(now: number, since: number): number {
  return Math.max(0, Math.round(now - since));
}
