/** Detects a process in which `String(n)` returns wrong values (testing.md 10). */
import { inspect } from 'node:util';

/** The number of entries in the number-to-string cache of Node.js 20. Each integer below it has its own entry. */
const INTEGERS = 16_384;
const EXAMPLES_MAX = 5;

/**
 * Describes the small integers that this process converts incorrectly, if there are any. A full garbage collection
 * empties the cache, so a correct result does not prove that earlier conversions were correct.
 */
export function findRuntimeCorruption(convert: (value: number) => unknown = String): string | undefined {
  const examples: string[] = [];
  for (let value = 0; value < INTEGERS && examples.length < EXAMPLES_MAX; value++) {
    // Unlike a template literal, `toFixed` does not use the cache.
    const expected = value.toFixed(0);
    const actual = convert(value);
    if (actual !== expected) examples.push(`String(${expected}) returned ${inspect(actual, { depth: 0 })}`);
  }
  if (examples.length === 0) return undefined;
  return `The JavaScript runtime is corrupted: ${examples.join(', ')}. See docs/internals/testing.md.`;
}
