/**
 * Measures the state and the stored configs of tasks in three embedded voters of one process: `state.set` beside
 * `node.kv.put`, and the time from a `put` until its task runs, in a small and in a large set.
 *
 * Usage: `node dist/bench/task-store.js --rounds 5 --seconds 1 --tasks 100000`
 */
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode } from '../src/index.ts';
import { runTasks, type TaskState } from '../src/tasks.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { scratch } from './lib/program.ts';
import { printHead, printSpread } from './lib/report.ts';

const flags = parseOptions({
  rounds: { fallback: 5, least: 1, most: 50 },
  seconds: { fallback: 1, least: 1, most: 60 },
  tasks: { fallback: 100_000, least: 10, most: 100_000 },
});

const HOSTS = [1, 2, 3].map((at) => `127.0.1.${at}`);
const CALLERS_MAX = 64;
const EDITS = 40;
const WAIT_MS_MAX = 300_000;

async function until(holds: () => boolean): Promise<void> {
  for (const deadline = performance.now() + WAIT_MS_MAX; !holds(); await sleep(10))
    if (performance.now() > deadline) throw new Error(`timed out: ${holds}`);
}

async function measureRate(
  callers: number,
  write: (caller: number, value: number) => Promise<unknown>,
): Promise<number> {
  const endAt = performance.now() + flags.seconds * 1_000;
  let calls = 0;
  const loop = async (caller: number): Promise<void> => {
    while (performance.now() < endAt) await write(caller, ++calls);
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => loop(caller)));
  return calls / flags.seconds;
}

async function measureState(node: FunkNode): Promise<void> {
  const states: TaskState<number>[] = [];
  await using _set = runTasks<number>(node, 'positions', CALLERS_MAX, async ({ state, signal }) => {
    states.push(state);
    await once(signal, 'abort');
  });
  await until(() => states.length === CALLERS_MAX);
  for (const callers of [1, CALLERS_MAX]) {
    const rates = { put: [] as number[], set: [] as number[] };
    // The first round only warms up the code.
    for (let round = 0; round <= flags.rounds; round++) {
      rates.put.push(await measureRate(callers, (caller, value) => node.kv.put(`positions/${caller}`, String(value))));
      rates.set.push(await measureRate(callers, async (caller, value) => await states[caller]?.set(value)));
    }
    printSpread(`node.kv.put, ${callers} callers`, rates.put.slice(1), '/s');
    printSpread(`state.set, ${callers} callers`, rates.set.slice(1), '/s');
  }
}

async function measureEdits(nodes: readonly FunkNode[], size: number): Promise<void> {
  let running = 0;
  let onStart = (): void => undefined;
  const sets = nodes.map((node) =>
    runTasks<number>(node, `checks-${size}`, 'stored', async ({ signal }) => {
      running += 1;
      onStart();
      await once(signal, 'abort');
      running -= 1;
    }),
  );
  let next = 0;
  const fill = async (): Promise<void> => {
    while (next < size) await sets[0]?.put(`site-${next++}`, 0);
  };
  await Promise.all(Array.from({ length: CALLERS_MAX }, fill));
  await until(() => running === size);
  await sleep(2_000);
  const times: number[] = [];
  for (let edit = 1; edit <= EDITS; edit++) {
    const started = new Promise<void>((resolve) => {
      onStart = resolve;
    });
    const from = performance.now();
    await Promise.all([sets[0]?.put(`site-${edit % size}`, edit), started]);
    times.push(performance.now() - from);
    await sleep(20);
  }
  printSpread(`an edit among ${size} tasks`, times, 'ms');
  await Promise.all(sets.map((set) => set.stop()));
}

await inOwnNetwork(async () => {
  printHead(`the state and configs of tasks: ${flags.rounds} rounds of ${flags.seconds} s`);
  const common = { clusterName: 'tasks', join: HOSTS, bootstrapExpect: 3 };
  const nodes = HOSTS.map((host) => new FunkNode({ ...common, interface: host, dataDir: join(scratch, host) }));
  await Promise.all(nodes.map((node) => node.start().then(() => node.ready())));
  await measureState(nodes[0] as FunkNode);
  for (const size of [10, flags.tasks]) await measureEdits(nodes, size);
  await Promise.all(nodes.map((node) => node.stop()));
});
