/** A table of any length: only the rows in sight are part of the page. */
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

export const ROW_HEIGHT = 36;
/** Drawn above and below what is seen, so that fast scrolling shows no gap. */
const SPARE = 12;
/** Rows that fly by are not in sight. */
const REST_MS = 200;

interface RowsProps<Row> {
  readonly label: string;
  readonly header: JSX.Element;
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  /** Is told the keys of the rows in sight, once they rest. */
  readonly onSight: (keys: readonly string[]) => void;
  readonly children: (row: Row) => ComponentChildren;
}

/** At once: the browser would glide through thousands of rows, and on a page that has just been drawn it may drop the move. */
function jump(event: KeyboardEvent): void {
  if (event.key !== 'Home' && event.key !== 'End') return;
  event.preventDefault();
  const box = event.currentTarget as HTMLElement;
  box.scrollTop = event.key === 'Home' ? 0 : box.scrollHeight;
}

export function Rows<Row>({ label, header, rows, keyOf, onSight, children }: RowsProps<Row>): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const [seen, setSeen] = useState({ top: 0, height: 800 });
  const look = (): void => {
    const element = box.current;
    if (element === null) return;
    // By whole rows: between them nothing is drawn anew.
    const top = Math.floor(element.scrollTop / ROW_HEIGHT);
    const height = element.clientHeight;
    setSeen((old) => (old.top === top && old.height === height ? old : { top, height }));
  };
  useLayoutEffect(look, [rows.length]);
  const inSight = rows.slice(seen.top, seen.top + Math.ceil(seen.height / ROW_HEIGHT)).map(keyOf);
  useEffect(() => {
    const timer = setTimeout(() => onSight(inSight), REST_MS);
    return () => clearTimeout(timer);
  }, [inSight.join()]);
  useEffect(() => {
    addEventListener('resize', look);
    return () => removeEventListener('resize', look);
  }, []);
  const first = Math.max(0, Math.min(seen.top, rows.length) - SPARE);
  const last = Math.min(rows.length, seen.top + Math.ceil(seen.height / ROW_HEIGHT) + SPARE);
  return (
    <div class="rows" role="table" aria-label={label} aria-rowcount={rows.length + 1}>
      <div class="scroll" ref={box} onScroll={look} onKeyDown={jump} tabIndex={0} role="rowgroup" aria-label={label}>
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
