/** The keys of a set in this process, and the shard of each. */
import type { ShardId } from '../model/ids.ts';
import { murmur32OfText } from '../base/murmur3.ts';
import type { ShardMap } from '../model/shards/shard-map.ts';
import { parseTaskNumber, type TaskSetInfo } from '../model/workloads/task-sets.ts';
import { rebindsTasks, taskLocator } from '../model/workloads/task-table.ts';

export class TaskKeys<Key extends number | string> {
  readonly #set: TaskSetInfo;
  /** The keys, each with its shard in the map of `#located` once that has been computed. */
  readonly #shards: Map<Key, ShardId | undefined> = new Map();
  #located: { readonly map: ShardMap; readonly locate: (key: Key) => ShardId | undefined } | undefined;
  #sorted: Key[] | undefined;
  #digest = 0;

  constructor(set: TaskSetInfo) {
    this.#set = set;
  }

  get size(): number {
    return this.#shards.size;
  }

  /** A checksum of the names, which does not depend on their order. */
  get digest(): number {
    return this.#digest >>> 0;
  }

  all(): IterableIterator<Key> {
    return this.#shards.keys();
  }

  has(key: Key): boolean {
    return this.#shards.has(key);
  }

  set(key: Key, exists: boolean): void {
    if (exists === this.#shards.has(key)) return;
    if (exists) this.#shards.set(key, undefined);
    else this.#shards.delete(key);
    if (typeof key === 'string') this.#digest ^= murmur32OfText(key);
    this.#sorted = undefined;
  }

  /** Replaces the keys, and returns those that have been added or removed. */
  replace(keys: ReadonlySet<Key> | ReadonlyMap<Key, unknown>): Key[] {
    const changed: Key[] = [];
    for (const key of keys.keys()) if (!this.#shards.has(key)) changed.push(key);
    if (this.#shards.size + changed.length > keys.size)
      for (const key of this.#shards.keys()) if (!keys.has(key)) changed.push(key);
    for (const key of changed) this.set(key, keys.has(key));
    return changed;
  }

  /** Converts an operator's or the store's text to a key, which the set may not have. */
  parse(text: string): Key {
    if (this.#set.count === undefined) return text as Key;
    return (parseTaskNumber(text) ?? -1) as Key;
  }

  /** Returns up to `limit` matching keys that follow `after`. */
  page(after: Key | undefined, limit: number, matches: (key: Key) => boolean): Key[] {
    this.#sorted ??= [...this.#shards.keys()].sort((a, b) => (a < b ? -1 : 1));
    const page: Key[] = [];
    for (const key of this.#sorted)
      if ((after === undefined || key > after) && matches(key) && page.push(key) === limit) break;
    return page;
  }

  /** Returns undefined while the map has no carrier for the key. Keys follow the old shards until a resize is done. */
  shardOf(key: Key, map: ShardMap): ShardId | undefined {
    const { locate } = this.#located?.map === map ? this.#located : this.#follow(map);
    const known = this.#shards.get(key);
    if (known !== undefined) return known;
    const shard = locate(key);
    if (this.#shards.has(key)) this.#shards.set(key, shard);
    return shard;
  }

  #follow(map: ShardMap): { readonly locate: (key: Key) => ShardId | undefined } {
    const before = this.#located?.map;
    const isSameLayout = before?.shardCount === map.shardCount && before.shardHash === map.shardHash;
    if (!isSameLayout || rebindsTasks(before.taskTable, map.taskTable))
      for (const key of this.#shards.keys()) this.#shards.set(key, undefined);
    this.#located = { map, locate: taskLocator(map, this.#set) };
    return this.#located;
  }
}
