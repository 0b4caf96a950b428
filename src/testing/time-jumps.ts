/**
 * Advances a test cluster by more time than can be simulated. The application's clock jumps from one alarm, scheduled
 * run, delayed queue item or waking task to the next. The nodes' own clocks do not jump, so leaders, shards and locks stay
 * in place.
 */
import { hostOf } from '../api/node-host.ts';
import type { EntityRuntime } from '../entities/runtime.ts';
import type { LeaseId } from '../model/kv/kv.ts';
import { decodeText, reading, REVOKE_MS } from '../recipes/store/store.ts';
import type { NodeStore } from '../recipes/store/node-store.ts';
import type { Schedules } from './schedules.ts';
import { findMajority, type SettlingCluster } from './settling.ts';
import type { TaskTimers } from './task-timers.ts';

/** Shorter gaps are simulated, because entities keep timers for alarms that are up to 20 s away. */
const JUMP_MS_MIN = 21_000;
/** The time that is simulated after a jump, for the work that has become due. */
const WORK_MS = 100;
/** A queue's consumers read the clock once a second. */
const QUEUE_LEAD_MS = 1_000;
/** The real time for which a running alarm or scheduled job delays the next jump. */
const BUSY_MS_MAX = 2_000;
const POLL_MS = 5;
/** A timer takes at least a millisecond, even if it is already due. */
const WAKE_MS = 1.5;

export class TimeJumps {
  readonly #cluster: SettlingCluster;
  readonly #schedules: Schedules;
  /** The leases that time a queue item's back-off, and when each ends on the application's clock. */
  #backOffs: Map<LeaseId, number> = new Map();
  #busyMs = 0;

  constructor(cluster: SettlingCluster, schedules: Schedules) {
    this.#cluster = cluster;
    this.#schedules = schedules;
  }

