/** The inputs, effects and events of shard ownership. The rules (`O-n`) are defined in docs/internals/ownership.md. */
import type { Boot, LogIndex, NodeId, ShardId, Term } from '../../model/ids.ts';
import type { LoadReport } from '../../model/shards/shard-load.ts';
import type {
  FormerOwner,
  OwnerPair,
  ReleaseEnd,
  ShardLayout,
  ShardMap,
  SharedShards,
} from '../../model/shards/shard-map.ts';
import type { LeaseMessage, LeaseRefusalReason } from '../../wire/sharding/lease.ts';
import type { ShardCommand, WrittenShardCommand } from '../../wire/sharding/map-entry.ts';
import type { ShardingTiming } from './config.ts';
import type { NodeTraits } from './placement/targets.ts';
import type { Hold } from './leases/flapping.ts';

export type { LeaseMessage, LeaseRefusalReason, LeaseRenew } from '../../wire/sharding/lease.ts';
export type { ShardCommand, ShardCommit, WrittenShardCommand } from '../../wire/sharding/map-entry.ts';

export type { Deployment, NodeTraits } from './placement/targets.ts';

export interface PriorLeaseHolder {
  readonly node: NodeId;
  /** The time at which this node first heard from that leader in its term. */
  readonly ledAt: number;
}

