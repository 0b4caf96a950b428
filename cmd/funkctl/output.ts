/** Prints results to stdout as lines, tables or JSON. Control characters are escaped in every format. */
import Table from 'cli-table3';
import { printable } from '../../src/model/text/printed-text.ts';
import { styled } from './colors.ts';

export { printJson, printLine, printNotice } from '../terminal.ts';
export { printable };

/** The text of a table cell, with an optional color. */
export type Cell = string | { readonly text: string; readonly color: 'red' | 'yellow' };

/** Prints one line, indented by a tab. */
export function printIndented(text: string): void {
  process.stdout.write(`\t${printable(text)}\n`);
}

/** Prints aligned columns, without borders or trailing spaces. */
export function printTable(rows: readonly (readonly Cell[])[]): void {
  process.stdout.write(tableText(rows));
}

export function tableText(rows: readonly (readonly Cell[])[]): string {
  const table = new Table({ chars: NO_LINES, style: { 'padding-left': 0, 'padding-right': 0, head: [], border: [] } });
  table.push(...rows.map((row) => row.map(formatCell)));
  return table
    .toString()
    .split('\n')
    .map((line) => `${line.trimEnd()}\n`)
    .join('');
}

/** Prints aligned `name: value` pairs. */
export function printPairs(pairs: readonly (readonly [string, string])[]): void {
  printTable(pairs.map(([name, value]) => [`${name}:`, ` ${value}`]));
}

function formatCell(cell: Cell): string {
  return typeof cell === 'string' ? printable(cell) : styled(cell.color, printable(cell.text));
}

const EDGES = [
  'top',
  'top-mid',
  'top-left',
  'top-right',
  'bottom',
  'bottom-mid',
  'bottom-left',
  'bottom-right',
  'left',
  'left-mid',
  'mid',
  'mid-mid',
  'right',
  'right-mid',
];
const NO_LINES = { ...Object.fromEntries(EDGES.map((edge) => [edge, ''])), middle: ' ' };
