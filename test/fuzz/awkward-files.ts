/** Seeded generators of settings and object files. No generated setting names a host, an interface or a program. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OPTION_KEYS, optionMeta, optionName } from '../../src/config/option-table.ts';
import { type AwkwardValues, nested } from './awkward-values.ts';

/** Options that never make a node listen, connect or run a program, whatever their value. */
const HARMLESS_NAMES: readonly string[] = [
  ...['tag', 'label', 'service-name', 'deployment', 'log-level', 'metrics', 'thread', 'raft-profile', 'profile'],
  ...['secure', 'encrypt', 'no-shards', 'clock-drift', 'gossip-compression', 'disable-coordinates'],
];
/** The numeric options, with the bounds that their descriptions state. */
const NUMERIC: readonly { readonly name: string; readonly bounds: readonly string[] }[] = OPTION_KEYS.filter((key) =>
  ['count', 'duration'].includes(optionMeta(key).valueName ?? ''),
).map((key) => ({ name: optionName(key), bounds: optionMeta(key).expected.match(/\d+(?:ms|s|m|h)?/g) ?? ['1'] }));

export const PATH_OPTIONS: readonly string[] = [
  ...['keyring-file', 'token', 'snapshot', 'audit-file', 'log-dir', 'wal-dir', 'data-dir', 'home-dir'],
  ...['initial-object-config-files', 'cpu-profile-file', 'ca-file'],
];

const YAML_PIECES: readonly string[] = [
  ...['*a', '*nothing', '&a', '&a x', '&b [*a, *a]', '&c {k: v}', '{<<: *c}', '{<<: [*c, 1]}', '&d [*d]', '<<'],
  ...['!x y', '!!binary aGk=', '!!set {a}', '!!omap [a: 1]', '!!pairs [a: 1]', '!!int x', '!!timestamp 2001-01-01'],
  ...[
    '~',
    '',
    '.inf',
    '.nan',
    '0o17',
    '1_000',
    '|\n  a\n  b',
    '>-',
    '? [a]',
    '{{ a }}',
    '[a: b]',
    '"\\ud800"',
    '"\\0"',
  ],
  ...[
    '{toString: a}',
    '{__proto__: {a: b}}',
    '[[]]',
    '[null]',
    '{host: {}, port: []}',
    'a\n---\nb',
    'a\n...\n%YAML 1.1',
  ],
];

/** Encodes the text the way a randomly chosen editor might save it. */
export function encoded(values: AwkwardValues, text: string): Buffer {
  const lines = text.replaceAll('\n', values.pick(['\n', '\r\n', '\r']));
  return values.pick([
    () => Buffer.from(lines),
    () => Buffer.from(`\ufeff${lines}`),
    () => Buffer.from(`\ufeff${lines}`, 'utf16le'),
    () => Buffer.from(`\ufeff${lines}`, 'utf16le').swap16(),
  ])();
}

