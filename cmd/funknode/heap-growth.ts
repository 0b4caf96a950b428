/**
 * Chooses how far a busy node's heap grows between full garbage collections. V8's own choice is too small for a small
 * heap: under heavy write load, it runs several collections per second, each of which stalls all clients. It is too
 * large for the heap of a node with thousands of clients, because a collection's pause grows with the garbage that it
 * frees. An idle node with a small heap keeps V8's default, which uses less memory.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';

const FLAG = '--heap-growing-percent';
/** The garbage that one collection should free. */
const GROWTH_BYTES = 48 * 1024 * 1024;
/** An idle node's heap is smaller than this, even with the most shards. */
const LARGE_BYTES = 32 * 1024 * 1024;
/** V8's own heuristic chooses values of up to 300. */
const PERCENT_MAX = 200;
/** With less, a large heap would spend too much time in collections. */
const PERCENT_MIN = 40;
/**
 * The process is considered busy after `COLLECTIONS` full collections within `WITHIN_MS`. Even an idle process runs up
 * to three in a row to release memory.
 */
const COLLECTIONS = 5;
const WITHIN_MS = 5_000;

/**
 * Sets the heap growth limit after each full collection, once the process is busy or its heap is large. Only the
 * `funknode` program calls this, because the flag affects the whole process and a library should not tune the
 * application that embeds it.
 */
export function tuneHeapGrowth(): void {
  if (process.execArgv.some((flag) => flag.replaceAll('_', '-').startsWith(FLAG))) return;
  const isBusy = createBusyDetector();
  let current: number | undefined;
  const observer = new PerformanceObserver((list) => {
    const collection = list.getEntries().findLast(isFull);
    if (collection === undefined) return;
    // `process.memoryUsage` opens a file, so it throws while the process has no free descriptors.
    const heapUsed = getHeapStatistics().used_heap_size;
    const percent = growthPercent(heapUsed);
    const isNeeded = current !== undefined || heapUsed > LARGE_BYTES || isBusy(collection.startTime);
    if (!isNeeded || percent === current) return;
    current = percent;
    setFlagsFromString(`${FLAG}=${percent}`);
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns the percentage by which a heap with this much live data may grow. */
export function growthPercent(liveBytes: number): number {
  return Math.min(PERCENT_MAX, Math.max(PERCENT_MIN, Math.round((100 * GROWTH_BYTES) / liveBytes)));
}

/** Returns a function that records the time of each full collection and reports whether the process is busy. */
export function createBusyDetector(): (at: number) => boolean {
  let recent: number[] = [];
  return (at) => {
    recent = [...recent.filter((before) => at - before <= WITHIN_MS), at];
    return recent.length >= COLLECTIONS;
  };
}

function isFull({ detail }: PerformanceEntry & { readonly detail?: { readonly kind: number } }): boolean {
  return detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
