/** Several processes on one store, in driven time: leases of seconds take no time. */
import { mock } from 'node:test';
import { Context } from '../../src/recipes/context.ts';
import { Coordination } from '../../src/recipes/coordination.ts';
import { type FakeClient, FakeStore } from './fake-store.ts';

export const TTL_MS = 10_000;
const STEP_MS = 100;
/** Not driven: lets everything happen that waits for no time. */
const { setImmediate: soon } = globalThis;

export interface FakeProcess {
  readonly shared: Coordination;
  readonly connection: FakeClient;
  /** How far the wall clock of this process is ahead. Tests set it. */
  readonly clock: { aheadMs: number };
}

export class FakeWorld implements AsyncDisposable {
  readonly store: FakeStore = new FakeStore();
  readonly #processes: FakeProcess[] = [];

  constructor() {
    mock.timers.enable({ apis: ['setTimeout', 'Date'], now: Date.UTC(2030, 0, 1) });
  }

  start(aheadMs = 0): FakeProcess {
    const clock = { aheadMs };
    const clocks = { monotonic: (): number => Date.now(), wall: (): number => Date.now() + clock.aheadMs };
    const connection = this.store.connect();
    const context = new Context({ store: connection, clocks, namespace: 'test', ttlSeconds: TTL_MS / 1_000 });
    const started = { shared: new Coordination(context), connection, clock };
    this.#processes.push(started);
    return started;
  }

  /** Time passes, and everybody acts in it. */
  async pass(ms: number, stepMs: number = STEP_MS): Promise<void> {
    await settled();
    for (let left = ms; left > 0; left -= stepMs) {
      mock.timers.tick(Math.min(stepMs, left));
      this.store.expire();
      await settled();
    }
  }

  /** Time passes while every event loop stands still. */
  block(ms: number): void {
    mock.timers.setTime(Date.now() + ms);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { connection } of this.#processes) connection.mend();
    const closed = Promise.all(this.#processes.map(({ shared }) => shared.close()));
    await this.pass(STEP_MS);
    await closed;
    mock.timers.reset();
  }
}

export async function settled(): Promise<void> {
  for (let turn = 0; turn < 4; turn++)
    await new Promise<void>((resolve) => {
      soon(resolve);
    });
}
