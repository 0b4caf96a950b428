/** Counts and limits the open streams, and ends them when the server stops. */

export interface EndableStream {
  end(): void;
}

export class StreamRegistry {
  readonly #open = new Set<EndableStream>();
  readonly #max: number;
  #hasEnded = false;

  constructor(max: number) {
    this.#max = max;
  }

  get count(): number {
    return this.#open.size;
  }

  /** Adds a stream and returns a function that removes it. Returns undefined if the limit has been reached. */
  enter(stream: EndableStream): (() => void) | undefined {
    if (this.#open.size >= this.#max) return undefined;
    this.#open.add(stream);
    // The call was still waiting for its turn when the server began to stop.
    if (this.#hasEnded) setImmediate(() => this.endAll());
    return () => this.#open.delete(stream);
  }

  endAll(): void {
    this.#hasEnded = true;
    for (const stream of [...this.#open]) stream.end();
    this.#open.clear();
  }
}
