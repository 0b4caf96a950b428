/** Keeps a secured cluster's data from running unsecured, when any machine could join and get a copy of all keys. */
import { changeAuth } from '../../api/access/auth-store.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { ConfigError } from '../../config/config-error.ts';
import type { AuthView } from '../../model/security/auth.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { hasSecuredMark, SECURED_MARK, wasSecured } from '../../model/security/secured-mark.ts';

export const SECURED_DATA_PROBLEM: string =
  'this data belongs to a secured cluster, so the node does not start unsecured: set FUNKNODE_SECRET, or pass ' +
  '--ca-file, --cert-file and --key-file. A copy can have a new secret. In a cluster that was created with --secure, ' +
  'put tls/ back into the data directory, or pass --token, or --secure for a restored cluster';

/** @throws {ConfigError} if a node without a certificate must not run with this state. */
export function refuseSecuredData(auth: AuthView): void {
  if (wasSecured(auth)) throw new ConfigError([SECURED_DATA_PROBLEM]);
}

/** Returns a function that marks the data as secured if this node is the leader, and the mark is missing. */
export function securedDataMarker(
  handle: Pick<NodeHandle, 'view'>,
  store: StoreAccess,
  identity: Pick<TlsIdentity, 'plain'>,
): () => void {
  let isMarking = false;
  return () => {
    if (isMarking || identity.plain !== 'refused' || hasSecuredMark(store.auth)) return;
    const { id, leader } = handle.view();
    if (leader !== id) return;
    isMarking = true;
    const done = (): void => {
      isMarking = false;
    };
    // After a failure, such as a change of leader, the next call tries again.
    changeAuth(store, SECURED_MARK).then(done, done);
  };
}
