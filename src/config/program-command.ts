/**
 * Determines how to invoke `funknode` or `funkctl` in commands that are printed for the user. Such a command must never
 * install a package, because anyone could publish one under these names.
 */
import { existsSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';

/**
 * `--no` makes npx fail if the program is not installed. Without the `--`, npx would take the program's name as the
 * value of `--no`, and npm would consume the options that follow. PowerShell drops an unquoted `--` from the arguments
 * of a script such as `npx.ps1`.
 */
const NPX: string = process.platform === 'win32' ? 'npx --no "--"' : 'npx --no --';
/**
 * Matches the directories that npm adds to the PATH when it runs a program. They are not on the PATH of the user's
 * shell.
 */
const ADDED_BY_NPM = /[\\/]node_modules[\\/]\.bin[\\/]?$/;

/**
 * Returns the plain name if the program is installed globally, and otherwise the command that runs it from the current
 * project.
 */
export function programCommand(
  program: 'funknode' | 'funkctl',
  searchPath: string = process.env['PATH'] ?? '',
): string {
  const isGlobal = searchPath
    .split(delimiter)
    .some(
      (directory) => isAbsolute(directory) && !ADDED_BY_NPM.test(directory) && existsSync(join(directory, program)),
    );
  return isGlobal ? program : `${NPX} ${program}`;
}
