/** Lazy initialization, for tables and modules that most processes never need. */

/**
 * Returns a function that calls `load` on first use and returns that result from then on. If `load` throws, the next
 * call tries again.
 */
export function once<T>(load: () => T): () => T {
  let loaded: { readonly value: T } | undefined;
  return () => {
    loaded ??= { value: load() };
    return loaded.value;
  };
}
