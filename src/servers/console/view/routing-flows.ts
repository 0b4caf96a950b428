/** Computes the request and error rates for each destination from two samples of the routing counters. */
import type { DestinationProblem } from '../../../model/workloads/destination-problems.ts';
import type { RoutingStats } from '../../../model/node/node-stats.ts';

export interface RoutingSample {
  /** The time at which the sample was taken, in milliseconds from an arbitrary origin. */
  readonly at: number;
  readonly stats: RoutingStats;
}

/** The totals since the node started. */
interface Totals extends DestinationProblem {
  readonly count: number;
}

export interface Flow extends Totals {
  /** The request rate, or undefined until there are two samples. */
  readonly perSecond: number | undefined;
  readonly errorsPerSecond: number | undefined;
}

const ZERO_TOTALS = { count: 0, waits: 0, waitedMs: 0, retries: 0, errors: 0, lastError: '' } as const;

/**
 * Returns the traffic to each destination, summed over all methods. Destinations that are currently failing come first.
 * Rows are otherwise sorted by name, so that their order is stable.
 */
export function flowsBetween(before: RoutingSample | undefined, after: RoutingSample): readonly Flow[] {
  const old = before === undefined ? undefined : sumByDestination(before.stats);
  const seconds = before === undefined ? 0 : (after.at - before.at) / 1_000;
  // Counters reset when their node restarts.
  const rateOf = (added: number): number | undefined => (seconds <= 0 || added < 0 ? undefined : added / seconds);
  return [...sumByDestination(after.stats)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, totals]) => {
      const { count, errors } = old?.get(key) ?? ZERO_TOTALS;
      return { ...totals, perSecond: rateOf(totals.count - count), errorsPerSecond: rateOf(totals.errors - errors) };
    })
    .sort((a, b) => Math.sign(b.errorsPerSecond ?? 0) - Math.sign(a.errorsPerSecond ?? 0));
}

function sumByDestination({ requests, troubles = [] }: RoutingStats): Map<string, Totals> {
  const totals = new Map<string, Totals>(
    troubles.map((row) => [`${row.service}\n${row.destination}`, { ...row, count: 0 }]),
  );
  for (const { service, destination, count } of requests) {
    const key = `${service}\n${destination}`;
    const old = totals.get(key) ?? { ...ZERO_TOTALS, service, destination };
    totals.set(key, { ...old, count: old.count + count });
  }
  return totals;
}