/** Returns a double-quoted string whose escapes have the same meaning in JSON and YAML. */
export function quoted(text: string): string {
  return JSON.stringify(text).replaceAll(/[^ -~]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Returns text to put after `name: `. It is often not valid YAML. */
export function awkwardYaml(values: AwkwardValues): string {
  return values.pick([
    () => values.pick(YAML_PIECES),
    () => values.pick(YAML_PIECES),
    () => values.string(4_096),
    () => quoted(values.string()),
    () => String(values.integer()) + values.pick(['', 'ms', 'h', '%']),
    () => `{${quoted(values.string(300))}: ${quoted(values.string(300))}}`,
    () => `[${quoted(values.string(300))}, ${values.pick(YAML_PIECES)}]`,
    () => nested('[', 'a', ']', values.depth(5_000)),
  ])();
}

/**
 * Generates a settings file with lines for some of `names`. With the default names, it is safe to start a node with the
 * file, and about half of the files are valid.
 */
export function awkwardSettings(values: AwkwardValues, names: readonly string[] = HARMLESS_NAMES): string {
  const lines = new Map<string, string>();
  for (let count = 1 + values.below(4); count > 0; count--) {
    const { name, bounds } = values.pick(NUMERIC);
    if (values.chance(0.6)) lines.set(name, values.pick(bounds));
    else if (values.chance(0.3)) lines.set('tag', `{${quoted(values.string(100))}: ${quoted(values.string(300))}}`);
    else lines.set(values.chance(0.8) ? values.pick(names) : name, awkwardYaml(values));
  }
  return [...lines].map(([name, value]) => `${name}: ${value}\n`).join('');
}

/** Generates documents with edge-case names and contents. */
export function awkwardObjects(values: AwkwardValues): string {
  const document = (): string =>
    `name: ${quoted(values.string())}\n${quoted(values.string(100))}: ${awkwardYaml(values)}\n`;
  return Array.from({ length: 1 + values.below(5) }, document).join('---\n');
}

/** Creates a file or other entry in `directory` that is difficult or impossible to use, and returns its path. */
export function awkwardPath(values: AwkwardValues, directory: string): string {
  const path = join(directory, 'given');
  const file = (content: string | Uint8Array): string => {
    writeFileSync(path, content);
    return path;
  };
  return values.pick([
    () => file(values.bytes()),
    () => file(encoded(values, values.json())),
    () => file('-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'),
    () => join(file(''), 'below-a-file'),
    () => join(path, 'missing/parent'),
    () => join(directory, 'n'.repeat(300)),
    () => `${path}\0`,
    () => {
      mkdirSync(path);
      return path;
    },
    () => {
      symlinkSync(values.pick([path, `${path}.missing`]), path);
      return path;
    },
  ])();
}

export interface WrittenObject {
  readonly yaml: string;
  /** The value that the YAML represents, built from strings, bigints, arrays and maps. */
  readonly meaning: unknown;
}

/**
 * Generates valid YAML that uses anchors, aliases, merge keys and 64-bit integers, together with the value that it
 * represents.
 */
export function validValue(values: AwkwardValues): WrittenObject {
  type Value = string | bigint | readonly Value[] | ReadonlyMap<string, Value>;
  const anchors: Value[] = [];
  const write = (depth: number): readonly [string, Value] => {
    const at = values.below(anchors.length + 1);
    if (at < anchors.length && values.chance(0.3)) return [`*a${at} `, anchors[at] as Value];
    const [text, value] = depth === 0 ? scalar() : values.pick([scalar, list, map])(depth);
    return [`&a${anchors.push(value) - 1} ${text}`, value];
  };
  const scalar = (): readonly [string, Value] => {
    const value = values.chance(0.5) ? values.integer() : values.string(200);
    return [typeof value === 'string' ? quoted(value) : String(value), value];
  };
  const list = (depth: number): readonly [string, Value] => {
    const items = Array.from({ length: values.below(4) }, () => write(depth - 1));
    return [`[${items.map(([text]) => text).join(', ')}]`, items.map(([, value]) => value)];
  };
  const map = (depth: number): readonly [string, Value] => {
    const merged = anchors.flatMap((value, at) => (value instanceof Map && values.chance(0.3) ? [at] : []));
    const names = new Set(Array.from({ length: values.below(4) }, () => values.pick(['a', 'b', values.string(50)])));
    const own = [...names].map((name) => [name, write(depth - 1)] as const);
    const pairs = own.map(([name, [text]]) => `${quoted(name)}: ${text}`);
    pairs.splice(values.below(pairs.length + 1), 0, `<<: [${merged.map((at) => `*a${at} `).join(', ')}]`);
    const inherited = merged.toReversed().flatMap((at) => [...(anchors[at] as ReadonlyMap<string, Value>)]);
    return [
      `{${pairs.join(', ')}}`,
      new Map([...inherited, ...own.map(([name, [, value]]) => [name, value] as const)]),
    ];
  };
  const [yaml, meaning] = map(4);
  return { yaml, meaning };
}
