/**
 * Uses a queue, locks and a counter until it is killed, and records its history for `real-faults.test.ts`. SIGUSR2
 * stops everything except its consumers. It also runs with the oldest peer.
 *
 * Usage: `checked-client.js RECIPES_MODULE_URL HISTORY_FILE SOURCE`. The source is a store's address, or the options of
 * a node to embed, as JSON.
 */
import { randomInt } from 'node:crypto';
import { openSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';
import type * as Recipes from '../../../src/recipes.ts';

const [moduleUrl = '', historyFile = '', sourceText = ''] = process.argv.slice(2);
const { coordination } = (await import(moduleUrl)) as typeof Recipes;
const OUTAGES = ['FUNK_UNREACHABLE', 'FUNK_OUTCOME_UNKNOWN', 'FUNK_LOST'];
const history = openSync(historyFile, 'a');
const source = JSON.parse(sourceText) as Recipes.StoreAddress | NodeOptions;
const node = 'endpoints' in source ? undefined : new FunkNode(source);
await node?.start();
const shared = coordination(node ?? (source as Recipes.StoreAddress), { namespace: 'checked', ttlMs: 3_000 });
const queue = shared.queue('jobs', { maxAttempts: 1_000, retryDelayMs: 0, onError: () => undefined });
const isCurrent = moduleUrl === new URL('../../../src/recipes.js', import.meta.url).href;
const state = { isStopped: false, items: 0 };
const loops: Promise<void>[] = [];
process.on('SIGUSR2', () => {
  state.isStopped = true;
  void Promise.all(loops).then(() => record('stopped', process.pid));
});
setTimeout(() => process.exit(1), 600_000);

/** Returns microseconds on a clock that all processes share. */
const now = (): number => Number(process.hrtime.bigint() / 1_000n);
const record = (...words: readonly (string | number)[]): number => writeSync(history, `${words.join(' ')}\n`);

function repeat(times: number, operate: () => Promise<unknown>): void {
  const run = async (): Promise<void> => {
    while (!state.isStopped) {
      await operate().catch(
        (error: Recipes.FunkError) => OUTAGES.includes(error.code) || record('error', String(error)),
      );
      // Waking at the same time lets the calls share requests.
      await sleep(100 - (Date.now() % 100));
    }
  };
  for (let count = 0; count < times; count++) loops.push(run());
}

async function handle(item: Recipes.QueueItem): Promise<void> {
  const at = now();
  const text = item.text.trimEnd();
  record('delivered', text, item.token, item.held() ? at : 0);
  await sleep(randomInt(10));
  if (randomInt(10) === 0) return await (randomInt(2) === 0 ? item.fail('by chance') : item.release());
  record('finished', text, isCurrent ? 'current' : 'released');
  await item.done();
  record('done', text, item.token, now());
}

repeat(3, async () => {
  const text = `${process.pid}-${state.items++}`;
  await queue.put(text.padEnd(randomInt(50) === 0 ? 50_000 : 0), [{}, { id: text }, { delayMs: 200 }][randomInt(3)]);
  record('put', text);
});
repeat(1, async () => {
  const id = `${process.pid}-${state.items++}`;
  if (!(await queue.add(id, { id, delayMs: randomInt(2) * 10 })).added) record('error', `${id} was not added`);
  await sleep(randomInt(20));
  if (await queue.remove(id)) record('removed', id, now());
  else record('put', id);
});
repeat(3, async () => record('count', await shared.counter('ids').add()));
repeat(4, async () => {
  const lock = await shared.lock(`lock-${randomInt(2)}`);
  const from = now();
  await sleep(randomInt(10));
  const to = now();
  if (lock.held()) record('held', lock.name, lock.token, from, to);
  await lock.release();
});
record('started', process.pid);
if (typeof queue.work === 'function') queue.work(handle, { concurrency: 8 });
for await (const item of queue) await handle(item).catch((error: unknown) => item.fail(error));
