/** A long-running computation, written as a generator that yields between steps and returns the result. */
export type Steps<T> = Generator<void, T, undefined>;

/** The work that remains in the current step. A generator subtracts from it, and yields when it is spent. */
export interface Work {
  left: number;
}

/** Runs all steps synchronously and returns the result. */
export function inOneTurn<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Returns an amount of work that is never used up. */
export function unlimitedWork(): Work {
  return { left: Number.POSITIVE_INFINITY };
}
