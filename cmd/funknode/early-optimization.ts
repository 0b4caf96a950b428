/**
 * Makes V8 optimize a busy node's code sooner. Much of that code runs once per turn of the loop, so by default it stays
 * unoptimized for the first tens of thousands of requests. An idle node keeps V8's default, and compiles less.
 */
import { performance, PerformanceObserver } from 'node:perf_hooks';

/**
 * The flag for each V8 version, set to about a sixth of its default. V8 reports a flag that it does not know on stderr.
 * The versions in Node.js 24 and later have a fast intermediate compiler, and need no flag.
 */
const FLAGS: Readonly<Record<string, string>> = {
  '11.3': '--interrupt-budget=12000',
  '12.4': '--invocation-count-for-turbofan=500',
};
/** The process is considered busy if its event loop was active for `BUSY_FRACTION` of at least `WINDOW_MS`. */
const BUSY_FRACTION = 0.1;
const WINDOW_MS = 1_000;
/** Starting is not a sign of load. */
const START_MS = 3_000;

/** The total time that the event loop has been active and idle, in milliseconds. */
interface LoopTimes {
  readonly active: number;
  readonly idle: number;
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
    if (!isBusy(performance.eventLoopUtilization())) return;
    observer.disconnect();
    void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(flag));
  });
  observer.observe({ entryTypes: ['gc'] });
}

/** Returns a function that takes samples of the loop's times and reports whether the process is busy. */
export function createLoadDetector(): (times: LoopTimes) => boolean {
  let first: LoopTimes | undefined;
  return (times) => {
    if (times.active + times.idle < START_MS) return false;
    first ??= times;
    const active = times.active - first.active;
    const elapsed = active + times.idle - first.idle;
    if (elapsed < WINDOW_MS) return false;
    first = times;
    return active >= BUSY_FRACTION * elapsed;
  };
}
