/** Counts completed calls by method and status, for the metrics. */

export interface CallCount {
  /** The method, in the form `package.Service/Method`. */
  readonly method: string;
  /** A gRPC status name, or the code of the `Error` field in a response from clusterfunk's service. */
  readonly code: string;
  readonly count: number;
}

/** Counts calls by method and status code. Both come from fixed sets, so the number of rows is bounded. */
export class CallCounts {
  readonly #counts = new Map<string, { readonly method: string; readonly code: string; count: number }>();

  add(method: string, code: string): void {
    const key = `${method} ${code}`;
    const row = this.#counts.get(key);
    if (row === undefined) this.#counts.set(key, { method, code, count: 1 });
    else row.count += 1;
  }

  rows(): readonly CallCount[] {
    return [...this.#counts.values()].map((row) => ({ ...row }));
  }
}
