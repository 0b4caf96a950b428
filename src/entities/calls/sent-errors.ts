/** The form in which errors travel between nodes. */
import { types } from 'node:util';
import { errorMessage } from '../../model/text/error-text.ts';
import { EntityError } from '../errors.ts';
import { decodeValue, encodeValue } from '../values.ts';

const BUILT_IN: readonly ErrorConstructor[] = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError];
/** The properties of built-in errors that are not enumerable. */
const HIDDEN: readonly string[] = ['code', 'cause', 'errors', 'error', 'suppressed'];
const TEXT_MAX = 8_192;
const PROPERTIES_MAX = 64;
/** These limits apply to the errors inside an error, which must fit in a journal (method-run.ts). */
const INNER_LENGTH_MAX = 64 * 1024;
const DEPTH_MAX = 16;

/** `extras` has the hidden properties and those that hold errors. A journal saved before 0.6.0 lacks it. */
type SentError = [
  name: string,
  message: string,
  stack: string,
  properties: [name: string, value: string][],
  extras?: [name: string, value: Member | Member[], isEnumerable: boolean][],
];
/** An encoded value, or an error. */
type Member = string | { readonly error: SentError };

/** Encodes any thrown value as an error. The last line of its stack names the properties that cannot be encoded. */
export function encodeError(error: unknown): string {
  try {
    return JSON.stringify(toSent(error, [], { length: INNER_LENGTH_MAX }));
  } catch {
    // Any value can be thrown, including one whose fields throw when they are read.
    return JSON.stringify(['Error', errorMessage(error), '', []] satisfies SentError);
  }
}

/** Under Jest, Node.js's own errors come from another realm. */
function isError(value: unknown): boolean {
  return value instanceof Error || types.isNativeError(value) || Object(value)[Symbol.toStringTag] === 'DOMException';
}

/** `outer` has the errors that contain this one, and `budget` the length that is left for all inner errors. */
function toSent(thrown: unknown, outer: readonly unknown[], budget: { length: number }): SentError {
  const isRecord = typeof thrown === 'object' && thrown !== null && (isError(thrown) || !(Symbol.iterator in thrown));
  const fields = (isRecord ? thrown : {}) as Readonly<Record<string, unknown>>;
  const keys = Object.keys(fields);
  const path = [...outer, thrown];
  const omitted = [] as string[];
  const properties: SentError[3] = [];
  const extras: NonNullable<SentError[4]> = [];
  const add = (key: string, value: unknown, isEnumerable: boolean): void => {
    if (!Array.isArray(value) || !value.some(isError)) {
      const member =
        isEnumerable && !isError(value) ? encodeValue(value, key, TEXT_MAX) : toMember(value, path, budget);
      if (isEnumerable && typeof member === 'string') properties.push([key, member]);
      else extras.push([key, member, isEnumerable]);
      return;
    }
    // A list that exceeds the budget keeps its first members.
    const members: Member[] = [];
    extras.push([key, members, isEnumerable]);
    for (const member of value) members.push(toMember(member, path, budget));
  };
  const hasCopy = !isError(thrown) && !('cause' in fields);
  const hidden = HIDDEN.filter((key) => key in fields || (key === 'cause' && hasCopy));
  for (const key of new Set([...keys.slice(0, PROPERTIES_MAX), ...hidden])) {
    try {
      add(key, key === 'cause' && hasCopy ? thrown : fields[key], keys.includes(key));
    } catch {
      // A property such as a socket or a large buffer is left out, because the error itself matters more.
      omitted.push(key);
    }
  }
  const name = cut(fields['name'] ?? 'Error');
  const message = cut(isError(thrown) ? fields['message'] : errorMessage(thrown));
  const stack = cut(fields['stack']);
  const names = cut([...omitted, ...keys.slice(PROPERTIES_MAX)].join(', '));
  const noted = `${stack || `${name}: ${message}`}\n    (properties that could not be copied: ${names})`;
  return [name, message, names === '' ? stack : noted, properties, extras];
}

function toMember(value: unknown, outer: readonly unknown[], budget: { length: number }): Member {
  const { length } = budget;
  const isCycle = isError(value) && outer.includes(value);
  if (length <= 0 || outer.length > DEPTH_MAX || isCycle) throw new RangeError('the errors are too many, or circular');
  const member = isError(value) ? { error: toSent(value, outer, budget) } : encodeValue(value, 'value', TEXT_MAX);
  budget.length = length - JSON.stringify(member).length;
  // The last member may exceed the budget, so that an error is not lost because its own inner errors have used it up.
  if (budget.length < -INNER_LENGTH_MAX / 2) throw new RangeError('the error is too large');
  return member;
}

function cut(text: unknown): string {
  return String(text ?? '').slice(0, TEXT_MAX);
}

/** Never throws, because it runs in socket handlers and timers. */
export function decodeError(text: string): Error {
  try {
    return fromSent(JSON.parse(text) as SentError);
  } catch {
    return new Error(`the call failed with an error that cannot be decoded: ${text.slice(0, TEXT_MAX)}`);
  }
}

function fromSent([name, message, stack, properties, extras = []]: SentError): Error {
  const error = createError(name, message);
  const define = (key: string, value: unknown, enumerable: boolean): Error =>
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  for (const [key, value, isEnumerable = true] of [...properties, ...extras]) {
    try {
      define(key, Array.isArray(value) ? value.map(fromMember) : fromMember(value), isEnumerable);
    } catch {
      // A journal saved before 0.6.0 can have an instance of the application's own class `Map`, which is left out.
    }
  }
  if (stack !== '') define('stack', stack, false);
  return define('name', name, false);
}

function fromMember(member: Member): unknown {
  return typeof member === 'string' ? decodeValue(member) : fromSent(member.error);
}

function createError(name: string, message: string): Error {
  if (name === 'EntityError') return new EntityError('FUNK_STOPPED', message);
  if (name === 'AggregateError') return new AggregateError([], message);
  return new (BUILT_IN.find((one) => one.name === name) ?? Error)(message);
}
