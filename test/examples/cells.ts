/** The cells of the matrix in which the manual's examples run. */
import { LATEST_NODE, OLDEST_NODE } from '../tools/node-releases.ts';

export interface Cell {
  readonly node: string;
  readonly security: 'plain' | 'secured';
  /**
   * With `embedded`, the node that holds the data runs inside an application, which is the example itself if the
   * example is a program. With `remote`, it runs in another process, and the example is a client or a non-voter.
   */
  readonly placement: 'embedded' | 'remote';
}

export const CELLS: readonly Cell[] = [OLDEST_NODE, LATEST_NODE].flatMap((node) =>
  (['plain', 'secured'] as const).flatMap((security) =>
    (['embedded', 'remote'] as const).map((placement) => ({ node, security, placement })),
  ),
);

/** Restricts an example to some cells. */
export interface Restriction extends Partial<Omit<Cell, 'node'>> {
  readonly because: string;
}

export function appliesTo({ security, placement }: Cell, only: Restriction | undefined): boolean {
  return (only?.security ?? security) === security && (only?.placement ?? placement) === placement;
}

/** The cells of the soak cover both Node.js releases and every combination of security and placement. */
export const SOAK_CELLS: readonly Cell[] = [
  { node: OLDEST_NODE, security: 'plain', placement: 'embedded' },
  { node: LATEST_NODE, security: 'secured', placement: 'embedded' },
  { node: LATEST_NODE, security: 'plain', placement: 'remote' },
  { node: OLDEST_NODE, security: 'secured', placement: 'remote' },
];

export const GATE_CELL: Cell = { node: LATEST_NODE, security: 'secured', placement: 'embedded' };

/**
 * Returns whether `word` selects the cell by its security, its placement, or a prefix of its Node.js version such as
 * `26.0`.
 */
export function isNamed({ node, security, placement }: Cell, word: string): boolean {
  return word === security || word === placement || `${node}.`.startsWith(`${word}.`);
}
