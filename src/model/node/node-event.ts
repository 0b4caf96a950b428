/** All events that a node emits. Log lines, metrics and the public event streams are derived from them. */
import type { UnfitReason } from '../cluster/unfit-reason.ts';
import type { Endpoint } from '../endpoint.ts';
import type { GossipEvent } from '../gossip/gossip-request.ts';
import type { ClusterId, LogIndex, NodeId, ShardId, Term } from '../ids.ts';
import type { Member } from '../gossip/member.ts';
import type { NodeRole, NodeState } from './node-state.ts';
import type { RestartPermit } from '../cluster/restart-permit.ts';
import type { FormerOwner, OwnerPair, ReleaseEnd, ShardLayout, ShardMap } from '../shards/shard-map.ts';
import type { TimingView } from '../cluster/timing.ts';
import type { DiskSpace } from '../cluster/disk-space.ts';

export type NodeEvent =
  | GossipEvent
  | { readonly kind: 'stateChanged'; readonly from: NodeState; readonly to: NodeState }
  | { readonly kind: 'roleChanged'; readonly from: NodeRole; readonly to: NodeRole; readonly term: Term }
  /** A new leader is known. */
  | { readonly kind: 'leaderChanged'; readonly leader: NodeId; readonly term: Term }
  /** The node no longer knows of a leader. */
  | { readonly kind: 'leaderLost'; readonly leader: NodeId; readonly term: Term }
  /**
   * `memberFailed` means that the member is not responding, `memberLeft` that it left gracefully, and `memberReaped`
   * that it was removed from the member list.
   */
  | {
      readonly kind: 'memberJoined' | 'memberLeft' | 'memberFailed' | 'memberUpdated' | 'memberReaped';
      readonly member: Member;
    }
  | {
      readonly kind: 'endpointChanged';
      readonly change: 'added' | 'changed' | 'removed';
      readonly node: string;
      readonly name: string;
      readonly endpoint: Endpoint;
    }
  | { readonly kind: 'clusterFounded' | 'clusterJoined'; readonly clusterId: ClusterId }
  /** Another cluster has the same name. The event is repeated every minute while the conflict persists. */
  | {
      readonly kind: 'clusterConflict';
      readonly ours: ClusterId;
      readonly theirs: ClusterId;
      readonly node: NodeId;
      /** The cluster that keeps running after the other one has stopped. It is undefined while both are running. */
      readonly goesOn?: 'ours' | 'theirs' | undefined;
      /** Advice on what the operator can do. */
      readonly advice?: string;
    }
  /**
   * This node has left its own empty cluster to join another cluster with the same name. The old data is in quarantine.
   */
  | { readonly kind: 'clusterDissolved'; readonly ours: ClusterId; readonly into: ClusterId }
  | { readonly kind: 'configurationChanged'; readonly voters: readonly NodeId[]; readonly learners: readonly NodeId[] }
  | { readonly kind: 'shardMapProposed'; readonly version: LogIndex }
  /** A new shard map is active, and its owners are serving. */
  | { readonly kind: 'shardMapChanged'; readonly map: ShardMap }
  /** The application must stop serving these shards, and confirm that before the deadline (monotonic milliseconds). */
  | {
      readonly kind: 'shardsReleasing';
      /** With `preparesForResize`, shard `n` of a resize's new set is listed as `layout.shardCount + n`. */
      readonly shards: readonly ShardId[];
      readonly layout: ShardLayout;
      /** The epoch that this node held for each shard. */
      readonly epochs: readonly LogIndex[];
      /** The next owner of each shard, or undefined if it is unknown. */
      readonly to: readonly (OwnerPair | undefined)[];
      readonly version: LogIndex;
      readonly deadline: number;
    }
  /** The shard release for this map version has been canceled. */
  | { readonly kind: 'shardsReleaseOver'; readonly version: LogIndex; readonly reason: ReleaseEnd }
  /** This node now owns these shards with the given `epoch`. It serves them once its application is ready. */
  | {
      readonly kind: 'shardsStarted';
      /** With `preparesForResize`, shard `n` of a resize's new set is listed as `layout.shardCount + n`. */
      readonly shards: readonly ShardId[];
      readonly layout: ShardLayout;
      readonly epoch: LogIndex;
      /** The previous owner of each shard, or undefined if there was none or this node does not know it. */
      readonly from: readonly (FormerOwner | undefined)[];
      /** Whether the shards were about to be released, but remain on this node with the same epoch. */
      readonly isResumed: boolean;
    }
  /** This node acquired or lost its lease. Without a lease, it does not serve any shards. */
  | {
      readonly kind: 'leaseGained' | 'leaseLost';
      /** Set if the node has given up the lease to take a new one, because an application has attached or left. */
      readonly isReplaced?: true;
      /** Set if a stopping node has released the lease before it expired. */
      readonly isReleased?: true;
    }
  /** A restart permit was acquired. If `permit` is undefined, the permit was released or has expired. */
  | { readonly kind: 'restartPermitChanged'; readonly permit: RestartPermit | undefined }
  /** The cluster's timing has changed. `isEarlier` is true if the change was made before this node started. */
  | { readonly kind: 'timingChanged'; readonly timing: TimingView; readonly isEarlier: boolean }
  | { readonly kind: 'livenessChanged'; readonly node: NodeId; readonly alive: boolean }
  /** A query from a member changed the gossip keyring. `keys` is the number of keys in the keyring. */
  | { readonly kind: 'keysChanged'; readonly operation: 'install' | 'use' | 'remove'; readonly keys: number }
  /** The free disk space for the log has become low, or is sufficient again. */
  | { readonly kind: 'storageRoomChanged'; readonly room: DiskSpace }
  /** The node has a health problem and should not be the leader. If `ailment` is undefined, the node has recovered. */
  | { readonly kind: 'ailmentChanged'; readonly ailment: UnfitReason | undefined }
  | { readonly kind: 'waiting'; readonly text: string }
  /** A peer's message was rejected. `where` and `reason` come from fixed sets of values. */
  | { readonly kind: 'dropped'; readonly where: string; readonly reason: string }
  | { readonly kind: 'warning'; readonly text: string }
  /**
   * The preceding `count` events were dropped because the application consumed them too slowly. This happens only when
   * the node runs in its own thread.
   */
  | { readonly kind: 'eventsForgotten'; readonly count: number }
  /**
   * The final event. `exitCode` is 0 after a graceful stop, and otherwise the code that the program should exit with
   * (docs/reference/process.md).
   */
  | { readonly kind: 'stopped'; readonly reason: string; readonly exitCode: number };
