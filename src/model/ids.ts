/** Types for identifiers that must not be mixed up. The brand exists only at compile time. */

declare const brand: unique symbol;
type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };

/** The name of a node, also in Serf: letters, digits, `-`, `.`, `_`; 1 to 64 bytes. */
export type NodeId = Brand<string, 'NodeId'>;
/** Identifies the data of a node: 16 random hex digits, created with each empty data directory. Called `stamp` in files, tags and public fields. */
export type DataId = Brand<string, 'Stamp'>;
/** A Raft member: `node id@data id`. A node that returns with an empty data directory is another member. */
export type MemberId = Brand<string, 'MemberId'>;
/** Created when a cluster is created: 16 random bytes in base64url, 22 characters. */
export type ClusterId = Brand<string, 'ClusterId'>;
/** A random 53-bit number per start of a process; with the node id it identifies an owner of shards. */
export type Boot = Brand<number, 'Boot'>;
/** Raft term; 0 means none. */
export type Term = Brand<number, 'Term'>;
/** Raft log index; 0 means before the first entry. */
export type LogIndex = Brand<number, 'LogIndex'>;
/** 0 to shard count - 1. */
export type ShardId = Brand<number, 'ShardId'>;
/** Connects a request with its one reply. */
export type RequestId = Brand<number, 'RequestId'>;
/** A TCP stream of gossip. Streams that we open have even numbers, streams that peers open odd ones. */
export type StreamId = Brand<number, 'StreamId'>;

export const NO_TERM: Term = 0 as Term;
export const NO_INDEX: LogIndex = 0 as LogIndex;

const NODE_ID = /^[A-Za-z0-9._-]{1,64}$/;
const DATA_ID = /^[0-9a-f]{16}$/;
const CLUSTER_ID = /^[A-Za-z0-9_-]{22}$/;

export function isNodeId(text: string): text is NodeId {
  return NODE_ID.test(text);
}

export function isDataId(text: string): text is DataId {
  return DATA_ID.test(text);
}

export function isClusterId(text: string): text is ClusterId {
  return CLUSTER_ID.test(text);
}

export function memberId(id: NodeId, dataId: DataId): MemberId {
  return `${id}@${dataId}` as MemberId;
}

export function isMemberId(text: string): text is MemberId {
  const at = text.lastIndexOf('@');
  return at > 0 && isNodeId(text.slice(0, at)) && isDataId(text.slice(at + 1));
}

/** The node id inside a member id. */
export function nodeIdOf(member: MemberId): NodeId {
  return member.slice(0, member.indexOf('@')) as NodeId;
}

export function dataIdOf(member: MemberId): DataId {
  return member.slice(member.lastIndexOf('@') + 1) as DataId;
}
