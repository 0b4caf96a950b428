/** Finds the pins and avoid rules that the nodes which accept shards cannot satisfy (ownership.md PL-2). */
import type { NodeId } from '../ids.ts';
import { compileSelector, type SelectableNode } from '../shards/node-selector.ts';
import type { NodeView } from '../node/node-view.ts';
import { NO_STANDBY, type ShardMap } from '../shards/shard-map.ts';
import type { ShardRule, ShardSettings } from '../shards/shard-settings.ts';
import { TAG_DRAINED } from '../gossip/tags.ts';
import type { RuleProblem, UnmetRule } from './health-report.ts';

export interface Placement {
  readonly settings: ShardSettings;
  /** The standbys in the active map. */
  readonly placed: ShardMap['standbys'];
  /** The nodes that accept shards. */
  readonly nodes: readonly SelectableNode[];
}

/** Returns undefined if there is no shard map or no rule. `included` nodes are about to accept shards again. */
export function placementOf(
  { shardMap: map, members }: NodeView,
  settings?: ShardSettings,
  included: readonly string[] = [],
): Placement | undefined {
  if (map === undefined || settings === undefined) return undefined;
  if (settings.pins.length + settings.avoided.length === 0) return undefined;
  const accepting = new Set<string>(map.owners.map(({ node }) => node));
  for (const { name, status } of members) if (status === 'alive' && included.includes(name)) accepting.add(name);
  for (const node of settings.excluded) accepting.delete(node);
  const nodes = members
    .filter(({ name, tags }) => accepting.has(name) && !tags.has(TAG_DRAINED))
    .map(({ name, tags }) => ({ node: name as NodeId, tags }));
  return { settings, placed: map.standbys, nodes };
}

export function isSamePlacement(a: Placement, b: Placement): boolean {
  if (a.settings !== b.settings || a.placed !== b.placed || a.nodes.length !== b.nodes.length) return false;
  return a.nodes.every(({ node, tags }, at) => node === b.nodes[at]?.node && tags === b.nodes[at].tags);
}

export function unmetRules({ settings: { pins, avoided, replicas }, placed, nodes }: Placement): UnmetRule[] {
  const found = new Map<ShardRule, RuleProblem>();
  const report = (problem: RuleProblem, rules: readonly ShardRule[]): void => {
    for (const rule of rules) if (problem === 'noOwner' || !found.has(rule)) found.set(rule, problem);
  };
  const indexOf = new Map<NodeId | undefined, number>(nodes.map(({ node }, at) => [node, at]));
  const owners = new AllowedNodes(nodes, 'owner');
  const standbys = new AllowedNodes(nodes, 'standby');
  // A cluster that is too small for its standbys is not the fault of a rule.
  const wanted = Math.min(replicas, nodes.length - 1);
  // The same rules apply to all shards between two bounds.
  const bounds = [...new Set([...pins, ...avoided].flatMap(({ from, to }) => [from, to + 1]))].sort((a, b) => a - b);
  for (const [at, first] of bounds.entries()) {
    for (const rule of avoided) {
      if (rule.from !== first && rule.to + 1 !== first) continue;
      owners.toggle(rule);
      if (wanted > 0) standbys.toggle(rule);
    }
    const pin = pins.find(({ from, to }) => from <= first && first <= to);
    const pinnedTo = indexOf.get(pin?.node);
    if (pin !== undefined && !owners.has(pinnedTo)) report(pinnedTo === undefined ? 'pinAbsent' : 'pinAvoided', [pin]);
    if (pinnedTo === undefined && owners.size === 0) {
      report('noOwner', owners.rulesLeavingBelow(1));
    } else if (standbys.size < nodes.length) {
      // A node cannot be a standby for its own shard.
      const includesOwner = pinnedTo === undefined ? owners.size === standbys.size : standbys.has(pinnedTo);
      const needed = includesOwner ? wanted + 1 : wanted;
      // The choice of the owner and the limit on copies per zone can rule out more nodes, which only the map shows.
      const hasGap = placed?.[wanted - 1]?.subarray(first, bounds[at + 1]).includes(NO_STANDBY) === true;
      if (standbys.size < needed || hasGap) report('noStandby', standbys.rulesLeavingBelow(needed));
    }
  }
  return [...found].map(([rule, problem]) => ({ ...rule, problem }));
}

/** The indexes of the nodes that a changing set of avoid rules allows. */
class AllowedNodes {
  size: number;
  readonly #nodes: readonly SelectableNode[];
  readonly #as: 'owner' | 'standby';
  /** The number of rules that exclude each node. */
  readonly #counts: Uint16Array;
  /** The nodes that each rule excludes. */
  readonly #rules: Map<ShardRule, readonly number[]> = new Map();

  constructor(nodes: readonly SelectableNode[], as: 'owner' | 'standby') {
    this.size = nodes.length;
    this.#nodes = nodes;
    this.#as = as;
    this.#counts = new Uint16Array(nodes.length);
  }

  has(node: number | undefined): boolean {
    return node !== undefined && this.#counts[node] === 0;
  }

  /** Adds the rule, or removes it if it is present. */
  toggle(rule: ShardRule): void {
    const excluded = this.#rules.get(rule) ?? this.#excludedBy(rule);
    const step = this.#rules.delete(rule) ? -1 : 1;
    if (step === 1) this.#rules.set(rule, excluded);
    for (const node of excluded) {
      const before = this.#counts[node] as number;
      this.#counts[node] = before + step;
      if (before === 0 || before + step === 0) this.size -= step;
    }
  }

  /** Returns the rules that each leave fewer than `needed` nodes, or else those that do so together. */
  rulesLeavingBelow(needed: number): ShardRule[] {
    const alone: ShardRule[] = [];
    const together: ShardRule[] = [];
    this.#rules.forEach(({ length }, rule) => {
      if (length > 0) (this.#nodes.length - length < needed ? alone : together).push(rule);
    });
    return alone.length > 0 ? alone : together;
  }

  #excludedBy(rule: ShardRule): number[] {
    const applies = compileSelector(rule.node, this.#as);
    const excluded: number[] = [];
    for (let at = 0; at < this.#nodes.length; at++) if (applies(this.#nodes[at] as SelectableNode)) excluded.push(at);
    return excluded;
  }
}
