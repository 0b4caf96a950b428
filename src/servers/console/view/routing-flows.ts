/** How many requests go where, and how they fare, by the counters of two moments. */
import type { DestinationTrouble } from '../../../model/destination-troubles.ts';
import type { RoutingStats } from '../../../model/node-stats.ts';

export interface RoutingSample {
  /** Milliseconds of any clock. */
  readonly at: number;
  readonly stats: RoutingStats;
}

/** Since the node started. */
interface Totals extends DestinationTrouble {
  readonly count: number;
}

export interface Flow extends Totals {
  /** Undefined until there are two moments. */
  readonly perSecond: number | undefined;
  readonly errorsPerSecond: number | undefined;
}

const NOTHING = { count: 0, waits: 0, waitedMs: 0, retries: 0, errors: 0, lastError: '' } as const;

/** Those that fail now first, then by name, so that rows keep their place. Methods are counted together. */
export function flowsBetween(before: RoutingSample | undefined, after: RoutingSample): readonly Flow[] {
  const old = before === undefined ? undefined : totalsOf(before.stats);
  const seconds = before === undefined ? 0 : (after.at - before.at) / 1_000;
  // Counters begin anew with their node.
  const rateOf = (added: number): number | undefined => (seconds <= 0 || added < 0 ? undefined : added / seconds);
  return [...totalsOf(after.stats)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, totals]) => {
      const { count, errors } = old?.get(key) ?? NOTHING;
      return { ...totals, perSecond: rateOf(totals.count - count), errorsPerSecond: rateOf(totals.errors - errors) };
    })
    .sort((a, b) => Math.sign(b.errorsPerSecond ?? 0) - Math.sign(a.errorsPerSecond ?? 0));
}

function totalsOf({ requests, troubles = [] }: RoutingStats): Map<string, Totals> {
  const totals = new Map<string, Totals>(
    troubles.map((row) => [`${row.service}\n${row.destination}`, { ...row, count: 0 }]),
  );
  for (const { service, destination, count } of requests) {
    const key = `${service}\n${destination}`;
    const old = totals.get(key) ?? { ...NOTHING, service, destination };
    totals.set(key, { ...old, count: old.count + count });
  }
  return totals;
}
