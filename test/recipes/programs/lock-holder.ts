/**
 * Acquires a lock and, for as long as it holds it, prints its token and the time every few milliseconds. If the third
 * argument is `blocks`, it blocks its event loop for longer than the lease after printing its first line.
 */
import { coordination } from '../../../src/recipes.ts';

const [endpoint = '', ttl = '', how = ''] = process.argv.slice(2);
const REPORT_INTERVAL_MS = 50;

const shared = coordination(endpoint, { namespace: 'holders', ttlMs: Number(ttl) });
const lock = await shared.lock('one');

function work(): void {
  // Read the time before checking the lock, because the process may be suspended between the two.
  const at = Date.now();
  if (lock.held()) process.stdout.write(`works ${lock.token} ${at}\n`);
}

lock.signal.addEventListener('abort', () => process.stdout.write(`lost ${lock.signal.reason.code}\n`));
work();
if (how === 'blocks') {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * Number(ttl));
  // Check the lock before any other code has run.
  process.stdout.write(`after the block: ${lock.held()}\n`);
}
setInterval(work, REPORT_INTERVAL_MS);
