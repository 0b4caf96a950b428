/** Pure functions that apply an operator's change to the shard settings, or explain why it is rejected. */
import type { NodeId } from '../../model/ids.ts';
import { isNodeId } from '../../model/ids.ts';
import { isRuleTarget } from '../../model/shards/node-selector.ts';
import { resizeLimitText } from '../../model/shards/shard-count-warning.ts';
import { SHARD_COUNT_MAX } from '../../model/shards/shard-functions.ts';
import type { ShardMap } from '../../model/shards/shard-map.ts';
import type { ShardResize, ShardSettingsChange } from '../../model/shards/shard-plan.ts';
import {
  limitRules,
  MOVE_CAP_MAX,
  NODE_WEIGHT_MAX,
  NODE_WEIGHT_MIN,
  REPLICAS_MAX,
  SHARD_COST_MAX,
  SHARD_RULES_MAX,
  type ShardRange,
  type ShardRule,
  type ShardSettings,
  WORKER_QUARANTINE_MS_MAX,
} from '../../model/shards/shard-settings.ts';

type Numbering = Pick<ShardMap, 'shardCount' | 'nextShardCount'>;

/** A human-readable sentence that explains why a change was rejected. */
export interface SettingsProblem {
  readonly problem: string;
}

/**
 * Returns the settings with the change applied, or the reason that the change is rejected. `map` is the active map,
 * which provides the shard counts.
 */
export function changedSettings(
  settings: ShardSettings,
  change: ShardSettingsChange,
  map: Numbering | undefined,
): ShardSettings | SettingsProblem {
  const problem = validateChange(change) ?? validateRanges(change, map, settings);
  if (problem !== undefined) return { problem };
  const avoided = changedAvoided(settings.avoided, change);
  const resized = change.resize === undefined ? {} : resizedSettings({ ...settings, avoided }, change.resize, map);
  if (typeof resized === 'string') return { problem: resized };
  const { balance, ...others } = settings;
  const changed: ShardSettings = {
    ...others,
    ...((change.balance ?? balance) === 'load' && { balance: 'load' }),
    replicas: change.replicas ?? settings.replicas,
    moveCap: change.moveCap ?? settings.moveCap,
    workerQuarantineMs: change.workerQuarantineMs ?? settings.workerQuarantineMs,
    nodeWeights: changedWeights(settings.nodeWeights, change.nodeWeights),
    shardCosts: overlaid(settings.shardCosts, change.shardCosts ?? [], (a, b) => a.cost === b.cost).filter(
      (range) => range.cost !== 1,
    ),
    pins: overlaid(without(settings.pins, change.unpin ?? []), change.pin ?? [], isSameNode),
    avoided,
    excluded: changedNodes(settings.excluded, change),
    ...resized,
  };
  const longest = Math.max(
    changed.nodeWeights.size,
    changed.shardCosts.length,
    changed.pins.length,
    changed.avoided.length,
    changed.excluded.length,
  );
  if (longest > SHARD_RULES_MAX)
    return { problem: `at most ${SHARD_RULES_MAX} rules of one kind are allowed, not ${longest}` };
  return changed;
}

