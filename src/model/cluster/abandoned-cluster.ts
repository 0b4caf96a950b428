/** The record of a cluster that its only voter abandoned in order to join another one. */
import type { ClusterId, MemberId } from '../ids.ts';

/**
 * The only voter writes this record when it moves its data to quarantine, and never during a joint configuration. No
 * other member can have committed anything since then, because any change of voters requires a write to that voter's
 * disk.
 */
export interface AbandonedCluster {
  readonly clusterId: ClusterId;
  /** The cluster's only voter. Its data ID is never reused. */
  readonly member: MemberId;
}

/**
 * The maximum number of records that a node keeps. Once a record has been dropped, that cluster's former members
 * require manual intervention.
 */
export const ABANDONED_MAX = 8;
