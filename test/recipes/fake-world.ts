/** Simulates several processes on one store with mock timers, so leases that last seconds take no real time. */
import { mock } from 'node:test';
import { Context } from '../../src/recipes/context.ts';
import { Coordination } from '../../src/recipes/coordination.ts';
import { type FakeClient, FakeStore } from './fake-store.ts';
import { QueuedStore } from '../../src/recipes/store/queued-store.ts';
import { SYSTEM_TIMERS } from '../../src/io/system-timers.ts';

export const TTL_MS = 10_000;
const STEP_MS = 100;
/** The real `setImmediate`, which lets all work run that is not waiting for a timer. */
const { setImmediate: soon } = globalThis;

export interface FakeProcess {
  readonly shared: Coordination;
  readonly context: Context;
  readonly connection: FakeClient;
  /** How far this process's wall clock is ahead, which tests can set. */
  readonly clock: { aheadMs: number };
}

export class FakeWorld implements AsyncDisposable {
  readonly store: FakeStore = new FakeStore();
  readonly #processes: FakeProcess[] = [];

  constructor() {
    mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.UTC(2030, 0, 1) });
  }

  start(aheadMs = 0, ttlMs: number = TTL_MS): FakeProcess {
    const clock = { aheadMs };
    const clocks = { monotonic: (): number => Date.now(), wall: (): number => Date.now() + clock.aheadMs };
    const connection = this.store.connect();
    const store = new QueuedStore(connection, SYSTEM_TIMERS);
    const context = new Context({ store, clocks, namespace: 'test', ttlSeconds: ttlMs / 1_000 });
    const started = { shared: new Coordination(context), context, connection, clock };
    this.#processes.push(started);
    return started;
  }

  /** Advances time in steps, and lets all processes run. */
  async pass(ms: number, stepMs: number = STEP_MS): Promise<void> {
    await settled();
    for (let left = ms; left > 0; left -= stepMs) {
      mock.timers.tick(Math.min(stepMs, left));
      this.store.expire();
      await settled();
    }
  }

  /** Advances time while all event loops are blocked. */
  block(ms: number): void {
    mock.timers.setTime(Date.now() + ms);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { connection } of this.#processes) connection.mend();
    const closed = Promise.all(this.#processes.map(({ shared }) => shared.close()));
    await this.pass(STEP_MS);
    // Closing waits for queue items that the test has left unfinished.
    await this.pass(TTL_MS, TTL_MS);
    await closed;
    mock.timers.reset();
  }
}

/** Resolves when all work that is not waiting for a timer has run. */
export async function settled(): Promise<void> {
  for (let turn = 0; turn < 4 || process.getActiveResourcesInfo().includes('Immediate'); turn++)
    await new Promise<void>((resolve) => {
      soon(resolve);
    });
}

export { sleep } from './fake-store.ts';
