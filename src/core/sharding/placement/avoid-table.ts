/**
 * Determines in constant time whether a node must avoid a shard. The rules' boundaries divide the shards into segments,
 * and the same rules apply to all shards in a segment.
 */
import { compileSelector, type SelectableNode } from '../../../model/shards/node-selector.ts';
import { limitRules, type ShardRule } from '../../../model/shards/shard-settings.ts';
import { forEachIndex, type Sliced } from './slices.ts';

/** The work of decoding a selector. */
const SELECTOR_WORK = 500;

export interface AvoidRules {
  readonly avoided: readonly ShardRule[];
  /** During a resize, the new set of shards follows this many slots, and the rules apply to both sets. */
  readonly shardCount: number;
  readonly slots: number;
  readonly as: 'owner' | 'standby';
}

export class AvoidTable {
  /** The first slot of each segment, followed by the number of slots. */
  readonly starts: readonly number[];
  readonly #segmentOf: Uint16Array;
  readonly #nodeCount: number;
  /** The number of rules that apply, indexed by `segment * nodeCount + node`. */
  readonly #counts: Int16Array;

  private constructor(starts: readonly number[], nodeCount: number) {
    this.starts = starts;
    this.#nodeCount = nodeCount;
    this.#segmentOf = new Uint16Array((starts.at(-1) as number) + 1);
    for (let segment = 1; segment < starts.length; segment++)
      this.#segmentOf.fill(segment, starts[segment], starts[segment + 1]);
    this.#counts = new Int16Array(starts.length * nodeCount);
  }

  static *build(nodes: readonly SelectableNode[], { shardCount, slots, as, ...rules }: AvoidRules): Sliced<AvoidTable> {
    const inSet = (base: number, count: number): ShardRule[] =>
      limitRules(rules.avoided, count).map(({ from, to, node }) => ({ from: base + from, to: base + to, node }));
    const avoided = [...inSet(0, shardCount), ...inSet(shardCount, slots - shardCount)];
    const bounds = ({ from, to }: ShardRule): number[] => [from, to + 1];
    const starts = [...new Set([0, slots, ...avoided.flatMap(bounds)])].sort((a, b) => a - b);
    const table = new AvoidTable(starts, nodes.length);
    if (avoided.length === 0) return table;
    const counts = table.#counts;
    // Mark where each rule starts and ends, and then add up the marks from segment to segment.
    yield* forEachIndex(avoided.length, (i) => {
      const rule = avoided[i] as ShardRule;
      const applies = compileSelector(rule.node, as);
      const [first = 0, end = 0] = bounds(rule).map((slot) => table.segmentOf(slot) * nodes.length);
      for (let node = 0; node < nodes.length; node++) {
        if (!applies(nodes[node] as SelectableNode)) continue;
        counts[first + node] = (counts[first + node] as number) + 1;
        counts[end + node] = (counts[end + node] as number) - 1;
      }
      return SELECTOR_WORK + 4 * nodes.length;
    });
    yield* forEachIndex(starts.length - 1, (segment) => {
      for (let at = segment * nodes.length; at < (segment + 1) * nodes.length; at++)
        counts[at + nodes.length] = (counts[at + nodes.length] as number) + (counts[at] as number);
      return 1 + nodes.length;
    });
    return table;
  }

  /**
   * Returns, for each segment, 1 for each open node that may have its shards. If the rules leave none, all open nodes
   * may, because an unowned shard would be worse. Segments with the same nodes share one array.
   */
  *listAllowed(isOpen: readonly boolean[]): Sliced<Uint8Array[]> {
    const open = Uint8Array.from(isOpen, Number);
    const known = new Map<string, Uint8Array>();
    const sets: Uint8Array[] = [];
    yield* forEachIndex(this.starts.length - 1, (segment) => {
      const permitted = open.slice();
      for (let node = 0; node < open.length; node++) if (this.isForbiddenIn(segment, node)) permitted[node] = 0;
      const allowed = permitted.includes(1) ? permitted : open;
      const key: string = Reflect.apply(String.fromCharCode, undefined, allowed);
      if (!known.has(key)) known.set(key, allowed);
      sets.push(known.get(key) as Uint8Array);
      return 100 + 5 * open.length;
    });
    return sets;
  }

  segmentOf(slot: number): number {
    return this.#segmentOf[slot] as number;
  }

  isForbidden(slot: number, node: number): boolean {
    return this.isForbiddenIn(this.#segmentOf[slot] as number, node);
  }

  isForbiddenIn(segment: number, node: number): boolean {
    return this.#counts[segment * this.#nodeCount + node] !== 0;
  }
}
