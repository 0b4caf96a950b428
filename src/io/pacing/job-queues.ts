/** Runs the jobs of many connections within the time budget: each connection's in order, and the connections in turn. */
import { hasTime, WorkLane, type Task } from './time-budget.ts';

/** It must not throw. */
type Job = () => void;

export class JobQueues {
  readonly #lane: WorkLane = new WorkLane();
  readonly #jobs: Map<object, Job[]> = new Map();
  #size = 0;

  /** The number of waiting jobs. */
  get size(): number {
    return this.#size;
  }

  isWaiting(connection: object): boolean {
    return this.#jobs.has(connection);
  }

  /** Runs `job` now if there is time and no job is waiting, and otherwise in the connection's turn. */
  run(connection: object, job: Job): void {
    if (this.#size === 0 && hasTime()) job();
    else this.#add(connection, job);
  }

  #add(connection: object, job: Job): void {
    this.#size += 1;
    const earlier = this.#jobs.get(connection);
    if (earlier === undefined) this.#start(connection, [job]);
    else earlier.push(job);
  }

  /** Resolves in the connection's turn. It always queues, because the work only starts after this has returned. */
  turn(connection: object): Promise<void> {
    return new Promise((resolve) => this.#add(connection, resolve));
  }

  #start(connection: object, jobs: Job[]): void {
    const task: Task = {
      step: () => {
        const job = jobs.shift() as Job;
        this.#size -= 1;
        if (jobs.length === 0) this.#jobs.delete(connection);
        else this.#lane.add(task);
        job();
      },
    };
    this.#jobs.set(connection, jobs);
    this.#lane.add(task);
  }
}

const CONTINUATIONS: JobQueues = new JobQueues();

/**
 * Resolves when there is time for more work. Await it before costly work that follows a wait which many requests share,
 * such as the wait for a leader, because they would otherwise all continue in the same iteration.
 */
export function whenBudgetAllows(): Promise<void> {
  return CONTINUATIONS.turn(CONTINUATIONS);
}
