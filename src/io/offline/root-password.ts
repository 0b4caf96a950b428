/** Resets a forgotten `root` password. Anyone who can write to a voter's data directory can set a new one. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { checkCall, text } from '../../base/arguments.ts';
import { writeDurablySync } from '../storage/durable-files.ts';
import { inspectDirectory } from './offline-recovery.ts';

/** At startup, the node reads the password from this file and then deletes the file. */
export const ROOT_PASSWORD_FILE = 'ROOT-PASSWORD';
const PASSWORD_BYTES = 15;

/**
 * Generates and returns a new `root` password, which takes effect when the node next starts. Throws the same errors as
 * {@link inspectDirectory}, or the system error if the file cannot be written.
 */
export function newRootPassword(directory: string): string {
  checkCall({ directory: text }, directory);
  inspectDirectory(directory);
  const password = randomBytes(PASSWORD_BYTES).toString('base64url');
  writeDurablySync(join(directory, ROOT_PASSWORD_FILE), password);
  return password;
}
