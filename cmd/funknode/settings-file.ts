/** Reads settings from a YAML file, each with its line and column. Values are validated later. */
import { unlessSecret } from '../../src/base/secret-text.ts';
import { isBlank } from '../../src/config/missing-values.ts';
import { readUserFile } from '../../src/io/user-file.ts';
import { NotJsonError, toJson } from './yaml-json.ts';
import { parseYaml, type YamlMap, type YamlValue } from './yaml-tree.ts';
import { FILE_SECTIONS } from './etcd-options.ts';

export interface FileSetting {
  readonly name: string;
  /** The section of an etcd or Easegress file that contains the setting. */
  readonly section?: string;
  /** The value, or undefined if it is `null`, which selects the default. */
  readonly value: unknown;
  /** Whether the whole value is missing, or only part of a list or map. */
  readonly lacks: 'all' | 'part' | undefined;
  /** The position in the file, such as `node.yaml:4:13`. */
  readonly place: string;
}

export interface FileSettings {
  readonly settings: readonly FileSetting[];
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

type Entry = readonly [name: string, value: YamlValue, section?: string];

const FILE_BYTES_MAX = 1 << 20;
/**
 * The maximum number of settings in a file, which is several times the number of options. Computing suggestions for
 * thousands of unknown names would stall the node during a reload.
 */
const SETTINGS_MAX = 500;
/** As in Compose files, keys with this prefix exist only to hold values for YAML aliases. */
const EXTENSION_PREFIX = 'x-';

export function readSettingsFile(
  path: string,
  { isReload = false }: { readonly isReload?: boolean } = {},
): FileSettings {
  if (isBlank(path)) return refused('--config or FUNKNODE_CONFIG: the value is empty: set it, or omit the setting');
  const text = readUserFile(path, { bytesMax: FILE_BYTES_MAX, isReload });
  return typeof text === 'string' ? parseSettings(text, path) : refused(`${unlessSecret(path)}: ${text.problem}`);
}

export function parseSettings(text: string, path: string): FileSettings {
  const comment = findJsonComment(text);
  if (comment !== undefined) return refused(`${path}:${comment}: JSON does not allow comments; remove this one`);
  const [document, second] = parseYaml(text, path);
  const empty = `${path}: the file contains no settings: add some, or start the node without this file`;
  if (document === undefined) return refused(empty);
  if ('problems' in document) return refused(...document.problems);
  if (second !== undefined) return refused(`${path}: expected one YAML document; remove the "---" between settings`);
  const { root, warnings } = document;
  if (root.kind !== 'map') return refused(`${root.place}: expected settings in lines of the form "name: value"`);
  const entries = settingsIn(root);
  if (entries.length === 0) return refused(empty);
  if (entries.length > SETTINGS_MAX) return refused(`${path}: expected at most ${SETTINGS_MAX} settings`);
  try {
    return { settings: entries.map(toSetting), problems: [], warnings };
  } catch (error) {
    if (error instanceof NotJsonError) return refused(error.message);
    throw error;
  }
}

/** Returns the line of the first comment in a JSON file. YAML would read it as part of a name or value. */
function findJsonComment(text: string): number | undefined {
  if (!/^\s*(?:\{|\/[/*])/.test(text)) return undefined;
  const outsideStrings = (line: string): string => line.replace(/"(?:[^"\\]|\\.)*"?|'[^']*'?|#.*/g, '""');
  const at = text
    .split('\n')
    .findIndex((line) => /(?:^|[\s,{"])\/[/*]/.test(outsideStrings(line).replace(/: +\/\S*/g, '')));
  return at === -1 ? undefined : at + 1;
}

function refused(...problems: readonly string[]): FileSettings {
  return { settings: [], problems, warnings: [] };
}

/** Lists the settings, flattening Easegress's `cluster` section and etcd's sections. */
function settingsIn({ entries }: YamlMap): readonly Entry[] {
  return [...entries]
    .filter(([name]) => !name.startsWith(EXTENSION_PREFIX))
    .flatMap(([name, value]): Entry[] => {
      const flagName = FILE_SECTIONS.get(name);
      if (flagName !== undefined && value.kind === 'scalar' && value.value === null) return [];
      if (value.kind !== 'map' || (flagName === undefined && name !== 'cluster')) return [[name, value]];
      return [...value.entries].flatMap(([key, held]): Entry[] => {
        if (flagName === undefined) return [[key, held, name]];
        const flag = flagName(key);
        // etcd's sample file lists the unused keys without values.
        return flag === undefined || ['', '[]'].includes(toText(held)) ? [] : [[flag, held, name]];
      });
    });
}

function toSetting([name, value, section]: Entry): FileSetting {
  const parts = value.kind === 'scalar' ? [] : value.kind === 'list' ? value.items : [...value.entries.values()];
  const lacks = isMissing(value) ? 'all' : parts.some(isMissing) ? 'part' : undefined;
  return { name, value: plainValue(value), lacks, place: value.place, ...(section !== undefined && { section }) };
}

/** Returns true if nothing follows the colon. An explicit `null` or `~` counts as a value. */
function isMissing(value: YamlValue): boolean {
  return value.kind === 'scalar' && value.value === null && value.source === '';
}

/** Returns a string, a boolean, a record of strings, or a list of strings and records. */
function plainValue(value: YamlValue): unknown {
  if (value.kind === 'map') return toRecord(value);
  if (value.kind === 'list') return value.items.map((item) => (item.kind === 'map' ? toRecord(item) : toText(item)));
  if (value.value === null) return undefined;
  return typeof value.value === 'boolean' ? value.value : toText(value);
}

function toRecord({ entries }: YamlMap): Record<string, string> {
  return Object.fromEntries([...entries].map(([name, value]) => [name, toText(value)]));
}

/**
 * Converts a value to a string. Numbers are kept exactly as written, so that `0123` can be used as a name and `900` as
 * a duration without a unit.
 */
function toText(value: YamlValue): string {
  if (value.kind === 'list') return toJson(value);
  if (value.kind === 'map') return [...value.entries].map(([name, held]) => `${name}=${toText(held)}`).join();
  if (value.value === null) return '';
  return typeof value.value === 'boolean' ? String(value.value) : value.source;
}
