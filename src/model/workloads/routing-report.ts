/** The counters that an application's router has collected since its last report. The node aggregates them. */
import type { DestinationProblem } from './destination-problems.ts';

export interface RoutingReport {
  /** The service name, which is the endpoint name without the `ep.` prefix. */
  readonly service: string;
  /** The number of requests sent to each node, grouped by full gRPC method name or plain HTTP method. */
  readonly requests: readonly { readonly destination: string; readonly method: string; readonly count: number }[];
  readonly refusals: readonly { readonly reason: string; readonly count: number }[];
  /** The number of requests that were resent because the application had not received them. */
  readonly retries: number;
  /** The change in the number of open routers. */
  readonly routers?: number;
  /** The change in the number of waiting requests. */
  readonly waiting: number;
  /** The change in the number of connections to owners. */
  readonly connections: number;
  /**
   * The wait times for requests that had to wait, in seconds. `counts` has one non-cumulative count for each bucket in
   * {@link ROUTING_WAIT_BOUNDS}.
   */
  readonly waits: { readonly sum: number; readonly count: number; readonly counts: readonly number[] };
  /** The waits, retries and rejections, broken down by destination. It is absent if there are none. */
  readonly troubles?: readonly DestinationProblem[];
}

/**
 * The buckets' upper bounds, in seconds. A shard handover takes hundredths of a second, and waiting for a lease to
 * expire takes about three seconds.
 */
export const ROUTING_WAIT_BOUNDS: readonly number[] = [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 5, 10];
