/**
 * Runs task sets for operators to inspect. The arguments are the package's directory, and the node's options and an
 * `OperatedSets` as JSON. A stored task throws or hangs if its config says so. SIGUSR2 blocks the event loop for a while.
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskContext } from '../../../src/tasks.ts';

export interface OperatedSets {
  /** The stored set `checks` runs if this is set. The process first creates that many tasks. */
  readonly checks?: number;
  /** The count or the names of other sets. */
  readonly others?: Readonly<Record<string, number | readonly string[]>>;
  /** Whether all tasks of the other sets throw in this process. */
  readonly fails?: boolean;
}

const BLOCK_MS = 12_000;
const STALL_MS = 4_000;
const [root = '', options = '', setsText = ''] = process.argv.slice(2);
const sets = JSON.parse(setsText) as OperatedSets;
const load = createRequire(join(root, 'package.json'));
const { FunkNode, formatEndpoint } = load('funknode') as typeof import('../../../src/index.ts');
const { runTasks } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

const node = new FunkNode(JSON.parse(options));
const onError = (): void => undefined;
const healthy = new Set<() => void>();
setInterval(() => {
  for (const progress of healthy) progress();
}, STALL_MS / 8).unref();

async function check({
  config,
  state,
  progress,
  signal,
}: TaskContext<string, { throws?: string; hangs?: true; saves?: true; lastBatchMs?: number }>) {
  if (config.throws !== undefined) throw new Error(config.throws);
  if (config.saves === true) await state.set({ seen: config });
  const report = (): void => progress();
  if (config.hangs !== true) healthy.add(report);
  if (!signal.aborted) await once(signal, 'abort');
  healthy.delete(report);
  if (config.lastBatchMs === undefined) return;
  await sleep(config.lastBatchMs);
  await state.set('last checkpoint');
}

async function idle({ signal }: Pick<TaskContext, 'signal'>): Promise<void> {
  if (sets.fails === true) throw new Error('no password');
  if (!signal.aborted) await once(signal, 'abort');
}

for (const [set, keys] of Object.entries(sets.others ?? {})) runTasks(node, set, keys as number, idle, { onError });
const checks =
  sets.checks === undefined
    ? undefined
    : runTasks(node, 'checks', 'stored', check, { onError, stallAfterMs: STALL_MS });
process.once('SIGTERM', () => void node.stop());
process.on('SIGUSR2', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCK_MS));
await node.start();
await node.ready();
let next = 0;
const create = async (): Promise<void> => {
  while (next < (sets.checks ?? 0)) await checks?.put(`site-${String(next++).padStart(6, '0')}`, {});
};
await Promise.all(Array.from({ length: 200 }, create));
const addresses = ['clusterfunk.management', 'http'].map((name) => node.view().endpoints.get(`ep.${name}`));
console.log(`ready ${addresses.map((address) => address && formatEndpoint(address)).join(' ')}`);
