/** Mutates valid messages so that most of each message still passes the validation in front of the targeted code. */
import type { AwkwardValues } from '../awkward-values.ts';

export interface Variation {
  /** The probability with which each value is replaced. */
  readonly rate: number;
  /** Strings that are meaningful to the receiver. */
  readonly words: readonly string[];
  readonly lengthMax: number;
}

/**
 * Returns a copy with the same shape and some edge-case values. Fields named `kind` determine the shape, and are
 * preserved.
 */
export function vary<T>(values: AwkwardValues, message: T, how: Variation): T {
  return varyValue(values, message, how) as T;
}

function varyValue(values: AwkwardValues, value: unknown, how: Variation): unknown {
  const inner = (part: unknown): unknown => varyValue(values, part, how);
  const isReplaced = values.chance(how.rate);
  if (Array.isArray(value)) {
    const length = isReplaced && value.length > 0 ? values.pick([0, 1, 2, 17, 130]) : value.length;
    return Array.from({ length }, (_, at) => inner(value[at % value.length]));
  }
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [inner(key), inner(item)]));
  if (value instanceof Uint8Array) return isReplaced ? values.bytes(how.lengthMax) : value;
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(
      Object.entries(value).map(([name, part]) => [name, name === 'kind' ? part : inner(part)]),
    );
  if (!isReplaced) return value;
  if (typeof value === 'string') return values.chance(0.3) ? values.pick(how.words) : values.string(how.lengthMax);
  if (typeof value === 'number') return values.chance(0.4) ? values.below(40) : Math.abs(Number(values.integer()));
  return typeof value === 'boolean' ? !value : value;
}

/** Varies a message until its encoder accepts it. Encoders reject values that the format cannot represent. */
export function encodeVaried<T>(
  values: AwkwardValues,
  message: T,
  how: Variation,
  encode: (message: T) => Uint8Array,
): Uint8Array {
  for (let attempt = 0; attempt < 8; attempt++) {
    try {
      return encode(vary(values, message, how));
    } catch {
      // The next variation may be accepted.
    }
  }
  return encode(message);
}
