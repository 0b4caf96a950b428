/**
 * Statistics for a node's servers. Servers do not import each other, so `node/` passes in functions that read the
 * statistics. A server that is not running yields undefined, and its metrics have no samples.
 */
import type { ListenerUsage } from '../../model/node/connection-budget.ts';

export interface ServerStats {
  readonly management?: () => ManagementReading | undefined;
  readonly discovery?: () => DiscoveryReading | undefined;
  readonly http?: () => HttpReading | undefined;
  /** Returns statistics for the Serf agent RPC server. */
  readonly serfRpc?: () => SerfRpcReading | undefined;
  /** Returns the number of internal errors per entry point. */
  readonly failures?: () => LabeledCounts;
  readonly reloadFailures?: () => number;
  readonly listeners?: () => readonly ListenerUsage[];
}

export type LabeledCounts = readonly (readonly [label: string, count: number])[];

export interface ManagementReading {
  readonly requests: readonly { readonly method: string; readonly code: string; readonly count: number }[];
  /** The number of calls forwarded to the leader. */
  readonly forwarded: number;
  readonly streams: number;
  readonly connections: number;
  readonly connectionsAccepted: number;
  readonly connectionsRefused: number;
  readonly connectionsMalformed: number;
}

export interface DiscoveryReading {
  /** The number of this cluster's nodes that are currently visible through mDNS. */
  readonly found: number;
  readonly dropped: Readonly<Record<string, number>>;
}

export interface HttpReading {
  readonly connections: number;
  readonly requests: readonly { readonly path: string; readonly code: string; readonly count: number }[];
  /** The number of connections that did not send valid HTTP or exceeded the connection limit, by reason. */
  readonly garbage: Readonly<Record<string, number>>;
}

export interface SerfRpcReading {
  readonly open: number;
  readonly accepted: number;
  readonly requests: number;
  /** The number of records dropped because clients were too slow. */
  readonly recordsLost: number;
  readonly wrongKeys: number;
  /** The number of connections closed by the node, by reason. */
  readonly cut: Readonly<Record<string, number>>;
}
