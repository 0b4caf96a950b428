/**
 * A router's counters, which are reported to the node about once a second while they are changing. The node serves the
 * metrics, possibly from another thread, and a scrape must not wait for a busy application.
 */
import { DestinationProblems } from '../../model/workloads/destination-problems.ts';
import { ROUTING_WAIT_BOUNDS, type RoutingReport } from '../../model/workloads/routing-report.ts';
import type { RouteReason } from '../shared/route-headers.ts';

const REPORT_MS = 1_000;
/**
 * The maximum number of rows in one report, with one row per destination and method. Any further methods are counted as
 * {@link OTHER}.
 */
const ROWS_MAX = 1_000;
const OTHER = 'other';

interface Row {
  readonly destination: string;
  readonly method: string;
  count: number;
}

export class RouteCounts implements Disposable {
  readonly #service: string;
  readonly #sendReport: (report: RoutingReport) => void;
  #rows: Map<string, Row> = new Map();
  #refusals: Map<RouteReason, number> = new Map();
  #problems: DestinationProblems = new DestinationProblems();
  #retries = 0;
  #routers = 0;
  #reportedRouters = 0;
  #waiting = 0;
  #connections = 0;
  #reportedWaiting = 0;
  #reportedConnections = 0;
  #waits: { sum: number; count: number; counts: number[] } = emptyWaitHistogram();
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(service: string, sendReport: (report: RoutingReport) => void) {
    this.#service = service;
    this.#sendReport = sendReport;
  }

  get connections(): number {
    return this.#connections;
  }

  /** Notifies the node that the service is routed, so that it can check the owners' endpoints. */
  onOpened(): void {
    this.#routers += 1;
    this.#reportSoon();
  }

  onRouted(destination: string, method: string): void {
    const key = `${destination} ${method}`;
    const row = this.#rows.get(key);
    if (row !== undefined) row.count += 1;
    else if (this.#rows.size < ROWS_MAX || method === OTHER) this.#rows.set(key, { destination, method, count: 1 });
    else this.onRouted(destination, OTHER);
    this.#reportSoon();
  }

  /** Counts a rejected request. Here and in the following methods, `destination` is empty if the owner is unknown. */
  onRefused(reason: RouteReason, destination: string = ''): void {
    // `moved` is not an error, because the caller asked for a redirect.
    if (reason !== 'moved') this.#problems.add({ service: this.#service, destination, errors: 1, lastError: reason });
    this.#refusals.set(reason, (this.#refusals.get(reason) ?? 0) + 1);
    this.#reportSoon();
  }

  onRetried(destination: string = ''): void {
    this.#problems.add({ service: this.#service, destination, retries: 1 });
    this.#retries += 1;
    this.#reportSoon();
  }

  onWaiting(change: 1 | -1): void {
    this.#waiting += change;
    this.#reportSoon();
  }

  onWaited(ms: number, destination: string = ''): void {
    this.#problems.add({ service: this.#service, destination, waits: 1, waitedMs: ms });
    const seconds = ms / 1_000;
    this.#waits.sum += seconds;
    this.#waits.count += 1;
    const at = ROUTING_WAIT_BOUNDS.findIndex((bound) => seconds <= bound);
    if (at !== -1) this.#waits.counts[at] = (this.#waits.counts[at] ?? 0) + 1;
    this.#reportSoon();
  }

  onConnections(change: 1 | -1): void {
    this.#connections += change;
    this.#reportSoon();
  }

  /** Sends a final report. */
  [Symbol.dispose](): void {
    if (this.#isClosed) return;
    clearTimeout(this.#timer);
    this.#routers = 0;
    this.#report();
    this.#isClosed = true;
  }

  #reportSoon(): void {
    if (this.#timer !== undefined || this.#isClosed) return;
    this.#timer = setTimeout(() => this.#report(), REPORT_MS);
    this.#timer.unref();
  }

  #report(): void {
    this.#timer = undefined;
    this.#sendReport({
      service: this.#service,
      requests: [...this.#rows.values()],
      refusals: [...this.#refusals].map(([reason, count]) => ({ reason, count })),
      retries: this.#retries,
      routers: this.#routers - this.#reportedRouters,
      waiting: this.#waiting - this.#reportedWaiting,
      connections: this.#connections - this.#reportedConnections,
      waits: this.#waits,
      troubles: this.#problems.rows(),
    });
    this.#problems = new DestinationProblems();
    this.#rows = new Map();
    this.#refusals = new Map();
    this.#retries = 0;
    this.#reportedRouters = this.#routers;
    this.#reportedWaiting = this.#waiting;
    this.#reportedConnections = this.#connections;
    this.#waits = emptyWaitHistogram();
  }
}

function emptyWaitHistogram(): { sum: number; count: number; counts: number[] } {
  return { sum: 0, count: 0, counts: ROUTING_WAIT_BOUNDS.map(() => 0) };
}
