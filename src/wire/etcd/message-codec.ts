/**
 * Encodes and decodes every message in `proto/etcd`, using tables generated from those files. This generic codec takes
 * a few microseconds per message, so high-volume requests and replies have dedicated code in `kv-requests.ts`,
 * `kv-replies.ts` and `watch-replies.ts`.
 */
import { DecodeError } from '../../base/errors.ts';
import { once } from '../../base/once.ts';
import { ENUMS, FIELDS, type Messages } from '../../gen/etcd-messages.ts';
import { FieldReader } from './field-reader.ts';
import { MessageWriter } from './message-writer.ts';

export type MessageName = keyof Messages;

/** A message to encode. As in protobuf, missing fields take their default values. */
export type MessageInit<T> = T extends Uint8Array | string | number | boolean | undefined
  ? T
  : T extends readonly (infer Item)[]
    ? readonly MessageInit<Item>[]
    : { readonly [Key in keyof T]?: MessageInit<T[Key]> | undefined };

export interface Field {
  readonly number: number;
  /** The name in the .proto file, such as `range_end`. */
  readonly protoName: string;
  /** The name in the TypeScript types, such as `rangeEnd`. */
  readonly name: string;
  /** A scalar type such as `bytes` or `int64-text`, or the full name of a message or enum. */
  readonly type: string;
  readonly isList: boolean;
  /**
   * Whether the field is part of a oneof. At most one field of a oneof is present, and it is encoded even if it has its
   * default value.
   */
  readonly isInGroup: boolean;
  /** The names of an enum's values. */
  readonly values: readonly string[] | undefined;
  /** Returns the fields of a nested message. */
  readonly fields: () => readonly Field[];
}

/** The lists in requests hold a member's URLs or a watch's filters. */
const REQUEST_LIST_MAX = 1_024;

type Values = Record<string, unknown>;

const loadFields: () => ReadonlyMap<string, readonly Field[]> = once(
  () => new Map(Object.entries(FIELDS).map(([name, lines]) => [name, lines.map(parseField)])),
);

export function fieldsOf(name: MessageName): readonly Field[] {
  return loadFields().get(name) as readonly Field[];
}

/**
 * Decodes a message, copying any byte fields. Throws {@link DecodeError} if it is malformed. There is no depth limit,
 * because only transactions can nest arbitrarily, and those from clients are decoded by `kv-requests.ts`, which limits
 * their depth.
 */
export function decodeMessage<Name extends MessageName>(name: Name, bytes: Uint8Array): Messages[Name] {
  return read(fieldsOf(name), bytes, Number.POSITIVE_INFINITY) as unknown as Messages[Name];
}

/** Like {@link decodeMessage}, but treats a long list as malformed before it has decoded all of it. */
export function decodeRequest<Name extends MessageName>(name: Name, bytes: Uint8Array): Messages[Name] {
  return read(fieldsOf(name), bytes, REQUEST_LIST_MAX) as unknown as Messages[Name];
}

export function encodeMessage<Name extends MessageName>(name: Name, message: MessageInit<Messages[Name]>): Uint8Array {
  const out = new MessageWriter();
  write(out, fieldsOf(name), message as Values);
  return out.finish();
}

/** Returns the value of an absent field, which is undefined for oneof fields and messages. */
export function defaultOf({ type, isList, isInGroup, values }: Field): unknown {
  if (isList) return [];
  if (isInGroup) return undefined;
  if (values !== undefined) return values[0];
  if (type === 'bytes') return new Uint8Array(0);
  if (type === 'string') return '';
  if (type === 'bool') return false;
  if (type.endsWith('-text')) return '0';
  return type.includes('.') ? undefined : 0;
}

function parseField(line: string): Field {
  const [number = '', protoName = '', marked = ''] = line.split(' ');
  const type = marked.replace(/^[*?]/, '');
  return {
    number: Number(number),
    protoName,
    name: protoName.replace(/_([a-zA-Z])/g, (_, letter: string) => letter.toUpperCase()),
    type,
    isList: marked.startsWith('*'),
    isInGroup: marked.startsWith('?'),
    values: ENUMS[type],
    fields: () => loadFields().get(type) ?? [],
  };
}

function read(fields: readonly Field[], bytes: Uint8Array, listMax: number): Values {
  const message: Values = {};
  for (const field of fields) message[field.name] = defaultOf(field);
  const reader = new FieldReader(bytes);
  while (reader.next()) {
    const field = fields.find(({ number }) => number === reader.field);
    if (field === undefined) reader.skip();
    else if (field.isList) readItems(reader, field, message[field.name] as unknown[], listMax);
    else {
      if (field.isInGroup) for (const other of fields) if (other.isInGroup) message[other.name] = undefined;
      message[field.name] = readValue(reader, field, listMax);
    }
  }
  return message;
}

function readItems(reader: FieldReader, field: Field, list: unknown[], listMax: number): void {
  if (field.values === undefined) list.push(readValue(reader, field, listMax));
  else for (const value of reader.packed(listMax + 1)) list.push(nameOfValue(field, value));
  if (list.length > listMax) throw new DecodeError(`${field.protoName} has more than ${listMax} elements`);
}

function readValue(reader: FieldReader, field: Field, listMax: number): unknown {
  if (field.values !== undefined) return nameOfValue(field, reader.uint32());
  switch (field.type) {
    case 'bytes':
      return new Uint8Array(reader.bytes());
    case 'string':
      return reader.text();
    case 'bool':
      return reader.bool();
    case 'uint32':
      return reader.uint32();
    case 'int64':
      return reader.int64();
    case 'uint64':
      return reader.uint64();
    case 'int64-text':
      return reader.int64Text();
    case 'uint64-text':
      return reader.uint64Text();
    default:
      return read(field.fields(), reader.bytes(), listMax);
  }
}

function nameOfValue({ protoName, values }: Field, value: number): string {
  const name = values?.[value];
  if (name === undefined) throw new DecodeError(`unknown value ${value} of ${protoName}`);
  return name;
}

function write(out: MessageWriter, fields: readonly Field[], message: Values): void {
  for (let i = fields.length - 1; i >= 0; i--) {
    const field = fields[i] as Field;
    const value = message[field.name];
    if (value === undefined) continue;
    if (!field.isList) writeValue(out, field, value);
    else if (field.values !== undefined) writePacked(out, field, value as readonly string[]);
    else for (const item of (value as readonly unknown[]).toReversed()) writeValue(out, field, item);
  }
}

function writePacked(out: MessageWriter, { number, values = [] }: Field, names: readonly string[]): void {
  if (names.length > 0)
    out.packed(
      number,
      names.map((name) => values.indexOf(name)),
    );
}

function writeValue(out: MessageWriter, field: Field, value: unknown): void {
  const { number, type, values, isList, isInGroup } = field;
  const isAlwaysWritten = isList || isInGroup;
  if (typeof value === 'number') {
    if (value !== 0 || isAlwaysWritten) out.number(number, value);
  } else if (typeof value === 'boolean') {
    if (value || isAlwaysWritten) out.number(number, value ? 1 : 0);
  } else if (value instanceof Uint8Array) {
    if (value.length > 0 || isAlwaysWritten) out.bytes(number, value);
  } else if (typeof value !== 'string') {
    const before = out.size;
    write(out, field.fields(), value as Values);
    out.message(number, before);
  } else if (values !== undefined) {
    if (value !== values[0] || isAlwaysWritten) out.number(number, values.indexOf(value));
  } else if (type === 'string') {
    if (value !== '' || isAlwaysWritten) out.text(number, value);
  } else if (value !== '0' || isAlwaysWritten) out.numberText(number, value);
}
