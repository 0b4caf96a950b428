/**
 * Reads the names, members and parameters that a package's entry points export from their `.d.ts` files, and determines
 * whether a type change breaks existing users.
 */
import { existsSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Build } from '../build.ts';
import {
  type Declaration,
  type DeclarationFile,
  findEnd,
  readDeclarations,
  split,
  collapseWhitespace,
} from './declarations.ts';
import type { Surface } from './surface.ts';

interface Found {
  readonly path: string;
  readonly name: string;
  readonly items: readonly Declaration[];
}

/** Maps names to declarations, for the exports of all entry points and every package type that they reference. */
export function readExports(build: Build): Surface {
  return new ExportReader(build).read();
}

class ExportReader {
  readonly #build: Build;
  readonly #files: Map<string, DeclarationFile> = new Map();
  readonly #surface: Record<string, string> = {};
  readonly #seen: Map<string, string> = new Map();
  readonly #exported: Set<string> = new Set();

  constructor(build: Build) {
    this.#build = build;
  }

  read(): Surface {
    const entries: { readonly entry: string; readonly path: string; readonly names: ReadonlySet<string> }[] = [];
    for (const [entry, target] of Object.entries(this.#build.manifest.exports)) {
      this.#surface[`entry ${entry}`] = typeof target === 'string' ? 'file' : 'module';
      if (typeof target === 'string') continue;
      const path = join(this.#build.root, target.types ?? target.default.replace(/\/(\w+)\.cjs$/u, '/src/$1.d.cts'));
      entries.push({ entry, path, names: this.#namesOf(path) });
    }
    for (const { names } of entries) for (const name of names) this.#exported.add(name);
    for (const { entry, path, names } of entries) {
      for (const name of names) {
        const found = this.#find(path, name);
        this.#surface[`export ${entry} ${name}`] = found?.items[0]?.kind ?? 'not found';
        if (found !== undefined) this.#describe(found);
      }
    }
    return this.#surface;
  }

  #fileOf(path: string): DeclarationFile {
    const file = this.#files.get(path) ?? readDeclarations(path);
    this.#files.set(path, file);
    return file;
  }

  #namesOf(path: string): ReadonlySet<string> {
    const file = this.#fileOf(path);
    const names = new Set<string>();
    for (const [, list = ''] of file.text.matchAll(/export\s+(?:type\s+)?\{([^}]*)\}/gu)) {
      for (const part of list.split(',')) {
        const name =
          part
            .replace(/^\s*type\s/u, '')
            .trim()
            .split(/\s+as\s+/u)
            .at(-1) ?? '';
        if (name !== '') names.add(name);
      }
    }
    const declaring = /^export declare (?:class|function|const|interface|type) ([\w$]+)/gmu;
    for (const [, name = ''] of file.text.matchAll(declaring)) names.add(name);
    for (const [, from = ''] of file.text.matchAll(/export \* from '([^']+)'/gu)) {
      const next = sourceOf(path, from);
      if (next === undefined) continue;
      for (const name of this.#fileOf(next).declared.keys()) {
        names.add(name);
        file.imports.set(name, { name, from });
      }
    }
    return names;
  }

