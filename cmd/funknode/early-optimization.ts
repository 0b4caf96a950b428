/**
 * Makes V8 optimize a busy node's code sooner. Much of that code runs once per turn of the loop, so by default it stays
 * unoptimized for the first several thousand requests. An idle node keeps V8's default, and compiles less.
 */
import { performance, PerformanceObserver } from 'node:perf_hooks';

/**
 * The flag for each V8 version, set to about a sixth of its default. V8 reports a flag that it does not know on stderr.
 * The versions in Node.js 24 and later have a fast intermediate compiler, and keep their defaults.
 */
const FLAGS: Readonly<Record<string, string>> = {
  '11.3': '--interrupt-budget=12000',
  '12.4': '--invocation-count-for-turbofan=500',
};
/**
 * The process is considered busy once it has used `BUSY_CPU_MS` in consecutive windows, each with at least
 * `BUSY_FRACTION` of a core. A single scrape or full garbage collection takes less. CPU time is used because a node
 * that only waits for a CPU on an overloaded machine must not add compilation to the load.
 */
const BUSY_FRACTION = 0.1;
const BUSY_CPU_MS = 500;
const WINDOW_MS = 1_000;
/** The CPU time up to which the process counts as starting, which is not a sign of load. */
const START_CPU_MS = 1_000;

/** A time, and the CPU time that the process had used by then, both in milliseconds. */
interface Sample {
  readonly at: number;
  readonly cpuMs: number;
}

/** Only the `funknode` program calls this, because the flag affects the whole process. */
export function optimizeEarlyWhenBusy(): void {
  const flag = FLAGS[process.versions.v8.split('.', 2).join('.')];
  if (flag === undefined) return;
  const name = flag.slice(0, flag.indexOf('='));
  if (process.execArgv.some((given) => given.replaceAll('_', '-').startsWith(name))) return;
  const isBusy = createLoadDetector();
  // Garbage collections serve as the clock, because a timer would wake up an idle node.
  const observer = new PerformanceObserver(() => {
    const { user, system } = process.cpuUsage();
    if (!isBusy({ at: performance.now(), cpuMs: (user + system) / 1_000 })) return;
    observer.disconnect();
    void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(flag));
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns a function that records a sample and reports whether the process is busy. */
export function createLoadDetector(): (sample: Sample) => boolean {
  let first: Sample | undefined;
  let busyCpuMs = 0;
  return (sample) => {
    if (sample.cpuMs < START_CPU_MS) return false;
    first ??= sample;
    const [elapsedMs, cpuMs] = [sample.at - first.at, sample.cpuMs - first.cpuMs];
    if (elapsedMs < WINDOW_MS) return false;
    first = sample;
    busyCpuMs = cpuMs >= BUSY_FRACTION * elapsedMs ? busyCpuMs + cpuMs : 0;
    return busyCpuMs >= BUSY_CPU_MS;
  };
}
