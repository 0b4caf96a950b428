/**
 * Writes `src/config/option-types.ts` from the rows of the option table. Every build runs it before the compiler, which
 * then checks that each row's schema returns the type that it names. Node.js runs the table from its source, because it
 * imports the generated file only for types.
 */
import { readFileSync, writeFileSync } from 'node:fs';

const FILE = new URL('../src/config/option-types.ts', import.meta.url);
const LINE_CHARS_MAX = 120;
const HEAD = `// The build generates this file from the rows in options/. Do not edit it.
import type { Endpoint } from '../model/endpoint.ts';
import type { HandlerSpec } from '../model/gossip/handler-spec.ts';
import type { NodeId } from '../model/ids.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';
import type { DurationOption, EndpointOption } from './option.ts';
`;

export async function writeOptionTypes() {
  const { OPTION_GROUPS, OPTION_KEYS, optionName } = await import('../src/config/option-table.ts');
  const keysByFlag = new Map(OPTION_KEYS.map((key) => [`--${optionName(key)}`, key]));
  const inLibraryTerms = (text) =>
    text.replace(/`[^`]*`|--[a-z-]+/g, (word) => (keysByFlag.has(word) ? `\`${keysByFlag.get(word)}\`` : word));
  const groups = Object.entries(OPTION_GROUPS).map(([name, table]) => ({ name, rows: Object.entries(table) }));
  const inLibrary = groups.filter(({ name }) => name !== 'Program');
  const rows = groups.flatMap((group) => group.rows);
  const input = ([key, { schema, meta }]) =>
    `${comment(inLibraryTerms(describe(meta)))}  readonly ${key}?: ${schema.types.input} | undefined;\n`;
  const value = ([key, { schema }]) => `  readonly ${key}: ${schema.types.value};\n`;
  const bases = (some, suffix) => some.map(({ name }) => name + suffix).join(',\n    ');
  const text = [
    HEAD,
    '/** The options for a node. Each option also accepts a string in the same format as its command-line flag. */',
    `export interface NodeOptions\n  extends ${bases(inLibrary, 'Options')} {}\n`,
    '/** The values of all options. Durations are in milliseconds. */',
    `export interface OptionValues\n  extends ${bases(groups, 'Values')} {}\n`,
    'export type OptionKey = keyof OptionValues;\n',
    `export type TestClusterOptionKey =${rows.flatMap(([key, { meta }]) => (meta.isSimulated ? `\n  | '${key}'` : [])).join('')};\n`,
    ...inLibrary.map(({ name, rows: some }) => `export interface ${name}Options {\n${some.map(input).join('')}}\n`),
    ...groups.map(({ name, rows: some }) => `export interface ${name}Values {\n${some.map(value).join('')}}\n`),
  ].join('\n');
  if (readFileSync(FILE, 'utf8') !== text) writeFileSync(FILE, text);
}

function describe({ text, libraryText = text, expected, valueName, fallback }) {
  const accepted = valueName === undefined ? '' : ` Accepts ${expected}.`;
  return `${libraryText[0].toUpperCase()}${libraryText.slice(1)}.${accepted} Default: ${fallback}.`;
}

function comment(text) {
  if (`  /** ${text} */`.length <= LINE_CHARS_MAX) return `  /** ${text} */\n`;
  const lines = text.match(new RegExp(`\\S.{0,${LINE_CHARS_MAX - '   * '.length - 1}}(?= |$)`, 'g'));
  return `  /**\n${lines.map((line) => `   * ${line}\n`).join('')}   */\n`;
}