export type ShardingInput =
  /** The Raft role has changed. `isReady` is true once this leader's noop has been applied. */
  | {
      readonly kind: 'leadership';
      readonly isLeader: boolean;
      readonly isReady: boolean;
      readonly term: Term;
      readonly electedAt: number;
      /**
       * The previous leader, if it was definitely serving under its leader lease and has never held a grant from this
       * leader (O-15). Otherwise, it is undefined.
       */
      readonly priorLeaseHolder: PriorLeaseHolder | undefined;
      /**
       * The previous leader, regardless of what is known about its lease. It has a 150 ms grace period to respond
       * (O-19).
       */
      readonly predecessor: NodeId | undefined;
    }
  /**
   * The leader lease has been extended or has ended. `until` is -Infinity if it has ended, for example because
   * `TimeoutNow` was sent (O-4).
   */
  | { readonly kind: 'leaderLease'; readonly until: number }
  /**
   * This node's cluster has yielded to another cluster with the same name. Until that is reversed, no leases are
   * granted or held, and no shards move.
   */
  | { readonly kind: 'suspended'; readonly active: boolean }
  /** Operators have paused voluntary moves. */
  | { readonly kind: 'paused'; readonly active: boolean }
  /** Specifies where to send renewals. `leader` is undefined if no leader is known. */
  | { readonly kind: 'leaderKnown'; readonly leader: NodeId | undefined; readonly term: Term }
  /**
   * This node is responding to a frame from the leader, so a renewal can be piggybacked without causing an extra
   * wake-up on either side (O-8).
   */
  | { readonly kind: 'leaderHeard' }
  /** This node is contacting its voter anyway, so a renewal can share the packet (O-16). */
  | { readonly kind: 'renewNow' }
  /** Overrides the renewal interval for a node outside the Raft group. Undefined restores the default (O-16). */
  | { readonly kind: 'renewInterval'; readonly intervalMs: number | undefined }
  /**
   * Reports whether the whole log has been applied, apart from key-value writes (O-22). It is sent on every change
   * while this node is the leader.
   */
  | { readonly kind: 'logSettled'; readonly settled: boolean }
  /** A shard command at `index` was applied. */
  | {
      readonly kind: 'applied';
      readonly index: LogIndex;
      readonly term: Term;
      readonly command: ShardCommand;
      readonly epochFloor?: LogIndex;
    }
  /** The state machine has applied all entries of any kind up to `index`. This input follows `applied`. */
  | { readonly kind: 'appliedTo'; readonly index: LogIndex }
  /** A snapshot has replaced the map state with this image (O-7, C-20). */
  | { readonly kind: 'imageInstalled'; readonly index: LogIndex; readonly image: Uint8Array }
  | { readonly kind: 'received'; readonly message: LeaseMessage }
  /** The liveness checker's verdict. It speeds up planning, but never causes an owner to be considered gone (O-19). */
  | { readonly kind: 'livenessChanged'; readonly node: NodeId; readonly alive: boolean }
  /** A node has reported its load to this leader (PL-10). */
  | { readonly kind: 'load'; readonly node: NodeId; readonly report: LoadReport }
  /** The voters in the latest configuration. */
  | { readonly kind: 'votersChanged'; readonly nodes: readonly NodeId[] }
  /** The live members that may own shards. A map waits briefly for those that have no lease yet (O-22). */
  | { readonly kind: 'awaited'; readonly nodes: readonly NodeId[] }
  /**
   * The weights, zones and task sets of all known nodes, from their tags. It is sent on every change while this node is
   * the leader. `bindsTasks` is true if the log may contain task tables.
   */
  | { readonly kind: 'traits'; readonly nodes: ReadonlyMap<NodeId, NodeTraits>; readonly bindsTasks?: boolean }
  /** The application has released the shards requested by the `release` effect with this version. */
  | {
      readonly kind: 'released';
      readonly version: LogIndex;
      /** Whether the application has handed over state. */
      readonly hasState?: boolean;
    }
  /** The application's hook has rejected the `release` with this version. */
  | { readonly kind: 'releaseFailed'; readonly version: LogIndex }
  /** The application has finished with all shards of this release except `held` (O-33). */
  | { readonly kind: 'releasedExcept'; readonly version: LogIndex; readonly held: readonly ShardId[] }
  /**
   * An application has attached, or none is attached any longer. An earlier one must have stopped serving, and
   * `isGraceful` is true if it has not failed. This process continues under a new boot ID (O-34), and accepts
   * shards only if it has an application (O-39).
   */
  | { readonly kind: 'attachment'; readonly isAttached: boolean; readonly isGraceful: boolean }
  /** Whether the application cannot take shards, because it is absent or its entities have not been admitted. */
  | { readonly kind: 'withheld'; readonly active: boolean }
  /** The connection to the previous leader broke at `since`, which starts its grace period early (O-19). */
  | { readonly kind: 'predecessorUnreachable'; readonly since: number }
  /**
   * The application is ready to serve these shards, which `start` announced under this epoch. It is used only with
   * `startsLoading`.
   */
  | { readonly kind: 'acquired'; readonly shards: readonly ShardId[]; readonly epoch: LogIndex }
  /** A map acknowledgement from clusterfunk, which does not include a boot ID. See `Sharding.confirm`. */
  | { readonly kind: 'confirmed'; readonly node: NodeId; readonly version: LogIndex }
  | { readonly kind: 'clockJumped'; readonly byMs: number }
  /** The cluster's timing, which overrides the node's own settings. It is sent in the step that applies a change. */
  | ({ readonly kind: 'timing' } & ShardingTiming)
  /** This node has lost the leadership without giving it up. */
  | { readonly kind: 'deposed' }
  /** Starts or cancels moving this node's shards to other nodes (O-23). */
  | { readonly kind: 'drain' | 'undrain'; readonly isStopping?: boolean }
  /** A process that had announced its exit has ended (O-45). */
  | { readonly kind: 'processEnded'; readonly node: NodeId; readonly boot: Boot }
  | ApplicationReport
  /**
   * The node is stopping gracefully. It stops serving all shards, and sends `release` after its last renewal request.
   */
  | {
      readonly kind: 'stopping';
      /** Whether the process continues as another owner, so that its application must discard its shards. */
      readonly isReplaced?: boolean;
    };

