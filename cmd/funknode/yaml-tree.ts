/**
 * Parses user-written YAML files into trees. Aliases and merge keys are resolved, and every value keeps its position
 * and source text. Error messages never include text from the file, because the usual cause of an error is a secret
 * that is missing its quotes.
 */
import { createRequire } from 'node:module';
import type { CST, Document, Node, ParsedNode, YAMLError, YAMLMap } from 'yaml';

type Yaml = typeof import('yaml');

interface Placed {
  /** The position in the file, such as `node.yaml:4:13`. */
  readonly place: string;
}

export interface YamlScalar extends Placed {
  readonly kind: 'scalar';
  readonly value: string | bigint | number | boolean | null;
  /** The text as written, without quotes. It is empty if nothing follows the colon. */
  readonly source: string;
}

export interface YamlList extends Placed {
  readonly kind: 'list';
  readonly items: readonly YamlValue[];
}

export interface YamlMap extends Placed {
  readonly kind: 'map';
  readonly entries: ReadonlyMap<string, YamlValue>;
}

export type YamlValue = YamlScalar | YamlList | YamlMap;

/** One document in a file. Each problem and warning starts with its position. */
export type YamlDocument =
  { readonly root: YamlValue; readonly warnings: readonly string[] } | { readonly problems: readonly string[] };

const DEPTH_MAX = 100;
/** The maximum number of characters that aliases may add, so that a small file cannot expand to gigabytes. */
const ALIASED_SIZE_MAX = 4 << 20;
const PROBLEMS_MAX = 20;
const UNUSUAL_WHITESPACE = /[\u00a0\u2000-\u200b\u202f\u3000\ufeff]/;

/** Parses all non-empty documents in `text`. `path` is used only in positions. */
export function parseYaml(text: string, path: string): readonly YamlDocument[] {
  // Load the library lazily, because it is needed only if there is a file.
  const yaml = createRequire(import.meta.url)('yaml') as Yaml;
  const lineCounter = new yaml.LineCounter();
  const placeAt = (offset: number): string => {
    const { line, col } = lineCounter.linePos(offset);
    return `${path}:${line}:${col}`;
  };
  const builder = new TreeBuilder(yaml, placeAt);
  // Disable the library's duplicate key check, which takes quadratic time, and its merge key support, which works only
  // when it builds plain objects.
  const options = { intAsBigInt: true, uniqueKeys: false, merge: false };
  try {
    const composer = new yaml.Composer(options);
    const tokens = new yaml.Parser(lineCounter.addNewLine).parse(text);
    const documents = [...composer.compose(withinLimits(tokens))];
    const streamErrors = documents.length === 0 ? composer.streamInfo().errors : [];
    if (streamErrors.length > 0)
      return [{ problems: streamErrors.slice(0, PROBLEMS_MAX).map((error) => describe(error, placeAt)) }];
    return documents.flatMap((document): YamlDocument[] => {
      const problems = syntaxProblems(document, text, placeAt);
      const built = problems.length > 0 ? { problems } : builder.build(document);
      return 'root' in built && built.root.kind === 'scalar' && built.root.value === null ? [] : [built];
    });
  } catch (error) {
    if (error instanceof RangeError) return [{ problems: [`${path}: the values are nested too deeply`] }];
    throw error;
  }
}

/**
 * Drops excess nesting and error tokens. After a syntax error, every later token may be an error too, and creating an
 * `Error` for each would block a reloading node for seconds.
 */
function* withinLimits(tokens: Iterable<CST.Token>): Generator<CST.Token> {
  let errors = 0;
  for (const token of tokens) {
    if (token.type === 'document') {
      errors = 0;
      pruneDeepValues(token.value, 0);
    }
    if (token.type === 'error') errors += 1;
    if (token.type !== 'error' || errors <= PROBLEMS_MAX) yield token;
  }
}

/**
 * Empties the collections that are already too deep to be accepted. The composer is recursive, and V8 aborts the
 * process if the stack overflows while it compiles a regular expression.
 */
function pruneDeepValues(token: CST.Token | null | undefined, depth: number): void {
  if (token === undefined || token === null || !('items' in token)) return;
  if (depth > DEPTH_MAX) token.items.length = 0;
  for (const { key, value } of token.items) {
    pruneDeepValues(key, depth + 1);
    pruneDeepValues(value, depth + 1);
  }
}

function syntaxProblems(document: Document.Parsed, text: string, placeAt: (offset: number) => string): string[] {
  const errors = [...document.errors, ...document.warnings].slice(0, PROBLEMS_MAX);
  if (errors.length === 0) return [];
  const [start, , end] = document.range;
  // YAML treats an unusual space character as a letter, so the parser reports the error at a misleading position.
  const blank = UNUSUAL_WHITESPACE.exec(text.slice(start, end));
  if (blank === null) return errors.map((error) => describe(error, placeAt));
  return [
    `${placeAt(start + blank.index)}: this is a special whitespace character, often copied from web pages: replace it with a normal space`,
  ];
}

function describe({ code, message, pos }: YAMLError, placeAt: (offset: number) => string): string {
  const place = placeAt(Math.max(pos[0], 0));
  if (code === 'MULTILINE_IMPLICIT_KEY') return `${place}: expected "name: value"`;
  if (code === 'TAG_RESOLVE_FAILED') return `${place}: unknown YAML tag; quote a value that begins with "!"`;
  if (code === 'RESOURCE_EXHAUSTION') return `${place}: the values are nested too deeply`;
  // Cut the message at the colon, because the library quotes the offending text after it.
  return `${place}: ${message.split(/\n|(?<=\w): /)[0]}`;
}

class YamlProblem extends Error {}

interface Anchored {
  readonly value: YamlValue;
  readonly size: number;
  readonly height: number;
  isUsed: boolean;
}

