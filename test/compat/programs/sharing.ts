/**
 * Uses one lock, one counter and one queue from the first line on stdin until the second, and appends what it does to a
 * history. Without an endpoint, it embeds the node, and prints its client address.
 *
 * Usage: `sharing.js BUILD NAME HISTORY_FILE [ENDPOINT]`
 */
import { openSync, writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { StoreSource } from '../../../src/recipes.ts';
import { importEntry, openBuild } from '../build.ts';

const CALLERS = 3;
const LIFETIME_MS = 300_000;

const [root = '', name = '', historyFile = '', endpoint] = process.argv.slice(2);
setTimeout(() => process.exit(1), LIFETIME_MS);
const build = openBuild(root);
const history = openSync(historyFile, 'a');
const record = (event: string, value: string | number): void => void writeSync(history, `${name} ${event} ${value}\n`);

async function embedNode(): Promise<StoreSource> {
  const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(build, '.');
  const clusterName = `sharing-${process.pid}`;
  const node = new FunkNode({ clusterName, interface: '127.0.0.1', bootstrap: true, inMemory: true });
  await node.start();
  await node.ready();
  console.log(`endpoint 127.0.0.1:${node.view().endpoints.get('ep.client')?.port}`);
  return node;
}

const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(build, './recipes');
const shared = coordination(endpoint ?? (await embedNode()), { namespace: 'shop', ttlMs: LIFETIME_MS });
const queue = shared.queue('jobs');
const commands = createInterface(process.stdin)[Symbol.asyncIterator]();
const state = { isOver: false, items: 0 };

async function holdLock(): Promise<void> {
  const lock = await shared.lock('invoice');
  record('enter', lock.token);
  await nextTurn();
  record('exit', lock.token);
  await lock.release();
}

async function count(): Promise<void> {
  record('sum', await shared.counter('orders').add());
}

async function produce(): Promise<void> {
  const item = `${name}-${state.items++}`;
  await queue.put(item);
  record('put', item);
}

async function repeat(operate: () => Promise<void>): Promise<void> {
  while (!state.isOver) await operate();
}

console.log('ready');
await commands.next();
queue.work(({ text }) => record('job', text), { concurrency: CALLERS });
const loops = [repeat(produce)];
for (let caller = 0; caller < CALLERS; caller++) loops.push(repeat(holdLock), repeat(count));
await commands.next();
state.isOver = true;
await Promise.all(loops);
console.log('finished');
