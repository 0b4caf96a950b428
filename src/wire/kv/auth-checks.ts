/**
 * Validates new users and roles before they enter the log. Existing names remain usable even if they would fail these
 * checks.
 */
import { startsWithByteOrderMark, utf8 } from '../../base/bytes.ts';
import type { AuthChange } from '../../model/security/auth.ts';
import { AUTH_NAME_BYTES_MAX } from './limits.ts';

/** Returns an error message for an invalid change, or undefined if it may be proposed. */
export function validateAuthChange(change: AuthChange): string | undefined {
  if (change.kind === 'addUser') return validateName('user', change.user);
  return change.kind === 'addRole' ? validateName('role', change.role) : undefined;
}

function validateName(what: 'user' | 'role', name: string): string | undefined {
  if (utf8(name).length > AUTH_NAME_BYTES_MAX)
    return `etcdserver: ${what} name is too long: the limit is ${AUTH_NAME_BYTES_MAX} bytes`;
  return startsWithByteOrderMark(name) ? `etcdserver: ${what} name starts with a byte order mark (U+FEFF)` : undefined;
}
