/** Reads settings from a YAML file, each with its line and column. Values are checked later. */
import { createRequire } from 'node:module';
import type { Node, Pair, Scalar } from 'yaml';
import { readUserFile } from '../../src/config/user-file.ts';

export interface FileSetting {
  readonly name: string;
  /** Undefined: the default, given as `null`. */
  readonly value: unknown;
  /** What lacks a value: the setting itself, or a part of its list or map. */
  readonly lacks: 'all' | 'part' | undefined;
  /** `node.yaml:4:13` */
  readonly place: string;
}

export interface FileSettings {
  readonly settings: readonly FileSetting[];
  readonly problems: readonly string[];
}

/** A larger file is no settings file. */
const FILE_BYTES_MAX = 1 << 20;
const UNUSUAL_BLANK = /[\u00a0\u2000-\u200b\u202f\u3000\ufeff]/;

export function readSettingsFile(path: string): FileSettings {
  const text = readUserFile(path, { bytesMax: FILE_BYTES_MAX });
  if (typeof text !== 'string') return { settings: [], problems: [`${path}: ${text.problem}`] };
  return parseSettings(text, path);
}

export function parseSettings(text: string, path: string): FileSettings {
  const lines = new (yaml().LineCounter)();
  const document = yaml().parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const placeAt = (offset: number): string => {
    const { line, col } = lines.linePos(offset);
    return `${path}:${line}:${col}`;
  };
  const broken = [...document.errors, ...document.warnings];
  if (broken.length > 0) {
    const blank = UNUSUAL_BLANK.exec(text);
    // YAML treats it as a letter, and reports the error somewhere else.
    if (blank !== null)
      return {
        settings: [],
        problems: [
          `${placeAt(blank.index)}: this is a special blank, as copied from web pages: replace it with a normal one`,
        ],
      };
    return {
      settings: [],
      problems: broken.map(
        ({ code, message, pos }) =>
          `${placeAt(pos[0])}: ${code === 'MULTILINE_IMPLICIT_KEY' ? 'expected "name: value"' : firstLine(message)}`,
      ),
    };
  }
  const root = document.contents;
  if (root === null || (yaml().isScalar(root) && root.value === null)) return { settings: [], problems: [] };
  if (!yaml().isMap(root))
    return {
      settings: [],
      problems: [`${placeAt(root.range?.[0] ?? 0)}: expected settings in lines of the form "name: value"`],
    };
  const settings: FileSetting[] = [];
  const problems: string[] = [];
  for (const { key, value } of root.items.flatMap(settingsIn)) {
    const at = (value as Node | null)?.range?.[0] ?? (key as Node).range?.[0] ?? 0;
    if (!yaml().isScalar(key))
      problems.push(`${placeAt((key as Node).range?.[0] ?? 0)}: expected the name of a setting`);
    else
      settings.push({
        name: String(key.value),
        value: plainValue(value),
        lacks: isNothing(value) ? 'all' : holdsNothing(value) ? 'part' : undefined,
        place: placeAt(at),
      });
  }
  return { settings, problems };
}

/** Easegress has the settings of its cluster in a section of their own. */
function settingsIn(item: Pair): readonly Pair[] {
  return yaml().isScalar(item.key) && item.key.value === 'cluster' && yaml().isMap(item.value)
    ? item.value.items
    : [item];
}

/** Nothing after the colon; an explicit `null` or `~` is a value. */
function isNothing(node: unknown): boolean {
  return node === null || (yaml().isScalar(node) && node.value === null && (node.source ?? '') === '');
}

function holdsNothing(node: unknown): boolean {
  return yaml().isMap(node)
    ? node.items.some(({ value }) => isNothing(value))
    : yaml().isSeq(node) && node.items.some(isNothing);
}

/** Texts, lists and maps of texts. Numbers stay as written, so that `0123` can be a name, and `900` is a duration without a unit. */
function plainValue(node: unknown): unknown {
  if (yaml().isScalar(node)) return scalarText(node);
  if (yaml().isSeq(node)) return node.items.map((item) => plainItem(item));
  if (!yaml().isMap(node)) return undefined;
  return Object.fromEntries(node.items.map(({ key, value }) => [plainItem(key), plainItem(value)]));
}

/** A map in a list, such as `- machine-1: http://10.0.0.1:2380`, becomes `name=value`. */
function plainItem(node: unknown): string {
  if (yaml().isMap(node)) return node.items.map(({ key, value }) => `${plainItem(key)}=${plainItem(value)}`).join();
  return yaml().isScalar(node) ? String(scalarText(node) ?? '') : String(node);
}

function scalarText(node: Scalar): unknown {
  if (node.value === null) return undefined;
  if (typeof node.value === 'boolean') return node.value;
  return typeof node.value === 'string' ? node.value : (node.source ?? String(node.value));
}

function firstLine(text: string): string {
  return text.split('\n')[0] as string;
}

/** Loaded only where there is a file. */
function yaml(): typeof import('yaml') {
  return createRequire(import.meta.url)('yaml') as typeof import('yaml');
}
