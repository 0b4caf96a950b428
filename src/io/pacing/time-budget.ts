/**
 * The time budget that all work for clients shares in each iteration of the event loop. Timers, peer links and the
 * node's turn run in between, so the number of clients does not affect how long they have to wait.
 *
 * Work runs as it arrives for one slice of time. The rest waits in a lane, and waiting work gets one more slice at the
 * end of the iteration. Lanes take turns by slice, and the tasks of a lane by step.
 */
import { holdReads } from './read-throttle.ts';

const SLICE_MS = 2;
/** If reading and parsing alone take this long in one iteration, the remaining connections are not read in it. */
const READING_MS_MAX = 8;
const BACKLOG_REPORT_MS = 1_000;

export interface Task {
  /** Does a small amount of work. A task that has more must add itself to its lane again. It must not throw. */
  step(): void;
}

/** The tasks of each lane that has any, in the order in which the lanes get their next slice. */
const waiting: Set<Set<Task>> = new Set();
const backlogListeners: Set<() => void> = new Set();

interface ThreadState {
  /** The start of the current slice, or undefined if no client has been served since the last one ended. */
  sliceStart: number | undefined;
  isScheduled: boolean;
  backlogReportedAt: number;
}

/** Nodes that share a thread must also share its budget. */
const thread: ThreadState = { sliceStart: undefined, isScheduled: false, backlogReportedAt: Number.NEGATIVE_INFINITY };

/** A kind of work, such as one port's handshakes, which does not wait for the backlog of another kind. */
export class WorkLane {
  readonly #tasks: Set<Task> = new Set();

  get isEmpty(): boolean {
    return this.#tasks.size === 0;
  }

  /** Queues a task, unless it is already waiting. */
  add(task: Task): void {
    waiting.add(this.#tasks.add(task));
    schedule();
  }

  delete(task: Task): void {
    this.#tasks.delete(task);
  }
}

/** Returns true if the current slice has time left. It starts a slice if there is none. */
export function hasTime(): boolean {
  return usedMs() < SLICE_MS;
}

/** Accounts for input that Node.js has already read or parsed, and that therefore could not wait. */
export function noteInput(): void {
  if (usedMs() < READING_MS_MAX) return;
  const isHolding = holdReads();
  if (isHolding) reportBacklog();
}

/** Calls `listener` once a second while work is left over for later iterations. Returns a function that stops this. */
export function onBacklog(listener: () => void): () => void {
  backlogListeners.add(listener);
  return () => backlogListeners.delete(listener);
}

/** Returns true if work has recently been left over for later iterations. */
export function hasBacklog(): boolean {
  return performance.now() - thread.backlogReportedAt < 2 * BACKLOG_REPORT_MS;
}

function reportBacklog(): void {
  const now = performance.now();
  if (now - thread.backlogReportedAt < BACKLOG_REPORT_MS) return;
  thread.backlogReportedAt = now;
  for (const listener of backlogListeners) listener();
}

function usedMs(): number {
  const now = performance.now();
  thread.sliceStart ??= now;
  schedule();
  return now - thread.sliceStart;
}

function schedule(): void {
  if (thread.isScheduled) return;
  thread.isScheduled = true;
  setImmediate(startSlice);
}

function startSlice(): void {
  thread.sliceStart = performance.now();
  runStep();
}

/** `last` is the lane that has had the previous step of this slice. */
function runStep(last?: Set<Task>): void {
  if (last !== undefined && !hasTime()) {
    waiting.delete(last);
    if (last.size > 0) waiting.add(last);
    return endSlice();
  }
  for (const tasks of waiting) {
    const [task] = tasks;
    if (task === undefined) {
      waiting.delete(tasks);
      continue;
    }
    tasks.delete(task);
    // The promise callbacks and ticks that a step starts run before the next step, so their time counts too.
    void Promise.resolve().then(() => process.nextTick(runStep, tasks));
    return task.step();
  }
  endSlice();
}

function endSlice(): void {
  thread.sliceStart = undefined;
  thread.isScheduled = false;
  if (waiting.size === 0) return;
  reportBacklog();
  schedule();
}
