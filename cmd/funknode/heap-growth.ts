/**
 * Lets the heap of a busy node grow further between two full collections. V8 begins one after 8 MB, counts buffers towards them, and a node's heap is
 * small: under many writes that makes several a second, and each holds up all clients. An idle node keeps V8's own measure, which takes less memory.
 */
import { constants, type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';

const FLAG = '--heap-growing-percent';
/** V8 itself chooses up to 300. */
const PERCENT = 200;
/** Busy: so many full collections within this time. An idle process makes up to three in a row to give memory back. */
const COLLECTIONS = 5;
const WITHIN_MS = 5_000;

/** For the program only: the flag counts for the whole process, and that of an application is not ours to tune. */
export function growHeapWhenBusy(): void {
  if (process.execArgv.some((flag) => flag.replaceAll('_', '-').startsWith(FLAG))) return;
  const isBusy = busyRule();
  const observer = new PerformanceObserver((list) => {
    if (!list.getEntries().some((entry) => isFull(entry) && isBusy(entry.startTime))) return;
    observer.disconnect();
    void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(`${FLAG}=${PERCENT}`));
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** The function that is returned takes the time of each full collection. */
export function busyRule(): (at: number) => boolean {
  let recent: number[] = [];
  return (at) => {
    recent = [...recent.filter((before) => at - before <= WITHIN_MS), at];
    return recent.length >= COLLECTIONS;
  };
}

function isFull({ detail }: PerformanceEntry & { readonly detail?: unknown }): boolean {
  return (detail as NodeGCPerformanceDetail | undefined)?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}
