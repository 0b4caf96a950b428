/** The interface that servers use while security is being enabled on a running cluster. */

export interface Securing {
  /**
   * A short description of each node that does not have a certificate yet, or undefined if the cluster is already
   * secured.
   */
  readonly notReady: readonly string[] | undefined;
  /**
   * Resolves when all nodes reject connections without TLS. Rejects with a RefusedError that names the nodes that are
   * not ready, or with the signal's reason.
   */
  finish(signal: AbortSignal): Promise<void>;
}
