/** Operations on the default data directories of a cluster that runs on this machine. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { acquireChoosingLock } from '../storage/data-slots.ts';
import { readCredentials, type StoredCredential } from '../tls/credential-file.ts';
import { IdentityDirectory, IdentityFolderError } from '../tls/identity-directory.ts';

export { groupByCluster } from '../storage/slot-clusters.ts';

/** Returns this user's credentials for the nodes' cluster. They are matched by CA, because names are not unique. */
export function credentialsFor(dataDirs: readonly string[]): StoredCredential[] {
  const domains = dataDirs.map((path) => {
    try {
      return new IdentityDirectory(path).read()?.identity.domain;
    } catch (error) {
      if (error instanceof IdentityFolderError) return undefined;
      throw error;
    }
  });
  return readCredentials().credentials.filter(({ domain }) => domain !== undefined && domains.includes(domain));
}

/** Returns the path of root's credential if the node has finished securing its cluster. */
export function findRootCredential(dataDir: string): string | undefined {
  if (new IdentityDirectory(dataDir).isUnfinished) return undefined;
  return credentialsFor([dataDir]).find(({ user }) => user === 'root')?.path;
}

/** Keeps nodes from starting in the cluster's directories until `work` has finished. */
export async function withStartsBlocked(clusterDirectory: string, work: () => Promise<void>): Promise<void> {
  const lock = await acquireChoosingLock(clusterDirectory);
  try {
    await work();
  } finally {
    lock.release();
  }
}

/** Returns the data directories of all clusters under `stateHome`. */
export function directoriesBelow(stateHome: string): readonly string[] {
  return directoriesIn(join(stateHome, 'funknode')).flatMap(directoriesIn);
}

function directoriesIn(directory: string): readonly string[] {
  return namesIn(directory).map((name) => join(directory, name));
}

/** Returns an empty list if the directory does not exist or is not readable by this user. */
function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory).sort();
  } catch {
    return [];
  }
}
