/** Waits, repeats and errors of routed requests, by the node that they were meant for. Routers count them, and the node adds up their reports. */

export interface DestinationTrouble {
  readonly service: string;
  /** Empty for requests whose owner was not known. */
  readonly destination: string;
  readonly waits: number;
  /** Of all waits together. */
  readonly waitedMs: number;
  readonly retries: number;
  /** Requests that the router has ended without an answer of the owner. */
  readonly errors: number;
  /** The reason of the newest of them; empty for none. */
  readonly lastError: string;
}

/** Further ones are counted under {@link OTHER}, so that sums stay true. */
const ROWS_MAX = 1_000;
const OTHER = 'other';

export class DestinationTroubles {
  readonly #rows: Map<string, DestinationTrouble> = new Map();

  add(more: Pick<DestinationTrouble, 'service' | 'destination'> & Partial<DestinationTrouble>): void {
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

  rows(): readonly DestinationTrouble[] {
    return [...this.#rows.values()];
  }
}
