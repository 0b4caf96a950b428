/** Decides which of two processes with the same node name keeps running. */
import type { ClusterClaim } from '../cluster/cluster-claim.ts';
import type { Endpoint } from '../endpoint.ts';

/** The information that a process sends about itself to another process with the same name. */
export interface NameClaim {
  readonly node: string;
  readonly clusterName: string;
  /** The process's cluster and its status (merge-status.ts), if it has one. */
  readonly cluster?: { readonly claim: ClusterClaim; readonly status: string } | undefined;
  /** A random value that is generated each time a process starts. */
  readonly run: string;
  /** The data ID. A copy of the data has the same ID. */
  readonly dataId: string;
  /**
   * The process's progress:
   *
   * - 0: It is starting, and is checking whether its name is free.
   * - 1: It is taking part in its cluster.
   * - 2: It knows the leader and is serving.
   */
  readonly stage: number;
  /** The last index in the process's log. */
  readonly lastIndex: number;
  readonly term: number;
  /** The process's gossip address. */
  readonly address: Endpoint;
}

/**
 * Returns true if `one` should keep running and `other` should stop. The higher stage wins, then the longer log, and
 * then the lower address. Both processes compare the same two claims, so they reach the same decision.
 */
export function outranks(one: NameClaim, other: NameClaim): boolean {
  return compare(one, other) > 0;
}

function compare(one: NameClaim, other: NameClaim): number {
  return (
    one.stage - other.stage ||
    one.lastIndex - other.lastIndex ||
    one.term - other.term ||
    compareText(other.address.host, one.address.host) ||
    other.address.port - one.address.port ||
    compareText(other.run, one.run)
  );
}

function compareText(one: string, other: string): number {
  if (one === other) return 0;
  return one < other ? -1 : 1;
}
