/**
 * Assertions for invariants. A failed assertion indicates a bug and stops the process. Never assert on data received
 * from a peer.
 */

export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}

/** Throws {@link InvariantError} unless `condition` holds. `description` describes the condition. */
export function assert(condition: boolean, description: string): asserts condition {
  if (!condition) throw new InvariantError(description);
}

/** Marks the end of an exhaustive `switch` over a union, so that the compiler reports any missing case. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable case: ${JSON.stringify(value)}`);
}

/** Asserts that the value is neither undefined nor null, and returns it. */
export function present<T>(value: T | undefined | null, description: string): T {
  if (value === undefined || value === null) throw new InvariantError(description);
  return value;
}
