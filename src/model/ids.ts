/** Types for identifiers that must not be mixed up. The brand exists only at compile time. */

declare const brand: unique symbol;
type Brand<Base, Name extends string> = Base & { readonly [brand]: Name };

/**
 * A node's name, which is also its name in Serf. It is 1 to 64 bytes long, and consists of letters, digits, `-`, `.`
 * and `_`.
 */
export type NodeId = Brand<string, 'NodeId'>;
/**
 * Identifies a node's data. It consists of 16 random hex digits, and is generated whenever a node starts with an empty
 * data directory. Files, tags and public fields call it `stamp`.
 */
export type DataId = Brand<string, 'Stamp'>;
/**
 * Identifies a Raft member, as `<node ID>@<data ID>`. A node that returns with an empty data directory is a different
 * member.
 */
export type MemberId = Brand<string, 'MemberId'>;
/**
 * Identifies a cluster. It consists of 16 random bytes in base64url (22 characters), and is generated when the cluster
 * is created.
 */
export type ClusterId = Brand<string, 'ClusterId'>;
/**
 * A random 53-bit number that is generated each time a process starts, and changes when an application attaches or
 * leaves. Together with the node ID, it identifies a shard owner.
 */
export type Boot = Brand<number, 'Boot'>;
/** A Raft term. 0 means none. */
export type Term = Brand<number, 'Term'>;
/** A Raft log index. 0 is the position before the first entry. */
export type LogIndex = Brand<number, 'LogIndex'>;
/** A shard number, from 0 to the shard count minus 1. */
export type ShardId = Brand<number, 'ShardId'>;
/** Correlates a request with its single reply. */
export type RequestId = Brand<number, 'RequestId'>;
/** Identifies a gossip TCP stream. Outgoing streams have even numbers, and incoming streams have odd numbers. */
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

/** Returns the node ID part of a member ID. */
export function nodeIdOf(member: MemberId): NodeId {
  return member.slice(0, member.indexOf('@')) as NodeId;
}

export function dataIdOf(member: MemberId): DataId {
  return member.slice(member.lastIndexOf('@') + 1) as DataId;
}

const ATTACHED_BOOTS: number = 2 ** 40;
/** The lowest boot ID of a process with an attached application (ownership.md O-34). */
export const ATTACHED_BOOT_MIN: number = 2 ** 53 - ATTACHED_BOOTS;
/** The boot IDs of one process differ by multiples of this. */
const BOOT_STEP: number = 2 ** 20;

export function isAttachedBoot(boot: Boot): boolean {
  return boot >= ATTACHED_BOOT_MIN;
}

/** Returns the boot ID that follows `boot` in the same process. */
export function nextBoot(boot: Boot, isAttached: boolean): Boot {
  const next = ((boot % ATTACHED_BOOTS) + BOOT_STEP) % ATTACHED_BOOTS;
  return ((isAttached ? ATTACHED_BOOT_MIN : ATTACHED_BOOTS) + next) as Boot;
}

/** Returns true if both boot IDs belong to one process. About one pair of processes in a million also passes. */
export function isSameProcess(a: Boot, b: Boot): boolean {
  return a % BOOT_STEP === b % BOOT_STEP;
}

/** The form of cluster names, service names and the node IDs that users choose. */
export const NAME_PATTERN: RegExp = /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}$/;
