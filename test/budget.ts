/**
 * Defines the test budgets: `quick` for `npm test`, `full` for `npm run test:proofs` and `npm run test:real`, which
 * gate every change, and `long` for `npm run test:long`. Test files use this module to choose their number of seeds,
 * rounds or milliseconds, as in `budget({ quick: 10, full: 100, long: 10_000 })`.
 */

/** The valid values of `FUNKNODE_TESTS`, and the budget for each. `.ci/run` uses `all`, which runs every file once. */
const SELECTIONS = { quick: 'quick', proofs: 'full', real: 'full', all: 'full', long: 'long' } as const;
export type Selection = keyof typeof SELECTIONS;

export const SELECTION: Selection = parseSelection(process.env['FUNKNODE_TESTS'] ?? 'quick');

/** Returns the value for the current budget. `quick` and `long` default to the value of `full`. */
export function budget<T>(numbers: { readonly quick?: T; readonly full: T; readonly long?: T }): T {
  return numbers[SELECTIONS[SELECTION]] ?? numbers.full;
}

function parseSelection(text: string): Selection {
  if (text in SELECTIONS) return text as Selection;
  throw new Error(`FUNKNODE_TESTS is ${text}; it may be ${Object.keys(SELECTIONS).join(', ')}`);
}
