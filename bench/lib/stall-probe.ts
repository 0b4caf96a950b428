/**
 * Preloaded into a node's process to report its stalls in CPU time, which other load on the machine does not inflate.
 * A timer fires every millisecond, and the CPU time that the thread has used between two of its calls is one stall. The
 * elapsed time between two calls is reported too, because that is what causes an election. The probe needs nothing
 * from the node, so it also works with earlier releases.
 */
import { openSync, readSync, writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const REPORT_INTERVAL_MS = 200;

function startProbe(): void {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const buffer = Buffer.alloc(64);
  const readCpuMs = (): number =>
    Number.parseInt(buffer.toString('latin1', 0, readSync(file, buffer, 0, 64, 0)), 10) / 1e6;
  let last = readCpuMs();
  let reported = last;
  let longestMs = 0;
  let lastAt = performance.now();
  let longestGapMs = 0;
  let reportAt = 0;
  setInterval(() => {
    const cpuMs = readCpuMs();
    longestMs = Math.max(longestMs, cpuMs - last);
    last = cpuMs;
    const now = performance.now();
    longestGapMs = Math.max(longestGapMs, now - lastAt);
    lastAt = now;
    if (now < reportAt) return;
    writeSync(2, `${JSON.stringify({ event: 'stallProbe', longestMs, longestGapMs, cpuMs: cpuMs - reported })}\n`);
    longestMs = 0;
    longestGapMs = 0;
    reported = cpuMs;
    reportAt = now + REPORT_INTERVAL_MS;
  }, 1).unref();
}

if (isMainThread) startProbe();
