/** A virtualized table that renders only the visible rows, so it can be of any length. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

export const ROW_HEIGHT = 36;
/** The number of extra rows rendered above and below the viewport, to avoid gaps during fast scrolling. */
const OVERSCAN_ROWS = 12;
/**
 * How long a row must be on screen before it is reported as visible. This excludes rows that the user only scrolls
 * past.
 */
const VISIBLE_DEBOUNCE_MS = 200;

interface RowsProps<Row> {
  readonly label: string;
  readonly header: JSX.Element;
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  /** Called with the keys of the visible rows once scrolling has stopped. */
  readonly onVisible: (keys: readonly string[]) => void;
  readonly children: (row: Row) => ComponentChildren;
}

/**
 * Makes Home and End jump instantly. By default, the browser would scroll smoothly through thousands of rows, and might
 * cancel the scroll if the page has just been rendered.
 */
function jump(event: KeyboardEvent): void {
  if (event.key !== 'Home' && event.key !== 'End') return;
  event.preventDefault();
  const box = event.currentTarget as HTMLElement;
  box.scrollTop = event.key === 'Home' ? 0 : box.scrollHeight;
}

export function Rows<Row>({ label, header, rows, keyOf, onVisible, children }: RowsProps<Row>): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const [viewportState, setSeen] = useState({ top: 0, height: 800 });
  const measure = (): void => {
    const element = box.current;
    if (element === null) return;
    // Round to whole rows, so that scrolling within a row does not trigger a render.
    const top = Math.floor(element.scrollTop / ROW_HEIGHT);
    const height = element.clientHeight;
    setSeen((old) => (old.top === top && old.height === height ? old : { top, height }));
  };
  useLayoutEffect(measure, [rows.length]);
  const visibleKeys = rows
    .slice(viewportState.top, viewportState.top + Math.ceil(viewportState.height / ROW_HEIGHT))
    .map(keyOf);
  useEffect(() => {
    const timer = setTimeout(() => onVisible(visibleKeys), VISIBLE_DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [visibleKeys.join()]);
  useEffect(() => {
    addEventListener('resize', measure);
    return () => removeEventListener('resize', measure);
  }, []);
  const first = Math.max(0, Math.min(viewportState.top, rows.length) - OVERSCAN_ROWS);
  const last = Math.min(rows.length, viewportState.top + Math.ceil(viewportState.height / ROW_HEIGHT) + OVERSCAN_ROWS);
  return (
    <div class="rows" role="table" aria-label={label} aria-rowcount={rows.length + 1}>
      <div class="scroll" ref={box} onScroll={measure} onKeyDown={jump} tabIndex={0} role="rowgroup" aria-label={label}>
        {header}
        <div role="presentation" style={{ height: `${first * ROW_HEIGHT}px` }} />
        {rows.slice(first, last).map((row, place) => (
          <div key={keyOf(row)} class="row" role="row" aria-rowindex={first + place + 2}>
            {children(row)}
          </div>
        ))}
        <div role="presentation" style={{ height: `${(rows.length - last) * ROW_HEIGHT}px` }} />
      </div>
    </div>
  );
}
