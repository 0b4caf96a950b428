/**
 * Describes the current test run to the test files: its budget and its seed. Files use the budget to choose their
 * number of seeds, rounds or milliseconds, as in `budget({ quick: 10, full: 100, long: 10_000 })`.
 */

/** The valid values of `FUNKNODE_TESTS`, and the budget for each. `test/tools/test-files.ts` lists their files. */
const SELECTIONS = { quick: 'quick', gate: 'quick', proofs: 'full', real: 'full', all: 'full', long: 'long' } as const;
export type Selection = keyof typeof SELECTIONS;

/** The seed of `npm test` and of the gate. */
export const FIXED_SEED = 1;
export const SEED_MAX: number = 2 ** 31 - 1;
/** The name lacks the `FUNKNODE_` prefix, because the nodes that tests start would report an unknown setting. */
export const SEED_VARIABLE = 'FUNK_TEST_SEED';

export const SELECTION: Selection = parseSelection(process.env['FUNKNODE_TESTS'] ?? 'quick');
/** The seed from which tests derive their random choices. Each pass of the soak has a new one. */
export const TEST_SEED: number = parseSeed(process.env[SEED_VARIABLE] ?? String(FIXED_SEED));
/** Whether to run the cases that are too slow for the gate. */
export const IS_SOAK: boolean = SELECTION !== 'quick' && SELECTION !== 'gate';

/** Returns the value for the current budget. `quick` and `long` default to the value of `full`. */
export function budget<T>(numbers: { readonly quick?: T; readonly full: T; readonly long?: T }): T {
  return numbers[SELECTIONS[SELECTION]] ?? numbers.full;
}

export function parseSelection(text: string): Selection {
  if (Object.hasOwn(SELECTIONS, text)) return text as Selection;
  throw new Error(`unknown test selection "${text}"; use one of ${Object.keys(SELECTIONS).join(', ')}`);
}

export function parseSeed(text: string): number {
  if (/^\d+$/.test(text) && Number(text) <= SEED_MAX) return Number(text);
  throw new Error(`the seed must be an integer from 0 to ${SEED_MAX}, but is "${text}"`);
}
