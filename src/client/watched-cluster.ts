/** A cluster's state, built from the messages in a watch stream. */
import type { ShardHash } from '../model/shards/shard-hash.ts';
import { NO_STANDBY, type ShardMap as ShardMapModel } from '../model/shards/shard-map.ts';
import { type ClusterState, reuseUnchanged, type SeenMember } from '../model/node/cluster-source.ts';
import { parseEndpoint } from '../model/endpoint.ts';
import { type Boot, isClusterId, isNodeId, type LogIndex, type NodeId } from '../model/ids.ts';
import type { MemberStatus } from '../model/gossip/member.ts';
import type { ClusterMember, ClusterShardMap, NodeStatus, WatchChange } from './client-messages.ts';

const STATUSES: readonly MemberStatus[] = ['none', 'alive', 'leaving', 'left', 'failed'];
const UNKNOWN_ADDRESS = { host: '0.0.0.0', port: 0 };
/** A node that has just started may need this long to find all members, which retry their joins every 15 s. */
const DISCOVERY_MS = 30_000;

/** The accumulated state, which is incomplete until `isSynced` is true. */
export class WatchedCluster {
  readonly #members: Map<string, ClusterMember> = new Map();
  #status: NodeStatus | undefined;
  #map: ShardMapModel | undefined;
  #isSynced = false;
  /** The converted members. Unchanged ones keep their identity, which makes states cheap to compare. */
  readonly #seen: WeakMap<ClusterMember, SeenMember | undefined> = new WeakMap();
  /** The live members from an earlier watch that this node has not found yet. It is set by the first `clusterState`. */
  #undiscovered: readonly SeenMember[] | undefined;
  #discoveryTimer: NodeJS.Timeout | undefined;
  readonly #onChange: () => void;

  /** `onChange` is called if the state changes without a message. */
  constructor(onChange: () => void = () => undefined) {
    this.#onChange = onChange;
  }

  close(): void {
    clearTimeout(this.#discoveryTimer);
  }

  get isSynced(): boolean {
    return this.#isSynced;
  }

  /** The status of the watched node, or undefined before its first message. */
  get status(): NodeStatus | undefined {
    return this.#status;
  }

  get members(): readonly ClusterMember[] {
    return [...this.#members.values()];
  }

  take(change: WatchChange): void {
    switch (change.kind) {
      case 'status':
        this.#status = change.status;
        return;
      case 'members':
        this.#members.clear();
        for (const member of change.members) this.#members.set(member.name, member);
        return;
      case 'member':
        this.#members.set(change.member.name, change.member);
        return;
      case 'memberRemoved':
        this.#members.delete(change.name);
        return;
      case 'shardMap':
        this.#map = toShardMapModel(change.shardMap);
        return;
      case 'synced':
        this.#isSynced = true;
        return;
      // Deltas were not requested, and settings and notices are not part of the state.
      case 'shardMapDelta':
      case 'shardSettings':
      case 'notice':
        return;
    }
  }

  /**
   * Returns the cluster's state in a form that does not depend on which node reported it. `before` is the last known
   * state, which may come from another node.
   */
  clusterState(before: ClusterState | undefined): ClusterState | undefined {
    const status = this.#status;
    if (status === undefined) return undefined;
    const clusterId = isClusterId(status.clusterId) ? status.clusterId : undefined;
    const isSameCluster = clusterId === undefined || before?.clusterId === undefined || before.clusterId === clusterId;
    const known = isSameCluster ? before : undefined;
    const candidates = this.#undiscovered ?? this.#awaitDiscovery(status.nodeId, known?.members ?? []);
    this.#undiscovered = candidates.filter(({ name }) => (this.#members.get(name)?.serfState ?? '') === '');
    const members = [...this.members.flatMap((member) => this.#convert(member) ?? []), ...this.#undiscovered];
    return reuseUnchanged(before, {
      clusterName: status.clusterName,
      clusterId,
      leader: isNodeId(status.leaderId) ? status.leaderId : undefined,
      members: members.sort((a, b) => (a.name < b.name ? -1 : 1)),
      shardMap: newestMap(this.#map, known?.shardMap),
    });
  }

  /** Returns the members to keep while the watched node is too new for their absence to mean anything. */
  #awaitDiscovery(nodeId: string, members: readonly SeenMember[]): readonly SeenMember[] {
    const leftMs = DISCOVERY_MS - (this.#members.get(nodeId)?.ageMs ?? 0);
    if (leftMs <= 0 || members.length === 0) return [];
    this.#discoveryTimer = setTimeout(() => {
      if (this.#undiscovered?.length === 0) return;
      this.#undiscovered = [];
      this.#onChange();
    }, leftMs);
    return members.filter(({ status }) => status === 'alive');
  }

  #convert(member: ClusterMember): SeenMember | undefined {
    if (!this.#seen.has(member)) this.#seen.set(member, seenMember(member));
    return this.#seen.get(member);
  }
}

/**
 * Returns the most recent shard map. The known map is kept if a node in the same cluster reports an older map or none.
 */
function newestMap(map: ShardMapModel | undefined, held: ShardMapModel | undefined): ShardMapModel | undefined {
  if (map === undefined || held === undefined) return map ?? held;
  if (map.committedAt === held.committedAt && map.shardHash === held.shardHash) return held;
  return map.committedAt >= held.committedAt ? map : held;
}

/** Converts a member. Returns undefined for a Raft member that is no longer in the gossip member list. */
function seenMember({ name, serfState, address, tags }: ClusterMember): SeenMember | undefined {
  const status = STATUSES.find((one) => one === serfState);
  if (status === undefined) return undefined;
  return { name, status, address: parseEndpoint(address) ?? UNKNOWN_ADDRESS, tags: new Map(Object.entries(tags)) };
}

/** Returns undefined if the map is inconsistent or lists only the owners. */
export function toShardMapModel(message: ClusterShardMap): ShardMapModel | undefined {
  const { version, committedAt, shardCount, nextShardCount, owners, ownerOf, epochs, standbys } = message;
  const slots = shardCount + nextShardCount;
  if (ownerOf.length !== slots || epochs.length !== slots) return undefined;
  if (standbys.some((column) => column.ownerOf.length !== slots)) return undefined;
  if (ownerOf.some((index) => index >= owners.length)) return undefined;
  return {
    version: version as LogIndex,
    committedAt: committedAt as LogIndex,
    shardCount,
    ...(nextShardCount > 0 && { nextShardCount }),
    shardHash: message.shardHash as ShardHash,
    owners: owners.map(({ nodeId, boot, workerId }) => ({ node: nodeId as NodeId, boot: boot as Boot, workerId })),
    ownerOf: Uint16Array.from(ownerOf),
    epochs: Float64Array.from(epochs),
    ...(standbys.length > 0 && {
      standbys: standbys.map((column) => Uint16Array.from(column.ownerOf, (at) => (at === 0 ? NO_STANDBY : at - 1))),
    }),
  };
}
