/** Assigns a distinct color to each shard owner. An owner keeps its color for as long as the page is open. */

/** The hues range from green to purple. Red and amber are left out, because they indicate problems. */
const HUE_MIN = 125;
const HUE_RANGE = 185;
/** The position of the first hue in that range, which is blue. */
const FIRST_POSITION = 0.7;
/** Stepping by the golden ratio keeps each new hue well separated from the previous ones. */
const GOLDEN_RATIO = 0.618034;
const LIGHTNESS: readonly number[] = [0.62, 0.76, 0.52, 0.84];

/**
 * Returns the gray used for possibly unserved shards. It alternates between two shades, so that neighboring owners
 * can be told apart.
 */
export function unservedColor(owner: number, opacity: number = 1): string {
  return `oklch(${owner % 2 === 0 ? 0.6 : 0.68} 0 0 / ${0.6 * opacity})`;
}

export class OwnerColors {
  readonly #indexes: Map<string, number> = new Map();

  /** Returns the owner's color for use in CSS or on a canvas. `opacity` ranges from 0 to 1. */
  of(name: string, opacity: number = 1): string {
    const place = this.#indexes.get(name) ?? this.#indexes.size;
    this.#indexes.set(name, place);
    const lightness = LIGHTNESS[place % LIGHTNESS.length];
    const hue = HUE_MIN + ((FIRST_POSITION + place * GOLDEN_RATIO) % 1) * HUE_RANGE;
    return `oklch(${lightness} 0.13 ${hue.toFixed(1)} / ${opacity})`;
  }
}
