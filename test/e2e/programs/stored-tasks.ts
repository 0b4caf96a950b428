/**
 * An indexer and an uptime monitor, written as the guide shows. They print what they deliver and save. The arguments are
 * the package's directory and the node's options as JSON.
 */
import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** `life` distinguishes a check from an earlier one with the same key, and `edit` the versions of its config. */
export interface Check {
  readonly everyMs: number;
  readonly life: number;
  readonly edit: number;
}

export interface CheckState {
  readonly at: number;
  readonly count: number;
}

export interface Step {
  readonly kind: 'began' | 'delivered' | 'saved';
  /** A partition, or a check with its `life`. */
  readonly task: string;
  readonly position: number;
  readonly edit?: number;
  readonly at: number;
}

const [root = '', options = ''] = process.argv.slice(2);
const load = createRequire(join(root, 'package.json'));
const { FunkNode, formatEndpoint } = load('funknode') as typeof import('../../../src/index.ts');
const { runTasks } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

const print = (line: string): unknown => writeSync(1, `${line}\n`);
const record = (step: Omit<Step, 'at'>): unknown =>
  print(JSON.stringify({ ...step, at: Number(process.hrtime.bigint()) / 1e6 }));
const onError = (error: unknown): unknown => print(`failed: ${error}`);

const node = new FunkNode(JSON.parse(options));
runTasks<number>(
  node,
  'index',
  16,
  async ({ key, state, signal }) => {
    let position = (await state.get()) ?? 0;
    while (!signal.aborted) {
      await sleep(50, undefined, { signal });
      record({ kind: 'delivered', task: `index/${key}`, position: ++position });
      await sleep(20);
      await state.set(position);
      record({ kind: 'saved', task: `index/${key}`, position });
    }
  },
  { onError },
);
runTasks<Check, CheckState>(
  node,
  'checks',
  'stored',
  async ({ key, config: { everyMs, life, edit }, state, signal }) => {
    const task = `${key}#${life}`;
    record({ kind: 'began', task, position: 0, edit });
    let last = (await state.get()) ?? { at: 0, count: 0 };
    while (!signal.aborted) {
      await sleep(Math.max(0, last.at + everyMs - Date.now()), undefined, { signal });
      last = { at: Date.now(), count: last.count + 1 };
      record({ kind: 'delivered', task, position: last.count, edit });
      await sleep(20);
      await state.set(last);
      record({ kind: 'saved', task, position: last.count });
    }
  },
  { onError },
);

process.once('SIGTERM', () => void node.stop().then(() => process.exit()));
await node.start();
await node.ready();
const addresses = ['serf', 'clusterfunk.management'].map((name) => node.view().endpoints.get(`ep.${name}`));
print(`started ${addresses.map((address) => address && formatEndpoint(address)).join(' ')}`);
