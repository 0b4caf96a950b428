/** Counts and limits the open streams, and ends them when the server stops. */

export interface EndableStream {
  end(): void;
}

export class StreamRegistry {
  readonly #open = new Set<EndableStream>();
  readonly #max: number;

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
    return () => this.#open.delete(stream);
  }

  endAll(): void {
    for (const stream of [...this.#open]) stream.end();
    this.#open.clear();
  }
}
