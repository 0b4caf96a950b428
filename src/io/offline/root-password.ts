/** The way back for who has forgotten the password of `root`: whoever can write into the data directory of a voter may set another. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { checkCall, text } from '../../base/arguments.ts';
import { writeDurablySync } from '../storage/durable-files.ts';
import { inspectDirectory } from './offline-recovery.ts';

/** The node takes the password from there when it starts, and deletes the file. */
export const ROOT_PASSWORD_FILE = 'ROOT-PASSWORD';
const PASSWORD_BYTES = 15;

/** Returns the password. It counts once the node has started again. Throws as {@link inspectDirectory} does, and the error of a file that cannot be written. */
export function newRootPassword(folder: string): string {
  checkCall({ folder: text }, folder);
  inspectDirectory(folder);
  const password = randomBytes(PASSWORD_BYTES).toString('base64url');
  writeDurablySync(join(folder, ROOT_PASSWORD_FILE), password);
  return password;
}