/** Returns an error message for the first value that is out of range. */
function validateChange(change: ShardSettingsChange): string | undefined {
  const { replicas = 0, moveCap = 0, workerQuarantineMs = 0 } = change;
  if (!isIntegerInRange(replicas, 0, REPLICAS_MAX))
    return `the number of standbys must be from 0 to ${REPLICAS_MAX}, not ${replicas}`;
  if (!isIntegerInRange(moveCap, 0, MOVE_CAP_MAX))
    return `the move cap must be from 0 (no cap) to ${MOVE_CAP_MAX}, not ${moveCap}`;
  if (!isIntegerInRange(workerQuarantineMs, 0, WORKER_QUARANTINE_MS_MAX))
    return 'the worker id quarantine must be 7d or less';
  for (const [node, weight = 1] of change.nodeWeights ?? []) {
    if (!isNodeId(node)) return `"${node}" is not a node id`;
    if (!(weight >= NODE_WEIGHT_MIN && weight <= NODE_WEIGHT_MAX))
      return `a node's weight must be from ${NODE_WEIGHT_MIN} to ${NODE_WEIGHT_MAX}; to give it no shards, exclude it`;
  }
  for (const { cost } of change.shardCosts ?? []) {
    if (!isIntegerInRange(cost, 1, SHARD_COST_MAX))
      return `a shard's cost must be from 1 to ${SHARD_COST_MAX}, not ${cost}`;
  }
  const rules = [...(change.pin ?? []), ...(change.avoid ?? []), ...(change.unavoid ?? [])];
  const nodes = [...(change.pin ?? []).map((rule) => rule.node), ...(change.exclude ?? []), ...(change.include ?? [])];
  const invalidId = nodes.find((node) => !isNodeId(node)) ?? rules.find(({ node }) => !isRuleTarget(node))?.node;
  return invalidId === undefined ? undefined : `"${invalidId}" is not a node id`;
}

/** During a resize, avoid rules apply to both sets of shards, and costs and pins only to the old one. */
function validateRanges(
  { avoid = [], unavoid = [], pin = [], unpin = [], shardCosts = [] }: ShardSettingsChange,
  map: Numbering | undefined,
  { nextShardCount }: ShardSettings,
): string | undefined {
  const validate = (ranges: readonly ShardRange[], count: number, note: string): string | undefined => {
    const wrong = ranges.find(({ from, to }) => !isIntegerInRange(from, 0, to) || !isIntegerInRange(to, 0, count - 1));
    return (
      wrong && `shard range ${wrong.from} to ${wrong.to} is invalid: shards are numbered from 0 to ${count - 1}${note}`
    );
  };
  const shardCount = map?.shardCount ?? SHARD_COUNT_MAX;
  const note = nextShardCount === 0 ? '' : '; set costs and pins for the new shards after the resize';
  return (
    validate([...pin, ...shardCosts, ...unpin], shardCount, note) ??
    validate([...avoid, ...unavoid], Math.max(shardCount, nextShardCount), '')
  );
}

function resizedSettings(
  settings: ShardSettings,
  resize: ShardResize,
  map: Numbering | undefined,
): Partial<ShardSettings> | string {
  if (map === undefined) return 'there is no shard map yet, so the shard count cannot be changed';
  const { shardCount, nextShardCount } = map;
  const isCommitted = settings.nextShardCount !== 0;
  switch (resize.kind) {
    case 'begin':
      if (isCommitted || nextShardCount !== undefined)
        return (
          `a change to ${nextShardCount ?? settings.nextShardCount} shards is ` +
          'in progress: finish it with --done or --abort'
        );
      if (shardCount === SHARD_COUNT_MAX) return resizeLimitText(shardCount);
      if (!isIntegerInRange(resize.to, 1, SHARD_COUNT_MAX - shardCount))
        return (
          `old and new shards coexist during the change, and their total must not exceed ${SHARD_COUNT_MAX}: ` +
          `with ${shardCount} existing shards, the new count can be at most ${SHARD_COUNT_MAX - shardCount}`
        );
      if (resize.to === shardCount) return `there are already ${shardCount} shards`;
      return {
        shardCount,
        nextShardCount: resize.to,
        // A rule for all shards remains one.
        avoided: settings.avoided.map((rule) =>
          rule.from === 0 && rule.to >= shardCount - 1 ? { ...rule, to: Math.max(rule.to, resize.to - 1) } : rule,
        ),
      };
    case 'done':
      if (!isCommitted) return 'no resize is in progress';
      if (nextShardCount !== settings.nextShardCount)
        return 'the new shards have no owners yet: try again in a few seconds';
      // Discard the costs and pins, because they refer to the shards that are being retired.
      return {
        shardCount: nextShardCount,
        nextShardCount: 0,
        shardCosts: [],
        pins: [],
        avoided: limitRules(settings.avoided, nextShardCount),
      };
    case 'abort':
      if (!isCommitted) return 'no resize is in progress';
      return { shardCount, nextShardCount: 0, avoided: limitRules(settings.avoided, shardCount) };
  }
}

