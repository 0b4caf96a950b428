/** Records the runs of tasks in one process, and checks them against the promises of `runTasks`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskContext } from '../../src/tasks.ts';

interface Run {
  readonly node: string;
  readonly key: number | string;
  readonly token: number;
  isOver: boolean;
  reason?: string;
  wasHeldAtEnd?: boolean;
}

export async function untilAborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort');
}

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all = [];
  for await (const item of items) all.push(item);
  return all;
}

export class RunLog {
  readonly runs: Run[] = [];
  readonly #latest: Map<number | string, Run> = new Map();
  readonly #violations: string[] = [];

  /** Returns a task that needs `finishMs` after its signal. */
  task(node: string, finishMs = 0): (task: TaskContext) => Promise<void> {
    return async ({ key, token, signal, held }) => {
      const run: Run = { node, key, token, isOver: false };
      const earlier = this.#latest.get(key);
      const hasStaleToken = earlier !== undefined && token < earlier.token + Number(earlier.node !== node);
      if (earlier?.isOver === false || hasStaleToken) this.#violations.push(JSON.stringify([earlier, run]));
      this.runs.push(run);
      this.#latest.set(key, run);
      await untilAborted(signal);
      if (finishMs > 0) await sleep(finishMs);
      Object.assign(run, { isOver: true, reason: signal.reason.reason, wasHeldAtEnd: held() });
    };
  }

  /** Returns the node on which each key is running. */
  places(): Map<number | string, string> {
    return new Map(this.runs.filter(({ isOver }) => !isOver).map(({ key, node }) => [key, node]));
  }

  /** Asserts that no two runs of a key have overlapped, and that its token has risen with each move. */
  assertExclusive(): void {
    assert.deepEqual(this.#violations, []);
  }
}
