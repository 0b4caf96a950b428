/** A permit to restart one node. It is replicated through the log, and a cluster has at most one at a time. */
import type { Boot, LogIndex, NodeId } from '../ids.ts';

export interface RestartPermit {
  /** The name of the requester that holds the permit. */
  readonly holder: string;
  /** The node to be restarted. */
  readonly node: NodeId;
  /**
   * The node's boot ID when the permit was acquired, or 0 if it was unknown. The permit is released once the node has
   * restarted and is ready.
   */
  readonly boot: Boot;
  /** The permit's duration in milliseconds. A leader that has restarted in the meantime counts from its start. */
  readonly leaseMs: number;
  /** The log index at which the permit was acquired. */
  readonly index: LogIndex;
}

export const PERMIT_HOLDER_BYTES_MAX = 64;
export const PERMIT_LEASE_MS_MIN = 1_000;
export const PERMIT_LEASE_MS_MAX: number = 24 * 60 * 60 * 1_000;
