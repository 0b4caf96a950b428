/**
 * A snapshot of the cluster state as seen by the page. It is immutable, because the page keeps earlier snapshots as
 * history.
 */
import {
  buildMemberFacts,
  countUnserved,
  type ListedMember,
  markDispensable,
} from '../../../model/health/member-facts.ts';
import { type ClusterFacts, FAILURE_CONFIRMATION_MS } from '../../../model/health/cluster-facts.ts';
import { NO_STANDBY, shardCounts, shardsByNode, slotCount } from '../../../model/shards/shard-map.ts';
import type { MapPart, MemberPart, NodePart, ClusterStateMessage, SettingsPart } from './messages.ts';

export interface ClusterState {
  /** The time on the node's clock, in milliseconds. */
  readonly now: number;
  readonly wall: number;
  readonly node: NodePart;
  /** The members, sorted by name. */
  readonly members: readonly MemberPart[];
  readonly map: ShardMapState | undefined;
  /** Maps each node that has lost all its shards to the time when that happened, on the serving node's clock. */
  readonly bare: ReadonlyMap<string, number>;
}

export interface ShardMapState extends Omit<MapPart, 'ownerOf' | 'epochOf' | 'standbys'> {
  readonly ownerOf: Uint16Array;
  readonly epochOf: Uint16Array;
  readonly standbys: readonly Uint16Array[];
}

export interface FoundShard {
  readonly shard: number;
  readonly owner: string;
  readonly epoch: number;
  readonly standbys: readonly string[];
}

/** Applies a message to the state. Returns undefined until the first full message has arrived. */
export function withMessage(before: ClusterState | undefined, message: ClusterStateMessage): ClusterState | undefined {
  const old = message.isWhole === true ? undefined : before;
  const node = message.node ?? old?.node;
  if (node === undefined) return undefined;
  const { now, wall } = message;
  const map = message.map === undefined ? old?.map : message.map === null ? undefined : decodeShardMap(message.map);
  const bare =
    old?.map === undefined || map === undefined || map === old.map ? old?.bare : trackEmptiedOwners(old, map, now);
  return {
    now,
    wall,
    node,
    members: withMembers(old?.members ?? [], message),
    map,
    bare: bare ?? new Map(),
  };
}

function trackEmptiedOwners(
  { map: old, bare }: ClusterState,
  map: ShardMapState,
  now: number,
): ReadonlyMap<string, number> {
  const owning = new Set(owningNodes(map));
  const still = [...bare].filter(([node, since]) => !owning.has(node) && now - since < FAILURE_CONFIRMATION_MS);
  const added = old === undefined ? [] : emptiedOwners(old, map).map((node) => [node, now] as const);
  return new Map([...still, ...added]);
}

/**
 * Returns the nodes that had shards and have none left. This is the first sign that a node is dead, seconds before
 * gossip confirms it.
 */
export function emptiedOwners(old: ShardMapState, map: ShardMapState): readonly string[] {
  const owning = new Set(owningNodes(map));
  return owningNodes(old).filter((node) => !owning.has(node));
}

function owningNodes(map: ShardMapState): readonly string[] {
  return shardsByNode(map).flatMap(([node, shards]) => (shards > 0 ? [node] : []));
}

/** Returns the names of the voters. The list is empty if the node does not know them. */
export function voterNames({ members }: Pick<ClusterState, 'members'>): readonly string[] {
  return members.filter(({ raft }) => raft === 'Voter').map(({ name }) => name);
}

