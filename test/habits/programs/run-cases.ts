/** Runs the table with `node:test`, against the store that is given as JSON, or else against an embedded node. */
import { after, describe, it, mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { getHeapSpaceStatistics } from 'node:v8';
import { IS_SOAK } from '../../budget.ts';
import type { RemoteStore } from '../habits.ts';
import { defineCases } from '../tables.ts';

const CASE_TIMEOUT_MS: number = Number(process.env['HABITS_TIMEOUT_MS'] ?? 120_000);
const EXIT_TIMEOUT_MS = 20_000;

function fakeTimers(): () => void {
  mock.timers.enable();
  return () => mock.timers.reset();
}

async function heapBytes(): Promise<number> {
  for (let pass = 0; pass < 2; pass++) {
    await nextTurn();
    globalThis.gc?.();
  }
  const spaces = getHeapSpaceStatistics().filter((space) => !/code|trusted/.test(space.space_name));
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0);
}

function test(title: string, run: () => Promise<void>): void {
  it(title, { timeout: CASE_TIMEOUT_MS }, async (t) => {
    t.after(() => mock.timers.reset());
    await run();
  });
}

describe('the table', () => {
  const remote = process.argv[2] === undefined ? undefined : (JSON.parse(process.argv[2]) as RemoteStore);
  defineCases({ test, after }, { fakeTimers, ...(IS_SOAK && { heapBytes, loopCalls: 240 }) }, remote);
  after(() => {
    setTimeout(() => {
      console.error(`the process did not exit after close(): ${process.getActiveResourcesInfo().join(', ')}`);
      process.exit(1);
    }, EXIT_TIMEOUT_MS).unref();
  });
});
