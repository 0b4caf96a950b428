/** Colours by which owners are told apart. An owner keeps its own while the page is open. */

/** Each next hue is far from all before it. */
const GOLDEN_ANGLE = 137.508;
const FIRST_HUE = 255;
/** Beyond this many, colours of the same hue differ in lightness. */
const HUES = 9;
const LIGHTNESS: readonly number[] = [0.64, 0.78, 0.5];

export class Colours {
  readonly #places: Map<string, number> = new Map();

  /** For CSS and canvas. `opacity`: 0 to 1. */
  of(name: string, opacity: number = 1): string {
    const place = this.#places.get(name) ?? this.#places.size;
    this.#places.set(name, place);
    const lightness = LIGHTNESS[Math.floor(place / HUES) % LIGHTNESS.length];
    return `oklch(${lightness} 0.13 ${((FIRST_HUE + place * GOLDEN_ANGLE) % 360).toFixed(1)} / ${opacity})`;
  }
}
