/** Tunes V8 once the node is busy. An idle node keeps the defaults, which compile less and use less memory. */
import { performance, PerformanceObserver } from 'node:perf_hooks';

/**
 * A node's heap is small, so V8 starts a full garbage collection after 8 MB of growth, including buffers. Under write
 * load, that happens up to several times per second, and each collection stalls all clients.
 */
const HEAP_FLAG = '--heap-growing-percent=200';
/**
 * Much of the code runs once per turn of the loop, so by default it stays unoptimized for the first several thousand
 * requests. These flags set the threshold to about a sixth of its default. They depend on the V8 version, because V8
 * reports an unknown flag on stderr. Node.js 24 and later have a fast intermediate compiler, and keep their defaults.
 */
const OPTIMIZATION_FLAGS: Readonly<Record<string, string>> = {
  '11.3': '--interrupt-budget=12000',
  '12.4': '--invocation-count-for-turbofan=500',
};
/**
 * The process is considered busy if it has used `BUSY_FRACTION` of a core for at least `WINDOW_MS`. CPU time is used
 * because a node that only waits for a CPU on an overloaded machine must not add compilation to the load.
 */
const BUSY_FRACTION = 0.1;
const WINDOW_MS = 1_000;
/** The CPU time up to which the process counts as starting, which is not a sign of load. */
const START_CPU_MS = 1_000;

/** A time, and the CPU time that the process had used by then, both in milliseconds. */
interface Sample {
  readonly at: number;
  readonly cpuMs: number;
}

/** Only the `funknode` program calls this, because the flags affect the whole process. The user's flags are kept. */
export function tuneV8WhenBusy(): void {
  const given = process.execArgv.map((flag) => flag.replaceAll('_', '-').split('=')[0]);
  const flags = [HEAP_FLAG, OPTIMIZATION_FLAGS[process.versions.v8.split('.', 2).join('.')]].filter(
    (flag) => flag !== undefined && !given.includes(flag.split('=')[0]),
  );
  if (flags.length === 0) return;
  const isBusy = createLoadDetector();
  // Garbage collections serve as the clock, because a timer would wake up an idle node.
  const observer = new PerformanceObserver(() => {
    const { user, system } = process.cpuUsage();
    if (!isBusy({ at: performance.now(), cpuMs: (user + system) / 1_000 })) return;
    observer.disconnect();
    void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(flags.join(' ')));
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns a function that records a sample and reports whether the process is busy. */
export function createLoadDetector(): (sample: Sample) => boolean {
  let first: Sample | undefined;
  return (sample) => {
    if (sample.cpuMs < START_CPU_MS) return false;
    first ??= sample;
    const [elapsedMs, cpuMs] = [sample.at - first.at, sample.cpuMs - first.cpuMs];
    if (elapsedMs < WINDOW_MS) return false;
    first = sample;
    return cpuMs >= BUSY_FRACTION * elapsedMs;
  };
}
