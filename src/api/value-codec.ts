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
  const text = encode(value, { path: [name], bytesMax, used: 0 });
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

interface Encoding {
  readonly path: Path;
  readonly bytesMax: number;
  /** A lower bound on the size of the result, to which each part is added before it is encoded. */
  used: number;
}

/** A decimal digit holds less than this many bits. */
const BITS_PER_DIGIT = 3.33;
/** A bigint of this size fills a request of the default maximum size. The time to print it grows faster than its size. */
const BIGINT_BITS_MAX = 5_250_000;
/** Appending is faster than joining, but takes 32 bytes of heap for each part, however short. */
const APPENDED_LENGTH_MAX = 65_536;
/** The length of `[0,0]`. */
const ENTRY_BYTES_MIN = 5;

function checkFits({ path, bytesMax, used }: Encoding, bytes: number): void {
  if (used + bytes > bytesMax) throw tooLarge(String(path[0]), bytesMax);
}

function reserve(encoding: Encoding, bytes: number): void {
  checkFits(encoding, bytes);
  encoding.used += bytes;
}

function encode(value: unknown, encoding: Encoding): string {
  switch (typeof value) {
    case 'string':
      return encodeString(value, encoding);
    case 'boolean':
      return String(value);
    case 'number':
      if (Object.is(value, -0)) return '-0';
      return Number.isFinite(value) ? String(value) : `{"$":"number","v":"${value}"}`;
    case 'bigint':
      return `{"$":"bigint","v":"${digitsOf(value, encoding)}"}`;
    case 'undefined':
      return '{"$":"undefined"}';
    case 'object':
      return value === null ? 'null' : encodeObject(value, encoding);
    default:
      throw unsupported(encoding.path, `a ${typeof value}`);
  }
}

function encodeString(value: string, encoding: Encoding): string {
  reserve(encoding, value.length);
  return JSON.stringify(value);
}

/** Converting millions of bits to digits takes seconds, but truncating them is fast. */
function digitsOf(value: bigint, encoding: Encoding): string {
  const bitsLeft = Math.ceil((encoding.bytesMax - encoding.used + 1) * BITS_PER_DIGIT);
  if (BigInt.asIntN(bitsLeft, value) !== value) throw tooLarge(String(encoding.path[0]), encoding.bytesMax);
  if (bitsLeft > BIGINT_BITS_MAX && BigInt.asIntN(BIGINT_BITS_MAX, value) !== value)
    throw new EncodingError('size', `${encoding.path[0]} has a bigint of more than ${BIGINT_BITS_MAX} bits`);
  return String(value);
}

function encodeObject(value: object, encoding: Encoding): string {
  const { path } = encoding;
  if (path.length > DEPTH_MAX) throw unsupported(path.slice(0, 5), `circular, or nested over ${DEPTH_MAX} levels deep`);
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === REFERENCE_PROTOTYPE) throw unsupported(path, 'a reference to an entity', "the entity's key");
  const kind = prototype === null || Object.getPrototypeOf(prototype) === null ? 'Object' : classOf(value, prototype);
  switch (kind) {
    case 'Array':
      return `[${encodeMembers(value, (value as unknown[]).keys(), encoding)}]`;
    case 'Object': {
      const keys = Object.keys(value);
      if (prototype !== null && !Object.hasOwn(value, '$')) return `{${encodeMembers(value, keys, encoding)}}`;
      checkFits(encoding, keys.length * ENTRY_BYTES_MIN);
      const text = tagged(kind, Object.entries(value), encoding);
      return prototype === null ? `${text.slice(0, -1)},"bare":1}` : text;
    }
    case 'Map':
    case 'Set':
      checkFits(encoding, (value as Set<unknown>).size * (kind === 'Map' ? ENTRY_BYTES_MIN : 1));
      return tagged(kind, [...(value as Iterable<unknown>)], encoding);
    case 'Date':
      return tagged(kind, (value as Date).getTime(), encoding);
    case 'Buffer':
    case 'Uint8Array':
      checkFits(encoding, (value as Uint8Array).length);
      return tagged(kind, Buffer.from(value as Uint8Array).toString('base64'), encoding);
    default:
      throw unsupported(path, `an instance of ${kind === '' ? 'a class' : kind}`);
  }
}

function tagged(kind: string, content: unknown, encoding: Encoding): string {
  return `{"$":"${kind}","v":${encode(content, encoding)}}`;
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

function encodeMembers(value: object, keys: Iterable<string | number>, encoding: Encoding): string {
  const { path, used } = encoding;
  let text = '';
  let joined: string[] | undefined;
  let length = 0;
  for (const key of keys) {
    let part = typeof key === 'string' ? `${encodeString(key, encoding)}:` : '';
    path.push(key);
    const member = (value as Record<string | number, unknown>)[key];
    part += member === undefined && !(key in value) ? '{"$":"undefined","hole":1}' : encode(member, encoding);
    path.pop();
    if (used + length > APPENDED_LENGTH_MAX) joined ??= length === 0 ? [] : [text];
    if (joined === undefined) text += length === 0 ? part : `,${part}`;
    else joined.push(part);
    length += part.length + 1;
    // Replace what the member has reserved with its actual length.
    encoding.used = used;
    reserve(encoding, length);
  }
  return joined?.join() ?? text;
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
