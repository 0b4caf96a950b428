/**
 * Adds a secured cluster's first user once the cluster has a leader, and then enforces authentication. Until then, only
 * the cluster's own nodes have any access.
 */
import { join } from 'node:path';
import { changeAuth, readAuth } from '../../api/access/auth-store.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { type CertificateAuthority, issueCertificate, newKeyPair } from '../../io/tls/certificate-authority.ts';
import {
  type Credential,
  CredentialFileError,
  storeFirstCredential,
  writeCredential,
} from '../../io/tls/credential-file.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_EP_MANAGEMENT } from '../../model/gossip/tags.ts';
import type { NodeSecurity } from './open-security.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const ROOT = 'root';
const RETRY_MS = 1_000;

export interface SecuredCluster {
  readonly security: NodeSecurity;
  readonly handle: NodeHandle;
  readonly store: StoreAccess;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
}

/** Secures the cluster as soon as it has a leader. Returns a function that cancels the operation. */
export function secureOnceLeaderKnown(cluster: SecuredCluster): () => void {
  const { handle, logger } = cluster;
  const { identity } = cluster.security;
  let isInProgress = false;
  /**
   * Whether the `root` user has been created. Authentication is not enforced until plaintext connections are rejected.
   */
  let isPrepared = false;
  let credential: string | undefined;
  let isStopped = false;
  let failures = 0;
  let timer: NodeJS.Timeout | undefined;
  const check = (): void => {
    const { leader, id } = handle.view();
    // With a secret or user-supplied certificates, every voter runs this code, so restrict the work to the leader.
    const isWanted = cluster.security.isUnfinished ? leader !== undefined : leader === id;
    const awaitsOtherNodes = isPrepared && identity.plain !== 'refused';
    if (isInProgress || isStopped || !isWanted || awaitsOtherNodes) return;
    isInProgress = true;
    const isLast = identity.plain === 'refused';
    const work = async (): Promise<void> => {
      if (!isPrepared) credential = await prepare(cluster);
      isPrepared = true;
      if (isLast) await enforce(cluster, credential);
      isInProgress = false;
      if (isLast) end();
      else check();
    };
    work().catch((error: unknown) => {
      isInProgress = false;
      if (isStopped) return;
      failures += 1;
      // An election or a stop interrupts one attempt, which needs no operator.
      logger.log(failures === 1 ? 'info' : 'warn', 'security', {
        text: `the cluster is not secured yet: ${errorMessage(error)}`,
      });
      timer = setTimeout(check, RETRY_MS).unref();
    });
  };
  const unsubscribe = handle.subscribe((event) => {
    if (event.kind === 'leaderChanged') check();
  });
  const endRounds = identity.onChange(check);
  const end = (): void => {
    isStopped = true;
    clearTimeout(timer);
    unsubscribe();
    endRounds();
  };
  check();
  return end;
}

/**
 * Creates the `root` user, and resolves with the path of its credential. The credential is written first, and steps
 * that are already done are skipped, so a crash in between cannot lock the operator out.
 */
async function prepare(cluster: SecuredCluster): Promise<string | undefined> {
  const { security, store, logger } = cluster;
  const { users } = await readAuth(store);
  const root = users.find(({ name }) => name === ROOT);
  const { identity } = security;
  // The holders of a secret issue their own credentials.
  const hasSecret = security.config.secret !== undefined;
  const authority = hasSecret ? undefined : security.keys.signing;
  if (!security.isUnfinished && root?.roles.includes(ROOT) === true) return undefined;
  const credential = authority && saveRootCredential(rootCredential(authority, cluster), cluster);
  if (root === undefined) await changeAuth(store, { kind: 'addUser', user: ROOT, passwordHash: '' });
  if (root?.roles.includes(ROOT) !== true) await changeAuth(store, { kind: 'grantRole', user: ROOT, role: ROOT });
  if (identity.plain !== 'refused' && !hasSecret) {
    const text =
      `the ${ROOT} user's credential is ` +
      `${credential === undefined ? 'a certificate that you issue' : `in ${credential}`}; ` +
      'credentials are not required yet. Restart every other node with a --token from "funkctl token ' +
      'create", and then run "funkctl secure"';
    logger.log('info', 'security', { text });
  }
  return credential;
}

async function enforce({ security, store, logger }: SecuredCluster, credential: string | undefined): Promise<void> {
  const { directory } = security;
  const { isEnabled } = await readAuth(store);
  if (isEnabled && !security.isUnfinished) return;
  if (!isEnabled) await changeAuth(store, { kind: 'enable' });
  directory?.finish();
  const proof =
    security.config.secret === undefined
      ? `presents a certificate from your CA with the common name ${ROOT}`
      : 'has its secret';
  const who =
    credential === undefined
      ? `anyone who ${proof} has full access`
      : `the ${ROOT} user's credential is in ${credential}`;
  logger.log('info', 'secured', { text: `the cluster is secured: ${who}`, ...(credential && { credential }) });
}

function rootCredential(authority: CertificateAuthority, { security, handle, now }: SecuredCluster): Credential {
  const { authorities, domain = '' } = security.identity.material;
  const { privateKey, publicKey } = newKeyPair();
  const identity = { kind: 'user', domain, user: ROOT } as const;
  const { clusterName, endpoints } = handle.view();
  const management = endpoints.get(TAG_EP_MANAGEMENT);
  return {
    clusterName,
    user: ROOT,
    domain,
    endpoints: management === undefined ? [] : [formatEndpoint(management)],
    certificate: issueCertificate(authority, { identity, publicKey, now: now() }),
    key: privateKey,
    authorities,
  };
}

/**
 * Stores the credential and returns its path. A service account may have no home directory, in which case the
 * credential is stored next to the node's certificate.
 */
function saveRootCredential(credential: Credential, { security, logger }: SecuredCluster): string {
  try {
    return storeFirstCredential(credential);
  } catch (error) {
    if (!(error instanceof CredentialFileError) || security.directory === undefined) throw error;
    const path = join(security.directory.path, `${ROOT}.json`);
    writeCredential(credential, path);
    const text =
      `${error.message}: the credential was written to ${path} instead; ` +
      "move it to the cluster administrator's ~/.config/funkctl";
    logger.log('warn', 'security', { text });
    return path;
  }
}
