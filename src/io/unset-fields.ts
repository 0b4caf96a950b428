/** Rejects a security option that is present without a value, as in `{ caFile: process.env.UNSET }`. */
import { type Check, InvalidArgumentError, isObject } from '../base/arguments.ts';
import { isPlaceholder } from '../base/placeholders.ts';

/** Extends the check of an options object. Without these fields, a client may connect in plaintext. */
export function withoutUnsetFields(fields: readonly string[], check: Check): Check {
  return (value, name) => {
    for (const field of isObject(value) ? fields.filter((one) => Object.hasOwn(value, one)) : []) {
      const problem = describeUnset(Reflect.get(value as object, field));
      if (problem !== undefined)
        throw new InvalidArgumentError(`${name}.${field} is ${problem}: set it, or omit the option`);
    }
    check(value, name);
  };
}

export function describeUnset(value: unknown): string | undefined {
  if (value === undefined || value === null) return `${value}, as from a variable that is not set`;
  if (typeof value !== 'string') return undefined;
  if (value.trim() === '') return 'empty';
  return isPlaceholder(value) ? 'a placeholder that has not been replaced' : undefined;
}
