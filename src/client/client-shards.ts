/** The management client's types for shard placement: settings, changes and plans. */
import type { GetLoadResponse__Output } from '../gen/funk/v1/GetLoadResponse.ts';
import type { PlanShardsRequest } from '../gen/funk/v1/PlanShardsRequest.ts';
import type { PlanShardsResponse__Output } from '../gen/funk/v1/PlanShardsResponse.ts';
import type { ShardSettings__Output } from '../gen/funk/v1/ShardSettings.ts';
import type { ShardSettingsChange as ChangeMessage } from '../gen/funk/v1/ShardSettingsChange.ts';
import type { ShardRange } from '../model/shards/shard-settings.ts';

/**
 * A placement plan with explanations. `fewest` is the theoretical minimum number of moves, or a lower bound on it if
 * `isFewestExact` is false.
 */
export type ShardPlan = PlanShardsResponse__Output;
/** The load per second of each owner and of the hottest shards, as the leader has measured it. */
export type LoadAnswer = GetLoadResponse__Output;
/** The shard placement settings. */
export type ShardSettingsAnswer = ShardSettings__Output;

/** A change to the shard placement settings. Omitted fields stay unchanged. */
export interface ShardSettingsChange {
  /** Whether nodes get equal numbers of shards, or equal shares of the measured load. Default: unchanged. */
  readonly balance?: 'count' | 'load';
  /** The number of standbys per shard, from 0 to 4. Default: unchanged. */
  readonly replicas?: number;
  /**
   * The maximum number of shards that a single map update may move off live nodes. 0 means no limit. Default:
   * unchanged.
   */
  readonly moveCap?: number;
  /** How long a released worker ID stays unused, in milliseconds, up to 7 days. Default: unchanged. */
  readonly workerQuarantineMs?: number;
  /** Node weights, from 0.01 to 1000. An undefined weight restores the node's own `shardWeight`. Default: unchanged. */
  readonly nodeWeights?: readonly { readonly node: string; readonly weight: number | undefined }[];
  /** The relative costs of shard ranges, from 1 to 1,000,000. A cost of 1 removes the rule. Default: unchanged. */
  readonly shardCosts?: readonly (ShardRange & { readonly cost: number })[];
  /** Shard ranges to pin to a node. Default: none. */
  readonly pin?: readonly (ShardRange & { readonly node: string })[];
  /** Shard ranges to unpin. Default: none. */
  readonly unpin?: readonly ShardRange[];
  /** Shard ranges to keep off a node. Default: none. */
  readonly avoid?: readonly (ShardRange & { readonly node: string })[];
  /** The `avoid` rules to remove. Default: none. */
  readonly unavoid?: readonly (ShardRange & { readonly node: string })[];
  /** Nodes that should not be assigned any shards. Default: none. */
  readonly exclude?: readonly string[];
  /** Previously excluded nodes that may be assigned shards again. Default: none. */
  readonly include?: readonly string[];
  /**
   * Changes the number of shards. `begin` adds the new set of shards alongside the old one, `done` removes the old set,
   * and `abort` removes the new set. Default: no change.
   */
  readonly resize?: { readonly kind: 'begin'; readonly to: number } | { readonly kind: 'done' | 'abort' };
}

export interface PlanShardsOptions {
  /** Nodes to treat as failed in the plan. Default: none. */
  readonly without?: readonly string[];
  /** Nodes to treat as having joined in the plan. Default: none. */
  readonly joined?: readonly string[];
  /** A settings change to assume in the plan. Default: no change. */
  readonly change?: ShardSettingsChange;
}

export function toPlanShardsRequest({ without = [], joined = [], change = {} }: PlanShardsOptions): PlanShardsRequest {
  return { without: [...without], joined: [...joined], change: changeMessage(change) };
}

export function changeMessage(change: ShardSettingsChange): ChangeMessage {
  const { balance, replicas, moveCap, workerQuarantineMs, resize } = change;
  return {
    ...(balance !== undefined && { balance }),
    ...(replicas !== undefined && { replicas }),
    ...(moveCap !== undefined && { moveCap }),
    ...(workerQuarantineMs !== undefined && { workerQuarantineMs }),
    nodeWeights: (change.nodeWeights ?? []).map(({ node, weight = 0 }) => ({ nodeId: node, weight })),
    shardCosts: [...(change.shardCosts ?? [])],
    pin: (change.pin ?? []).map(ruleMessage),
    unpin: [...(change.unpin ?? [])],
    avoid: (change.avoid ?? []).map(ruleMessage),
    unavoid: (change.unavoid ?? []).map(ruleMessage),
    exclude: [...(change.exclude ?? [])],
    include: [...(change.include ?? [])],
    resize: resize?.kind ?? '',
    resizeTo: resize?.kind === 'begin' ? resize.to : 0,
  };
}

function ruleMessage({ from, to, node }: ShardRange & { readonly node: string }): {
  from: number;
  to: number;
  nodeId: string;
} {
  return { from, to, nodeId: node };
}
