/** Changes of the shard settings, and reports on shard plans, for operators. docs/ownership.md section 10. */
import type { LogIndex, NodeId } from './ids.ts';
import type { ShardCost, ShardRange, ShardRule, ShardSettings } from './shard-settings.ts';

/** A change of the settings; absent parts stay. Later fields override earlier ones. */
export interface ShardSettingsChange {
  /** The number of standbys of each shard, from 0 to 4. Default: unchanged. */
  readonly replicas?: number;
  /** The maximum number of shards that one new map moves away from live nodes; 0 means no limit. Default: unchanged. */
  readonly moveCap?: number;
  /** How long a released worker id is not reused, in milliseconds, up to 7 days. Default: unchanged. */
  readonly workerQuarantineMs?: number;
  /**
   * The weights of nodes, from 0.01 to 1000. An undefined weight restores the node's own `shardWeight`. Default:
   * unchanged.
   */
  readonly nodeWeights?: ReadonlyMap<NodeId, number | undefined>;
  /** The relative costs of shard ranges, from 1 to 1,000,000. A cost of 1 removes the rule. Default: unchanged. */
  readonly shardCosts?: readonly ShardCost[];
  /** Shard ranges whose pins to remove. Default: none. */
  readonly unpin?: readonly ShardRange[];
  /** Shard ranges to pin to a node. Default: none. */
  readonly pin?: readonly ShardRule[];
  /** The `avoid` rules to remove. Default: none. */
  readonly unavoid?: readonly ShardRule[];
  /** Shard ranges to keep off a node. Default: none. */
  readonly avoid?: readonly ShardRule[];
  /** Excluded nodes that may get shards again. Default: none. */
  readonly include?: readonly NodeId[];
  /** Nodes that are to get no shards. Default: none. */
  readonly exclude?: readonly NodeId[];
  /**
   * Changes the number of shards: `begin` adds the new numbering, `done` drops the old one, and `abort` drops the new
   * one. Default: no change.
   */
  readonly resize?: ShardResize;
}

export type ShardResize =
  /** From now on the shards of both numberings have owners. */
  | { readonly kind: 'begin'; readonly to: number }
  /** Ends the older numbering. */
  | { readonly kind: 'done' }
  /** Ends the newer numbering. */
  | { readonly kind: 'abort' };

/** Asks for the plan in a hypothetical case. */
export interface ShardWhatIf {
  /** The nodes that the plan assumes to be dead. */
  readonly without: readonly NodeId[];
  /** The nodes that the plan assumes to have joined. */
  readonly joined: readonly NodeId[];
  /** The change of settings that the plan assumes. */
  readonly change: ShardSettingsChange;
}

/**
 * Why a shard moves. `death`: its owner is gone. `drain`: its owner drains. `excluded`: its owner takes no shards. `pin`: it is pinned to the new owner.
 * `avoid`: it must not be on its old owner. `balance`: to balance the load. `new`: it had no owner.
 */
export type MoveReason = 'death' | 'drain' | 'excluded' | 'pin' | 'avoid' | 'balance' | 'new';

export interface PlannedNode {
  readonly node: NodeId;
  readonly weight: number;
  readonly zone: string;
  /** Shards it owns. */
  readonly before: number;
  readonly after: number;
  /** Shards of which it is a standby. */
  readonly standbyBefore: number;
  readonly standbyAfter: number;
  readonly movesIn: number;
  readonly movesOut: number;
}

/** Shards that move between two nodes for one reason. */
export interface PlannedMoves {
  /** Empty for shards without an owner. */
  readonly from: NodeId | '';
  readonly to: NodeId;
  readonly reason: MoveReason;
  readonly count: number;
  /** How many of them go to one of their standbys. */
  readonly toStandby: number;
  /** The first of them. */
  readonly examples: readonly number[];
}

/** Examples of each kind of move. */
export const PLAN_EXAMPLES_MAX = 8;

export interface ShardPlanReport {
  /** Version of the map that the plan begins with; 0 for none. */
  readonly mapVersion: LogIndex;
  readonly shardCount: number;
  /** While the number of shards changes; else 0. Its shards are counted too. */
  readonly nextShardCount: number;
  /** The settings of the plan: the present ones with the hypothetical change. */
  readonly settings: ShardSettings;
  /** All nodes of the map before and after; sorted by node id. */
  readonly nodes: readonly PlannedNode[];
  readonly moves: readonly PlannedMoves[];
  /** Shards that get another owner, and the fewest moves that any balanced plan needs. */
  readonly moved: number;
  readonly fewest: number;
  /** False if shards have different costs: then `fewest` is only a lower bound. */
  readonly isFewestExact: boolean;
  /** New standbys; of these, the ones because the former standby was in the zone of another copy. */
  readonly standbysMoved: number;
  readonly standbysMovedForZones: number;
  /** Number of maps until the plan is done; more than one with a cap on moves. */
  readonly steps: number;
  /** Settings that cannot be fulfilled: too few zones, pins to absent nodes. */
  readonly notes: readonly string[];
}
