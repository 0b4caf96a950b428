/** Describes the nodes and rules that a plan is for. Its goal remains valid until they change (ownership.md PL-6). */
import type { NodeId } from '../../../model/ids.ts';
import { parseSelector } from '../../../model/shards/node-selector.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../model/shards/shard-settings.ts';
import type { PlanRequest } from './planner.ts';

export type Weighting = Pick<PlanRequest, 'traits' | 'settings'>;

export function weightOf(node: NodeId, { traits, settings = DEFAULT_SHARD_SETTINGS }: Weighting): number {
  return settings.excluded.includes(node) ? 0 : (settings.nodeWeights.get(node) ?? traits?.get(node)?.weight ?? 1);
}

/** Returns a value that changes whenever a plan by count would move shards between these nodes. */
export function describeConditions(nodes: readonly { readonly node: NodeId }[], weighting: Weighting): string {
  const { balance, shardCosts, pins, avoided } = weighting.settings ?? DEFAULT_SHARD_SETTINGS;
  const targets = [...new Set(avoided.map(({ node }) => node))];
  const selected = new Set(targets.map((id) => parseSelector(id)?.tag));
  const weights = nodes.flatMap(({ node }) => {
    const weight = weightOf(node, weighting);
    const tags = [...(weighting.traits?.get(node)?.tags ?? [])].filter(([name]) => selected.has(name));
    return weight === 0 ? [] : `${node} ${weight} ${tags.map(String).sort()}`;
  });
  return JSON.stringify([weights.sort(), balance, shardCosts, pins, avoided]);
}

/** Silent owners count as present, because most of them are only slow. */
export function conditionsOf(request: PlanRequest): string {
  const silent = request.previous?.owners.filter((_, owner) => request.restricted?.frozen?.has(owner)) ?? [];
  return describeConditions([...request.candidates, ...silent], request);
}
