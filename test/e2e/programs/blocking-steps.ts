/** A worker thread that works on a task in steps that cannot be interrupted, and appends each step to a file. */
import { execFileSync } from 'node:child_process';
import { workerData } from 'node:worker_threads';

export interface Step {
  readonly task: string;
  readonly token: number;
  /** The machine's monotonic time in milliseconds. A step lasts at least until `until`. */
  readonly from: number;
  readonly until: number;
}

const { stepMs, file, task, token } = workerData as Pick<Step, 'task' | 'token'> & { stepMs: number; file: string };

for (;;) {
  const from = Number(process.hrtime.bigint()) / 1e6;
  // A child records the step, so that there is a record of exactly the steps that have begun.
  const line = JSON.stringify({ task, token, from, until: from + stepMs } satisfies Step);
  execFileSync('/bin/sh', ['-c', 'echo "$1" >> "$2"; exec sleep "$3"', 'step', line, file, String(stepMs / 1_000)]);
}
