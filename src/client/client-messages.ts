/**
 * The result types of the management client. They mirror the messages in `proto/`, except that tags are keyed by name
 * and watch changes form a discriminated union.
 */
import type { ManageKeysResponse__Output } from '../gen/funk/v1/ManageKeysResponse.ts';
import type { ListMembersRequest } from '../gen/funk/v1/ListMembersRequest.ts';
import type { Member__Output } from '../gen/funk/v1/Member.ts';
import type { Notice__Output } from '../gen/funk/v1/Notice.ts';
import type { OwnsResponse__Output } from '../gen/funk/v1/OwnsResponse.ts';
import type { PublishedEndpoint__Output } from '../gen/funk/v1/PublishedEndpoint.ts';
import type { QueryRequest } from '../gen/funk/v1/QueryRequest.ts';
import type { QueryResponse__Output } from '../gen/funk/v1/QueryResponse.ts';
import type { RoundTripResponse__Output } from '../gen/funk/v1/RoundTripResponse.ts';
import type { ShardMap__Output } from '../gen/funk/v1/ShardMap.ts';
import type { ShardMapDelta__Output } from '../gen/funk/v1/ShardMapDelta.ts';
import type { Status__Output } from '../gen/funk/v1/Status.ts';
import type { Tag__Output } from '../gen/funk/v1/Tag.ts';
import type { WatchResponse__Output } from '../gen/funk/v1/WatchResponse.ts';
import type { NodeInfo__Output } from '../gen/managepb/NodeInfo.ts';
import { DecodeError } from '../base/errors.ts';
import { NO_STANDBY } from '../model/shards/shard-map.ts';
import { decodeMap } from '../wire/sharding/map-image.ts';
import type { ShardSettingsAnswer } from './client-shards.ts';

/** The status of a node. `endpoints` holds its published endpoints, keyed by tag. */
export type NodeStatus = Omit<Status__Output, 'endpoints' | 'stoppedClusterId'> & {
  /** Set if the cluster has stopped in favor of another with the same name. */
  readonly hasStopped?: boolean;

  readonly endpoints: Readonly<Record<string, string>>;
};
/** A member as the queried node sees it. `ageMs` and `heardMsAgo` are measured by that node's clock. */
export type ClusterMember = Omit<Member__Output, 'tags'> & { readonly tags: Readonly<Record<string, string>> };
/** A node as the leader sees it, in clusterfunk's format. */
export type ClusterNode = NodeInfo__Output;
/** One endpoint that a node publishes. */
export type ClusterEndpoint = PublishedEndpoint__Output;
/** The active shard map. For each shard, `ownerOf` holds an index into `owners`. */
export type ClusterShardMap = ShardMap__Output;
/** The differences between a shard map and the map with version `sinceVersion`. */
export type ClusterShardMapDelta = ShardMapDelta__Output;
/**
 * Whether a node owns a shard. If `valid` is true but `owned` is false, the node holds a lease and another node owns
 * the shard.
 */
export type ShardAnswer = OwnsResponse__Output;
/** The results that the members returned for a keyring operation. Keys are encoded in base64. */
export type KeysAnswer = ManageKeysResponse__Output;
/** The estimated round-trip time between `from` and `to`. */
export type RoundTripEstimate = RoundTripResponse__Output;
/** An event, described in human-readable text. */
export type NodeNotice = Notice__Output;

/** A Serf query. It is delivered to the members that match all filters, or to all members if there are no filters. */
export interface ClusterQuery {
  /** The name of the query, which members use to select a handler. */
  readonly name: string;
  /** The query payload. A string is sent as UTF-8. Default: empty. */
  readonly payload?: Uint8Array | string;
  /** The members that should respond. Default: all. */
  readonly nodes?: readonly string[];
  /** Regular expressions (RE2), keyed by tag name. Only members whose tags match will respond. Default: no filter. */
  readonly tags?: Readonly<Record<string, string>>;
  /** Whether each member should acknowledge the query, even if it does not send a response. Default: true. */
  readonly wantsAck?: boolean;
  /** The number of other members that also relay each response, from 0 to 5. Default: 0. */
  readonly relayFactor?: number;
  /**
   * How long to collect responses, in milliseconds. Default: `gossipInterval` × `queryTimeoutMult` × log10(members +
   * 1), as in Serf.
   */
  readonly timeoutMs?: number;
}

export type QueryMessage =
  | { readonly kind: 'ack'; readonly from: string }
  | { readonly kind: 'response'; readonly from: string; readonly payload: Uint8Array }
  | { readonly kind: 'end'; readonly acks: number; readonly responses: number };

/**
 * A member filter made up of regular expressions (RE2). A member must match all of them, and each expression must match
 * the whole value.
 */
export interface MemberFilter {
  /** A regular expression (RE2) that must match the whole name. Default: any name. */
  readonly name?: string;
  /**
   * A regular expression (RE2) that must match the whole status: `none`, `alive`, `leaving`, `left` or `failed`.
   * Default: any status.
   */
  readonly status?: string;
  /**
   * Regular expressions (RE2) that must match the whole values of these tags. A missing tag is treated as empty.
   * Default: no filter.
   */
  readonly tags?: Readonly<Record<string, string>>;
}

