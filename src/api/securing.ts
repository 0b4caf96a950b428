/** The interface that servers use while a running cluster is being secured. */

export interface Securing {
  /** A message fragment for each node that has no certificate yet, or undefined if the cluster is already secured. */
  readonly notReady: readonly string[] | undefined;
  /**
   * Resolves when all nodes reject connections without TLS. Rejects with a RefusedError that names the nodes that are
   * not ready, or with the signal's reason.
   */
  finish(signal: AbortSignal): Promise<void>;
}
