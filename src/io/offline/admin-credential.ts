/**
 * Restores access to a secured cluster after all credentials for the `root` user have been lost. Anyone who can read a
 * voter's files can issue a new credential, even while the node is running.
 */
import { checkCall, text } from '../../base/arguments.ts';
import { isSecretDomain } from '../../model/security/identity.ts';
import { issueCertificate, newKeyPair } from '../tls/certificate-authority.ts';
import type { Credential } from '../tls/credential-file.ts';
import { IdentityDirectory } from '../tls/identity-directory.ts';
import { StorageError } from '../storage/disk-errors.ts';
import { SystemClock } from '../system-clock.ts';
import { NothingToRecoverError } from './new-cluster.ts';
import { inspectDirectory } from './offline-recovery.ts';

/** The `root` user has all permissions, and cannot be deleted while authentication is enforced. */
const ROOT = 'root';

/**
 * Issues a credential for the `root` user, signed with the CA key in a voter's data directory. Pass the result to a
 * client as `credentials`, or save it as JSON in a file that only you can read and load it with `readCredential`. The
 * `funknode recover admin` command also saves the credential where `funkctl` can find it.
 *
 * Throws {@link NothingToRecoverError}, or the underlying error if a file cannot be read.
 */
export function adminCredential(directory: string): Credential {
  checkCall({ directory: text }, directory);
  const identity = new IdentityDirectory(directory);
  const kept = identity.read();
  if (kept === undefined)
    throw new NothingToRecoverError(
      `${identity.path} does not exist: ${directory} is not the data directory of a node in a secured cluster`,
    );
  const { authority, material } = kept;
  if (authority === undefined && isSecretDomain(material.domain))
    throw new NothingToRecoverError(
      `${identity.path} belongs to a cluster with a secret: set FUNKNODE_SECRET, with which funkctl acts as ${ROOT}`,
    );
  if (authority === undefined)
    throw new NothingToRecoverError(
      `${identity.path} does not contain the CA key, which only voters have: use a voter's data directory`,
    );
  const { privateKey, publicKey } = newKeyPair();
  const named = { kind: 'user', domain: kept.identity.domain, user: ROOT } as const;
  return {
    clusterName: clusterNameIn(directory) ?? kept.identity.domain,
    user: ROOT,
    domain: kept.identity.domain,
    endpoints: [],
    certificate: issueCertificate(authority, { identity: named, publicKey, now: new SystemClock().wall() }),
    key: privateKey,
    authorities: material.authorities,
  };
}

/** Returns undefined if the log cannot be read, because the credential can be issued without the cluster name. */
function clusterNameIn(directory: string): string | undefined {
  try {
    return inspectDirectory(directory).founding?.clusterName;
  } catch (error) {
    if (error instanceof StorageError || error instanceof NothingToRecoverError) return undefined;
    throw error;
  }
}
