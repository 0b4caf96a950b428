/**
 * A map for what is under way, such as requests that wait for their answers: entries come and go thousands of times a second.
 *
 * A `Map` replaces its table every few hundred of them. Once a table is in V8's old generation, all later ones are made there, and those that were
 * replaced keep their entries alive until a full collection. A new `Map` begins in the young generation again, so this one is exchanged at times.
 */

/** Entries that are added before the next exchange, besides four times as many as that has to copy. */
const ADDED_MIN = 4_096;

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
    if (this.#added > ADDED_MIN + 4 * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#added = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): void {
    this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  /** Oldest first. What is deleted meanwhile is left out; what is added meanwhile may be. */
  *entries(): Generator<[Key, Value]> {
    const map = this.#map;
    for (const entry of map) if (map === this.#map || this.#map.has(entry[0])) yield entry;
  }

  *values(): Generator<Value> {
    for (const [, value] of this.entries()) yield value;
  }
}
