/** The operator-defined shard settings, which are replicated as one small value. See ownership.md section 10. */
import type { LogIndex, NodeId } from '../ids.ts';

/** The shards from `from` to `to`, inclusive. */
export interface ShardRange {
  readonly from: number;
  readonly to: number;
}

export interface ShardCost extends ShardRange {
  /** The cost of each shard in the range, as an integer. Shards without a rule have a cost of 1. */
  readonly cost: number;
}

export interface ShardRule extends ShardRange {
  readonly node: NodeId;
}

export interface ShardSettings {
  /** The log index of the entry that last changed the settings, or 0 if they have never been set. */
  readonly version: LogIndex;
  /** The number of standbys for each shard. Default: 0. */
  readonly replicas: number;
  /** The maximum number of shards that one map may move away from live owners, or 0 for no limit. Default: 0. */
  readonly moveCap: number;
  /**
   * How long a worker ID is withheld from reuse after its process has left the map, in milliseconds. Default:
   * {@link WORKER_QUARANTINE_MS}.
   */
  readonly workerQuarantineMs: number;
  /** Each node's weight relative to the others. It overrides the node's `fn.weight` tag. */
  readonly nodeWeights: ReadonlyMap<NodeId, number>;
  /** The costs of shard ranges. The ranges are in ascending order and do not overlap. */
  readonly shardCosts: readonly ShardCost[];
  /**
   * The shards that are pinned to a node, which owns them whenever it accepts shards. The ranges are in ascending order
   * and do not overlap.
   */
  readonly pins: readonly ShardRule[];
  /**
   * The shards that must be kept off a node, both as owner and as standby. The rules are sorted by node, and each
   * node's ranges are in ascending order and do not overlap.
   */
  readonly avoided: readonly ShardRule[];
  /** The nodes that must not own any shards, in sorted order. */
  readonly excluded: readonly NodeId[];
  /** The configured number of shards, or 0 to keep the number in the current map. */
  readonly shardCount: number;
  /** The new number of shards during a resize, and 0 otherwise. */
  readonly nextShardCount: number;
  /** Set if shards are placed by their measured load. By default, they are placed by count. */
  readonly balance?: 'load';
}

/**
 * The default time before a worker ID is reused. Applications generate unique IDs from the worker ID, a clock and a
 * counter. A partitioned process may keep doing so after it has lost its shards, so its worker ID must not be reused
 * too soon. An hour is longer than most partitions and clock errors. At one restart per second, 3,600 of the 16,382 IDs
 * would be in quarantine.
 */
export const WORKER_QUARANTINE_MS: number = 60 * 60 * 1_000;
/** The limit is one week, because with a longer quarantine a crash loop could exhaust all IDs. */
export const WORKER_QUARANTINE_MS_MAX: number = 7 * 24 * 60 * 60 * 1_000;
/**
 * The maximum number of standbys per shard. Each standby adds memory use and handovers. To survive more simultaneous
 * failures, use a backup.
 */
export const REPLICAS_MAX = 4;
export const MOVE_CAP_MAX = 65_535;
export const NODE_WEIGHT_MIN = 0.01;
export const NODE_WEIGHT_MAX = 1_000;
export const SHARD_COST_MAX = 1_000_000;
/** The maximum length of each list of rules. Every plan reads the lists, and every snapshot includes them. */
export const SHARD_RULES_MAX = 1_024;

export const DEFAULT_SHARD_SETTINGS: ShardSettings = {
  version: 0 as LogIndex,
  replicas: 0,
  moveCap: 0,
  workerQuarantineMs: WORKER_QUARANTINE_MS,
  nodeWeights: new Map(),
  shardCosts: [],
  pins: [],
  avoided: [],
  excluded: [],
  shardCount: 0,
  nextShardCount: 0,
};

/** Returns the parts of the rules that apply to a set of `shardCount` shards. */
export function limitRules(rules: readonly ShardRule[], shardCount: number): ShardRule[] {
  return rules.flatMap((rule) => (rule.from < shardCount ? [{ ...rule, to: Math.min(rule.to, shardCount - 1) }] : []));
}
