/** Prepares a value with bytes for another thread. */
import { isObject } from '../../base/arguments.ts';
import { compactBytes } from '../../base/bytes.ts';

/** Copies typed arrays that are views of larger buffers, because cloning a view would clone its whole buffer. */
export function withCompactBytes(value: unknown): unknown {
  if (value instanceof Uint8Array) return compactBytes(value);
  if (Array.isArray(value)) return value.map(withCompactBytes);
  if (!isObject(value) || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, withCompactBytes(part)]));
}
