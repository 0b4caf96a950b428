/**
 * Lets JavaScript threads run before V8's helper threads. Node.js starts four of those regardless of the number of
 * cores, and a full garbage collection keeps all of them busy. On two cores, the node's thread then gets a third of a
 * core, so a pause that needs 80 ms of CPU time takes longer than the leader's lease.
 */
import { opendirSync, readFileSync } from 'node:fs';
import { availableParallelism, constants, getPriority, setPriority } from 'node:os';
import { runtimeName } from '../runtime.ts';

const HELPERS = 4;
/** Node.js creates the helpers right after its main thread and the thread that schedules delayed tasks. */
const THREADS_BEFORE_HELPERS = 2;
/** A helper gets a third of another thread's weight. With less, collections on a saturated machine would slow down. */
const NICE_INCREMENT = 5;

interface Thread {
  readonly id: number;
  readonly name: string;
}

/** The nodes of a process share its helpers. */
const helpers: { isChecked: boolean } = { isChecked: false };

/**
 * Lowers the helpers' priority on a Linux machine with few cores. This affects the whole process and cannot be undone,
 * so call it only when clients have made the heap large. A process that sets `--v8-pool-size` is left alone.
 */
export function deprioritizeHelperThreads(): void {
  if (helpers.isChecked) return;
  helpers.isChecked = true;
  if (process.platform !== 'linux' || runtimeName() !== 'Node.js' || availableParallelism() > HELPERS) return;
  try {
    if (hasOwnPoolSize()) return;
    const nice = Math.min(getPriority(process.pid) + NICE_INCREMENT, constants.priority.PRIORITY_LOW);
    for (const { id } of findHelpers()) if (getPriority(id) < nice) setPriority(id, nice);
  } catch {
    // A sandbox may hide /proc or forbid the call. The node still works, with longer pauses.
  }
}

/** An embedded node's thread has the program's flags in `argv` (`start-worker.ts`). */
function hasOwnPoolSize(): boolean {
  const flags = [...process.execArgv, ...process.argv, process.env['NODE_OPTIONS']];
  return /--v8[-_]pool[-_]size/.test(flags.join());
}

/** Returns no threads unless those in the expected positions have the same name. Before Node.js 24, it is `node`. */
function findHelpers(): Thread[] {
  const threads = firstThreads(THREADS_BEFORE_HELPERS + HELPERS).slice(THREADS_BEFORE_HELPERS);
  return threads.length === HELPERS && new Set(threads.map(({ name }) => name)).size === 1 ? threads : [];
}

/** Returns threads in the order of their creation, which `readdirSync` would lose by sorting. */
function firstThreads(count: number): Thread[] {
  const threads: Thread[] = [];
  const directory = opendirSync('/proc/self/task');
  try {
    for (let entry = directory.readSync(); entry !== null && threads.length < count; entry = directory.readSync()) {
      const name = readFileSync(`/proc/self/task/${entry.name}/comm`, 'latin1');
      // The kernel adds threads for io_uring.
      if (!name.startsWith('iou-')) threads.push({ id: Number(entry.name), name });
    }
  } finally {
    directory.closeSync();
  }
  return threads;
}