  async advance(ms: number): Promise<void> {
    const { clock, stopped } = this.#cluster;
    const end = clock.applicationWall + ms;
    for (let isLast = false; !stopped.aborted;) {
      await this.#finishWork();
      if (isLast) return;
      // After an error, the store is unavailable, so nothing can run.
      const next = await clock.skip(this.#findNext(end).catch(() => end));
      if (await this.#wakeTasksBefore(next)) continue;
      const gapMs = next - clock.applicationWall;
      if (gapMs >= JUMP_MS_MIN) this.#jump(gapMs);
      else if (gapMs > 0) await clock.skip(clock.sleep(gapMs));
      await clock.skip(this.#endBackOffs());
      isLast = next === end;
    }
  }

  get #runtimes(): EntityRuntime[] {
    const running = this.#cluster.nodes.filter(({ isActive }) => isActive);
    const all = running.flatMap(({ node }) => [...hostOf(node).entityServices.values()] as EntityRuntime[]);
    return all.filter(({ admission }) => admission.isAdmitted);
  }

  /** A paused process cannot wake its tasks. */
  get #taskTimers(): TaskTimers[] {
    return this.#cluster.nodes.filter(({ isActive }) => isActive).map(({ taskTimers }) => taskTimers);
  }

  get #nextTaskInMs(): number {
    return Math.min(...this.#taskTimers.map(({ nextInMs }) => nextInMs));
  }

  /** Returns false if no task is due before `limit`. */
  async #wakeTasksBefore(limit: number): Promise<boolean> {
    const { clock, nodes, stopped } = this.#cluster;
    // A task can create an alarm, a schedule or a queue item, which may be due before the limit.
    const hasOtherWork = nodes.some(({ node, contexts }) => contexts.size + hostOf(node).entityServices.size > 0);
    let hasWoken = false;
    while (!stopped.aborted && !(hasWoken && hasOtherWork)) {
      const gapMs = Math.floor(this.#nextTaskInMs);
      if (clock.applicationWall + gapMs >= limit) break;
      if (gapMs >= (hasOtherWork ? JUMP_MS_MIN : 1)) this.#jump(gapMs);
      else if (gapMs > 0) await clock.skip(clock.sleep(gapMs));
      await clock.skip(clock.sleep(WAKE_MS));
      await this.#finishTaskSteps();
      hasWoken = true;
    }
    return hasWoken;
  }

  /** A step that uses only the cluster ends in simulated time. One that takes longer probably waits for real I/O. */
  async #finishTaskSteps(): Promise<void> {
    const { clock } = this.#cluster;
    for (let ms = 0; this.#taskTimers.some((timers) => timers.isBusy()); ms += POLL_MS) {
      if (ms < WORK_MS) await clock.skip(clock.sleep(POLL_MS));
      else if (this.#nextTaskInMs > WORK_MS) await clock.sleep(POLL_MS);
      else return;
    }
  }

  #jump(ms: number): void {
    this.#cluster.clock.jumpedMs += ms;
    for (const { alarms } of this.#runtimes) alarms.scan();
    for (const schedule of this.#schedules.all) schedule.wake();
    for (const { taskTimers } of this.#cluster.nodes) taskTimers.onJump();
  }

  async #finishWork(): Promise<void> {
    const { clock } = this.#cluster;
    await clock.skip(clock.sleep(WORK_MS));
    await this.#finishTaskSteps();
    const workers = [...this.#runtimes.map(({ alarms }) => alarms), ...this.#schedules.all];
    for (; workers.some(({ isBusy }) => isBusy); this.#busyMs += POLL_MS) {
      if (this.#busyMs >= BUSY_MS_MAX) return;
      await clock.sleep(POLL_MS);
    }
    if (this.#busyMs > 0) await clock.skip(clock.sleep(WORK_MS));
    this.#busyMs = 0;
  }

  /** Returns the next time up to `end` at which something is due. */
  async #findNext(end: number): Promise<number> {
    const majority = findMajority(this.#cluster);
    const store = majority[0]?.source.createStore();
    if (store === undefined) return end;
    const now = this.#cluster.clock.applicationWall;
    const times = this.#schedules.all.flatMap((schedule) => schedule.dueTimes());
    for (const runtime of this.#runtimes.filter((one) => majority.some(({ node }) => node === one.node)))
      for (const { dueAt } of await runtime.store.due(end + 1, undefined, 1_000)) times.push(dueAt);
    for (const due of await this.#readDelays(store)) times.push(due - QUEUE_LEAD_MS > now ? due - QUEUE_LEAD_MS : due);
    await this.#readBackOffs(store);
    // Overdue work is failing. It gets further chances at doubling intervals.
    return [...times, ...this.#backOffs.values()].reduce((first, at) => Math.min(first, now + Math.abs(at - now)), end);
  }

  async #readDelays(store: NodeStore): Promise<number[]> {
    const contexts = this.#cluster.nodes.flatMap((node) => [...node.contexts]);
    const times: number[] = [];
    for (const prefix of new Set(contexts.map((context) => context.key('.queue/'))))
      for (const { key } of (await store.read(reading({ prefix }, { keysOnly: true }))).kvs) {
        const [, directory, due] = decodeText(key).slice(prefix.length).split('/');
        if (directory === 'timers') times.push(Number(due));
      }
    return times;
  }

  async #readBackOffs(store: NodeStore): Promise<void> {
    const { nodes, replaced } = this.#cluster;
    const granted = [...nodes, ...replaced].flatMap(({ contexts }) =>
      [...contexts].flatMap((one) => [...one.timerLeases]),
    );
    const live = new Set(granted.length > 0 ? await store.leases() : []);
    this.#backOffs = new Map(granted.filter(([lease]) => live.has(lease)));
  }

  async #endBackOffs(): Promise<void> {
    for (const [lease, at] of this.#backOffs) {
      if (at > this.#cluster.clock.applicationWall) continue;
      // A lease that cannot be revoked now is found again before the next jump.
      await findMajority(this.#cluster)[0]
        ?.source.createStore()
        .revoke(lease, REVOKE_MS)
        .catch(() => undefined);
    }
  }
}
