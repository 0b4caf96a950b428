/**
 * Splits long computations, so that they do not hold up heartbeats and leases. A computation is a generator that yields
 * the amount of work that it has done since it last yielded. One unit is about one array access or comparison. Work is
 * counted rather than timed, so that the core stays deterministic.
 */

export type Sliced<Result> = Generator<number, Result, void>;

/** The work after which a computation yields. */
export const CHUNK_WORK = 10_000;
/** The work in one slice, which takes a few milliseconds. */
export const SLICE_WORK = 200_000;
/** The pause between two slices, in which the node reads its sockets. */
export const SLICE_PAUSE_MS = 1;

/** Runs one slice. Returns the result if the computation has finished. */
export function runSlice<Result>(steps: Sliced<Result>): { readonly result: Result } | undefined {
  for (let work = 0; work < SLICE_WORK;) {
    const step = steps.next();
    if (step.done === true) return { result: step.value };
    work += step.value;
  }
  return undefined;
}

/** Runs a computation to its end without pausing. */
export function runToEnd<Result>(steps: Sliced<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Calls `visit` with each index below `count`. It returns the work that it has done. */
export function* forEachIndex(count: number, visit: (index: number) => number): Sliced<void> {
  const position = { index: 0 };
  while (position.index < count) yield visitChunk(position, count, visit);
}

function visitChunk(position: { index: number }, count: number, visit: (index: number) => number): number {
  let work = 0;
  while (position.index < count && work < CHUNK_WORK) work += visit(position.index++);
  return work;
}
