/**
 * Validates the arguments that users pass to the library. The checks run in public methods and functions, so that
 * internal code can rely on the types. A class lists the arguments of its methods in one table
 * (`api/checked-methods.ts`), and a function calls {@link checkCall}.
 */
import { FunkError } from './errors.ts';
import { mayContainSecret } from './secret-text.ts';
import { TIMER_MS_MAX } from './timer-limit.ts';

/**
 * Thrown when an argument is invalid. The message identifies the argument and states what was expected. The call had no
 * effect.
 */
export class InvalidArgumentError extends FunkError {
  readonly code = 'FUNK_INVALID_ARGUMENT';
}

/** The request or its result is too large. The request had no effect. */
export class TooLargeError extends FunkError {
  readonly code = 'FUNK_TOO_LARGE';
}

/**
 * No method accepts more characters or bytes in one value, or more items in one collection. Larger arguments are
 * rejected before they are scanned or copied, which could exhaust the heap. The methods apply their exact limits later.
 */
export const VALUE_LENGTH_MAX: number = 16 * 1024 * 1024;
const ITEMS_MAX = 200_000;

/** Throws {@link InvalidArgumentError} if the value is invalid. The message refers to the value as `name`. */
export type Check = (value: unknown, name: string) => void;

/** One check for each argument, keyed by name and in argument order. */
export type ArgumentChecks = Readonly<Record<string, Check>>;

export function checkCall(checks: ArgumentChecks, ...values: readonly unknown[]): void {
  const names = Object.keys(checks);
  for (let at = 0; at < names.length; at++) {
    const name = names[at] as string;
    (checks[name] as Check)(values[at], name);
  }
}

// Checks for single values.

function checkLength(length: number, name: string): void {
  if (length > VALUE_LENGTH_MAX) throw new TooLargeError(`${name} is too large: it has ${length} bytes or more`);
}

export const text: Check = (value, name) => {
  if (typeof value !== 'string') throw invalidArgument(name, 'text', value);
  checkLength(value.length, name);
  // UTF-8 encoding would replace an unpaired surrogate.
  if (!value.isWellFormed())
    throw new InvalidArgumentError(
      `${name} contains an unpaired surrogate, which is not valid Unicode: pass bytes instead`,
    );
};

export function textUpTo(bytesMax: number): Check {
  return (value, name) => {
    // A UTF-16 code unit takes at most three bytes.
    if (
      isText(value) &&
      (value.length > bytesMax || (3 * value.length > bytesMax && Buffer.byteLength(value) > bytesMax))
    )
      throw invalidArgument(name, `text of at most ${bytesMax} bytes`, value);
    text(value, name);
  };
}

/** Accepts a value to be sent or stored. Strings are encoded as UTF-8. */
export const textOrBytes: Check = (value, name) => {
  if (value instanceof Uint8Array) return checkLength(value.length, name);
  if (typeof value !== 'string') throw invalidArgument(name, 'text or bytes (Uint8Array)', value);
  text(value, name);
};

export const bytes: Check = kind('bytes (Uint8Array)', (value) => value instanceof Uint8Array);
export const booleanValue: Check = kind('true or false', (value) => typeof value === 'boolean');
export const callback: Check = kind('a function', (value) => typeof value === 'function');
export const signal: Check = kind(
  'an AbortSignal',
  (value) => isObject(value) && typeof value['aborted'] === 'boolean',
);
/** Accepts a non-negative duration. Infinity means no limit. */
export const milliseconds: Check = kind('milliseconds from 0', (value) => typeof value === 'number' && value >= 0);
/** Accepts a duration for a timer or deadline, which cannot be infinite. */
export const finiteMilliseconds: Check = kind(
  `milliseconds from 0 to ${TIMER_MS_MAX}`,
  (value) => typeof value === 'number' && value >= 0 && value <= TIMER_MS_MAX,
);
export const anything: Check = () => undefined;

/** Creates a check from a predicate, for values that no other check covers. */
export function kind(what: string, isGood: (value: unknown) => boolean): Check {
  return (value, name) => {
    if ((isText(value) && value.length > VALUE_LENGTH_MAX) || !isGood(value)) throw invalidArgument(name, what, value);
  };
}

export function wholeNumber(min = 0, max: number = Number.MAX_SAFE_INTEGER): Check {
  const what =
    max === Number.MAX_SAFE_INTEGER ? `a whole number of at least ${min}` : `a whole number from ${min} to ${max}`;
  return kind(what, (value) => Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max);
}