function changedWeights(
  before: ReadonlyMap<NodeId, number>,
  change: ShardSettingsChange['nodeWeights'],
): ReadonlyMap<NodeId, number> {
  const weights = new Map(before);
  for (const [node, weight] of change ?? []) {
    if (weight === undefined) weights.delete(node);
    else weights.set(node, weight);
  }
  return new Map([...weights].sort(([a], [b]) => (a < b ? -1 : 1)));
}

function changedNodes(before: readonly NodeId[], { exclude = [], include = [] }: ShardSettingsChange): NodeId[] {
  const nodes = new Set(before);
  for (const node of include) nodes.delete(node);
  for (const node of exclude) nodes.add(node);
  return [...nodes].sort();
}

function changedAvoided(before: readonly ShardRule[], { avoid = [], unavoid = [] }: ShardSettingsChange): ShardRule[] {
  const kept = groupByNode(before);
  const added = groupByNode(avoid);
  const removed = groupByNode(unavoid);
  const nodes = [...new Set([...kept.keys(), ...added.keys()])].sort();
  return nodes.flatMap((node) =>
    overlaid(without(kept.get(node) ?? [], removed.get(node) ?? []), added.get(node) ?? [], isSameNode),
  );
}

function groupByNode(rules: readonly ShardRule[]): Map<NodeId, ShardRule[]> {
  return Map.groupBy(rules, ({ node }) => node);
}

function isSameNode(a: ShardRule, b: ShardRule): boolean {
  return a.node === b.node;
}

/** Overlays `over` on disjoint, ascending ranges, and merges adjacent ranges that are equal. */
function overlaid<T extends ShardRange>(
  before: readonly T[],
  over: readonly T[],
  isSame: (a: T, b: T) => boolean,
): T[] {
  const ranges = [...before];
  for (const range of over) ranges.splice(cutOut(ranges, range), 0, range);
  const merged: T[] = [];
  for (const range of ranges) {
    const last = merged.at(-1);
    if (last !== undefined && last.to + 1 === range.from && isSame(last, range))
      merged[merged.length - 1] = { ...last, to: range.to };
    else merged.push(range);
  }
  return merged;
}

/** Returns the parts of the ranges that remain after `cuts` have been removed. */
function without<T extends ShardRange>(before: readonly T[], cuts: readonly ShardRange[]): T[] {
  const ranges = [...before];
  for (const cut of cuts) cutOut(ranges, cut);
  return ranges;
}

/** Removes `cut` from disjoint, ascending ranges in place. Returns the index of the first range after the gap. */
function cutOut<T extends ShardRange>(ranges: T[], { from, to }: ShardRange): number {
  let first = 0;
  for (let high = ranges.length; first < high;) {
    const middle = (first + high) >> 1;
    if ((ranges[middle] as T).to < from) first = middle + 1;
    else high = middle;
  }
  let end = first;
  while (end < ranges.length && (ranges[end] as T).from <= to) end += 1;
  if (end === first) return first;
  const head = ranges[first] as T;
  const tail = ranges[end - 1] as T;
  const left = head.from < from ? [{ ...head, to: from - 1 }] : [];
  const right = tail.to > to ? [{ ...tail, from: to + 1 }] : [];
  ranges.splice(first, end - first, ...left, ...right);
  return first + left.length;
}

function isIntegerInRange(value: number, least: number, most: number): boolean {
  return Number.isInteger(value) && value >= least && value <= most;
}
