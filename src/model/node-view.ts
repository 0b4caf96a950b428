/** The state of a node as an immutable value, made anew after changes. */
import type { HealthProblem } from './health-problem.ts';
import type { Endpoint } from './endpoint.ts';
import type { FeatureState } from './features.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, DataId, Term } from './ids.ts';
import type { Configuration } from './log.ts';
import type { Member } from './member.ts';
import type { NodeKind, NodeRole, NodeState } from './node-state.ts';
import type { Pause } from './pause.ts';
import type { RestartPermit } from './restart-permit.ts';
import type { ShardMap } from './shard-map.ts';
import type { ShardSettings } from './shard-settings.ts';
import type { DiskSpace } from './disk-space.ts';

/** Everything a node knows of itself and its cluster at one instant. Instants are monotonic milliseconds, the clock of `now()`. */
export interface NodeView {
  readonly id: NodeId;
  readonly stamp: DataId;
  readonly boot: Boot;
  readonly kind: NodeKind;
  readonly clusterName: string;
  /** Undefined while the node is undecided. */
  readonly clusterId: ClusterId | undefined;
  /** When the cluster was created, Unix milliseconds. */
  readonly clusterCreatedMs: number | undefined;
  readonly state: NodeState;
  /** Monotonic milliseconds at which `state` was entered. */
  readonly stateSince: number;
  readonly role: NodeRole;
  readonly term: Term;
  readonly leader: NodeId | undefined;
  /** Every gossip member this node knows, itself included, sorted by name. */
  readonly members: readonly MemberView[];
  /** The newest Raft configuration this node knows; empty on a node that knows none. */
  readonly configuration: Configuration;
  /** The agreed minimum number of voters; absent or 0 if the size of the cluster was not declared. */
  readonly minVoters?: number;
  /** The number of voters before graceful stops shrank the cluster; absent or 0 if it did not shrink, or has grown back. */
  readonly shrunkFrom?: number;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The active map; undefined before the first one. */
  readonly shardMap: ShardMap | undefined;
  /** Version of the proposed map that is not active yet. */
  readonly pendingVersion: LogIndex | undefined;
  /** The shard settings of operators, as this node has applied them; absent on a node without a replica. */
  readonly shardSettings?: ShardSettings;
  /** Whether this node now holds a lease to serve its shards. */
  readonly holdsLease: boolean;
  /** The restart permit in force, as far as this node has applied the log; undefined for none. */
  readonly restartPermit: RestartPermit | undefined;
  /** Pauses of voluntary moves; `endsAt` in monotonic milliseconds. Absent or empty for none. */
  readonly pauses?: readonly Pause[];
  /** What the log may hold once all nodes read it; absent or empty while the node does not know. */
  readonly features?: readonly FeatureState[];
  /** What the node waits for if it cannot continue by itself. */
  readonly waiting: Waiting | undefined;
  /** Free space on the disk of the log; `enough` on a node without a log. */
  readonly room: DiskSpace;
  /** Why this node should not lead; undefined if it is healthy. */
  readonly ailment: HealthProblem | undefined;
  /** An operator has taken this node out of the cluster: what it knows of that is old. */
  readonly isRemoved?: boolean;
  /** The published endpoints, by tag name (`ep.serf`, `ep.raft`, ...). */
  readonly endpoints: ReadonlyMap<string, Endpoint>;
}

/** A gossip member, with its role in Raft and when this node last heard it. */
export interface MemberView extends Member {
  /** Its role in the newest Raft configuration. */
  readonly raft: 'Voter' | 'Nonvoter' | 'Staging' | '';
  readonly memberId: MemberId | undefined;
  /** Since when this node knows it, monotonic milliseconds. */
  readonly knownSince: number;
  /** When a message of it last arrived, monotonic milliseconds; undefined for never. */
  readonly lastHeard: number | undefined;
  /** An operator has taken it out of the cluster, and it still runs: `status` is `left`. */
  readonly isRemoved?: boolean;
}

/** Why a node cannot go on by itself. */
export interface Waiting {
  /** `conflict`: another cluster has the same name; both run on separately until an operator decides. */
  readonly reason: 'quorum' | 'members' | 'leader' | 'conflict' | 'shards';
  /** The nodes it waits for, as far as they are known. */
  readonly nodes: readonly NodeId[];
  /** Monotonic milliseconds. */
  readonly since: number;
  /** One sentence: what the operator can do. */
  readonly advice: string;
}
