/**
 * Groups watches that have the same range and options, and therefore receive the same events. The groups that match a
 * key are found without scanning the others. Single-key groups are indexed by key, and range groups are stored in an
 * interval tree, which is an array sorted by range start whose middle element is the root.
 */
import { binaryText } from '../../base/bytes.ts';
import type { KvEvent } from '../../model/kv/kv.ts';
import type { WatchRequest } from '../../model/kv/store-request.ts';
import type { WatchId } from './messages.ts';

export interface WatchGroup {
  readonly name: string;
  readonly from: string;
  /** The end of the range, or undefined if it is unbounded. */
  readonly end: string | undefined;
  readonly isKey: boolean;
  readonly prevKv: boolean;
  readonly without: readonly KvEvent['kind'][];
  /** The watches that receive events as they are applied. */
  readonly live: Set<WatchId>;
  /** The number of watches, in any state. */
  size: number;
}

export class WatchGroups {
  readonly #all: Map<string, WatchGroup> = new Map();
  /** The single-key groups, indexed by key. */
  readonly #byKey: Map<string, WatchGroup[]> = new Map();
  /** The range groups, sorted by range start. */
  readonly #ranges: WatchGroup[] = [];
  /** For each range, the maximum range end in its subtree. The array is empty when it must be rebuilt. */
  #ends: (string | undefined)[] = [];

  /** Adds a new watch to its group, and returns the group. */
  join(request: WatchRequest): WatchGroup {
    const { key, rangeEnd, prevKv, without = [] } = request;
    const from = binaryText(key);
    const end = binaryText(rangeEnd);
    const name = `${String(prevKv)} ${[...without].sort().join()} ${from.length} ${from}${end}`;
    let group = this.#all.get(name);
    if (group === undefined) {
      const isKey = rangeEnd.length === 0;
      group = { name, from, end: end === '\0' ? undefined : end, isKey, prevKv, without, live: new Set(), size: 0 };
      this.#add(group);
    }
    group.size += 1;
    return group;
  }

  /** Removes a closed watch from its group. */
  leave(group: WatchGroup): void {
    group.size -= 1;
    if (group.size > 0) return;
    this.#all.delete(group.name);
    if (!group.isKey) {
      this.#ranges.splice(this.#ranges.indexOf(group), 1);
      this.#ends = [];
      return;
    }
    const others = (this.#byKey.get(group.from) ?? []).filter((other) => other !== group);
    if (others.length === 0) this.#byKey.delete(group.from);
    else this.#byKey.set(group.from, others);
  }

  /** Visits the groups whose range contains the key. */
  visit(key: Uint8Array, visit: (group: WatchGroup) => void): void {
    const text = binaryText(key);
    for (const group of this.#byKey.get(text) ?? []) visit(group);
    if (this.#ranges.length === 0) return;
    if (this.#ends.length === 0) this.#findEnds(0, this.#ranges.length);
    this.#visitRanges(text, 0, this.#ranges.length, visit);
  }

  #add(group: WatchGroup): void {
    this.#all.set(group.name, group);
    if (group.isKey) {
      this.#byKey.set(group.from, [...(this.#byKey.get(group.from) ?? []), group]);
      return;
    }
    let low = 0;
    let high = this.#ranges.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#ranges[middle] as WatchGroup).from < group.from) low = middle + 1;
      else high = middle;
    }
    this.#ranges.splice(low, 0, group);
    this.#ends = [];
  }

  /** Computes the maximum range ends for the subtree from `low` up to `high`. */
  #findEnds(low: number, high: number): string | undefined {
    if (low >= high) return '';
    const middle = (low + high) >>> 1;
    const { end } = this.#ranges[middle] as WatchGroup;
    const last = maxEnd(end, maxEnd(this.#findEnds(low, middle), this.#findEnds(middle + 1, high)));
    this.#ends[middle] = last;
    return last;
  }

  #visitRanges(key: string, low: number, high: number, visit: (group: WatchGroup) => void): void {
    if (low >= high) return;
    const middle = (low + high) >>> 1;
    if (!isBefore(key, this.#ends[middle])) return;
    this.#visitRanges(key, low, middle, visit);
    const group = this.#ranges[middle] as WatchGroup;
    if (key < group.from) return;
    if (isBefore(key, group.end)) visit(group);
    this.#visitRanges(key, middle + 1, high, visit);
  }
}

function isBefore(key: string, end: string | undefined): boolean {
  return end === undefined || key < end;
}

function maxEnd(a: string | undefined, b: string | undefined): string | undefined {
  if (a === undefined || b === undefined) return undefined;
  return a > b ? a : b;
}
