/** Starts a worker thread. */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import type { WorkerSource } from './worker-source.ts';

export function startWorker(source: WorkerSource, options: WorkerOptions): Worker {
  // The embedding program's flags, such as --input-type, can prevent the worker from starting. In `argv`, it can
  // still read them.
  const own = { ...options, execArgv: [], argv: process.execArgv };
  return 'file' in source ? new Worker(source.file, own) : new Worker(source.code, { ...own, eval: true });
}
