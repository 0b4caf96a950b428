/**
 * Declares task sets, and prints each start and end of a run with its time. The arguments are the package's directory,
 * and the node's options and a `TaskPlan` as JSON. SIGUSR2 causes an uncaught exception, and SIGHUP a `process.exit()`.
 */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import type { Task } from '../../../src/tasks.ts';

export interface TaskPlan {
  /** The count or the names of each set. */
  readonly sets: Readonly<Record<string, number | readonly string[]>>;
  /** How long a task needs after its signal. */
  readonly stopMs?: number;
  readonly fails?: boolean;
  /** An exit listener, which is added after the start or just before the exit, keeps working for this long. */
  readonly exitMs?: number;
  readonly isListenerLate?: boolean;
  /** The listener runs after all others instead, as those of the package signal-exit do. */
  readonly wrapsEmit?: boolean;
  /** Each task works in its own thread, in synchronous steps of this length, and appends them to this file. */
  readonly workers?: { readonly stepMs: number; readonly file: string };
}

export interface TaskEvent {
  readonly kind: 'start' | 'end';
  readonly task: string;
  readonly token: number;
  /** The machine's monotonic time in milliseconds, which all processes share. */
  readonly at: number;
}

const [root = '', options = '', planText = ''] = process.argv.slice(2);
const plan = JSON.parse(planText) as TaskPlan;
const load = createRequire(join(root, 'package.json'));
const { FunkNode, formatEndpoint } = load('funknode') as typeof import('../../../src/index.ts');
const { runTasks } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

const running = new Map<string, number>();
const print = (line: string): unknown => writeSync(1, `${line}\n`);
const record = (kind: TaskEvent['kind'], task: string, token: number): unknown =>
  print(JSON.stringify({ kind, task, token, at: Number(process.hrtime.bigint()) / 1e6 } satisfies TaskEvent));

const node = new FunkNode(JSON.parse(options));
for (const [set, keys] of Object.entries(plan.sets)) {
  const work: Task = async ({ key, token, signal }) => {
    const task = `${set}/${key}`;
    record('start', task, token);
    running.set(task, token);
    const workerData = { ...plan.workers, task, token };
    const worker = plan.workers && new Worker(new URL('blocking-steps.js', import.meta.url), { workerData });
    try {
      if (plan.fails === true) throw new Error('no password');
      if (!signal.aborted) await once(signal, 'abort');
      await sleep(plan.stopMs ?? 0);
    } finally {
      await worker?.terminate();
      running.delete(task);
      record('end', task, token);
    }
  };
  runTasks(node, set, keys as number, work, { onError: () => undefined });
}

function finishAtExit(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, plan.exitMs ?? 0);
  for (const [task, token] of running) record('end', task, token);
}

node.subscribe((event) => event.kind === 'leaderChanged' && print(`leader ${event.leader}`));
process.once('SIGTERM', () => void node.stop());
process.once('SIGUSR2', () => {
  throw new Error('a bug');
});
process.once('SIGHUP', () => {
  if (plan.isListenerLate === true) process.on('exit', finishAtExit);
  process.exit(3);
});
await node.start();
if (plan.wrapsEmit === true) {
  const emit = process.emit.bind(process) as (...values: unknown[]) => boolean;
  const wrapper = (...values: unknown[]): boolean => {
    const hadListeners = emit(...values);
    if (values[0] === 'exit') finishAtExit();
    return hadListeners;
  };
  Object.assign(process, { emit: wrapper });
} else if (plan.isListenerLate !== true) process.on('exit', finishAtExit);
const addresses = ['serf', 'clusterfunk.management'].map((name) => node.view().endpoints.get(`ep.${name}`));
print(`started ${addresses.map((address) => address && formatEndpoint(address)).join(' ')}`);
