/**
 * Declares the argument checks for a class's methods in one table. The compiler reports any methods that are missing
 * from the table.
 */
import { type ArgumentChecks, checkCall } from '../base/arguments.ts';

/** The names of the methods that have parameters, selected by whether they return a promise. */
type MethodsWithParameters<T, Responses> = {
  [Key in keyof T]-?: T[Key] extends (...args: infer Given) => infer Result
    ? Given extends readonly []
      ? never
      : Result extends Promise<unknown>
        ? Responses extends 'promise'
          ? Key
          : never
        : Responses extends 'value'
          ? Key
          : never
    : never;
}[keyof T];

export interface MethodChecks<T> {
  /** The checks for methods that return a promise, which rejects if a check fails. */
  readonly rejecting: { readonly [Key in MethodsWithParameters<T, 'promise'>]: ArgumentChecks };
  /**
   * The checks for all other methods, which throw if a check fails. `inside` marks a method that validates its
   * arguments inline because it is called very frequently.
   */
  readonly throwing: { readonly [Key in MethodsWithParameters<T, 'value'>]: ArgumentChecks | 'inside' };
}

/** Wraps the methods of a class so that they check their arguments first. */
export function checkArguments<T extends object>(
  type: { readonly prototype: T },
  { rejecting, throwing }: MethodChecks<T>,
): void {
  const { prototype } = type;
  for (const [name, checks] of Object.entries<ArgumentChecks>(rejecting)) {
    replace(
      prototype,
      name,
      (method) =>
        async function checked(this: unknown, ...values: unknown[]) {
          checkCall(checks, ...values);
          return await Reflect.apply(method, this, values);
        },
    );
  }
  for (const [name, checks] of Object.entries<ArgumentChecks | 'inside'>(throwing)) {
    if (checks === 'inside') continue;
    replace(
      prototype,
      name,
      (method) =>
        function checked(this: unknown, ...values: unknown[]) {
          checkCall(checks, ...values);
          return Reflect.apply(method, this, values);
        },
    );
  }
}

type Method = (...values: unknown[]) => unknown;

function replace(prototype: object, name: string, wrap: (method: Method) => Method): void {
  const method = Reflect.get(prototype, name) as Method;
  const checked = wrap(method);
  Object.defineProperty(checked, 'name', { value: name, configurable: true });
  Object.defineProperty(checked, 'length', { value: method.length, configurable: true });
  Object.defineProperty(prototype, name, { value: checked, writable: true, configurable: true, enumerable: false });
}
