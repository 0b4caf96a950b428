/** What a node tells the console in a browser: the whole picture first, then what has changed. JSON, so the types are plain. */
import type { MemberStatus } from '../../../model/member.ts';

/** Each part is whole: it replaces the one before. */
export interface PictureMessage {
  /** The node's clock, in milliseconds; all instants in the parts are of it. */
  readonly now: number;
  /** The same instant in milliseconds since 1970. */
  readonly wall: number;
  /** Forget what was there before. */
  readonly isWhole?: true;
  readonly node?: NodePart;
  /** Those that are new or have changed. */
  readonly members?: readonly MemberPart[];
  readonly gone?: readonly string[];
  /** Null: there is none. */
  readonly map?: MapPart | null;
}

/** The answering node, and what it knows of its cluster. */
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
  /** Empty for none. */
  readonly leader: string;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** Members that do not answer this node, while gossip still takes them for alive. */
  readonly silent: readonly string[];
  readonly holdsLease: boolean;
  readonly isMoving: boolean;
  readonly waiting: {
    readonly reason: string;
    readonly nodes: readonly string[];
    readonly since: number;
    readonly advice: string;
  } | null;
  readonly permit: { readonly holder: string; readonly node: string } | null;
  /** Of voluntary moves. `endsAt`: by the node's clock. */
  readonly pauses: readonly { readonly holder: string; readonly reason: string; readonly endsAt: number }[];
  /** What operators have set about who gets which shards; null on a node without a replica. */
  readonly settings: SettingsPart | null;
  /** `endsAt`: milliseconds since 1970. */
  readonly certificate: { readonly endsAt: number; readonly isOverdue: boolean } | null;
}

export interface SettingsPart {
  /** Both ends included. */
  readonly pins: readonly { readonly from: number; readonly to: number; readonly node: string }[];
  readonly weights: readonly { readonly node: string; readonly weight: number }[];
  /** Of shards whose cost is not 1. */
  readonly costs: readonly { readonly from: number; readonly to: number; readonly cost: number }[];
  readonly excluded: readonly string[];
}

export interface MemberPart {
  readonly name: string;
  readonly status: MemberStatus;
  readonly address: string;
  readonly since: number;
  readonly tags: Readonly<Record<string, string>>;
  /** There are more tags. */
  readonly tagsIncomplete?: true;
}

export interface MapPart {
  readonly version: number;
  readonly shardCount: number;
  readonly nextShardCount: number;
  readonly owners: readonly { readonly node: string; readonly worker: number }[];
  /** Per shard an index into `owners`: 16 bits each, the lower byte first, in base64. */
  readonly ownerOf: string;
  /** The distinct fencing tokens, and per shard an index into them, as `ownerOf`. */
  readonly epochs: readonly number[];
  readonly epochOf: string;
  /** By rank, as `ownerOf`; 65,535 for none. */
  readonly standbys: readonly string[];
}
