/**
 * Lets a test trigger schedules. Each schedule has its own clock, which all nodes share. A trigger advances that clock
 * to the next scheduled time, and the production code then decides which node runs the job. The clock starts at the
 * previous scheduled time, so a job never runs early just because the test happened to start shortly before the hour.
 */
import { InvalidArgumentError, describeValue } from '../base/arguments.ts';
import { abortable } from '../api/abortable.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { NotReadyError } from '../node/library/node-ready.ts';
import { NotRunningError } from '../node/node-runner.ts';
import type { Run, ScheduledJob } from '../recipes/schedule/schedule-definition.ts';
import type { Timetable } from '../recipes/schedule/timetable.ts';
import type { ClusterClock } from './cluster-clock.ts';

const POLL_MS = 10;
/**
 * How long to wait for a triggered run to start. This must be longer than an election, and longer than the default
 * lease, in case a process died during the previous run.
 */
const START_TIMEOUT_MS = 30_000;
/** The time allowed for a node to record the outcome of a run. */
const RECORD_MS = 250;

export interface TriggerOptions {
  /** The schedule's namespace. Default: the only namespace that has a schedule with this name. */
  readonly namespace?: string | undefined;
}

export interface TriggeredRun {
  /** The node that ran the job. */
  readonly node: FunkNode;
  /** The scheduled time, which the job received as `run.at`. */
  readonly at: Date;
}

interface StartedRun extends TriggeredRun {
  readonly result: Promise<void>;
}

export class ScheduleControl {
  readonly name: string;
  readonly namespace: string;
  /** The offset of the schedule's clock from the cluster's clock. */
  shiftMs: number;
  times: Timetable;
  /** Callbacks that wake the schedule early, one for each pending sleep. */
  readonly sleepers: Set<() => void> = new Set();
  readonly #clock: ClusterClock;
  readonly #running: Set<Run> = new Set();
  readonly #listeners: Set<(run: StartedRun) => void> = new Set();
  #unfinishedAt = Number.POSITIVE_INFINITY;
  #lastStart: Promise<unknown> = Promise.resolve();

  constructor(id: { readonly name: string; readonly namespace: string }, times: Timetable, clock: ClusterClock) {
    this.name = id.name;
    this.namespace = id.namespace;
    this.times = times;
    this.#clock = clock;
    this.shiftMs = (times.newest(-1, clock.applicationWall) ?? clock.applicationWall) - clock.applicationWall;
  }

  get isBusy(): boolean {
    return [...this.#running].some(({ signal }) => !signal.aborted);
  }

  /** Returns the times of the next run and of a run that has not succeeded, on the application's clock. */
  dueTimes(): number[] {
    const next = this.times.next(this.#clock.applicationWall + this.shiftMs);
    return [next - this.shiftMs, this.#unfinishedAt - this.shiftMs];
  }

  /** Makes the schedule read its clock again. */
  wake(): void {
    for (const wake of [...this.sleepers]) wake();
  }

  /** Wraps the job, so that a trigger can detect when it starts and finishes. */
  observe(job: ScheduledJob, node: FunkNode): ScheduledJob {
    return async (run) => {
      this.#running.add(run);
      this.#unfinishedAt = run.at.getTime();
      const result = (async () => await job(run))();
      for (const listener of this.#listeners) listener({ node, at: run.at, result });
      await result.finally(() => this.#running.delete(run));
      this.#unfinishedAt = Number.POSITIVE_INFINITY;
    };
  }

  async trigger(stopped: AbortSignal): Promise<TriggeredRun> {
    // Without this queue, concurrent triggers would skip every scheduled time except the last.
    const starting = this.#lastStart.then(() => this.#start(stopped));
    this.#lastStart = Promise.allSettled([starting]);
    const { node, at, result } = await starting;
    await abortable<unknown>(stopped, (resolve) => {
      result.then(resolve, resolve);
      return () => undefined;
    });
    await this.#clock.skip(this.#clock.sleep(RECORD_MS));
    await result;
    return { node, at };
  }

  async #start(stopped: AbortSignal): Promise<StartedRun> {
    const now = this.#clock.applicationWall + this.shiftMs;
    const at = this.times.next(now);
    if (at === Number.POSITIVE_INFINITY)
      throw new InvalidArgumentError(`schedule "${this.name}" has no more scheduled runs`);
    const started: StartedRun[] = [];
    const listener = (run: StartedRun): void => void (run.at.getTime() >= at && started.push(run));
    this.#listeners.add(listener);
    this.shiftMs += at - now;
    this.wake();
    try {
      for (let waitedMs = 0; waitedMs < START_TIMEOUT_MS;) {
        if (started[0] !== undefined) return started[0];
        if (stopped.aborted)
          throw new NotRunningError(`the test cluster was stopped before schedule "${this.name}" ran`);
        // Runs do not overlap, and the previous one may need real time to finish.
        const { isBusy } = this;
        await (isBusy ? this.#clock.sleep(POLL_MS) : this.#clock.skip(this.#clock.sleep(POLL_MS)));
        if (!isBusy) waitedMs += POLL_MS;
      }
    } finally {
      this.#listeners.delete(listener);
    }
    throw new NotReadyError(
      `no node ran schedule "${this.name}": it was stopped, or every node that registered it is down, paused or cut off from the majority`,
    );
  }
}

export class Schedules {
  readonly #clock: ClusterClock;
  readonly all: ScheduleControl[] = [];

  constructor(clock: ClusterClock) {
    this.#clock = clock;
  }

  register(id: { readonly name: string; readonly namespace: string }, times: Timetable): ScheduleControl {
    const known = this.all.find(({ name, namespace }) => name === id.name && namespace === id.namespace);
    const control = known ?? new ScheduleControl(id, times, this.#clock);
    if (known === undefined) this.all.push(control);
    control.times = times;
    return control;
  }

  find(name: string, { namespace }: TriggerOptions): ScheduleControl {
    const candidates = this.all.filter((one) => namespace === undefined || one.namespace === namespace);
    const [found, ...others] = candidates.filter((one) => one.name === name);
    if (found === undefined) {
      const where = namespace === undefined ? '' : ` in namespace ${describeValue(namespace)}`;
      const names = [...new Set(candidates.map((one) => `"${one.name}"`))].join(', ');
      const advice =
        names === '' ? 'create it with coordination(node, …).schedule(…)' : `the available schedules are ${names}`;
      throw new InvalidArgumentError(`no node has a schedule named ${describeValue(name)}${where}; ${advice}`);
    }
    if (others.length === 0) return found;
    const namespaces = [found, ...others].map((one) => `"${one.namespace}"`).join(', ');
    throw new InvalidArgumentError(`schedule "${name}" exists in the namespaces ${namespaces}: pass options.namespace`);
  }
}
