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
  /** The function that contains the block. See `functionNames`. */
  readonly name: string;
  readonly seeds: number;
}

/** A reviewed function with blocks that no seed is expected to reach. */
export interface Unreached {
  readonly file: string;
  readonly name: string;
  readonly reason: string;
}

interface MappedFile {
  readonly code: string;
  readonly map: SourceMap;
  readonly lines: readonly string[];
  readonly names: readonly string[];
}

const DECLARATION = /^(?:export )?(?:abstract )?(function\*?|class|const) (\w+)/;
const MEMBER = /^ {2}(?:(?:static|override|readonly|get|set) |\*)*(#?\w+)/;

/**
 * Returns, for each line of a formatted source file, the name of the top-level declaration or class member that
 * contains it. Nested functions count as part of the outer one.
 */
export function functionNames(source: string): string[] {
  let name = '';
  let isInClass = false;
  return source.split('\n').map((line) => {
    const declaration = DECLARATION.exec(line);
    if (declaration !== null) isInClass = declaration[1] === 'class';
    else if (line === '}') isInClass = false;
    name = declaration?.[2] ?? (isInClass ? MEMBER.exec(line)?.[1] : undefined) ?? name;
    return name;
  });
}

export function readSource(path: string): string {
  return readFileSync(`${ROOT}${path}`, 'utf8');
}

/** Maps blocks in compiled files to source locations, one file at a time. */
export class SourceLocator {
  readonly #files: Map<string, MappedFile> = new Map();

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
    const { code, map, lines, names } = this.#file(path);
    const before = code.slice(0, start).split('\n');
    const entry = map.findEntry(before.length - 1, before.at(-1)?.length ?? 0);
    const originalLine = 'originalLine' in entry ? entry.originalLine : 0;
    const file = path.replace(/\.js$/, '.ts');
    const text = (lines[originalLine] ?? '').trim();
    return { file, line: originalLine + 1, text, name: names[originalLine] ?? '', seeds };
  }

  #file(path: string): MappedFile {
    const known = this.#files.get(path);
    if (known !== undefined) return known;
    const code = readFileSync(`${BUILT}${path}`, 'utf8');
    const map = new SourceMap(JSON.parse(readFileSync(`${BUILT}${path}.map`, 'utf8')));
    const source = readSource(path.replace(/\.js$/, '.ts'));
    const file = { code, map, lines: source.split('\n'), names: functionNames(source) };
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

/** Parses the list, in which each line has the form `file | function | reason`. */
export function parseList(text: string): Unreached[] {
  return text.split('\n').flatMap((line, index) => {
    if (line.trim() === '' || line.startsWith('#')) return [];
    const [, file, name, reason] = /^(\S+) \| (\S+) \| (\S.*)$/.exec(line) ?? [];
    if (file === undefined || name === undefined || reason === undefined)
      throw new Error(`${LIST}:${index + 1} is not "file | function | reason"`);
    return [{ file, name, reason }];
  });
}

/** Returns the unreached blocks whose function is not in the list. The name `*` matches the whole file. */
export function notReviewed(holes: readonly SourceLocation[], list: readonly Unreached[]): SourceLocation[] {
  const known = new Set(list.map(({ file, name }) => `${file} | ${name}`));
  return holes.filter(({ file, name }) => !known.has(`${file} | ${name}`) && !known.has(`${file} | *`));
}
