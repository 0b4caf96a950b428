/** The inputs, effects and events of the Raft core (raft.md sections 2 and 3). */
import type { LogIndex, MemberId, RequestId, Term } from '../../model/ids.ts';
import type { Configuration, Entry, PersistBatch, SnapshotMeta } from '../../model/cluster/log.ts';
import type { Timing } from '../../model/cluster/timing.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { RaftMessage } from '../../wire/raft/rpc.ts';

/** This type is defined next to its codec. */
export type { RaftMessage };

export type MemberStep = 'addLearner' | 'promote' | 'demote' | 'remove';

/**
 * A membership change. Changing one voter takes a single entry, and an `exchange` of several uses joint consensus
 * (raft.md 9.1).
 */
export type MembershipChange =
  | { readonly kind: MemberStep; readonly member: MemberId }
  /** Promotes learners that have caught up and removes voters, in one step. */
  | { readonly kind: 'exchange'; readonly promote: readonly MemberId[]; readonly remove: readonly MemberId[] };

export type RaftInput =
  | { readonly kind: 'message'; readonly from: MemberId; readonly message: RaftMessage }
  | { readonly kind: 'propose'; readonly requestId: RequestId; readonly items: readonly Uint8Array[] }
  | { readonly kind: 'changeMembers'; readonly requestId: RequestId; readonly change: MembershipChange }
  | { readonly kind: 'readIndex'; readonly requestId: RequestId }
  /**
   * Without a target, the most up-to-date voter is chosen. Members in `avoid` are chosen only if there is no
   * alternative.
   */
  | {
      readonly kind: 'transferLeader';
      readonly requestId: RequestId;
      readonly target?: MemberId;
      readonly avoid?: readonly MemberId[];
    }
  | { readonly kind: 'persisted'; readonly batchSeq: number }
  | { readonly kind: 'persistFailed'; readonly reason: string }
  /** Reports the free disk space for the log (raft.md 11.6). */
  | { readonly kind: 'diskSpace'; readonly space: DiskSpace }
  /** The state machine has applied all entries up to `index`. */
  | { readonly kind: 'applied'; readonly index: LogIndex }
  /** A snapshot up to `meta.lastLog` is durable on this node, so the entries before `firstIndex` can be dropped. */
  | { readonly kind: 'compacted'; readonly meta: SnapshotMeta; readonly firstIndex: LogIndex }
  /**
   * Drops the applied entries before `firstIndex` from memory. They stay on disk until the next snapshot, and a peer
   * that needs them gets the current state instead.
   */
  | { readonly kind: 'trim'; readonly firstIndex: LogIndex }
  /** A complete and verified snapshot was received from the leader of `term`. */
  | { readonly kind: 'snapshotReceived'; readonly from: MemberId; readonly term: Term; readonly meta: SnapshotMeta }
  /** The snapshot from `installSnapshot` is durable. */
  | { readonly kind: 'snapshotInstalled'; readonly meta: SnapshotMeta }
  /** There was not enough disk space to install the snapshot, and the log is unchanged. */
  | { readonly kind: 'installRefused' }
  /** The transport cannot reach a peer. This is only a hint, and correctness does not depend on it. */
  | { readonly kind: 'peerUnreachable'; readonly peer: MemberId }
  /** The transport has delivered more of a large amount of data to a peer. This is also only a hint. */
  | { readonly kind: 'peerReceiving'; readonly peer: MemberId }
  /** A client of this peer is waiting for new entries, so they are not delayed until `until` (raft.md 5.4). */
  | { readonly kind: 'peerWaiting'; readonly peer: MemberId; readonly until: number }
  | { readonly kind: 'snapshotStatus'; readonly peer: MemberId; readonly ok: boolean }
  /**
   * Reports the p99 event loop delay over the last 10 s, which this node uses to extend its election timeout (raft.md
   * 12.3).
   */
  | { readonly kind: 'loopDelay'; readonly p99Ms: number }
  /**
   * The timing in the applied state, which the core cannot read from a snapshot or a creation record. `index` is the
   * index of its entry, or 0 for the timing that the cluster was created with.
   */
  | { readonly kind: 'timing'; readonly timing: Timing; readonly index: LogIndex }
  /**
   * The wall clock has jumped forward relative to the monotonic clock, which shortens the leader lease (raft.md 7.4).
   */
  | { readonly kind: 'clockJumped'; readonly byMs: number };

