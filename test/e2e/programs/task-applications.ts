/**
 * Three applications that divide their work with `runTasks`: a poller for 5,000 devices, a relay for 32 partitions, and
 * a connection for each tenant in the store. The arguments are the package's directory, the node's options as JSON, and
 * the recorder's port. SIGUSR2 stores 300 tenants.
 */
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskContext } from '../../../src/tasks.ts';
import type { Statement } from '../applications/support/task-recorder.ts';
import { testRandom } from '../support/test-random.ts';

const [root = '', options = '', port] = process.argv.slice(2);
const load = createRequire(join(root, 'package.json'));
const { FunkNode, formatEndpoint } = load('funknode') as typeof import('../../../src/index.ts');
const { coordination } = load('funknode/recipes') as typeof import('../../../src/recipes.ts');
const { runTasks } = load('funknode/tasks') as typeof import('../../../src/tasks.ts');

const database = connect({ host: '127.0.0.1', port: Number(port), noDelay: true });
const pending = new Map<number, (result: number) => void>();
const ids = { last: 0 };
const random = testRandom('tasks');
createInterface(database).on('line', (line) => {
  const [id, result] = JSON.parse(line) as [number, number];
  pending.get(id)?.(result);
  pending.delete(id);
});

async function send(statement: Omit<Statement, 'id' | 'pid'>): Promise<number> {
  const id = ++ids.last;
  if (database.writableCorked === 0) {
    database.cork();
    setImmediate(() => database.uncork());
  }
  database.write(`${JSON.stringify({ ...statement, id, pid: process.pid })}\n`);
  const result = await new Promise<number>((resolve) => pending.set(id, resolve));
  if (result < 0) throw new Error('fenced');
  return result;
}

type Execute = (kind: Statement['kind'], position?: number) => Promise<number>;

/** Claims the key's row as the guide describes. No write checks `held()`, so that the token has to protect it. */
function withRow(set: string, work: (task: TaskContext, execute: Execute, position: number) => Promise<void>) {
  return async (task: TaskContext): Promise<void> => {
    const execute: Execute = (kind, position = 0) =>
      send({ kind, row: `${set}/${task.key}`, token: task.token, position });
    try {
      await work(task, execute, await execute('claim'));
    } finally {
      await execute('close');
    }
  };
}

function writeEvery(set: string, intervalMs: number): (task: TaskContext) => Promise<void> {
  return withRow(set, async ({ signal }, execute) => {
    for (let delayMs = random.next() * intervalMs; !signal.aborted; delayMs = intervalMs) {
      await sleep(delayMs, undefined, { signal });
      await execute('write');
    }
  });
}

const relay = withRow('relay', async ({ signal, held }, execute, saved) => {
  let position = saved;
  while (!signal.aborted) {
    await sleep(40);
    await execute('deliver', ++position);
    if (position % 10 === 0) await execute('write', position);
  }
  if (held()) await execute('write', position);
});

const node = new FunkNode(JSON.parse(options));
const onError = (error: unknown): void => {
  if ((error as Error).message !== 'fenced') console.log(`failed: ${error}`);
};
const devices = Array.from({ length: 5_000 }, (_, at) => `device-${at}`);
runTasks(node, 'devices', devices, writeEvery('devices', 4_000), { onError });
runTasks(node, 'relay', 32, relay, { onError });
await node.start();
const tenants = runTasks(node, 'tenants', [], writeEvery('tenants', 1_000), { onError });

process.once('SIGTERM', () => void node.stop().then(() => database.end()));
process.once('SIGUSR2', () => {
  for (let at = 0; at < 300; at++) void node.kv.put(`shop/tenants/tenant-${at}`, '{}');
});
const address = (name: string): string => formatEndpoint(node.view().endpoints.get(name) ?? { host: '', port: 0 });
console.log(`listening ${address('ep.serf')} ${address('ep.clusterfunk.management')}`);

const stored = await coordination(node, { namespace: 'shop' }).sync('tenants/');
console.log('synced');
for await (const entries of stored.changes())
  tenants.setKeys(entries.map(({ keyText }) => keyText.slice('tenants/'.length)));
