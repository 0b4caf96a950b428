/** Reads the declarations and imports of a `.d.ts` file. This minimal parser supports only the output of `tsc`. */
import { readFileSync } from 'node:fs';

export interface Declaration {
  readonly kind: string;
  readonly head: string;
  readonly body: string;
}

export interface DeclarationFile {
  readonly text: string;
  /** Maps each local name to its exported name and module specifier. */
  readonly imports: Map<string, { readonly name: string; readonly from: string }>;
  readonly declared: ReadonlyMap<string, readonly Declaration[]>;
}

export function collapseWhitespace(text: string): string {
  return text
    .replace(/\s+/gu, ' ')
    .replace(/^[|&] /u, '')
    .trim();
}

/**
 * Returns the position of the first character in `ends` that is outside all brackets opened after `from`. The `>` of an
 * arrow is not treated as a bracket.
 */
export function findEnd(text: string, from: number, ends: string): number {
  let depth = 0;
  for (let at = from; at < text.length; at += 1) {
    const sign = text[at] as string;
    if (sign === '"' || sign === "'" || sign === '`') {
      at = text.indexOf(sign, at + 1);
      continue;
    }
    if (depth === 0 && ends.includes(sign)) return at;
    if ('([{<'.includes(sign)) depth += 1;
    if (')]}'.includes(sign) || (sign === '>' && text[at - 1] !== '=')) depth -= 1;
  }
  return text.length;
}

export function split(text: string, separator: string): string[] {
  const parts: string[] = [];
  for (let from = 0; from < text.length;) {
    const end = findEnd(text, from, separator);
    if (text.slice(from, end).trim() !== '') parts.push(collapseWhitespace(text.slice(from, end)));
    from = end + 1;
  }
  return parts;
}

export function readDeclarations(path: string): DeclarationFile {
  const text = readFileSync(path, 'utf8')
    .replace(/\/\*[\s\S]*?\*\//gu, '')
    .replace(/^\s*\/\/.*$/gmu, '');
  const imports = new Map<string, { name: string; from: string }>();
  const importing = /(?:import|export)\s+(?:type\s+)?\{([^}]*)\}\s+from\s+'([^']+)'/gu;
  for (const [, names = '', from = ''] of text.matchAll(importing)) {
    for (const name of names.split(',').map((part) => part.replace(/^\s*type\s/u, '').trim())) {
      const [there = '', here = there] = name.split(/\s+as\s+/u);
      if (name !== '') imports.set(here, { name: there, from });
    }
  }
  const declared = new Map<string, Declaration[]>();
  const declaring =
    /^(?:export )?(?:declare )?(?:abstract )?(class|interface|type|function|const|let|enum)\s+([\w$]+)/gmu;
  for (const match of text.matchAll(declaring)) {
    const [start, kind = '', name = ''] = match;
    const from = match.index + start.length;
    const hasBody = kind === 'class' || kind === 'interface' || kind === 'enum';
    const open = hasBody ? findEnd(text, from, '{') : from;
    const end = hasBody ? findEnd(text, open + 1, '}') : findEnd(text, from, ';');
    const item = {
      kind,
      head: collapseWhitespace(text.slice(from, open)),
      body: text.slice(hasBody ? open + 1 : from, end),
    };
    declared.set(name, [...(declared.get(name) ?? []), item]);
  }
  return { text, imports, declared };
}
