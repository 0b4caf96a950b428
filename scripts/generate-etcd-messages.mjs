/**
 * Generates the code that the etcd server needs from the protobuf files in `proto/etcd`: a type for each message, and
 * tables of fields and methods. Unlike the other generated types, these represent 64-bit IDs (the fields marked
 * `JS_STRING`) as strings.
 */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadSync } from '@grpc/proto-loader';

const SCALARS = { BYTES: 'Uint8Array', STRING: 'string', BOOL: 'boolean' };
const QUOTE = (text) => `'${text}'`;

export function writeEtcdMessages(protoFolder, file) {
  const files = readdirSync(join(protoFolder, 'etcd')).sort();
  const loaded = loadSync(
    files.map((name) => `etcd/${name}`),
    { includeDirs: [protoFolder], keepCase: true, defaults: true },
  );
  /**
   * The messages, keyed by name. `empty` is the result of decoding an empty buffer, and contains every field except the
   * members of oneof groups.
   */
  const messages = new Map();
  const enums = new Map();
  const methods = [];
  for (const [name, definition] of Object.entries(loaded)) {
    if (!('format' in definition)) methods.push(...Object.values(definition));
    else if ('value' in definition.type) enums.set(name, definition.type);
    else messages.set(name, { ...definition.type, empty: definition.deserialize(Buffer.alloc(0)) });
  }
  for (const [name, { enumType }] of messages) for (const one of enumType) enums.set(`${name}.${one.name}`, one);

  /** Resolves a type name in its scope, trying the enclosing message first and then its package. */
  const resolved = (within, typeName) => {
    const places = [`${within}.${typeName}`, `${within.slice(0, within.indexOf('.'))}.${typeName}`, typeName];
    const found = places.find((place) => messages.has(place) || enums.has(place));
    if (found === undefined) throw new Error(`${within}: unknown type ${typeName}`);
    return found;
  };
  const typeOf = (within, field) => {
    if (field.typeName !== '') return resolved(within, field.typeName);
    const name = field.type.replace('TYPE_', '').toLowerCase();
    return field.options?.jstype === 'JS_STRING' ? `${name}-text` : name;
  };
  const written = (type) => {
    if (enums.has(type))
      return enums
        .get(type)
        .value.map((value) => QUOTE(value.name))
        .join(' | ');
    if (messages.has(type)) return shortName(type);
    return SCALARS[type.toUpperCase()] ?? (type.endsWith('-text') ? 'string' : 'number');
  };

  const lines = ['// Generated from proto/etcd by `npm run gen`.', ''];
  for (const [name, { field: fields, empty }] of messages) {
    const members = fields.map((field) => {
      const type = written(typeOf(name, field));
      const isOptional = !(field.name in empty) || messages.has(typeOf(name, field));
      if (field.label === 'LABEL_REPEATED')
        return `  readonly ${camelCase(field.name)}: readonly ${type.includes('|') ? `(${type})` : type}[];`;
      return `  readonly ${camelCase(field.name)}${isOptional ? '?' : ''}: ${type}${isOptional ? ' | undefined' : ''};`;
    });
    const body = members.length === 0 ? 'Record<string, never>;' : ['{', ...members, '}'].join('\n');
    lines.push(
      members.length === 0 ? `export type ${shortName(name)} = ${body}` : `export interface ${shortName(name)} ${body}`,
      '',
    );
  }
  lines.push(
    'export interface Messages {',
    ...[...messages.keys()].map((name) => `  readonly ${QUOTE(name)}: ${shortName(name)};`),
    '}',
    '',
  );
  lines.push(
    '/** The fields of each message, as `number name type`. `*` marks a repeated field, and `?` a member of a oneof. */',
  );
  lines.push('export const FIELDS: Readonly<Record<keyof Messages, readonly string[]>> = {');
  for (const [name, { field: fields, empty }] of messages) {
    const told = [...fields]
      .sort((a, b) => a.number - b.number)
      .map((field) => {
        const mark = field.label === 'LABEL_REPEATED' ? '*' : !(field.name in empty) ? '?' : '';
        return QUOTE(`${field.number} ${field.name} ${mark}${typeOf(name, field)}`);
      });
    lines.push(`  ${QUOTE(name)}: [${told.join(', ')}],`);
  }
  lines.push(
    '};',
    '',
    '/** The value names of each enum, starting at 0. */',
    'export const ENUMS: Readonly<Record<string, readonly string[]>> = {',
  );
  for (const [name, { value: values }] of enums) {
    if (values.some(({ number }, at) => number !== at)) throw new Error(`${name}: the values are not numbered from 0`);
    lines.push(`  ${QUOTE(name)}: [${values.map((value) => QUOTE(value.name)).join(', ')}],`);
  }
  lines.push('};', '', 'export interface Methods {');
  const nameOf = ({ type }) => [...messages].find(([, one]) => one.name === type.name)?.[0];
  for (const { path, requestType, responseType } of methods)
    lines.push(
      `  readonly ${QUOTE(path)}: { readonly request: ${QUOTE(nameOf(requestType))}; readonly response: ${QUOTE(nameOf(responseType))} };`,
    );
  lines.push(
    '}',
    '',
    '/** `client` and `server` indicate which sides stream their messages. */',
    'export const METHODS: {',
  );
  lines.push(
    "  readonly [Path in keyof Methods]: Methods[Path] & { readonly streams: '' | 'server' | 'client server' };",
    '} = {',
  );
  for (const { path, requestType, responseType, requestStream, responseStream } of methods) {
    const streams = [requestStream && 'client', responseStream && 'server'].filter(Boolean).join(' ');
    lines.push(
      `  ${QUOTE(path)}: { request: ${QUOTE(nameOf(requestType))}, response: ${QUOTE(nameOf(responseType))}, streams: ${QUOTE(streams)} },`,
    );
  }
  lines.push('};', '');
  writeFileSync(file, lines.join('\n'));
}

function shortName(name) {
  return name.slice(name.lastIndexOf('.') + 1);
}

function camelCase(name) {
  return name.replace(/_([a-zA-Z])/g, (_, letter) => letter.toUpperCase());
}
