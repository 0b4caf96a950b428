/** The cells of the matrix in which the manual's examples run. */

export const NODE_RELEASES = ['20.9.0', '20.19.5', '22.24.0', '24.24.0', '26.15.1'] as const;

export interface Cell {
  readonly node: string;
  readonly security: 'plain' | 'secured';
  /**
   * `embedded`: the node that holds the data runs inside an application, for a program inside the example itself. `remote`: it runs in another process, and
   * the example is a client or a non-voter.
   */
  readonly placement: 'embedded' | 'remote';
}

export const CELLS: readonly Cell[] = NODE_RELEASES.flatMap((node) =>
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

/** CI rotates through these: every release of Node.js, and every combination of security and placement. */
export const CI_CELLS: readonly Cell[] = [
  { node: '20.9.0', security: 'plain', placement: 'embedded' },
  { node: '20.19.5', security: 'secured', placement: 'embedded' },
  { node: '22.24.0', security: 'plain', placement: 'remote' },
  { node: '24.24.0', security: 'plain', placement: 'embedded' },
  { node: '26.15.1', security: 'secured', placement: 'remote' },
];

/** Every commit has one cell, so a run can be repeated. */
export function cellOfCommit(commit: string): Cell {
  return CI_CELLS[Number.parseInt(commit.slice(0, 8), 16) % CI_CELLS.length] as Cell;
}

/** A word names cells by security, by placement, or by the start of a version of Node.js: `22`, `20.9`. */
export function isNamed({ node, security, placement }: Cell, word: string): boolean {
  return word === security || word === placement || `${node}.`.startsWith(`${word}.`);
}
