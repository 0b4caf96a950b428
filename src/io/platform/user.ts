/** Looks up the current user's name and default directories. */
import { homedir, userInfo } from 'node:os';
import { join } from 'node:path';

/** The placeholder path that Debian uses for accounts without a home directory. */
const NO_HOME = '/nonexistent';

/**
 * Returns the parent of the default data directories: `$XDG_STATE_HOME` if it is set, and otherwise `%LOCALAPPDATA%` on
 * Windows and `~/.local/state` elsewhere.
 */
export function stateDirectory(environment: NodeJS.ProcessEnv = process.env): string {
  const { XDG_STATE_HOME, LOCALAPPDATA } = environment;
  if (XDG_STATE_HOME) return XDG_STATE_HOME;
  if (process.platform === 'win32') return LOCALAPPDATA || join(homeDirectory(), 'AppData', 'Local');
  return join(homeDirectory(), '.local', 'state');
}

/** Returns `$XDG_CONFIG_HOME` if it is set, and otherwise `~/.config`, on every platform. */
export function configDirectory(environment: NodeJS.ProcessEnv = process.env): string {
  return environment['XDG_CONFIG_HOME'] || join(homeDirectory(), '.config');
}

/** Returns true if the path is under the placeholder for a user who has no home directory. */
export function isInMissingHome(path: string): boolean {
  return path.startsWith(`${NO_HOME}/`);
}

export function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // The uid has no passwd entry, as in many containers.
    return `uid-${process.getuid?.()}`;
  }
}

function homeDirectory(): string {
  try {
    return homedir();
  } catch {
    // HOME is not set and the uid has no passwd entry. That is an error only when something must be stored there.
    return NO_HOME;
  }
}
