/** What servers ask while a running cluster is secured. */

export interface Securing {
  /** A sentence part for each node that has no certificate yet; undefined when the cluster is secured. */
  readonly notReady: readonly string[] | undefined;
  /** Resolves when all nodes refuse connections without TLS. Rejects with RefusedError, which names the nodes that are not ready, or with the reason of the signal. */
  finish(signal: AbortSignal): Promise<void>;
}
