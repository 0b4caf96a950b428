/** Checks the promises of `runTasks` from the runs alone. It knows nothing about shards, carriers or plans. */
import { Violation } from './violation.ts';

export interface SimulatedRun {
  readonly process: { readonly name: string };
  readonly token: number;
  /** What the task's `held()` would return now. */
  isHeld(): boolean;
}

/** The tasks that a process declares and runs, each as `set/key`. */
export interface ProcessTasks {
  readonly declared: readonly string[];
  readonly running: readonly string[];
}

export class TaskOracle {
  readonly #latest: Map<string, SimulatedRun> = new Map();

  onStart(task: string, run: SimulatedRun): void {
    const earlier = this.#latest.get(task);
    this.#latest.set(task, run);
    if (earlier === undefined) return;
    const runs = `${earlier.process.name} (${earlier.token}) and ${run.process.name} (${run.token})`;
    if (earlier.isHeld()) throw new Violation(`TASKS: ${task} runs twice, on ${runs}`);
    if (run.token < earlier.token + Number(run.process !== earlier.process))
      throw new Violation(`TASKS: the token of ${task} has not risen between ${runs}`);
  }

  /** Describes a task that runs nowhere, or processes of one kind whose numbered tasks differ by more than one. */
  lacking(processes: readonly ProcessTasks[], hasEqualWeights: boolean): string | undefined {
    const running = new Set(processes.flatMap((process) => process.running));
    const missing = processes.flatMap(({ declared }) => declared).find((task) => !running.has(task));
    if (missing !== undefined) return `${missing} runs nowhere`;
    const numbered = (tasks: readonly string[]): string[] => tasks.filter((task) => /\/\d+$/.test(task));
    for (const { declared } of hasEqualWeights ? processes : []) {
      const alike = processes.filter((other) => String(other.declared) === String(declared));
      for (const prefix of new Set(['', ...numbered(declared).map((task) => task.replace(/\d+$/, ''))])) {
        const counts = alike.map((one) => numbered(one.running).filter((task) => task.startsWith(prefix)).length);
        if (Math.max(...counts) - Math.min(...counts) > 1) return `the tasks ${prefix}* are spread as ${counts}`;
      }
    }
    return undefined;
  }
}
