/**
 * Statistics of the servers of a node. Servers do not import each other: `node/` passes functions that read them. A server that does not run is
 * undefined and has no samples.
 */
import type { ListenerUsage } from '../../model/connection-budget.ts';

export interface ServerStats {
  readonly management?: () => ManagementReading | undefined;
  readonly discovery?: () => DiscoveryReading | undefined;
  readonly http?: () => HttpReading | undefined;
  /** The Serf agent RPC. */
  readonly serfRpc?: () => SerfRpcReading | undefined;
  /** Internal errors by entry point. */
  readonly failures?: () => LabelledCounts;
  readonly reloadFailures?: () => number;
  readonly listeners?: () => readonly ListenerUsage[];
}

export type LabelledCounts = readonly (readonly [label: string, count: number])[];

export interface ManagementReading {
  readonly requests: readonly { readonly method: string; readonly code: string; readonly count: number }[];
  /** Calls forwarded to the leader. */
  readonly forwarded: number;
  readonly streams: number;
  readonly connections: number;
  readonly connectionsAccepted: number;
  readonly connectionsRefused: number;
  readonly connectionsMalformed: number;
}

export interface DiscoveryReading {
  /** Nodes of our cluster that mDNS currently finds. */
  readonly found: number;
  readonly dropped: Readonly<Record<string, number>>;
}

export interface HttpReading {
  readonly connections: number;
  readonly requests: readonly { readonly path: string; readonly code: string; readonly count: number }[];
  /** Connections without valid HTTP, or beyond the limit. */
  readonly garbage: Readonly<Record<string, number>>;
}

export interface SerfRpcReading {
  readonly open: number;
  readonly accepted: number;
  readonly requests: number;
  /** Records dropped because clients were too slow. */
  readonly recordsLost: number;
  readonly wrongKeys: number;
  /** Connections closed by the node, by reason. */
  readonly cut: Readonly<Record<string, number>>;
}
