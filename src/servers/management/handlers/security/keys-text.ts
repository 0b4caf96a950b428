/** Formats a role's key permissions for display. */
import { binaryText, compareBytes } from '../../../../base/bytes.ts';
import type { KeyPermission } from '../../../../model/auth.ts';
import { prefixRange } from '../../../../model/prefix-range.ts';

const ALLOWED: Readonly<Record<KeyPermission['allows'], string>> = {
  read: 'read',
  write: 'write',
  readWrite: 'read and write',
};

/**
 * Formats a permission as `read shop/*` for a prefix, `read a` for a key, or `read a..c` for a range up to but
 * excluding `c`.
 */
export function keysText({ allows, key, rangeEnd }: KeyPermission): string {
  const from = formatKey(key);
  if (rangeEnd.length === 0) return `${ALLOWED[allows]} ${from}`;
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) {
    const isAll = key.length === 0 || (key.length === 1 && key[0] === 0);
    return `${ALLOWED[allows]} ${isAll ? '*' : `${from}..`}`;
  }
  const isPrefix = compareBytes(rangeEnd, prefixRange(key).rangeEnd) === 0;
  return `${ALLOWED[allows]} ${isPrefix ? `${from}*` : `${from}..${formatKey(rangeEnd)}`}`;
}

/** Formats a key, escaping non-printable bytes in the form `\xff`. */
function formatKey(key: Uint8Array): string {
  const text = Buffer.from(key).toString();
  if (/^[^\p{C}\ufffd]*$/u.test(text)) return text;
  return binaryText(key).replace(
    /[^ -~]/g,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`,
  );
}
