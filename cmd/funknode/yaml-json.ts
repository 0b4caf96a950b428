/** Converts a YAML value to JSON without rounding its numbers. */
import type { YamlScalar, YamlValue } from './yaml-tree.ts';

const DECIMAL = /^([-+]?)(\d*)(?:\.(\d*))?([eE][-+]?\d+)?$/;
/** A double preserves any decimal number with this many significant digits, unless it is too large or too small. */
const EXACT_DIGITS = 15;
const NORMAL_MIN = 1e-307;

/** Thrown for a value that cannot be represented in JSON. The message starts with the value's position. */
export class NotJsonError extends Error {}

/** @throws {NotJsonError} */
export function toJson(value: YamlValue): string {
  if (value.kind === 'list') return `[${value.items.map(toJson).join()}]`;
  if (value.kind === 'map')
    return `{${[...value.entries].map(([name, held]) => `${JSON.stringify(name)}:${toJson(held)}`).join()}}`;
  if (typeof value.value === 'bigint') return String(value.value);
  return typeof value.value === 'number' ? formatFloat(value.value, value) : JSON.stringify(value.value);
}

function formatFloat(value: number, { source, place }: YamlScalar): string {
  const match = DECIMAL.exec(source.replaceAll('_', ''));
  if (match === null) {
    if (Number.isFinite(value)) return JSON.stringify(value);
    throw new NotJsonError(`${place}: ${source} cannot be represented as a JSON number; quote it`);
  }
  const [, sign, whole = '', fraction = '', exponent = ''] = match;
  const digits = (whole + fraction).replace(/^0+/, '');
  const isInRange = digits === '' || (Number.isFinite(value) && Math.abs(value) >= NORMAL_MIN);
  if (isInRange && !/[1-9]/.test(digits.slice(EXACT_DIGITS))) return JSON.stringify(value);
  return `${sign === '-' ? '-' : ''}${whole.replace(/^0+/, '') || '0'}${fraction === '' ? '' : `.${fraction}`}${exponent}`;
}
