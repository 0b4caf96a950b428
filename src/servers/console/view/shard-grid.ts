/** Computes the layout of the shard grid and the position of each shard in it. */

export interface ShardGrid {
  readonly columns: number;
  readonly rows: number;
  /** The side length of a cell in pixels, including the gap. */
  readonly cell: number;
  readonly gap: number;
}

/**
 * Returns a layout whose cells are a whole number of pixels wide. The grid uses the available width, and is as tall as
 * necessary.
 */
export function gridFor(
  count: number,
  { width, height }: { readonly width: number; readonly height: number },
): ShardGrid {
  const fitting = Math.floor(Math.sqrt((width * height) / Math.max(1, count)));
  const cell = Math.max(1, Math.min(fitting, 28));
  const columns = Math.max(1, Math.floor(width / cell));
  return { columns, rows: Math.ceil(count / columns), cell, gap: cell >= 5 ? 1 : 0 };
}

/** Returns the shard at a position, or undefined if the position is outside the cells. */
export function shardUnder(
  { columns, cell }: ShardGrid,
  { x, y }: { readonly x: number; readonly y: number },
  count: number,
): number | undefined {
  const column = Math.floor(x / cell);
  const shard = Math.floor(y / cell) * columns + column;
  return column < 0 || column >= columns || shard < 0 || shard >= count ? undefined : shard;
}
