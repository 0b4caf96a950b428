/** Draws the shard map on a canvas, with one cell per shard. Each owner's cells are adjacent. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { type OwnerColors, unservedColor } from '../view/owner-colors.ts';
import { useNodeLabels } from './hooks.ts';
import { type ShardMapState, shardAt, shardsByOwner } from '../view/cluster-state.ts';
import { countText } from '../view/times.ts';

interface CanvasProps {
  readonly map: ShardMapState;
  /** Each owner's group, which determines the color of its shards. */
  readonly groups: readonly string[];
  /** For each owner, whether to gray out its shards because they might be unavailable. */
  readonly grayed: readonly boolean[];
  /** The highlighted group. All other groups are dimmed. */
  readonly lit: string | undefined;
  readonly marked: number | undefined;
  /** The shards that moved recently, which are drawn at half height. */
  readonly moved: readonly number[];
  readonly colors: OwnerColors;
}

const HEIGHT = 300;
const DIMMED_OPACITY = 0.18;

export function ShardCanvas(props: CanvasProps): JSX.Element {
  const { map } = props;
  const labels = useNodeLabels();
  const canvas = useRef<HTMLCanvasElement>(null);
  const width = useWidth(canvas);
  const [hoveredCell, setHoveredCell] = useState<number>();
  const cells = useMemo(() => shardsByOwner(map, props.moved), [map, props.moved]);
  const hoveredShard = hoveredCell === undefined ? undefined : cells[hoveredCell];
  const grid = gridFor(cells, { width, height: HEIGHT });
  const lit = props.lit ?? (hoveredShard === undefined ? undefined : props.groups[map.ownerOf[hoveredShard] ?? 0]);
  useEffect(() => {
    if (canvas.current !== null && width > 0) draw(canvas.current, grid, { ...props, lit });
  }, [width, map, lit, props.marked, props.moved, props.groups.join(), props.grayed.join()]);
  const found = hoveredShard === undefined ? undefined : shardAt(map, hoveredShard);
  return (
    <div class="grid">
      <canvas
        ref={canvas}
        role="img"
        aria-label={`Map of ${map.shardCount} shards. The shard counts are listed below.`}
        onMouseMove={({ offsetX: x, offsetY: y }) => setHoveredCell(cellUnder(grid, { x, y }))}
        onMouseLeave={() => setHoveredCell(undefined)}
      />
      <p class="under quiet" aria-hidden="true">
        {found === undefined
          ? props.moved.length === 0
            ? 'Shards are grouped by owner. Hover over one to see its number.'
            : `Half-height cells mark recently moved shards (${countText(props.moved.length)}).`
          : `Shard ${found.shard}: owned by ${labels.of(found.owner)}, epoch ${found.epoch}`}
      </p>
    </div>
  );
}

/** Returns the available width in CSS pixels, or 0 before layout. */
function useWidth(canvas: { readonly current: HTMLCanvasElement | null }): number {
  const [width, setWidth] = useState(0);
  useEffect(() => {
    const container = canvas.current?.parentElement;
    if (container === null || container === undefined) return;
    const observer = new ResizeObserver(() => setWidth(Math.floor(container.clientWidth)));
    observer.observe(container);
    setWidth(Math.floor(container.clientWidth));
    return () => observer.disconnect();
  }, []);
  return width;
}

function draw(
  canvas: HTMLCanvasElement,
  grid: ShardGrid,
  { map, groups, grayed, lit, marked, moved, colors }: CanvasProps,
): void {
  const { columns, rows, cell, gap } = grid;
  const scale = Math.max(1, Math.round(devicePixelRatio));
  const width = columns * cell;
  const height = rows * cell;
  canvas.width = width * scale;
  canvas.height = height * scale;
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const context = canvas.getContext('2d');
  if (context === null) return;
  const pixelColors = toPixelColors(
    groups.map((group, owner) => {
      const opacity = lit === undefined || lit === group ? 1 : DIMMED_OPACITY;
      return grayed[owner] === true ? unservedColor(owner, opacity) : colors.of(group, opacity);
    }),
  );
  context.scale(scale, scale);
  context.imageSmoothingEnabled = false;
  context.drawImage(renderBitmap(grid, map, pixelColors, cell > 1 ? moved : []), 0, 0, width, height);
  if (gap > 0) {
    for (let x = cell - gap; x < width; x += cell) context.clearRect(x, 0, gap, height);
    for (let y = cell - gap; y < height; y += cell) context.clearRect(0, y, width, gap);
  }
  if (marked !== undefined && marked < map.shardCount)
    mark(context, grid, grid.cells.indexOf(marked), getComputedStyle(canvas).color);
}

/** Converts CSS colors to pixel values. */
function toPixelColors(styles: readonly string[]): Uint32Array {
  const width = Math.max(1, styles.length);
  const context = new OffscreenCanvas(width, 1).getContext('2d', { willReadFrequently: true });
  if (context === null) return new Uint32Array();
  for (const [at, style] of styles.entries()) {
    context.fillStyle = style;
    context.fillRect(at, 0, 1, 1);
  }
  return new Uint32Array(context.getImageData(0, 0, width, 1).data.buffer);
}

/**
 * Renders a small bitmap with two vertically stacked pixels per shard. Drawing a separate rectangle for each shard
 * would take longer than one frame.
 */
function renderBitmap(
  { columns, rows, cells }: ShardGrid,
  { ownerOf }: ShardMapState,
  pixelColors: Uint32Array,
  low: readonly number[],
): OffscreenCanvas {
  const image = new ImageData(columns, 2 * rows);
  const pixels = new Uint32Array(image.data.buffer);
  const isLow = new Set(low);
  for (let at = 0; at < cells.length; at++) {
    const shard = cells[at] as number;
    const upper = 2 * at - (at % columns);
    const ink = pixelColors[ownerOf[shard] ?? 0] ?? 0;
    pixels[upper] = isLow.has(shard) ? 0 : ink;
    pixels[upper + columns] = ink;
  }
  const small = new OffscreenCanvas(image.width, image.height);
  small.getContext('2d')?.putImageData(image, 0, 0);
  return small;
}

function mark(context: CanvasRenderingContext2D, { columns, cell }: ShardGrid, at: number, strokeColor: string): void {
  const x = (at % columns) * cell + cell / 2;
  const y = Math.floor(at / columns) * cell + cell / 2;
  context.strokeStyle = strokeColor;
  context.lineWidth = 2;
  context.beginPath();
  context.arc(x, y, cell / 2 + 5, 0, 2 * Math.PI);
  context.stroke();
}

// Computes the layout of the shard grid and the position of each shard in it.

interface ShardGrid {
  /** The shard in each cell. */
  readonly cells: readonly number[];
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
function gridFor(
  cells: readonly number[],
  { width, height }: { readonly width: number; readonly height: number },
): ShardGrid {
  const fitting = Math.floor(Math.sqrt((width * height) / Math.max(1, cells.length)));
  const cell = Math.max(1, Math.min(fitting, 28));
  const columns = Math.max(1, Math.floor(width / cell));
  return { cells, columns, rows: Math.ceil(cells.length / columns), cell, gap: cell >= 5 ? 1 : 0 };
}

/** Returns the index of the cell at a position, or undefined if the position is beside the grid. */
function cellUnder(
  { columns, cell }: ShardGrid,
  { x, y }: { readonly x: number; readonly y: number },
): number | undefined {
  const column = Math.floor(x / cell);
  return column < 0 || column >= columns ? undefined : Math.floor(y / cell) * columns + column;
}