  #find(path: string, name: string): Found | undefined {
    const file = this.#fileOf(path);
    const items = file.declared.get(name);
    if (items !== undefined) return { path, name, items };
    const elsewhere = file.imports.get(name);
    const next = elsewhere && sourceOf(path, elsewhere.from);
    return next === undefined ? undefined : this.#find(next, elsewhere?.name ?? '');
  }

  #describe({ path, name, items }: Found): void {
    const before = this.#seen.get(name);
    if (before === path) return;
    // Types with the same name in different files are distinguished by their file.
    const label = before === undefined ? name : `${name} of ${releasedPath(relative(this.#build.root, path))}`;
    if (this.#seen.get(label) === path) return;
    this.#seen.set(label, path);
    for (const item of items) {
      const hasMembers = item.kind === 'class' || item.kind === 'interface' || item.kind === 'enum';
      const called = hasMembers ? this.#describeMembers(label, path, item) : [];
      if (item.kind === 'interface') called.push(...this.#describeInherited(label, path, item));
      if (!hasMembers) {
        const body = collapseWhitespace(item.body);
        this.#surface[label] = `${item.kind}${item.kind === 'function' ? '' : ' '}${body}`;
      }
      const text = `${item.head} ${called.length > 0 ? called.join(' ') : item.body}`;
      for (const word of new Set(text.match(/\b[A-Za-z_$][\w$]*\b/gu))) {
        const next = word === name ? undefined : this.#find(path, word);
        // Generated gRPC code is checked through the protobuf files instead.
        if (next !== undefined && !next.path.includes('/gen/') && /^[A-Z]/u.test(word)) this.#describe(next);
      }
    }
  }

  #describeMembers(label: string, path: string, { kind, head, body }: Declaration, isInherited = false): string[] {
    const called: string[] = [];
    if (!isInherited) this.#surface[label] = `${kind} ${head}`.trim();
    for (const member of split(body, kind === 'enum' ? ',' : ';')) {
      if (member.startsWith('#') || member.startsWith('private ')) continue;
      const [, how = '', key = '', rest] =
        /^((?:(?:readonly|static|get|set|abstract|protected) )*)([\w$]+|\[[^\]]*\]|(?=[(<]))(.*)$/su.exec(member) ?? [];
      if (rest === undefined || (key === 'constructor' && !this.#canBeCalled(path, rest))) continue;
      called.push(member);
      const text = `${how.replace('readonly ', '').replace('get ', '')}${collapseWhitespace(rest)}`;
      const place = `${isInherited ? 'inherited ' : ''}${label}.${key}`;
      const before = this.#surface[place];
      this.#surface[place] = before !== undefined && before !== text ? `${before} // ${text}` : text;
    }
    return called;
  }

  /** Describes the members that an interface inherits. */
  #describeInherited(label: string, path: string, { head }: Declaration): string[] {
    return (head.match(/\b[A-Z]\w*\b/gu) ?? []).flatMap((name) => {
      const base = this.#find(path, name);
      const items = base?.items.filter(({ kind }) => kind === 'interface') ?? [];
      return items.flatMap((item) => {
        const from = base?.path ?? path;
        return [...this.#describeMembers(label, from, item, true), ...this.#describeInherited(label, from, item)];
      });
    });
  }

  /** A constructor whose parameter types are not exported is not part of the public API. */
  #canBeCalled(path: string, parameters: string): boolean {
    const words = parameters.match(/\b[A-Z]\w*\b/gu) ?? [];
    return words.every((word) => this.#exported.has(word) || this.#find(path, word) === undefined);
  }
}

/** Returns the path that the records use for a file: the one that it had in the first release that declared it. */
function releasedPath(path: string): string {
  return path.replace(/^dist\/lib\/(.*)\.cts$/u, 'dist/$1.ts').replace('/routing/server/', '/servers/routing/');
}

function sourceOf(path: string, from: string): string | undefined {
  if (!from.startsWith('.')) return undefined;
  const plain = join(dirname(path), from).replace(/\.c?[jt]s$/u, '');
  return [`${plain}.d.ts`, `${plain}.d.cts`, join(plain, 'index.d.ts')].find((file) => existsSync(file));
}

function wordsOf(text: string): readonly string[] {
  return text.match(/[\w$]+|[^\s\w$]/gu) ?? [];
}

/** Returns whether all words of `before` appear in `after` in the same order. */
function isWithin(before: string, after: string): boolean {
  const wanted = wordsOf(before);
  let at = 0;
  for (const word of wordsOf(after)) if (word === wanted[at]) at += 1;
  return at === wanted.length;
}

interface Call {
  readonly parameters: readonly { readonly isOptional: boolean; readonly type: string }[];
  readonly rest: string;
}

/** Splits a call signature into its parameters and the remainder. Returns undefined for any other text. */
function parseCall(text: string): Call | undefined {
  const open = text.indexOf('(');
  const before = text.slice(0, Math.max(open, 0)).replace(/^function\s*/u, '');
  if (open < 0 || !/^(?:static |<[\s\S]*>)?\s*$/u.test(before)) return undefined;
  const end = findEnd(text, open + 1, ')');
  const parameters = split(text.slice(open + 1, end), ',').map((parameter) => {
    const isPattern = /^[{[]/u.test(parameter);
    const colon = isPattern ? parameter.search(/[}\]]\??:/u) + 1 : parameter.search(/\??:/u);
    const isOptional = parameter.startsWith('...') || parameter[colon] === '?';
    return { isOptional, type: parameter.slice(colon).replace(/^\??:\s*/u, '') };
  });
  return { parameters, rest: text.slice(end + 1) };
}

/** Matches the names of objects that users create and pass to the library. */
const INPUT = /(?:Options?|Hooks|Settings|Filter|ClusterQuery|Change|Request|Config)$/u;
const typeIn = (name: string): string => name.split('.')[0] ?? '';

/**
 * Returns a description of the incompatibility, or undefined if code that used `before` still works with `after`.
 * Additions are allowed, but removals are not.
 */
export function findIncompatibility(name: string, before: string, after: string): string | undefined {
  // A class can replace an interface when it is used as a type.
  if (before === after || (before === 'interface' && after === 'class')) return undefined;
  const old = parseCall(before);
  const now = parseCall(after);
  if (old !== undefined && now !== undefined) return brokenCall(old, now);
  if (before.startsWith('?') && !after.startsWith('?')) return 'it must be given now';
  const isOutput = name.includes('.') && !INPUT.test(typeIn(name));
  if (!before.startsWith('?') && after.startsWith('?') && isOutput) return 'it may be missing now';
  return isWithin(before, after) ? undefined : 'it is another type';
}

function brokenCall(old: Call, now: Call): string | undefined {
  for (const [index, { isOptional, type }] of old.parameters.entries()) {
    const parameter = now.parameters[index];
    if (parameter === undefined) return `parameter ${index + 1} is gone`;
    if (isOptional && !parameter.isOptional) return `parameter ${index + 1} must be given now`;
    if (!isWithin(type, parameter.type)) return `parameter ${index + 1} is another type`;
  }
  const added = now.parameters.slice(old.parameters.length);
  if (added.some(({ isOptional }) => !isOptional)) return 'more parameters must be given';
  return isWithin(old.rest, now.rest) ? undefined : 'it returns another type';
}

/** A new required member breaks callers that construct such objects. */
export function isRequiredInput(name: string, text: string): boolean {
  return name.includes('.') && INPUT.test(typeIn(name)) && !text.startsWith('?') && parseCall(text) === undefined;
}
