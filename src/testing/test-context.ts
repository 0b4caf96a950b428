/** The context that `coordination(node)` uses when the node belongs to a test cluster. */
import { MessageChannel } from 'node:worker_threads';
import type { LeaseId } from '../model/kv/kv.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import { Context, type ContextDependencies } from '../recipes/context.ts';
import { CronExpression } from '../recipes/schedule/cron.ts';
import type { Clocks } from '../recipes/lease-clock.ts';
import type { RunningWork } from '../recipes/running-work.ts';
import type { ScheduleDefinition } from '../recipes/schedule/schedule-definition.ts';
import type { Session } from '../recipes/session.ts';
import { Timetable } from '../recipes/schedule/timetable.ts';
import type { ClusterClock } from './cluster-clock.ts';
import type { ScheduleControl, Schedules } from './schedules.ts';

interface TestEnvironment {
  readonly node: FunkNode;
  readonly schedules: Schedules;
  readonly clocks: Clocks;
  readonly clusterClock: ClusterClock;
}

export class TestContext extends Context {
  /** A job that a test has left blocked must not exceed the test runner's timeout, which is often 5 s. */
  override readonly stopTimeoutMs: number = 3_000;
  /** The latest session's lease. All locks and ephemeral keys are attached to it. */
  lease: LeaseId | undefined;
  /** The leases from `grantTimer`, and when each is due to end. */
  readonly timerLeases: Map<LeaseId, number> = new Map();
  readonly #clocks: Clocks;
  readonly #deps: ContextDependencies;
  readonly #node: FunkNode;
  readonly #schedules: Schedules;
  readonly #clusterClock: ClusterClock;

  /** The recipes use `clocks`, which can jump. The session uses `deps.clocks`, so that a jump does not end it. */
  constructor(deps: ContextDependencies, { node, schedules, clocks, clusterClock }: TestEnvironment) {
    super(deps);
    this.#deps = deps;
    this.#node = node;
    this.#schedules = schedules;
    this.#clocks = clocks;
    this.#clusterClock = clusterClock;
  }

  override get clocks(): Clocks {
    return this.#clocks;
  }

  override async grantTimer(ms: number): Promise<LeaseId> {
    const lease = await super.grantTimer(ms);
    this.timerLeases.set(lease, this.clocks.wall() + Math.ceil(ms));
    return lease;
  }

  /** The application's work runs in real time, so the stop must not skip ahead. */
  override awaitWork(limitMs: number): Promise<void> {
    return this.#clusterClock.hold(super.awaitWork(limitMs), this.closed);
  }

  /** Yields without a timer, because the mock timers of `node:test` would never fire it. */
  protected override async yieldToEventLoop(): Promise<void> {
    const { port1 } = new MessageChannel();
    await new Promise((resolve) => port1.once('close', resolve).close());
  }

  override async session(): Promise<Session> {
    const session = await super.session();
    this.lease = session.lease;
    return session;
  }

  override prepareSchedule(
    definition: ScheduleDefinition,
    timezone: string | undefined,
  ): [Context, ScheduleDefinition] {
    const { name, times, job } = definition;
    const timetable = new Timetable(typeof times === 'string' ? new CronExpression(times, timezone) : times);
    const control = this.#schedules.register({ name, namespace: this.#deps.namespace }, timetable);
    const { clocks, timers } = this;
    const shifted: ContextDependencies = {
      ...this.#deps,
      // Both clocks move together, so the schedule does not report a clock step.
      clocks: { monotonic: () => clocks.monotonic() + control.shiftMs, wall: () => clocks.wall() + control.shiftMs },
      timers: wakeableTimers(timers, control),
    };
    return [new ScheduleContext(shifted, this), { ...definition, job: control.observe(job, this.#node) }];
  }
}

/**
 * A context that uses the schedule's clock but shares its parent's session, because a trigger must not expire that
 * session's lease.
 */
class ScheduleContext extends Context {
  readonly #parent: Context;

  constructor(deps: ContextDependencies, parent: Context) {
    super(deps);
    this.#parent = parent;
  }

  override get closed(): AbortSignal {
    return this.#parent.closed;
  }

  override get released(): AbortSignal {
    return this.#parent.released;
  }

  override get work(): RunningWork {
    return this.#parent.work;
  }

  override get isDisconnected(): boolean {
    return this.#parent.isDisconnected;
  }

  override session(): Promise<Session> {
    return this.#parent.session();
  }

  override delayClose(work: Promise<void>): Promise<void> {
    return this.#parent.delayClose(work);
  }

  override isOtherSessionAlive(lease: LeaseId): Promise<boolean> {
    return this.#parent.isOtherSessionAlive(lease);
  }
}

/**
 * Returns timers that also fire early when the schedule is triggered. This is safe because a schedule rereads its clock
 * after each sleep.
 */
function wakeableTimers(timers: Timers, { sleepers }: ScheduleControl): Timers {
  return {
    now: () => timers.now(),
    soon: (callback) => timers.soon(callback),
    after: (ms, callback) => {
      const cancel = (): void => {
        sleepers.delete(wake);
        timer.cancel();
      };
      const fire = (): void => {
        cancel();
        callback();
      };
      const wake = (): void => {
        cancel();
        timer = timers.soon(fire);
      };
      let timer = timers.after(ms, fire);
      sleepers.add(wake);
      return { cancel, keepAlive: (isWanted) => timer.keepAlive(isWanted) };
    },
  };
}
