/** How the recipes reach a store over the network. */
import type { ClusterCredentials } from '../../client/client-options.ts';
import type { EtcdCertificateFiles } from '../../io/etcd-client/etcd-certificates.ts';

export interface StoreAddress extends EtcdCertificateFiles {
  /**
   * The store's addresses, each written as `host:port`. The port defaults to 2379. Add the prefix `https://` to use
   * TLS.
   */
  readonly endpoints: readonly string[];
  /** The user name, for a store that has authentication enabled. Default: none. */
  readonly user?: string;
  /** The password for `user`. Default: empty. */
  readonly password?: string;
  /**
   * Credentials for a secured funknode cluster, as returned by `readCredential` in `funknode/client`. Use them instead
   * of certificate files. Default: those of the secret in `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`, unless there are
   * certificate files or an endpoint starts with `http://`.
   */
  readonly credentials?: ClusterCredentials;
}