class TreeBuilder {
  readonly #yaml: Yaml;
  readonly #placeAt: (offset: number) => string;
  /** An anchor maps to undefined while its value is being built. */
  #anchors = new Map<string, Anchored | undefined>();
  /** The approximate length of everything built so far, if it were written without aliases. */
  #size = 0;
  #aliasedSize = 0;
  /** The greatest depth reached below the current value. */
  #deepest = 0;

  constructor(yaml: Yaml, placeAt: (offset: number) => string) {
    this.#yaml = yaml;
    this.#placeAt = placeAt;
  }

  build({ contents, range }: Document.Parsed): YamlDocument {
    this.#anchors = new Map();
    try {
      const root = this.#value(contents, this.#placeAt(range[0]), 0);
      const unused = [...this.#anchors.values()].filter((one) => one?.isUsed === false && one.value.kind === 'scalar');
      const warnings = unused.map(
        (one) =>
          `${one?.value.place}: the YAML anchor before this value is not used; if "&" begins the value, quote it`,
      );
      return { root, warnings: warnings.slice(0, PROBLEMS_MAX) };
    } catch (error) {
      if (error instanceof YamlProblem) return { problems: [error.message] };
      throw error;
    }
  }

  /** Builds a value. `near` is the position to report if the node is missing. */
  #value(node: ParsedNode | null, near: string, depth: number): YamlValue {
    if (node === null) return { kind: 'scalar', value: null, source: '', place: near };
    const offset = (node as Node).range?.[0];
    const place = offset === undefined ? near : this.#placeAt(offset);
    if (this.#yaml.isAlias(node)) return this.#alias(node.source, place, depth);
    const sizeBefore = this.#size;
    const deepestBefore = this.#deepest;
    const { anchor } = node;
    this.#deepest = 0;
    this.#grow(1, depth, place);
    if (anchor !== undefined) this.#anchors.set(anchor, undefined);
    const value = this.#content(node, place, depth);
    if (anchor !== undefined) {
      if (value.kind === 'scalar' && value.value === null && value.source === '')
        throw new YamlProblem(`${place}: this YAML anchor has no value; quote a value that begins with "&"`);
      this.#anchors.set(anchor, { value, size: this.#size - sizeBefore, height: this.#deepest - depth, isUsed: false });
    }
    this.#deepest = Math.max(this.#deepest, deepestBefore);
    return value;
  }

  #alias(name: string, place: string, depth: number): YamlValue {
    const anchored = this.#anchors.get(name);
    if (anchored === undefined)
      throw new YamlProblem(
        this.#anchors.has(name)
          ? `${place}: this YAML alias is inside the value that it refers to`
          : `${place}: this YAML alias refers to an undefined anchor; quote a value that begins with "*"`,
      );
    anchored.isUsed = true;
    this.#aliasedSize += anchored.size;
    if (this.#aliasedSize > ALIASED_SIZE_MAX)
      throw new YamlProblem(`${place}: the YAML aliases expand to more than ${ALIASED_SIZE_MAX} characters`);
    this.#grow(anchored.size, depth + anchored.height, place);
    return { ...anchored.value, place };
  }

  #grow(size: number, depth: number, place: string): void {
    if (depth > DEPTH_MAX) throw new YamlProblem(`${place}: the values are nested more than ${DEPTH_MAX} levels deep`);
    this.#size += size;
    this.#deepest = Math.max(this.#deepest, depth);
  }

  #content(node: ParsedNode, place: string, depth: number): YamlValue {
    if (this.#yaml.isMap(node)) return { kind: 'map', entries: this.#entries(node, place, depth), place };
    if (this.#yaml.isSeq(node))
      return { kind: 'list', items: node.items.map((item) => this.#value(item, place, depth + 1)), place };
    // The items of `!!omap` and `!!pairs` are pairs, which are not nodes.
    if (!this.#yaml.isScalar(node)) throw new YamlProblem(`${place}: expected a value, a list or a map`);
    const { value, source } = node;
    this.#size += source.length;
    const isPlain = value === null || ['string', 'bigint', 'number', 'boolean'].includes(typeof value);
    // Timestamps and binary values are kept as text.
    return { kind: 'scalar', value: isPlain ? (value as YamlScalar['value']) : source, source, place };
  }

  /**
   * Builds a map's entries, applying `<<` as YAML 1.1 defines it: the map's own keys override merged ones, and an
   * earlier merged map overrides a later one.
   */
  #entries({ items }: YAMLMap.Parsed, near: string, depth: number): Map<string, YamlValue> {
    const entries = new Map<string, YamlValue>();
    const ownNames = new Set<string>();
    for (const pair of items) {
      const key = this.#value(pair.key, near, depth + 1);
      if (key.kind !== 'scalar')
        throw new YamlProblem(`${key.place}: expected a name; quote a value that begins with "{" or "["`);
      const value = this.#value(pair.value, key.place, depth + 1);
      const name = typeof key.value === 'boolean' ? String(key.value) : key.source;
      if (name === '<<' && this.#yaml.isScalar(pair.key) && pair.key.type === 'PLAIN') {
        for (const [merged, held] of mergedEntries(value)) if (!entries.has(merged)) entries.set(merged, held);
        continue;
      }
      if (ownNames.has(name)) throw new YamlProblem(`${key.place}: Map keys must be unique`);
      ownNames.add(name);
      entries.set(name, value);
    }
    return entries;
  }
}

function mergedEntries(value: YamlValue): readonly (readonly [string, YamlValue])[] {
  return (value.kind === 'list' ? value.items : [value]).flatMap((map) => {
    if (map.kind !== 'map') throw new YamlProblem(`${map.place}: "<<" requires a map or a list of maps`);
    return [...map.entries];
  });
}
