/** How many shards stand beside each other in the picture, and where each of them is. */

export interface ShardGrid {
  readonly columns: number;
  readonly rows: number;
  /** Edge of a cell, the gap included, in pixels. */
  readonly cell: number;
  readonly gap: number;
}

/** A cell is whole pixels wide. The grid is as wide as it may be, and as high as it needs. */
export function gridFor(
  count: number,
  { width, height }: { readonly width: number; readonly height: number },
): ShardGrid {
  const fitting = Math.floor(Math.sqrt((width * height) / Math.max(1, count)));
  const cell = Math.max(1, Math.min(fitting, 28));
  const columns = Math.max(1, Math.floor(width / cell));
  return { columns, rows: Math.ceil(count / columns), cell, gap: cell >= 5 ? 1 : 0 };
}

/** Undefined beside the cells. */
export function shardUnder(
  { columns, cell }: ShardGrid,
  { x, y }: { readonly x: number; readonly y: number },
  count: number,
): number | undefined {
  const column = Math.floor(x / cell);
  const shard = Math.floor(y / cell) * columns + column;
  return column < 0 || column >= columns || shard < 0 || shard >= count ? undefined : shard;
}
