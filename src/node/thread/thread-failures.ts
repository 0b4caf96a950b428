/** Serializes errors for another thread, because a structured clone would lose their class and `code`. */
import { FunkError } from '../../base/errors.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** A serialized error. */
export interface ThreadFailure {
  readonly name: string;
  readonly message: string;
  readonly stack: string | undefined;
  readonly isFunkError: boolean;
  /** The error's own fields that have plain values, such as `code`, `exitCode` and `problems`. */
  readonly fields: Readonly<Record<string, unknown>>;
  readonly cause: ThreadFailure | undefined;
}

/** An error class that is restored in the receiving thread, so that `instanceof` works. */
export interface ErrorClass {
  readonly name: string;
  readonly prototype: FunkError;
}

/** The maximum number of nested causes that are preserved. */
const CAUSES_MAX = 4;

export function toThreadFailure(error: unknown, depth = 0): ThreadFailure {
  if (!(error instanceof Error)) {
    return {
      name: 'Error',
      message: errorMessage(error),
      stack: undefined,
      isFunkError: false,
      fields: {},
      cause: undefined,
    };
  }
  const { name, stack, cause } = error;
  // Its members are not sent, and its own message is often empty.
  const message = error instanceof AggregateError ? errorMessage(error) : error.message;
  const fields = Object.fromEntries(
    Object.entries(error).filter(([key, value]) => key !== 'cause' && key !== 'name' && isPlain(value)),
  );
  const hasCause = cause !== undefined && depth < CAUSES_MAX;
  return {
    name,
    message,
    stack,
    isFunkError: error instanceof FunkError,
    fields,
    cause: hasCause ? toThreadFailure(cause, depth + 1) : undefined,
  };
}

/**
 * Reconstructs the original error. If its class is not among `classes`, the result is a `FunkError` or `Error` with the
 * same name, code and message.
 */
export function errorFrom(failure: ThreadFailure, classes: readonly ErrorClass[]): Error {
  const cause = failure.cause === undefined ? undefined : errorFrom(failure.cause, classes);
  const error = new Error(failure.message, cause === undefined ? {} : { cause });
  const known = classes.find(({ name }) => failure.isFunkError && name === failure.name);
  if (known !== undefined) Object.setPrototypeOf(error, known.prototype);
  else if (failure.isFunkError) Object.setPrototypeOf(error, FunkError.prototype);
  Object.assign(error, failure.fields);
  Object.defineProperty(error, 'name', {
    value: failure.name,
    configurable: true,
    writable: true,
    enumerable: failure.isFunkError,
  });
  if (failure.stack !== undefined) error.stack = failure.stack;
  return error;
}

function isPlain(value: unknown): boolean {
  if (Array.isArray(value)) return value.every(isPlain);
  return value === null || ['string', 'number', 'boolean', 'undefined', 'bigint'].includes(typeof value);
}
