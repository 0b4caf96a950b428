/**
 * The messages that a node sends to the console in a browser: the full state first, and then the changes. They are sent
 * as JSON, so they use only plain types.
 */
import type { ManagementPermission } from '../../../model/security/access.ts';
import type { MemberEntry } from '../../../model/node/member-list.ts';

/** The event that tells a page to read its {@link PageCaller} again. */
export const ACCESS_EVENT = 'event: access';

/** A state update. Each part that is present is complete and replaces its previous value. */
export interface ClusterStateMessage {
  /** The time on the node's clock, in milliseconds. Timestamps elsewhere in the message use this clock. */
  readonly now: number;
  /** The same instant, in milliseconds since the Unix epoch. */
  readonly wall: number;
  /** If set, the message contains the full state, and the previous state must be discarded. */
  readonly isWhole?: true;
  readonly node?: NodePart;
  /** The members that are new or have changed. */
  readonly members?: readonly MemberPart[];
  readonly gone?: readonly string[];
  /** The shard map, or null if there is none. */
  readonly map?: MapPart | null;
}

/** The responding node and its view of the cluster. */
export interface NodePart {
  readonly id: string;
  readonly version: string;
  readonly cluster: string;
  readonly clusterId: string;
  readonly createdMs: number;
  readonly state: string;
  readonly stateSince: number;
  readonly role: string;
  readonly term: number;
  /** The leader's ID, or an empty string if there is none. */
  readonly leader: string;
  readonly holdsLease: boolean;
  readonly isMoving: boolean;
  readonly waiting: {
    readonly reason: string;
    readonly nodes: readonly string[];
    readonly since: number;
    readonly advice: string;
    readonly remedy?: string | undefined;
  } | null;
  readonly permit: { readonly holder: string; readonly node: string } | null;
  /** The pauses that are currently suspending voluntary shard moves. `endsAt` is a time on the node's clock. */
  readonly pauses: readonly { readonly holder: string; readonly reason: string; readonly endsAt: number }[];
  /** The shard placement settings, or null on a node without a replica. */
  readonly settings: SettingsPart | null;
  /** The node's certificate. `endsAt` is in milliseconds since the Unix epoch. */
  readonly certificate: { readonly endsAt: number; readonly isOverdue: boolean; readonly expiringCa?: string } | null;
}

export interface SettingsPart {
  /** The pinned shard ranges, with inclusive bounds. */
  readonly pins: readonly { readonly from: number; readonly to: number; readonly node: string }[];
  readonly weights: readonly { readonly node: string; readonly weight: number }[];
  /** The shard ranges whose cost differs from the default of 1. */
  readonly costs: readonly { readonly from: number; readonly to: number; readonly cost: number }[];
  readonly excluded: readonly string[];
  readonly balance?: 'load';
}

export interface MemberPart extends Omit<MemberEntry, 'gossip'> {
  /** The gossip address, or an empty string if the member is unknown to gossip. */
  readonly address: string;
  /** When the member appeared or, if it is gone, when it was last heard from. It is absent if gossip does not know. */
  readonly since?: number;
  readonly tags: Readonly<Record<string, string>>;
  /** Set if the member has more tags than are listed. */
  readonly tagsIncomplete?: true;
}

export interface MapPart {
  readonly version: number;
  readonly shardCount: number;
  readonly nextShardCount: number;
  /** Absent for the default hash. */
  readonly shardHash?: string;
  readonly owners: readonly { readonly node: string; readonly worker: number }[];
  /** An index into `owners` for each shard, encoded as little-endian 16-bit integers in base64. */
  readonly ownerOf: string;
  /** The distinct fencing tokens. `epochOf` holds an index into them for each shard, encoded like `ownerOf`. */
  readonly epochs: readonly number[];
  readonly epochOf: string;
  /** The standbys by rank, each encoded like `ownerOf`. 65,535 means no standby. */
  readonly standbys: readonly string[];
}

/** The user who is viewing the page, and the permissions that determine which actions it offers. */
export interface PageCaller {
  readonly isEnforced: boolean;
  /** The user name, or an empty string for an anonymous caller. */
  readonly user: string;
  readonly rights: readonly ManagementPermission[];
  /** Explains why this caller's permissions are restricted. It is empty if there is nothing to explain. */
  readonly why: string;
}
