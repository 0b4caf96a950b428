/**
 * Converts messages to and from JSON in the format of etcd's gateway. Fields use their .proto names, bytes are base64,
 * 64-bit integers are strings, and default values are omitted. Requests may also use camelCase names such as
 * `rangeEnd`, and JSON numbers.
 */
import type { Messages } from '../../../gen/etcd-messages.ts';
import {
  defaultOf,
  type Field,
  fieldsOf,
  type MessageInit,
  type MessageName,
} from '../../../wire/etcd/message-codec.ts';
import { EtcdError } from '../etcd-error.ts';
import { KV_TXN_PARTS_MAX } from '../../../wire/kv/limits.ts';
import { STORE_ERRORS } from '../../../wire/kv/store-errors.ts';
import { exactValue } from './json-numbers.ts';

type Values = Readonly<Record<string, unknown>>;

/**
 * The maximum message depth. Only transactions can be nested, and each level adds two messages. As in etcd, deeper
 * nesting is reported as too many operations.
 */
const DEPTH_MAX: number = 2 * (KV_TXN_PARTS_MAX + 1);

const INT64: readonly [bigint, bigint] = [-(2n ** 63n), 2n ** 63n - 1n];
const UINT64: readonly [bigint, bigint] = [0n, 2n ** 64n - 1n];

/**
 * Converts JSON to a message for `encodeMessage`, ignoring unknown fields. Throws an {@link EtcdError} if it is
 * invalid.
 */
export function jsonToMessage<Name extends MessageName>(name: Name, json: unknown): MessageInit<Messages[Name]> {
  return parseFields(fieldsOf(name), name, json, 0) as unknown as MessageInit<Messages[Name]>;
}

export function messageToJson<Name extends MessageName>(name: Name, message: Messages[Name]): Values {
  return formatFields(fieldsOf(name), message as Values);
}

/** Serializes JSON the way Go does, escaping characters that are unsafe in HTML. */
export function jsonText(json: unknown): string {
  return JSON.stringify(json).replace(
    /[<>&\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function parseFields(fields: readonly Field[], fieldName: string, json: unknown, depth: number): Values {
  if (depth > DEPTH_MAX) throw new EtcdError('invalidArgument', STORE_ERRORS.tooManyOperations);
  if (typeof json !== 'object' || json === null || Array.isArray(json))
    throw invalidValueError(fieldName, 'an object', json);
  const given = json as Values;
  const message: Record<string, unknown> = {};
  for (const field of fields) {
    const value = given[field.protoName] ?? given[field.name];
    if (value === undefined || value === null) continue;
    if (!field.isList) message[field.name] = parseValue(field, value, depth);
    else if (!Array.isArray(value)) throw invalidValueError(field.protoName, 'a list', value);
    else message[field.name] = value.map((item) => parseValue(field, item, depth));
  }
  return message;
}

function parseValue(field: Field, json: unknown, depth: number): unknown {
  const value = exactValue(json);
  const { protoName: fieldName, type, values } = field;
  if (values !== undefined) {
    const name = typeof value === 'number' ? values[value] : values.find((one) => one === value);
    if (name === undefined) throw invalidValueError(fieldName, `one of ${values.join(', ')}`, value);
    return name;
  }
  switch (type) {
    case 'bytes':
      return parseBase64(fieldName, value);
    case 'string':
      if (typeof value !== 'string') throw invalidValueError(fieldName, 'a string', value);
      return value;
    case 'bool':
      if (typeof value !== 'boolean') throw invalidValueError(fieldName, 'true or false', value);
      return value;
    case 'int64-text':
      return String(wholeNumber(fieldName, value, INT64));
    case 'uint64-text':
      return String(wholeNumber(fieldName, value, UINT64));
    case 'uint32':
      return Number(wholeNumber(fieldName, value, [0n, 2n ** 32n - 1n]));
    case 'int64':
      return clamp(wholeNumber(fieldName, value, INT64));
    case 'uint64':
      return clamp(wholeNumber(fieldName, value, UINT64));
    default:
      return parseFields(field.fields(), fieldName, value, depth + 1);
  }
}

function wholeNumber(fieldName: string, value: unknown, [least, most]: readonly [bigint, bigint]): bigint {
  const text = typeof value === 'number' || typeof value === 'string' || typeof value === 'bigint' ? String(value) : '';
  const number = /^-?\d{1,20}$/.test(text) ? BigInt(text) : undefined;
  if (number === undefined || number < least || number > most)
    throw invalidValueError(fieldName, `a whole number from ${least} to ${most}`, value);
  return number;
}

/** Clamps a limit, revision or TTL to the safe integers, as the protobuf decoder does. */
function clamp(number: bigint): number {
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(number)));
}

function parseBase64(fieldName: string, value: unknown): Uint8Array {
  if (typeof value !== 'string') throw invalidValueError(fieldName, 'a base64 string', value);
  const at = value.search(/[^A-Za-z0-9+/]/);
  const end = at === -1 ? value.length : at;
  const isPadded = /^={0,2}$/.test(value.slice(end)) && value.length % 4 === 0;
  // Use etcd's error message, which includes the offset at which decoding stopped.
  if (!isPadded) {
    const byte = at === -1 || value[at] === '=' ? value.length - (value.length % 4) : at;
    throw new EtcdError('invalidArgument', `illegal base64 data at input byte ${byte}`);
  }
  return new Uint8Array(Buffer.from(value, 'base64'));
}

function invalidValueError(fieldName: string, expected: string, value: unknown): EtcdError {
  // Do not stringify lists or objects, because `JSON.stringify` is recursive and they can be nested to any depth.
  const isNested = typeof value === 'object' && value !== null;
  const scalar = (): string => (typeof value === 'bigint' ? String(value) : jsonText(value));
  const given = isNested ? (Array.isArray(value) ? 'a list' : 'an object') : scalar();
  const shown = given.length > 60 ? `${given.slice(0, 60)}...` : given;
  return new EtcdError('invalidArgument', `${fieldName}: ${shown} is not ${expected}`);
}

function formatFields(fields: readonly Field[], message: Values): Values {
  const json: Record<string, unknown> = {};
  for (const field of fields) {
    const value = message[field.name];
    if (value === undefined || (Array.isArray(value) && value.length === 0)) continue;
    if (field.isList) json[field.protoName] = (value as readonly unknown[]).map((item) => formatValue(field, item));
    else if (field.isInGroup || !isDefault(field, value)) json[field.protoName] = formatValue(field, value);
  }
  return json;
}

function isDefault(field: Field, value: unknown): boolean {
  return value instanceof Uint8Array ? value.length === 0 : value === defaultOf(field);
}

function formatValue(field: Field, value: unknown): unknown {
  if (value instanceof Uint8Array) return value.toBase64();
  if (typeof value === 'number') return field.type === 'uint32' ? value : String(value);
  return typeof value === 'object' ? formatFields(field.fields(), value as Values) : value;
}
