/** Finds the default data directories of `funknode`, which have the form `<state home>/funknode/<cluster name>/<n>`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from '../../../src/config/config-error.ts';
import { directoriesBelow } from '../../../src/io/offline/local-directories.ts';

export const DATA_DIRECTORY_HINT =
  'a node prints its data directory at startup, as "data"; the system service uses /var/lib/funknode/data';

/**
 * Searches `stateHome` for the data directory of a voter in a secured cluster, and returns it. Throws
 * {@link ConfigError} unless there is exactly one such directory.
 */
export function onlyVoterDirectory(stateHome: string): string {
  const base = join(stateHome, 'funknode');
  const found = directoriesBelow(stateHome).filter((directory) => existsSync(join(directory, 'tls', 'authority.pem')));
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  const what =
    only === undefined
      ? `${base} does not contain data for a voter in a secured cluster`
      : `several voters have their data in ${base}: ${found.join(', ')}`;
  throw new ConfigError([`${what}; specify a voter's data directory: ${DATA_DIRECTORY_HINT}`]);
}
