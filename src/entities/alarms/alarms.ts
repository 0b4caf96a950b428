/**
 * Wakes this node's entities when they are due. Only the near future is held in memory: the store is scanned at an
 * interval and whenever the shard map changes, and entities report the alarms that they set in between. Waking an
 * entity twice is harmless, because its row decides whether it is due.
 */
import { backoffMs } from '../../base/backoff.ts';
import { withoutContext } from '../../io/no-context.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { BaseContext } from '../base-context.ts';
import type { Caller } from '../caller.ts';
import type { Host } from '../hosting/host.ts';
import type { Placement } from '../placement.ts';
import { ALARM_TIMEOUT_MS } from './alarm-ids.ts';
import type { Due } from '../store/store.ts';

const SCAN_INTERVAL_MS = 10_000;
const HORIZON_MS = 2 * SCAN_INTERVAL_MS;
const PAGE_SIZE = 1_000;
const SCHEDULED_MAX = 100_000;
const RUNNING_MAX = 256;
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 60_000;

interface AlarmContext extends BaseContext {
  readonly placement: Placement;
  readonly caller: Caller;
  readonly host: Host;
}

export class Alarms {
  readonly #runtime: AlarmContext;
  /** An entry stays until its entity is woken, so it can be waiting for its timer or in `#ready`. */
  readonly #scheduled: Map<string, { readonly at: number; readonly timer: Timer }> = new Map();
  readonly #failures: Map<string, { readonly count: number; readonly retryAt: number }> = new Map();
  /** The entities that are due but wait for others to finish. */
  #ready: string[] = [];
  #nextReady: string[] = [];
  readonly #running: Set<string> = new Set();
  /** The times that were reported for running entities. They are scheduled when the run ends. */
  readonly #deferred: Map<string, number> = new Map();
  /** Whether the last scan failed. The retries during one outage are not reported again. */
  #isScanFailing = false;
  #scanTimer: Timer | undefined;
  #scan: 'idle' | 'running' | 'outdated' | 'closed' = 'idle';

  constructor(runtime: AlarmContext) {
    this.#runtime = runtime;
  }

  get isBusy(): boolean {
    return this.#running.size > 0 || this.#scan === 'running';
  }

  schedule(entity: string, dueAt: number): void {
    if (this.#running.has(entity)) return void this.#deferred.set(entity, dueAt);
    const at = Math.max(dueAt, this.#failures.get(entity)?.retryAt ?? 0);
    const delayMs = at - this.#runtime.wall();
    const known = this.#scheduled.get(entity);
    const hasEarlierAlarm = known !== undefined && known.at <= at;
    if (this.#scan === 'closed' || delayMs > HORIZON_MS || hasEarlierAlarm) return;
    if (known === undefined && this.#scheduled.size >= SCHEDULED_MAX) return;
    known?.timer.cancel();
    const timer = this.#runtime.timers.after(Math.max(0, Math.ceil(delayMs)), () => {
      this.#nextReady.push(entity);
      this.#wakeReady();
    });
    this.#scheduled.set(entity, { at, timer });
  }

  scan(): void {
    if (this.#scan === 'idle') void this.#scanNow();
    else if (this.#scan === 'running') this.#scan = 'outdated';
  }

  close(): void {
    this.#scan = 'closed';
    this.#scanTimer?.cancel();
    for (const { timer } of this.#scheduled.values()) timer.cancel();
    this.#ready = [];
    this.#nextReady = [];
  }

  async #scanNow(): Promise<void> {
    const { timers, report } = this.#runtime;
    this.#scan = 'running' as const;
    this.#scanTimer?.cancel();
    const failure = await this.#readDue().then(
      () => undefined,
      (error: unknown) => ({ error }),
    );
    const state = this.#scan as string;
    if (state === 'closed') return;
    if (failure !== undefined && !this.#isScanFailing) report(failure.error, 'reading the alarms');
    this.#isScanFailing = failure !== undefined;
    this.#scan = 'idle';
    const delayMs = failure !== undefined ? RETRY_MS_MIN : state === 'outdated' ? 0 : SCAN_INTERVAL_MS;
    this.#scanTimer = timers.after(delayMs, () => this.scan());
  }

  async #readDue(): Promise<void> {
    const { store, wall } = this.#runtime;
    const now = wall();
    for (const [entity, { retryAt }] of this.#failures) if (retryAt + RETRY_MS_MAX < now) this.#failures.delete(entity);
    let page: readonly Due[] = [];
    do {
      page = await store.due(Math.ceil(now) + HORIZON_MS, page.at(-1), PAGE_SIZE);
      for (const { entity, dueAt } of page) if (this.#isOwn(entity)) this.schedule(entity, dueAt);
    } while (page.length === PAGE_SIZE && this.#scheduled.size < SCHEDULED_MAX && this.#scan !== 'closed');
  }

  #isOwn(entity: string): boolean {
    return this.#runtime.placement.placeOf(entity)?.owner === this.#runtime.placement.self;
  }

  #wakeReady(): void {
    while (this.#running.size < RUNNING_MAX) {
      // Two stacks form the queue, because `shift` copies a large array.
      if (this.#ready.length === 0) [this.#ready, this.#nextReady] = [this.#nextReady.reverse(), this.#ready];
      const entity = this.#ready.pop();
      if (entity === undefined) return;
      const wasScheduled = this.#scheduled.delete(entity);
      if (wasScheduled && this.#isOwn(entity)) void this.#wake(entity);
    }
  }

  async #wake(entity: string): Promise<void> {
    const { caller, host } = this.#runtime;
    this.#running.add(entity);
    try {
      // The alarm's timer may have inherited the context of the method that set it.
      const target = { kind: 'alarm', entity, method: 'onAlarm', payload: '[]' } as const;
      await withoutContext(() => caller.call(target, { timeoutMs: ALARM_TIMEOUT_MS }));
      this.#failures.delete(entity);
    } catch (error) {
      if (this.#scan === 'closed') return;
      // Expired receipts can wait behind a long method. The next scan finds the row again.
      if (!host.isBusyWithoutAlarm(entity)) this.#onFailure(entity, error);
    }
    this.#running.delete(entity);
    const dueAt = this.#deferred.get(entity);
    this.#deferred.delete(entity);
    if (dueAt !== undefined) this.schedule(entity, dueAt);
    this.#wakeReady();
  }

  #onFailure(entity: string, error: unknown): void {
    const { wall, report } = this.#runtime;
    const count = this.#failures.get(entity)?.count ?? 0;
    const retryAt = wall() + backoffMs(count, RETRY_MS_MIN, RETRY_MS_MAX);
    this.#failures.set(entity, { count: count + 1, retryAt });
    this.#deferred.set(entity, retryAt);
    report(error, `the alarm of ${entity}`);
  }
}
