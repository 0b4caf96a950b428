/**
 * Parses JSON without rounding 64-bit integers, such as the lease IDs that Python clients send as JSON numbers.
 * `JSON.parse` rounds them to 53 bits, and a reviver, which gets the source text, makes it about 15 times slower.
 */

/** A long integer is replaced by an object with this key, whose value is the integer's digits. */
const MARK = '\0integer';
/** Every integer with fewer digits is a safe integer. */
const LONG_NUMBER = /[:,[\s-]\d{16}/;
const LONG_INTEGER = /^-?\d{16,20}$/;

/** Parses JSON. Pass each value through {@link exactValue} before using it. Throws `SyntaxError`. */
export function parseExactJson(text: string): unknown {
  // Parse the original text first, so that errors refer to its positions and the scan below sees only valid JSON.
  const json: unknown = JSON.parse(text);
  return LONG_NUMBER.test(text) ? JSON.parse(markLongIntegers(text)) : json;
}

/** Returns a long integer from {@link parseExactJson} as a bigint, and any other value unchanged. */
export function exactValue(value: unknown): unknown {
  const digits = typeof value === 'object' ? (value as Record<string, unknown> | null)?.[MARK] : undefined;
  return typeof digits === 'string' && LONG_INTEGER.test(digits) ? BigInt(digits) : value;
}

function markLongIntegers(text: string): string {
  let isInString = false;
  return text.replace(/\\.|"|-?\d[\d.eE+-]{15,}/g, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString || !LONG_INTEGER.test(token) ? token : JSON.stringify({ [MARK]: token });
  });
}
