/** Maps the blocks that no seed reached to source locations, and reads the list of those that have been reviewed. */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { Block } from './marks.ts';

const BUILT: string = fileURLToPath(new URL('../../..', import.meta.url));
const ROOT: string = fileURLToPath(new URL('../../../..', import.meta.url));
export const LIST = 'test/sim/unreached.txt';

/** The source location of a block. */
export interface SourceLocation {
  readonly file: string;
  readonly line: number;
  /** The text of the line on which the block starts. */
  readonly text: string;
  readonly seeds: number;
}

/** A reviewed block that no seed is expected to reach. */
export interface Unreached {
  readonly file: string;
  readonly text: string;
  readonly reason: string;
}

export function readSource(path: string): string {
  return readFileSync(`${ROOT}${path}`, 'utf8');
}

/** Maps blocks in compiled files to source locations, one file at a time. */
export class SourceLocator {
  readonly #files: Map<string, { readonly code: string; readonly map: SourceMap; readonly lines: string[] }> =
    new Map();

  /**
   * Returns a block's locations. There are several if it spans multiple switch cases, and none if it only reports a
   * broken invariant.
   */
  of(block: Block): SourceLocation[] {
    const { code } = this.#file(block.path);
    const starts = casesIn(code, block);
    return starts.flatMap((start, place) => {
      const text = code.slice(start, starts[place + 1] ?? block.end);
      return isOnlyInvariantFailure(text) ? [] : [this.#placeOf(block, start)];
    });
  }

  #placeOf({ path, seeds }: Block, start: number): SourceLocation {
    const { code, map, lines } = this.#file(path);
    const before = code.slice(0, start).split('\n');
    const entry = map.findEntry(before.length - 1, before.at(-1)?.length ?? 0);
    const originalLine = 'originalLine' in entry ? entry.originalLine : 0;
    const file = path.replace(/\.js$/, '.ts');
    return { file, line: originalLine + 1, text: (lines[originalLine] ?? '').trim(), seeds };
  }

  #file(path: string): { readonly code: string; readonly map: SourceMap; readonly lines: string[] } {
    const known = this.#files.get(path);
    if (known !== undefined) return known;
    const code = readFileSync(`${BUILT}${path}`, 'utf8');
    const map = new SourceMap(JSON.parse(readFileSync(`${BUILT}${path}.map`, 'utf8')));
    const file = { code, map, lines: readSource(path.replace(/\.js$/, '.ts')).split('\n') };
    this.#files.set(path, file);
    return file;
  }
}

/** Returns the offset of the block's start, and of each further case of the same switch within it. */
export function casesIn(code: string, { start, end }: { readonly start: number; readonly end: number }): number[] {
  const first = start + (/^\s*/.exec(code.slice(start, end))?.[0].length ?? 0);
  const label = /^(case\b.*|default):/;
  if (first >= end || !label.test(code.slice(first, end))) return first >= end ? [] : [first];
  const indent = first - (code.lastIndexOf('\n', first) + 1);
  const starts = [first];
  let at = code.indexOf('\n', first) + 1;
  for (; at > 0 && at < end; at = code.indexOf('\n', at) + 1) {
    const line = code.slice(at, end).split('\n', 1)[0] as string;
    if (line.search(/\S/) === indent && label.test(line.trim())) starts.push(at + indent);
  }
  return starts;
}

/** Returns whether the code only reports a broken invariant, or contains no statement. */
export function isOnlyInvariantFailure(code: string): boolean {
  const text = code
    .replaceAll(/\/\*.*?\*\/|^\s*\/\/.*$/gms, '')
    .trim()
    .replace(/^(case\b[^\n]*|default):/, '')
    .replaceAll(/^[\s{:?|&)]+|[\s};]+$/g, '');
  if (!/\w/.test(text) || text === 'break') return true;
  return /^(throw|return unreachable\(|unreachable\()/.test(text) && !/;\s*\n/.test(text);
}

/** Parses the list, in which each line has the form `file | first line of the block | reason`. */
export function parseList(text: string): Unreached[] {
  return text.split('\n').flatMap((line, place) => {
    if (line.trim() === '' || line.startsWith('#')) return [];
    const [first, last] = [line.indexOf(' | '), line.lastIndexOf(' | ')];
    if (first < 0 || last === first) throw new Error(`${LIST}:${place + 1} is not "file | first line | reason"`);
    return [{ file: line.slice(0, first), text: line.slice(first + 3, last), reason: line.slice(last + 3) }];
  });
}

/**
 * Returns the unreached blocks that are not in the list. A list entry matches all identical lines in its file, and `*`
 * matches the whole file.
 */
export function notReviewed(holes: readonly SourceLocation[], list: readonly Unreached[]): SourceLocation[] {
  const known = new Set(list.map(({ file, text }) => `${file} | ${text}`));
  return holes.filter(({ file, text }) => !known.has(`${file} | ${text}`) && !known.has(`${file} | *`));
}
