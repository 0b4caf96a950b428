/**
 * Counts of the waits, retries and errors for routed requests, grouped by destination node. Routers collect the counts,
 * and the node aggregates their reports.
 */

export interface DestinationProblem {
  readonly service: string;
  /** The destination node. It is empty for requests whose owner was unknown. */
  readonly destination: string;
  readonly waits: number;
  /** The total time spent waiting. */
  readonly waitedMs: number;
  readonly retries: number;
  /** The number of requests that the router failed without a response from the owner. */
  readonly errors: number;
  /** The reason for the most recent error, or an empty string if there was none. */
  readonly lastError: string;
}

/** Rows beyond this limit are counted under {@link OTHER}, so that the totals remain correct. */
const ROWS_MAX = 1_000;
const OTHER = 'other';

export class DestinationProblems {
  readonly #rows: Map<string, DestinationProblem> = new Map();

  add(more: Pick<DestinationProblem, 'service' | 'destination'> & Partial<DestinationProblem>): void {
    const fits = this.#rows.size < ROWS_MAX || this.#rows.has(`${more.service} ${more.destination}`);
    const { service, destination } = fits ? more : { service: OTHER, destination: OTHER };
    const { waits = 0, waitedMs = 0, retries = 0, errors = 0, lastError = '' } = more;
    const key = `${service} ${destination}`;
    const old = this.#rows.get(key);
    this.#rows.set(key, {
      service,
      destination,
      waits: waits + (old?.waits ?? 0),
      waitedMs: waitedMs + (old?.waitedMs ?? 0),
      retries: retries + (old?.retries ?? 0),
      errors: errors + (old?.errors ?? 0),
      lastError: lastError === '' ? (old?.lastError ?? '') : lastError,
    });
  }

  rows(): readonly DestinationProblem[] {
    return [...this.#rows.values()];
  }
}
