/** Replaces the timers and both clocks, so that a test decides when time passes. */
import { syncBuiltinESMExports } from 'node:module';
import type { TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** Returns a function that lets `ms` pass, and runs the work that is ready before and after that. */
export function fakeClock(t: TestContext): (ms?: number) => Promise<void> {
  const start = Math.ceil(performance.now());
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'], now: 0 });
  t.mock.method(performance, 'now', () => start + Date.now());
  // Otherwise, a module that imports `setTimeout` by name would keep the real one.
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.timers.reset();
    syncBuiltinESMExports();
  });
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 4; i++) await nextTurn();
  };
  return async (ms = 0) => {
    await settle();
    t.mock.timers.tick(ms);
    await settle();
  };
}
