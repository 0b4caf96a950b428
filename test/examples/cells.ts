/** The cells of the matrix in which the manual's examples run. */

export const NODE_RELEASES = ['20.9.0', '20.19.5', '22.24.0', '24.24.0', '26.15.1'] as const;

export interface Cell {
  readonly node: string;
  readonly security: 'plain' | 'secured';
  /**
   * With `embedded`, the node that holds the data runs inside an application, which is the example itself if the
   * example is a program. With `remote`, it runs in another process, and the example is a client or a non-voter.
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

/** The cells of the soak cover every Node.js release and every combination of security and placement. */
export const SOAK_CELLS: readonly Cell[] = [
  { node: '20.9.0', security: 'plain', placement: 'embedded' },
  { node: '20.19.5', security: 'secured', placement: 'embedded' },
  { node: '22.24.0', security: 'plain', placement: 'remote' },
  { node: '24.24.0', security: 'plain', placement: 'embedded' },
  { node: '26.15.1', security: 'secured', placement: 'remote' },
];

export const GATE_CELL: Cell = { node: '20.19.5', security: 'secured', placement: 'embedded' };

/**
 * Returns whether `word` selects the cell by its security, its placement, or a prefix of its Node.js version such as
 * `22` or `20.9`.
 */
export function isNamed({ node, security, placement }: Cell, word: string): boolean {
  return word === security || word === placement || `${node}.`.startsWith(`${word}.`);
}