function withMembers(
  old: readonly MemberPart[],
  { members = [], gone = [] }: ClusterStateMessage,
): readonly MemberPart[] {
  if (members.length === 0 && gone.length === 0) return old;
  const byName = new Map(old.map((member) => [member.name, member]));
  for (const name of gone) byName.delete(name);
  for (const member of members) byName.set(member.name, member);
  return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

function decodeShardMap(map: MapPart): ShardMapState {
  const ownerOf = decodeColumn(map.ownerOf);
  return { ...map, ownerOf, epochOf: decodeColumn(map.epochOf), standbys: map.standbys.map(decodeColumn) };
}

function decodeColumn(text: string): Uint16Array {
  const bytes = atob(text);
  const column = new Uint16Array(bytes.length / 2);
  for (let at = 0; at < column.length; at++) column[at] = bytes.charCodeAt(2 * at) + 256 * bytes.charCodeAt(2 * at + 1);
  return column;
}

/** Returns undefined if the shard does not exist. */
export function shardAt(map: ShardMapState, shard: number): FoundShard | undefined {
  const owner = map.owners[map.ownerOf[shard] ?? NO_STANDBY]?.node;
  // During a resize, the columns continue with the new shards.
  if (owner === undefined || shard >= map.shardCount) return undefined;
  const standbys = map.standbys.flatMap((column) => map.owners[column[shard] ?? NO_STANDBY]?.node ?? []);
  return { shard, owner, epoch: map.epochs[map.epochOf[shard] ?? 0] ?? 0, standbys };
}

/** Returns each owner's total shard cost, relative to the mean across all owners that have shards. */
export function relativeLoads(map: ShardMapState, costs: SettingsPart['costs']): readonly number[] {
  const loads = [...shardCounts(map)];
  for (const { from, to, cost } of costs)
    for (let shard = from; shard <= Math.min(to, map.shardCount - 1); shard++) {
      const owner = map.ownerOf[shard] ?? 0;
      loads[owner] = (loads[owner] ?? 0) + cost - 1;
    }
  const used = loads.filter((load) => load > 0);
  const mean = used.reduce((sum, load) => sum + load, 0) / Math.max(1, used.length);
  return loads.map((load) => (mean === 0 ? 0 : load / mean));
}

export function toClusterFacts(clusterState: ClusterState): ClusterFacts {
  const { node, members, map, bare, now, wall } = clusterState;
  const listed = members.map(({ name, status, raft, tags, isRemoved }): ListedMember => {
    const lostShardsMs = now - (bare.get(name) ?? Number.NEGATIVE_INFINITY);
    const known = status === 'alive' && lostShardsMs < FAILURE_CONFIRMATION_MS ? { isDoubtful: true } : {};
    return {
      name,
      status,
      isVoter: raft === 'Voter',
      tag: (tag) => tags[tag],
      known: { ...(isRemoved && { isRemoved }), ...known },
    };
  });
  const reported = buildMemberFacts(listed, { node: node.id, leader: node.leader, clusterId: node.clusterId });
  const owned = shardsByNode(map);
  const facts = markDispensable(reported, owned, node.leader);
  const { waiting, certificate } = node;
  return {
    node: node.id,
    state: node.state,
    stateForMs: now - node.stateSince,
    leader: node.leader,
    isNonMember: node.role === 'NonMember',
    members: facts,
    shardCount: map === undefined ? 0 : slotCount(map),
    unserved: countUnserved(facts, owned),
    isMoving: node.isMoving,
    waiting: waiting === null ? undefined : { ...waiting, forMs: now - waiting.since },
    certificate: certificate === null ? undefined : { ...certificate, leftMs: certificate.endsAt - wall },
    // Omit pauses that had already expired at the displayed time.
    pauses: node.pauses.filter(({ endsAt }) => endsAt > now),
    restarting: node.permit?.node,
  };
}

/**
 * Lists the shards by owner, because neighboring shards have different owners. Each owner's `moved` shards are last.
 */
export function shardsByOwner(
  { ownerOf, shardCount }: Pick<ShardMapState, 'ownerOf' | 'shardCount'>,
  moved: readonly number[],
): number[] {
  const isMoved = new Set(moved);
  const groups: number[][] = [];
  for (let shard = 0; shard < shardCount; shard++) {
    const group = 2 * (ownerOf[shard] as number) + Number(isMoved.has(shard));
    groups[group] ??= [];
    groups[group].push(shard);
  }
  return groups.flat();
}
