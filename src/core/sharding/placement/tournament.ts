/**
 * A tournament tree, which finds the target with the lowest key and follows a change of key in logarithmic time. Ties
 * go to the lowest index.
 */

export const NO_TARGET = -1;
const MIXED = -1;

/** Restricts a search. A target or a zone is excluded if its mark equals `mark`. */
export interface Exclusions {
  mark: number;
  readonly targets: Int32Array;
  readonly zones: Int32Array;
}

export class Tournament {
  /** The work done so far (slices.ts). The user resets it. */
  work = 0;
  readonly #keys: Float64Array;
  readonly #size: number;
  /** The winner of each subtree. The root is at 1, and the leaves start at `#size`. */
  readonly #winners: Int32Array;
  /** The zone of each subtree, if all of its targets are in one. */
  readonly #zones: Int32Array;
  readonly #leafOf: Int32Array;
  #best = NO_TARGET;
  #bound = 0;

  /** The tree reads `keys`, and must be notified when they change. It is empty until `fill` is called. */
  constructor(keys: Float64Array, zoneOf: Int32Array = new Int32Array(keys.length)) {
    this.#keys = keys;
    this.#size = 2 ** Math.ceil(Math.log2(Math.max(1, keys.length)));
    this.#winners = new Int32Array(2 * this.#size).fill(NO_TARGET);
    this.#zones = new Int32Array(2 * this.#size).fill(MIXED);
    this.#leafOf = new Int32Array(keys.length);
    // A zone's targets are adjacent, so that a search can skip the zone as a whole.
    const order = Array.from(keys, (_, i) => i).sort((a, b) => (zoneOf[a] as number) - (zoneOf[b] as number) || a - b);
    for (const [i, target] of order.entries()) {
      this.#leafOf[target] = this.#size + i;
      this.#zones[this.#size + i] = zoneOf[target] as number;
    }
    for (let at = this.#size - 1; at > 0; at--)
      if (this.#zones[2 * at] === this.#zones[2 * at + 1]) this.#zones[at] = this.#zones[2 * at] as number;
  }

  /** The target with the lowest key, or `NO_TARGET` if the tree is empty. */
  get winner(): number {
    return this.#winners[1] as number;
  }

  /** Replaces the targets in the tree. */
  fill(isIncluded: (target: number) => boolean): void {
    for (let target = 0; target < this.#leafOf.length; target++)
      this.#winners[this.#leafOf[target] as number] = isIncluded(target) ? target : NO_TARGET;
    for (let at = this.#size - 1; at > 0; at--) this.#play(at);
    this.work += 3 * this.#size;
  }

  onKeyChanged(target: number): void {
    for (let at = (this.#leafOf[target] as number) >> 1; at > 0; at >>= 1) {
      this.#play(at);
      this.work += 2;
    }
  }

  /** Returns the target with the lowest key below `bound` that is not excluded, or `NO_TARGET`. */
  search(excluded: Exclusions, bound: number): number {
    this.#best = NO_TARGET;
    this.#bound = bound;
    this.#visit(1, excluded);
    return this.#best;
  }

  #visit(at: number, excluded: Exclusions): void {
    this.work += 2;
    const winner = this.#winners[at] as number;
    if (winner === NO_TARGET || (this.#keys[winner] as number) >= this.#bound) return;
    const zone = this.#zones[this.#leafOf[winner] as number] as number;
    const isZoneExcluded = excluded.zones[zone] === excluded.mark;
    if (!isZoneExcluded && excluded.targets[winner] !== excluded.mark) {
      this.#best = winner;
      this.#bound = this.#keys[winner] as number;
    } else if (at < this.#size && !(isZoneExcluded && this.#zones[at] === zone)) {
      this.#visit(2 * at, excluded);
      this.#visit(2 * at + 1, excluded);
    }
  }

  #play(at: number): void {
    const left = this.#winners[2 * at] as number;
    const right = this.#winners[2 * at + 1] as number;
    if (left === NO_TARGET || right === NO_TARGET) {
      this.#winners[at] = Math.max(left, right);
      return;
    }
    const lead = (this.#keys[right] as number) - (this.#keys[left] as number);
    this.#winners[at] = lead > 0 || (lead === 0 && left < right) ? left : right;
  }
}