export type ApplicationReport =
  /**
   * The number of shards that an attached application is loading, how many of them belong to the new set of a resize,
   * and the number that any application has failed to load.
   */
  | {
      readonly kind: 'applicationStatus';
      readonly loading: number;
      readonly loadingNext: number;
      readonly failing: number;
    }
  /** An attached application was this late with a renewal. */
  | { readonly kind: 'applicationStalled'; readonly ms: number };

export interface ShardsToRelease {
  readonly shards: readonly ShardId[];
  readonly layout: ShardLayout;
  /** For each shard, the epoch under which this process served it. */
  readonly epochs: readonly LogIndex[];
  /** For each shard, its next owner, or undefined if this node does not know of one. */
  readonly to: readonly (OwnerPair | undefined)[];
  readonly version: LogIndex;
  readonly deadline: number;
}

export type ShardingEffect =
  /**
   * Sends a message to the leader. `cluster/` routes it either directly or through the voter that this node follows.
   */
  | { readonly kind: 'sendToLeader'; readonly message: LeaseMessage }
  /** Sends a message to a holder. */
  | { readonly kind: 'sendToHolder'; readonly node: NodeId; readonly message: LeaseMessage }
  /** Appends a command to the log (leader only). If it is rejected, the coordinator retries after `appendRetryMs`. */
  | { readonly kind: 'append'; readonly command: WrittenShardCommand }
  /**
   * These shards no longer accept new work. The application must finish its work on them, and then report that with the
   * `released` input for this version.
   */
  | ({ readonly kind: 'release' } & ShardsToRelease)
  /**
   * The state that the application handed over for these shards must be sent again, because a newer proposal moves
   * them. The `released` input for this version reports that it has been sent.
   */
  | ({ readonly kind: 'resendState' } & ShardsToRelease)
  /** The `release` with this version is no longer in effect, or was completed too late. */
  | { readonly kind: 'releaseOver'; readonly version: LogIndex; readonly reason: ReleaseEnd }
  /** A resize has ended, and the shards that remain may have other slots. */
  | { readonly kind: 'renumbered'; readonly remaining: SharedShards | undefined }
  | {
      readonly kind: 'start';
      readonly layout: ShardLayout;
      readonly shards: readonly ShardId[];
      readonly epoch: LogIndex;
      /**
       * For each shard, its owner in the previous map, or undefined if there was none or this node does not know it.
       */
      readonly from: readonly (FormerOwner | undefined)[];
      /** Whether the shards were being released but are staying on this node after all (O-6). */
      readonly isResumed: boolean;
    }
  | { readonly kind: 'notify'; readonly event: ShardingEvent };

export type ShardingEvent =
  | { readonly kind: 'mapProposed'; readonly version: LogIndex }
  | { readonly kind: 'mapChanged'; readonly map: ShardMap }
  | { readonly kind: 'proposalVoided'; readonly version: LogIndex }
  | { readonly kind: 'leaseGained' | 'leaseLost'; readonly isReplaced?: true; readonly isReleased?: true }
  | { readonly kind: 'refused'; readonly reason: LeaseRefusalReason }
  | { readonly kind: 'holderGone'; readonly node: NodeId; readonly boot: Boot }
  /** A node has failed repeatedly and is temporarily not assigned shards (leader only). */
  | ({ readonly kind: 'held' } & Hold)
  /**
   * Reports whether the rates of the leader's clock and this node's clock definitely differ by more than the allowed
   * drift.
   */
  | { readonly kind: 'clocksApart'; readonly isApart: boolean }
  /**
   * Most applications are failing at the same time, so their shards stay in place (leader only). `spared` is undefined
   * once normal placement resumes.
   */
  | { readonly kind: 'applicationsSpared'; readonly spared: FailingApplications | undefined }
  | { readonly kind: 'drained' };

/** Describes a situation in which most applications are failing, so that their shards stay in place. */
export interface FailingApplications {
  /** The number of applications that are failing or have started to fail. */
  readonly failing: number;
  /** The number of nodes that can take shards. */
  readonly of: number;
}
