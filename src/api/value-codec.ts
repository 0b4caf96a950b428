/**
 * Encodes values as JSON, for entities and for the results of `once`. A value that JSON would lose or alter is written
 * as an object of the form `{"$":"Date","v":…}`. The text never contains a line break, a tab or a NUL.
 */
import { types } from 'node:util';

const DEPTH_MAX = 100;
/** Identifies references to entities, which would otherwise look like empty objects. */
export const REFERENCE_PROTOTYPE: object = {};
/** Stands for a missing element while a sparse array is decoded. */
const HOLE: unique symbol = Symbol('hole');

/** A value cannot be encoded. Callers convert this to one of their public errors. */
export class EncodingError extends Error {
  readonly reason: 'type' | 'size';

  constructor(reason: 'type' | 'size', message: string) {
    super(message);
    this.reason = reason;
  }
}

/** Encodes a value of at most `bytesMax` bytes. Error messages refer to the value as `name`. */
export function encodeValue(value: unknown, name: string, bytesMax: number): string {
  const text = encode(value, [name], bytesMax);
  if (text.length * 3 > bytesMax && Buffer.byteLength(text) > bytesMax) throw tooLarge(name, bytesMax);
  return text;
}

export function decodeValue(text: string): unknown {
  const parsed: unknown = JSON.parse(text);
  return text.includes('{"$":') ? revive(parsed) : parsed;
}

/** Returns true if an encoded value contains `NaN` or an invalid date. In a string, the quotes would be escaped. */
export function containsNaN(text: string): boolean {
  return text.includes('{"$":"number","v":"NaN"}');
}

type Path = (string | number)[];

function encode(value: unknown, path: Path, bytesMax: number): string {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return JSON.stringify(value);
    case 'number':
      if (Object.is(value, -0)) return '-0';
      return Number.isFinite(value) ? String(value) : `{"$":"number","v":"${value}"}`;
    case 'bigint':
      return `{"$":"bigint","v":"${value}"}`;
    case 'undefined':
      return '{"$":"undefined"}';
    case 'object':
      return value === null ? 'null' : encodeObject(value, path, bytesMax);
    default:
      throw unsupported(path, `a ${typeof value}`);
  }
}

function encodeObject(value: object, path: Path, bytesMax: number): string {
  if (path.length > DEPTH_MAX) throw unsupported(path.slice(0, 5), `circular, or nested over ${DEPTH_MAX} levels deep`);
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === REFERENCE_PROTOTYPE) throw unsupported(path, 'a reference to an entity', "the entity's key");
  const kind = prototype === null || Object.getPrototypeOf(prototype) === null ? 'Object' : classOf(value, prototype);
  const tagged = (content: unknown): string => `{"$":"${kind}","v":${encode(content, path, bytesMax)}}`;
  switch (kind) {
    case 'Array':
      return `[${encodeMembers(value, (value as unknown[]).keys(), path, bytesMax)}]`;
    case 'Object':
      if (prototype === null) return `${tagged(Object.entries(value)).slice(0, -1)},"bare":1}`;
      if (Object.hasOwn(value, '$')) return tagged(Object.entries(value));
      return `{${encodeMembers(value, Object.keys(value), path, bytesMax)}}`;
    case 'Map':
    case 'Set':
      return tagged([...(value as Iterable<unknown>)]);
    case 'Date':
      return tagged((value as Date).getTime());
    case 'Buffer':
    case 'Uint8Array':
      return tagged(Buffer.from(value as Uint8Array).toString('base64'));
    default:
      throw unsupported(path, `an instance of ${kind === '' ? 'a class' : kind}`);
  }
}

/** Classes are compared by name, because Jest runs tests in a context that has its own built-in classes. */
function classOf(value: object, prototype: object): string {
  const { name } = prototype.constructor;
  if (name === 'Array' || name === 'Date') return name;
  if (name === 'Map' || name === 'Set')
    return Reflect.get(value, Symbol.toStringTag) === name ? name : `the application's own class ${name}`;
  // Fake timers replace `Date` with a subclass that adds nothing to it.
  const isFakeDate = types.isDate(value) && addsNothing(value) && addsNothing(prototype);
  return isFakeDate ? classOf(value, Object.getPrototypeOf(prototype) as object) : name;
}

function addsNothing(object: object): boolean {
  return Reflect.ownKeys(object).every((key) => key === 'constructor');
}

function encodeMembers(value: object, keys: Iterable<string | number>, path: Path, bytesMax: number): string {
  let text = '';
  for (const key of keys) {
    if (text !== '') text += ',';
    if (typeof key === 'string') text += `${JSON.stringify(key)}:`;
    path.push(key);
    const member = (value as Record<string | number, unknown>)[key];
    text += member === undefined && !(key in value) ? '{"$":"undefined","hole":1}' : encode(member, path, bytesMax);
    path.pop();
    if (text.length > bytesMax) throw tooLarge(String(path[0]), bytesMax);
  }
  return text;
}

const REVIVERS: ReadonlyMap<unknown, (content: never) => unknown> = new Map<string, (content: never) => unknown>([
  ['undefined', () => undefined],
  ['number', Number],
  ['bigint', BigInt],
  ['Object', Object.fromEntries],
  ['Map', (entries: [unknown, unknown][]) => new Map(entries)],
  ['Set', (members: unknown[]) => new Set(members)],
  ['Date', (ms: number) => new Date(ms)],
  ['Buffer', (text: string) => Buffer.from(text, 'base64')],
  ['Uint8Array', (text: string) => new Uint8Array(Buffer.from(text, 'base64'))],
]);

function revive(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const members = value as Record<string, unknown>;
  for (const key of Object.keys(members)) {
    members[key] = revive(members[key]);
    if (members[key] === HOLE) delete members[key];
  }
  const reviver = REVIVERS.get(members['$']);
  if (reviver === undefined) return members;
  const revived = members['hole'] === 1 ? HOLE : reviver(members['v'] as never);
  return members['bare'] === 1 ? Object.setPrototypeOf(revived, null) : revived;
}

function unsupported(
  [name, ...keys]: Path,
  what: string,
  instead = 'JSON values, Map, Set, Date, bigint or bytes',
): EncodingError {
  const place = `${name}${keys.map((key) => `[${JSON.stringify(key).slice(0, 60)}]`).join('')}`;
  return new EncodingError('type', `${place} is ${what}, which cannot be saved or sent: use ${instead}`);
}

function tooLarge(name: string, bytesMax: number): EncodingError {
  return new EncodingError('size', `${name} is larger than the limit of ${bytesMax} bytes`);
}
