/**
 * Makes V8 optimize a node's code sooner once the node is handling writes. A write passes through hundreds of small
 * functions, which Node.js 20 optimizes only after thousands of calls. An idle node keeps V8's default, so that it does
 * not spend CPU time and memory on compiling.
 */

const FLAG = '--interrupt-budget';
/** The amount of bytecode that a function executes between two checks. V8's default is 67,584. */
const BUDGET = 8_000;
/** The code cache is saved before the second check. V8 would reject a cache that was saved with other flags. */
const CHECK_EVERY_MS = 2_000;
const BUSY_ENTRIES = 100;

/**
 * Returns a function that stops the checks. Only the `funknode` program calls this, because the flag affects the whole
 * process.
 */
export function optimizeEarlyWhenBusy(appliedIndex: () => number): () => void {
  // V8 prints an error for an unknown flag, and its flags differ between versions.
  if (!process.versions.node.startsWith('20.')) return () => undefined;
  if (process.execArgv.some((flag) => flag.replaceAll('_', '-').startsWith(FLAG))) return () => undefined;
  let before = Number.POSITIVE_INFINITY;
  const timer = setInterval(() => {
    const index = appliedIndex();
    if (index - before >= BUSY_ENTRIES) {
      clearInterval(timer);
      void import('node:v8').then(({ setFlagsFromString }) => setFlagsFromString(`${FLAG}=${BUDGET}`));
    }
    before = index;
  }, CHECK_EVERY_MS).unref();
  return () => clearInterval(timer);
}
