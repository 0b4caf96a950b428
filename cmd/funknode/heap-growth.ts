/**
 * Lets a busy node's heap grow further between full garbage collections. A node's heap is small, and V8 starts a full
 * collection after 8 MB of growth, including buffers. Under heavy write load, this causes several collections per
 * second, each of which stalls all clients. An idle node keeps V8's default, which uses less memory.
 */
import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';

const FLAG = '--heap-growing-percent';
/** The growth percentage for a busy process. V8's own heuristic chooses values of up to 300. */
const PERCENT = 200;
/**
 * The process is considered busy after `COLLECTIONS` full collections within `WITHIN_MS`. Even an idle process runs up
 * to three in a row to release memory.
 */
const COLLECTIONS = 5;
const WITHIN_MS = 5_000;

/**
 * Raises the heap growth limit once the process is busy. Only the `funknode` program calls this, because the flag
 * affects the whole process and a library should not tune the application that embeds it.
 */
export function growHeapWhenBusy(): void {
  if (process.execArgv.some((flag) => flag.replaceAll('_', '-').startsWith(FLAG))) return;
  const isBusy = createBusyDetector();
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some((entry) => isFull(entry) && isBusy(entry.startTime))) return;
    observer.disconnect();
    void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(`${FLAG}=${PERCENT}`));
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns a function that records the time of each full collection and reports whether the process is busy. */
export function createBusyDetector(): (at: number) => boolean {
  let recent: number[] = [];
  return (at) => {
    recent = [...recent.filter((before) => at - before <= WITHIN_MS), at];
    return recent.length >= COLLECTIONS;
  };
}

function isFull({ detail }: PerformanceEntry & { readonly detail?: unknown }): boolean {
  return (detail as NodeGCPerformanceDetail | undefined)?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
