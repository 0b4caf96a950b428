/**
 * Types for the changes that operators make to the shard settings, and for shard plan reports. See ownership.md
 * section 10.
 */
import type { LogIndex, NodeId } from '../ids.ts';
import type { ShardCost, ShardRange, ShardRule, ShardSettings } from './shard-settings.ts';

/** A change to the shard settings. Omitted settings remain unchanged, and later fields override earlier ones. */
export interface ShardSettingsChange {
  /** Whether nodes get equal numbers of shards, or equal shares of the measured load. Default: unchanged. */
  readonly balance?: 'count' | 'load';
  /** The number of standbys for each shard, from 0 to 4. Default: unchanged. */
  readonly replicas?: number;
  /** The maximum number of shards that one new map moves away from live nodes; 0 means no limit. Default: unchanged. */
  readonly moveCap?: number;
  /** How long a released worker ID is withheld from reuse, in milliseconds, up to 7 days. Default: unchanged. */
  readonly workerQuarantineMs?: number;
  /**
   * The node weights, from 0.01 to 1000. An undefined weight restores the node's own `shardWeight`. Default: unchanged.
   */
  readonly nodeWeights?: ReadonlyMap<NodeId, number | undefined>;
  /** The relative costs of shard ranges, from 1 to 1,000,000. A cost of 1 removes the rule. Default: unchanged. */
  readonly shardCosts?: readonly ShardCost[];
  /** The shard ranges to unpin. Default: none. */
  readonly unpin?: readonly ShardRange[];
  /** Shard ranges to pin to a node. Default: none. */
  readonly pin?: readonly ShardRule[];
  /** The `avoid` rules to remove. Default: none. */
  readonly unavoid?: readonly ShardRule[];
  /** Shard ranges to keep off a node. Default: none. */
  readonly avoid?: readonly ShardRule[];
  /** Excluded nodes that may own shards again. Default: none. */
  readonly include?: readonly NodeId[];
  /** Nodes that must not own any shards. Default: none. */
  readonly exclude?: readonly NodeId[];
  /**
   * Changes the number of shards: `begin` adds the new numbering, `done` drops the old one, and `abort` drops the new
   * one. Default: no change.
   */
  readonly resize?: ShardResize;
}

export type ShardResize =
  /** Starts a resize, during which the shards of both numberings have owners. */
  | { readonly kind: 'begin'; readonly to: number }
  /** Completes the resize by dropping the old numbering. */
  | { readonly kind: 'done' }
  /** Aborts the resize by dropping the new numbering. */
  | { readonly kind: 'abort' };

/** A hypothetical scenario to compute a plan for. */
export interface ShardWhatIf {
  /** The nodes that the plan assumes to be dead. */
  readonly without: readonly NodeId[];
  /** The nodes that the plan assumes to have joined. */
  readonly joined: readonly NodeId[];
  /** The settings change that the plan assumes. */
  readonly change: ShardSettingsChange;
}

/** The planner's refusal of a scenario in which no node accepts shards. */
export const NO_TAKERS = 'no node would be left to take the shards';

/**
 * The reason why a shard moves:
 *
 * - `death`: Its owner is gone.
 * - `drain`: Its owner is being drained.
 * - `excluded`: Its owner does not accept shards.
 * - `pin`: It is pinned to the new owner.
 * - `avoid`: It must not be on its old owner.
 * - `balance`: The move balances the load.
 * - `new`: It had no owner.
 */
export type MoveReason = 'death' | 'drain' | 'excluded' | 'pin' | 'avoid' | 'balance' | 'new';

export interface PlannedNode {
  readonly node: NodeId;
  readonly weight: number;
  readonly zone: string;
  /** The number of shards that the node owns, before and after the plan. */
  readonly before: number;
  readonly after: number;
  /** The number of shards for which the node is a standby, before and after the plan. */
  readonly standbyBefore: number;
  readonly standbyAfter: number;
  readonly movesIn: number;
  readonly movesOut: number;
}

/** The shards that move between two nodes for the same reason. */
export interface PlannedMoves {
  /** The previous owner, or an empty string for shards that had none. */
  readonly from: NodeId | '';
  readonly to: NodeId;
  readonly reason: MoveReason;
  readonly count: number;
  /** The number of these shards that move to one of their standbys. */
  readonly toStandby: number;
  /** The first few of these shards, as examples. */
  readonly examples: readonly number[];
}

/** The maximum number of example shards for each group of moves. */
export const PLAN_EXAMPLES_MAX = 8;

export interface ShardPlanReport {
  /** The version of the map that the plan starts from, or 0 if there is none. */
  readonly mapVersion: LogIndex;
  readonly shardCount: number;
  /** The new number of shards during a resize, and 0 otherwise. The report also counts the new shards. */
  readonly nextShardCount: number;
  /** The settings that the plan uses, which are the current ones with the hypothetical change applied. */
  readonly settings: ShardSettings;
  /** All nodes that are in the map before or after the plan, sorted by node ID. */
  readonly nodes: readonly PlannedNode[];
  readonly moves: readonly PlannedMoves[];
  /** `moved` is the number of shards that change owner, and `fewest` is the minimum for the same balance. */
  readonly moved: number;
  readonly fewest: number;
  /** False if there are costs or avoid rules, in which case `fewest` is only a lower bound. */
  readonly isFewestExact: boolean;
  /**
   * `standbysMoved` is the number of new standbys. `standbysMovedForZones` counts those that are needed because the
   * previous standby was in the same zone as another copy.
   */
  readonly standbysMoved: number;
  readonly standbysMovedForZones: number;
  /** The number of shard maps needed to complete the plan. It can be more than one if moves are capped. */
  readonly steps: number;
  /** Notes on settings that cannot be satisfied, such as having too few zones or pinning shards to absent nodes. */
  readonly notes: readonly string[];
}