export function oneOf(...values: readonly string[]): Check {
  return kind(values.join(', '), (value) => typeof value === 'string' && values.includes(value));
}

export function optional(check: Check): Check {
  return (value, name) => {
    if (value !== undefined) check(value, name);
  };
}

/**
 * Applies the first check whose type guard matches the value. `what` describes the accepted types in the error message.
 */
export function either(what: string, ...choices: readonly (readonly [(value: unknown) => boolean, Check])[]): Check {
  return (value, name) => {
    for (const [matchesType, check] of choices) if (matchesType(value)) return check(value, name);
    throw invalidArgument(name, what, value);
  };
}

function checkCount(count: number, name: string): void {
  if (count > ITEMS_MAX) throw new TooLargeError(`${name} is too large: it has ${count} items`);
}

/** Adds up the strings in a collection, which can hold one long string many times. */
function addLength(sum: number, item: unknown, name: string): number {
  const length = sum + (isText(item) ? item.length : 0);
  checkLength(length, name);
  return length;
}

export function listOf(check: Check): Check {
  return (value, name) => {
    if (!Array.isArray(value)) throw invalidArgument(name, 'an array', value);
    checkCount(value.length, name);
    // Use a loop, because forEach skips holes.
    for (let at = 0, length = 0; at < value.length; at++) {
      length = addLength(length, value[at], name);
      check(value[at], `${name}[${at}]`);
    }
  };
}

export function mapOf(check: Check): Check {
  return (value, name) => {
    if (!(value instanceof Map)) throw invalidArgument(name, 'a Map', value);
    checkCount(value.size, name);
    let length = 0;
    for (const [key, one] of value) {
      length = addLength(addLength(length, key, name), one, name);
      text(key, `a key of ${name}`);
      check(one, `${name}.get(${JSON.stringify(key)})`);
    }
  };
}

export function recordOf(check: Check): Check {
  return (value, name) => {
    if (!isObject(value)) throw invalidArgument(name, 'an object', value);
    const keys = Object.keys(value);
    checkCount(keys.length, name);
    let length = 0;
    for (const key of keys) {
      const one = value[key];
      length = addLength(addLength(length, key, name), one, name);
      text(key, `a name in ${name}`);
      check(one, `${name}.${key}`);
    }
  };
}

/** Accepts an object with the given fields. Other fields are not checked. */
export function fields(checks: ArgumentChecks): Check {
  const all = Object.entries(checks);
  return (value, name) => {
    if (!isObject(value)) throw invalidArgument(name, 'an object', value);
    for (const [field, check] of all) check(value[field], `${name}.${field}`);
  };
}

/** Accepts a union of objects that is discriminated by the `kind` field. */
export function kinds(checks: Readonly<Record<string, Check>>): Check {
  const known = oneOf(...Object.keys(checks));
  return (value, name) => {
    if (!isObject(value)) throw invalidArgument(name, 'an object', value);
    known(value['kind'], `${name}.kind`);
    (checks[value['kind'] as string] as Check)(value, name);
  };
}

export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);
}

export function isText(value: unknown): value is string {
  return typeof value === 'string';
}

function invalidArgument(name: string, what: string, value: unknown): InvalidArgumentError {
  return new InvalidArgumentError(`${name} must be ${what}, not ${describeValue(value)}`);
}

const SHOWN_MAX = 40;
/** Printing a bigint takes seconds if it has millions of digits. */
const SHOWN_BITS_MAX = 128;
/** A word that starts in the part that is shown is long enough here to be recognized as a secret. */
const EXAMINED_MAX = 100;

export function describeValue(value: unknown): string {
  switch (typeof value) {
    case 'string':
      // Even a slice makes V8 join the parts of a concatenated string.
      if (value.length > VALUE_LENGTH_MAX) return `text of ${value.length} characters`;
      if (mayContainSecret(value.slice(0, EXAMINED_MAX))) return 'text';
      return JSON.stringify(value.length > SHOWN_MAX ? `${value.slice(0, SHOWN_MAX)}…` : value);
    case 'bigint':
      return BigInt.asIntN(SHOWN_BITS_MAX, value) === value ? String(value) : 'a huge bigint';
    case 'number':
    case 'boolean':
    case 'undefined':
      return String(value);
    case 'object':
      if (value === null) return 'null';
      if (Array.isArray(value)) return 'an array';
      if ('then' in value) return 'a promise';
      return value instanceof Uint8Array ? 'bytes' : 'an object';
    default:
      return `a ${typeof value}`;
  }
}
