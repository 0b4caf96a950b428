/** The counts of an application's router since its last report; the node adds them up. */
import type { DestinationTrouble } from './destination-troubles.ts';

export interface RoutingReport {
  /** `ep.<service>` without `ep.`. */
  readonly service: string;
  /** Requests that were sent to a node, by full gRPC or plain HTTP method. */
  readonly requests: readonly { readonly destination: string; readonly method: string; readonly count: number }[];
  readonly refusals: readonly { readonly reason: string; readonly count: number }[];
  /** Requests that were sent again, because the application had not received them. */
  readonly retries: number;
  /** By how much the number of waiting requests has changed. */
  readonly waiting: number;
  /** By how much the number of connections to owners has changed. */
  readonly connections: number;
  /** Waiting times in seconds, of requests that waited. `counts` per bucket of {@link ROUTING_WAIT_BOUNDS}, not cumulative. */
  readonly waits: { readonly sum: number; readonly count: number; readonly counts: readonly number[] };
  /** The same waits, retries and refusals by destination; absent for none. */
  readonly troubles?: readonly DestinationTrouble[];
}

/** Upper bounds in seconds. A hand-over of shards takes hundredths, an expiring lease about one. */
export const ROUTING_WAIT_BOUNDS: readonly number[] = [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 5, 10];
