/** Aggregates the reports from the application's routers into a bounded number of rows. */
import { DestinationProblems } from '../model/workloads/destination-problems.ts';
import type { RoutingStats } from '../model/node/node-stats.ts';
import { ROUTING_WAIT_BOUNDS, type RoutingReport } from '../model/workloads/routing-report.ts';
import type { Member } from '../model/gossip/member.ts';

/**
 * The maximum number of destination and method combinations across all services. Beyond this, requests are counted
 * under {@link OTHER}, so that the totals remain correct.
 */
const ROWS_MAX = 1_000;
const REFUSALS_MAX = 200;
const OTHER = 'other';
/** A departed node's rows are kept for at least this long, so that their final counts are scraped. */
const DEPARTED_MS = 60_000;

type Counted<Row> = Row & { count: number };

export class RoutingTally {
  readonly #requests: Map<string, Counted<{ service: string; destination: string; method: string }>> = new Map();
  readonly #refusals: Map<string, Counted<{ service: string; reason: string }>> = new Map();
  readonly #waitCounts: number[] = ROUTING_WAIT_BOUNDS.map(() => 0);
  readonly #problems: DestinationProblems = new DestinationProblems();
  /** The number of open routers for each service. */
  readonly #routers: Map<string, number> = new Map();
  #waitSum = 0;
  #waitCount = 0;
  #retries = 0;
  #waiting = 0;
  #connections = 0;
  #departed: ReadonlySet<string> = new Set();
  #sweepAt = 0;

  add(report: RoutingReport): void {
    const { service } = report;
    for (const { destination, method, count } of report.requests) {
      const row = { service, destination, method };
      const rest = { service: OTHER, destination: OTHER, method: OTHER };
      incrementRow(this.#requests, { row, rest, rowsMax: ROWS_MAX, count });
    }
    for (const { reason, count } of report.refusals)
      incrementRow(this.#refusals, {
        row: { service, reason },
        rest: { service: OTHER, reason: OTHER },
        rowsMax: REFUSALS_MAX,
        count,
      });
    for (const problem of report.troubles ?? []) this.#problems.add(problem);
    const routers = (this.#routers.get(service) ?? 0) + (report.routers ?? 0);
    if (routers <= 0) this.#routers.delete(service);
    else if (this.#routers.size < ROWS_MAX || this.#routers.has(service)) this.#routers.set(service, routers);
    this.#retries += report.retries;
    this.#waiting += report.waiting;
    this.#connections += report.connections;
    this.#waitSum += report.waits.sum;
    this.#waitCount += report.waits.count;
    for (const [at, count] of report.waits.counts.entries())
      if (at < this.#waitCounts.length) this.#waitCounts[at] = (this.#waitCounts[at] ?? 0) + count;
  }

  /** Deletes the rows of destinations that were not running at this sweep or the previous one. */
  dropDeparted(now: number, members: () => readonly Pick<Member, 'name' | 'status'>[]): void {
    if (now < this.#sweepAt || this.#requests.size === 0) return;
    this.#sweepAt = now + DEPARTED_MS;
    const running = new Set(members().flatMap(({ name, status }) => (status === 'alive' ? [name] : [])));
    const departed = new Set<string>();
    for (const [key, { destination }] of this.#requests) {
      if (destination === OTHER || running.has(destination)) continue;
      if (this.#departed.has(destination)) this.#requests.delete(key);
      else departed.add(destination);
    }
    this.#departed = departed;
  }

  stats(): RoutingStats {
    let below = 0;
    const buckets = ROUTING_WAIT_BOUNDS.map((le, at) => {
      below += this.#waitCounts[at] ?? 0;
      return { le, count: below };
    });
    const troubles = this.#problems.rows();
    return {
      requests: [...this.#requests.values()].map((row) => ({ ...row })),
      refusals: [...this.#refusals.values()].map((row) => ({ ...row })),
      retries: this.#retries,
      waiting: this.#waiting,
      connections: this.#connections,
      waits: { sum: this.#waitSum, count: this.#waitCount, buckets },
      ...(this.#routers.size > 0 && { services: [...this.#routers.keys()] }),
      ...(troubles.length > 0 && { troubles }),
    };
  }
}

function incrementRow<Row extends object>(
  rows: Map<string, Counted<Row>>,
  {
    row,
    rest,
    rowsMax,
    count,
  }: { readonly row: Row; readonly rest: Row; readonly rowsMax: number; readonly count: number },
): void {
  const key = Object.values(row).join(' ');
  const held = rows.get(key);
  if (held !== undefined) held.count += count;
  else if (rows.size < rowsMax || row === rest) rows.set(key, { ...row, count });
  else incrementRow(rows, { row: rest, rest, rowsMax, count });
}
