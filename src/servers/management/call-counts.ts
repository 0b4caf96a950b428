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
  readonly #byMethod: Map<string, Map<string, number>> = new Map();

  add(method: string, code: string): void {
    const byCode = this.#byMethod.getOrInsertComputed(method, () => new Map());
    byCode.set(code, (byCode.get(code) ?? 0) + 1);
  }

  rows(): readonly CallCount[] {
    return [...this.#byMethod].flatMap(([method, byCode]) =>
      [...byCode].map(([code, count]) => ({ method, code, count })),
    );
  }
}
