/** A set of event listeners. Listeners can be added and removed at any time, even from within a listener. */
export class Listeners<Arguments extends readonly unknown[] = []> {
  readonly #all: Set<{ readonly listener: (...args: Arguments) => void }> = new Set();

  get size(): number {
    return this.#all.size;
  }

  /** Adds a listener and returns a function that removes it. A listener that is added twice is called twice. */
  add(listener: (...args: Arguments) => void): () => void {
    const entry = { listener };
    this.#all.add(entry);
    return () => this.#all.delete(entry);
  }

  /**
   * Calls all listeners, except those that are added or removed during the call. If a listener throws, the others are
   * still called, and the first error is then rethrown.
   */
  call(...args: Arguments): void {
    const errors: unknown[] = [];
    for (const entry of [...this.#all]) {
      if (!this.#all.has(entry)) continue;
      try {
        entry.listener(...args);
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  clear(): void {
    this.#all.clear();
  }
}
