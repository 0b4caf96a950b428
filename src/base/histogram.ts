/** A histogram for metrics, stored as plain numbers that are read when the metrics are requested. */

export interface CumulativeBuckets {
  /** The upper bounds in ascending order, each with the number of observations at or below it. */
  readonly buckets: readonly { readonly le: number; readonly count: number }[];
  readonly sum: number;
  readonly count: number;
}

export class Histogram implements CumulativeBuckets {
  readonly #bounds: readonly number[];
  readonly #counts: number[];
  sum = 0;
  count = 0;

  /**
   * `bounds` lists the buckets' upper bounds in ascending order. A value above the last bound contributes only to
   * `count` and `sum`.
   */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = bounds.map(() => 0);
  }

  observe(value: number): void {
    this.sum += value;
    this.count += 1;
    let at = 0;
    while (at < this.#bounds.length && !(value <= (this.#bounds[at] as number))) at += 1;
    if (at < this.#bounds.length) this.#counts[at] = (this.#counts[at] ?? 0) + 1;
  }

  get buckets(): CumulativeBuckets['buckets'] {
    let below = 0;
    return this.#bounds.map((le, at) => {
      below += this.#counts[at] ?? 0;
      return { le, count: below };
    });
  }
}
