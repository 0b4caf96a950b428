/** The load that applications report for shards, and what the leader makes of it (ownership.md PL-10). */
import type { NodeId } from '../ids.ts';

/** The limit for a shard's load in one report. Larger sums are clamped to it. */
export const LOAD_MAX = 1e12;
/** A busy node reports to the leader about this often. */
export const LOAD_SPAN_MS = 5_000;
/** The load after a longer break is counted as if it had built up in this time. */
export const LOAD_SPAN_MS_MAX = 60_000;
/** The number of shards in {@link LoadSummary.hottest}. */
export const HOTTEST_MAX = 10;

/** The work that was done for a shard since the previous report. During a resize, `shard` is in the old set. */
export interface ShardLoad {
  readonly shard: number;
  /** From 0 to 1e12. Routers and entities report 1 for each request. */
  readonly load: number;
}

/** The load that one node has collected in `spanMs`. */
export interface LoadReport {
  /** The size of the set of shards that `shards` refers to. */
  readonly shardCount: number;
  readonly spanMs: number;
  readonly shards: Uint16Array;
  /** The load of each shard in `shards`. */
  readonly loads: Float64Array;
}

/** The leader's measurements. Each `load` is the smoothed load per second. */
export interface LoadSummary {
  /** What placement by load is doing or waiting for, in words. */
  readonly state: string;
  readonly nodes: readonly { readonly node: NodeId; readonly load: number }[];
  /** The shards with the highest load and their owners, in descending order. */
  readonly hottest: readonly { readonly shard: number; readonly node: NodeId; readonly load: number }[];
}

/** Formats a load with at least three significant digits. */
export function formatLoad(load: number): string {
  return String(load >= 100 ? Math.round(load) : Number(load.toPrecision(3)));
}
