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

/**
 * Matches an unpaired surrogate, which is rejected because it is not a valid character and would be replaced during
 * UTF-8 encoding.
 */
const UNPAIRED_SURROGATE = /[\ud800-\udfff]/u;

export const text: Check = (value, name) => {
  if (typeof value !== 'string') throw invalidArgument(name, 'text', value);
  if (UNPAIRED_SURROGATE.test(value))
    throw new InvalidArgumentError(
      `${name} contains an unpaired surrogate, which is not valid Unicode: pass bytes instead`,
    );
};

export function textUpTo(bytesMax: number): Check {
  return (value, name) => {
    // A UTF-16 code unit takes at most three bytes.
    if (typeof value === 'string' && 3 * value.length > bytesMax && Buffer.byteLength(value) > bytesMax)
      throw invalidArgument(name, `text of at most ${bytesMax} bytes`, value);
    text(value, name);
  };
}

/** Accepts a value to be sent or stored. Strings are encoded as UTF-8. */
export const textOrBytes: Check = (value, name) => {
  if (value instanceof Uint8Array) return;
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
    if (!isGood(value)) throw invalidArgument(name, what, value);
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

export function listOf(check: Check): Check {
  return (value, name) => {
    if (!Array.isArray(value)) throw invalidArgument(name, 'an array', value);
    // Use a loop, because forEach skips holes.
    for (let at = 0; at < value.length; at++) check(value[at], `${name}[${at}]`);
  };
}

export function mapOf(check: Check): Check {
  return (value, name) => {
    if (!(value instanceof Map)) throw invalidArgument(name, 'a Map', value);
    for (const [key, one] of value) {
      text(key, `a key of ${name}`);
      check(one, `${name}.get(${JSON.stringify(key)})`);
    }
  };
}

export function recordOf(check: Check): Check {
  return (value, name) => {
    if (!isObject(value)) throw invalidArgument(name, 'an object', value);
    for (const [key, one] of Object.entries(value)) {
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
/** A word that starts in the part that is shown is long enough here to be recognized as a secret. */
const EXAMINED_MAX = 100;

export function describeValue(value: unknown): string {
  switch (typeof value) {
    case 'string':
      if (mayContainSecret(value.slice(0, EXAMINED_MAX))) return 'text';
      return JSON.stringify(value.length > SHOWN_MAX ? `${value.slice(0, SHOWN_MAX)}…` : value);
    case 'number':
    case 'bigint':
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
