/** Formats figures, and writes them into a page. */
import type { Spread } from '../lib/report.ts';

const BLOCK = /(<!-- figures: ([\w-]+) -->\n).*?(<!-- end -->)/gs;

/** Replaces the text of each block in the page. */
export function fillBlocks(page: string, blocks: ReadonlyMap<string, string>): string {
  return page.replace(BLOCK, (_, start: string, name: string, end: string) => {
    if (!blocks.has(name)) throw new Error(`a page refers to the unknown figures "${name}"`);
    return `${start}\n${blocks.get(name)}\n\n${end}`;
  });
}

export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const line = (cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

export function code(text: string): string {
  return `\`${text}\``;
}

/** Rounds to three significant digits, or to two below 100. */
export function round(value: number): number {
  return Number(value.toPrecision(value < 100 ? 2 : 3));
}

export function figure(value: number, unit = ''): string {
  return round(value).toLocaleString('en-US', { maximumSignificantDigits: 3 }) + unit;
}

/** Divides the figures as they are shown, so that a reader gets the same result. */
export function ratio(dividend: number, divisor: number): string {
  return figure(round(dividend) / round(divisor));
}

export function time(ms: number): string {
  return round(ms) < 1_000 ? figure(ms, ' ms') : `${round(ms) / 1_000} s`;
}

export function timeAndRange({ median, least, most }: Spread): string {
  return `${time(median)} (${time(least)} to ${time(most)})`;
}