export interface MemberList {
  /** The ID of the node that responded. */
  readonly nodeId: string;
  /** The ID of the leader, or an empty string if the responding node does not know of a leader. */
  readonly leaderId: string;
  readonly members: readonly ClusterMember[];
}

/**
 * One message from `ManagementClient.watch`. The messages before `synced` describe the state at the start of the watch.
 */
export type WatchChange =
  | { readonly kind: 'status'; readonly status: NodeStatus }
  /** Replaces the whole member list. */
  | { readonly kind: 'members'; readonly members: readonly ClusterMember[] }
  | { readonly kind: 'member'; readonly member: ClusterMember }
  | { readonly kind: 'memberRemoved'; readonly name: string }
  | { readonly kind: 'shardMap'; readonly shardMap: ClusterShardMap }
  /** Sent only after a full shard map. Apply it to the previous map with `withDelta`. */
  | { readonly kind: 'shardMapDelta'; readonly delta: ClusterShardMapDelta }
  | { readonly kind: 'shardSettings'; readonly settings: ShardSettingsAnswer }
  | { readonly kind: 'notice'; readonly notice: NodeNotice }
  | { readonly kind: 'synced' };

/** Converts a watch message. Returns undefined for an unknown kind of change, which a newer version may send. */
export function toWatchChange(message: WatchResponse__Output): WatchChange | undefined {
  const { status, members, member, memberRemoved, shardMap, shardMapDelta, shardSettings, notice } = message;
  if (status) return { kind: 'status', status: toNodeStatus(status) };
  if (members) return { kind: 'members', members: members.members.map(toClusterMember) };
  if (member) return { kind: 'member', member: toClusterMember(member) };
  if (message.change === 'memberRemoved') return { kind: 'memberRemoved', name: memberRemoved ?? '' };
  if (shardMap) return { kind: 'shardMap', shardMap: unpackShardMap(shardMap) };
  if (shardMapDelta) return { kind: 'shardMapDelta', delta: shardMapDelta };
  if (shardSettings) return { kind: 'shardSettings', settings: shardSettings };
  if (notice) return { kind: 'notice', notice };
  return message.change === 'synced' ? { kind: 'synced' } : undefined;
}

/** Expands the compact form of a shard map. Throws {@link DecodeError} if it is malformed. */
export function unpackShardMap(map: ShardMap__Output): ShardMap__Output {
  if (map.packed.length === 0) return map;
  const read = decodeMap(map.packed);
  if (read instanceof DecodeError) throw read;
  return {
    ...map,
    ownerOf: Array.from(read.ownerOf),
    epochs: Array.from(read.epochs),
    standbys: (read.standbys ?? []).map((column) => ({
      ownerOf: Array.from(column, (place) => (place === NO_STANDBY ? 0 : place + 1)),
    })),
    packed: Buffer.alloc(0),
  };
}

export function toNodeStatus({ stoppedClusterId, ...status }: Status__Output): NodeStatus {
  const stopped = stoppedClusterId ? { clusterId: stoppedClusterId, hasStopped: true } : {};
  return { ...status, ...stopped, endpoints: byName(status.endpoints) };
}

export function toClusterMember(member: Member__Output): ClusterMember {
  return { ...member, tags: byName(member.tags) };
}

function byName(tags: readonly Tag__Output[]): Readonly<Record<string, string>> {
  return Object.fromEntries(tags.map(({ name, value }) => [name, value]));
}

/** Converts a payload to a Buffer. Strings are encoded as UTF-8. */
export function toPayload(payload: Uint8Array | string): Buffer {
  return typeof payload === 'string' ? Buffer.from(payload) : Buffer.from(payload);
}

export function toQueryRequest(request: ClusterQuery): QueryRequest {
  const { name, payload, nodes = [], tags = {}, wantsAck = true, relayFactor = 0, timeoutMs = 0 } = request;
  return {
    name,
    payload: toPayload(payload ?? ''),
    nodes: [...nodes],
    tags: Object.entries(tags).map(([tag, value]) => ({ name: tag, value })),
    wantsAck,
    relayFactor,
    timeoutMs,
  };
}

export function toListMembersRequest({ name = '', status = '', tags = {} }: MemberFilter): ListMembersRequest {
  return { name, status, tags: Object.entries(tags).map(([tag, value]) => ({ name: tag, value })) };
}

/** Converts a query message. Returns undefined for an unknown message, which a newer version may send. */
export function toQueryMessage({ ack, response, end }: QueryResponse__Output): QueryMessage | undefined {
  if (ack !== null && ack !== undefined) return { kind: 'ack', from: ack.from };
  if (response !== null && response !== undefined)
    return { kind: 'response', from: response.from, payload: response.payload };
  return end === null || end === undefined ? undefined : { kind: 'end', acks: end.acks, responses: end.responses };
}
