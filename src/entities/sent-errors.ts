/** The form in which errors travel between nodes. */
import { errorMessage } from '../model/text/error-text.ts';
import { EntityError } from './errors.ts';
import { decodeValue, encodeValue } from './values.ts';

const BUILT_IN: readonly ErrorConstructor[] = [TypeError, RangeError, SyntaxError, ReferenceError, URIError];
const TEXT_MAX = 8_192;

type SentError = [name: string, message: string, stack: string, properties: [name: string, value: string][]];

/** Encodes an error with its name, message and stack, and those of its own properties that can be encoded. */
export function encodeError(error: unknown): string {
  try {
    return encodeFields(error);
  } catch {
    // Any value can be thrown, including one whose fields throw when they are read.
    return encodeFields(errorMessage(error));
  }
}

function encodeFields(error: unknown): string {
  const isError = error instanceof Error;
  const properties: SentError[3] = [];
  for (const name of isError ? Object.keys(error).slice(0, 64) : []) {
    try {
      properties.push([name, encodeValue(Reflect.get(error as Error, name), name, TEXT_MAX)]);
    } catch {
      // A property such as a socket or a large buffer is left out, because the error itself matters more.
    }
  }
  const texts = isError ? [error.name, error.message, error.stack] : ['Error', errorMessage(error), ''];
  return JSON.stringify([...texts.map((text) => String(text ?? '').slice(0, TEXT_MAX)), properties]);
}

/** Never throws, because it runs in socket handlers and timers. */
export function decodeError(text: string): Error {
  try {
    return decodeFields(text);
  } catch {
    return new Error(`the call failed with an error that cannot be decoded: ${text.slice(0, TEXT_MAX)}`);
  }
}

function decodeFields(text: string): Error {
  const [name, message, stack, properties] = JSON.parse(text) as SentError;
  const Class = BUILT_IN.find((one) => one.name === name) ?? Error;
  const error = name === 'EntityError' ? new EntityError('FUNK_STOPPED', message) : new Class(message);
  const define = (key: string, value: unknown, enumerable: boolean): Error =>
    Object.defineProperty(error, key, { value, enumerable, writable: true, configurable: true });
  for (const [key, value] of properties) {
    try {
      define(key, decodeValue(value), true);
    } catch {
      // An instance of the application's own class named `Map`, for example, is left out.
    }
  }
  if (stack !== '') define('stack', stack, false);
  return define('name', name, false);
}
