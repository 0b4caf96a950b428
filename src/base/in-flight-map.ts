/**
 * A map for in-flight work, such as requests that await a response, in which entries are added and removed thousands of
 * times per second.
 *
 * A `Map` replaces its hash table every few hundred such operations. Once a table is in V8's old generation, all later
 * tables are allocated there too, and the discarded ones keep their entries alive until a full collection. A new `Map`
 * starts in the young generation again, so this class replaces its `Map` periodically.
 */

/** The map is replaced after this many insertions plus four times the number of entries that must be copied. */
const INSERTIONS_BEFORE_REPLACE = 4_096;

export class InFlightMap<Key, Value> {
  #map: Map<Key, Value> = new Map();
  #added = 0;

  get size(): number {
    return this.#map.size;
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    this.#added += 1;
    if (this.#added > INSERTIONS_BEFORE_REPLACE + 4 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#added = 0;
    }
    this.#map.set(key, value);
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  delete(key: Key): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  /**
   * Yields the entries, oldest first. Entries deleted during iteration are skipped, and entries added during iteration
   * may be skipped.
   */
  *entries(): Generator<[Key, Value]> {
    const map = this.#map;
    for (const entry of map) if (map === this.#map || this.#map.has(entry[0])) yield entry;
  }

  *values(): Generator<Value> {
    for (const [, value] of this.entries()) yield value;
  }
}