export type RaftEffect =
  | { readonly kind: 'persist'; readonly batch: PersistBatch }
  /** With `soon`, the message may be delayed by a few milliseconds and sent with the next message to that peer. */
  | {
      readonly kind: 'send';
      readonly to: MemberId;
      readonly message: RaftMessage;
      readonly when?: 'soon';
    }
  /** These entries can now be applied, in order. They are both committed and durable on this node. */
  | { readonly kind: 'commit'; readonly entries: readonly Entry[] }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: RaftOutcome }
  /** Sends the latest snapshot (at or above `minIndex`) to a peer. The result is reported with `snapshotStatus`. */
  | { readonly kind: 'streamSnapshot'; readonly to: MemberId; readonly minIndex: LogIndex }
  /** Durably replaces the log with the received snapshot. Completion is reported with `snapshotInstalled`. */
  | { readonly kind: 'installSnapshot'; readonly meta: SnapshotMeta }
  | { readonly kind: 'notify'; readonly event: RaftEvent }
  | { readonly kind: 'stop'; readonly reason: string };

export type RaftOutcome =
  /**
   * All items are committed, and `indexes` lists their indexes in order. The state machine may not have applied them
   * yet.
   */
  | { readonly kind: 'committed'; readonly term: Term; readonly indexes: readonly LogIndex[] }
  | { readonly kind: 'changed'; readonly configuration: Configuration }
  | { readonly kind: 'readReady'; readonly index: LogIndex }
  | { readonly kind: 'transferred'; readonly to: MemberId }
  /** The request was rejected before anything was appended. */
  | {
      readonly kind: 'refused';
      readonly code: RaftRefusal;
      readonly reason: string;
      readonly leader: MemberId | undefined;
    }
  /** Leadership was lost after the request was appended, so it may or may not be committed. */
  | { readonly kind: 'unknown'; readonly reason: string };

export type RaftRefusal =
  | 'NOT_LEADER'
  | 'NOT_READY'
  | 'BUSY'
  | 'TOO_LARGE'
  | 'CONFIG_PENDING'
  | 'TRANSFER_IN_PROGRESS'
  | 'INVALID_CHANGE'
  | 'TIMED_OUT'
  | 'STORAGE_FULL'
  | 'STOPPED';

export type RaftRole = 'follower' | 'preCandidate' | 'candidate' | 'leader';

export interface HeardLeader {
  readonly member: MemberId;
  /** The time at which this node first heard from the leader in its term. */
  readonly ledAt: number;
}

export type RaftEvent =
  | { readonly kind: 'roleChanged'; readonly role: RaftRole; readonly term: Term }
  | {
      readonly kind: 'becameLeader';
      readonly term: Term;
      /** The time at which the deciding vote was counted (ownership.md O-14). */
      readonly electedAt: number;
      /**
       * The previous leader, if it is known to have served under its leader lease, and otherwise undefined. This is the
       * leader that wrote the last entry before this leader's noop. During its term, it must have sent this node a
       * commit index that covers an entry from that term. These are the first two conditions of ownership.md O-15.
       */
      readonly priorLeaseHolder: HeardLeader | undefined;
      readonly noopIndex: LogIndex;
    }
  /** `isDeposed` is set if the leader lost its quorum or was replaced, rather than giving up the leadership. */
  | { readonly kind: 'steppedDown'; readonly term: Term; readonly reason: string; readonly isDeposed?: true }
  /** The leader is about to step down because it could not commit (raft.md 4.7). */
  | { readonly kind: 'commitStalled'; readonly reason: string }
  | { readonly kind: 'leaderChanged'; readonly leader: MemberId | undefined; readonly term: Term }
  /** Reports the latest configuration in the log, whether or not it is committed. */
  | {
      readonly kind: 'configurationChanged';
      readonly configuration: Configuration;
      readonly index: LogIndex;
      readonly committed: boolean;
    }
  | { readonly kind: 'learnerCaughtUp'; readonly member: MemberId }
  /**
   * A heartbeat's commit index is beyond the end of the log, so this node has lost data that it had acknowledged to the
   * leader.
   */
  | { readonly kind: 'dataLost'; readonly reason: string };

/** The state that `cluster/` reads synchronously during a turn. */
export interface RaftStatusView {
  readonly term: Term;
  readonly role: RaftRole;
  readonly leader: MemberId | undefined;
  readonly configuration: Configuration;
  readonly commitIndex: LogIndex;
  readonly lastIndex: LogIndex;
  /** The last log index that is durable on this node's disk. */
  readonly durableIndex: LogIndex;
  /** Whether this leader's noop for the current term is committed. */
  readonly isReady: boolean;
  /**
   * The monotonic time in milliseconds until which this node is guaranteed to be the only leader, or -Infinity if it is
   * not the leader (raft.md 7.4).
   */
  readonly leaderLeaseUntil: number;
}
