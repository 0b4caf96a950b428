/**
 * Passes huge values to the library's entry points, and prints one line for each call: its name, its outcome and its CPU
 * time. Run it with a small heap, which a call that copies or encodes its value exhausts.
 */
import { connectKv, connectManagement } from '../../../src/client.ts';
import { Entity, entities } from '../../../src/entities.ts';
import { FunkNode } from '../../../src/index.ts';
import { coordination } from '../../../src/recipes.ts';
import { runTasks, type TaskState, taskStore } from '../../../src/tasks.ts';

const MB = 1_000_000;
const text = (): string => 'x'.repeat(400 * MB);
const bytes = (): Buffer => Buffer.alloc(100 * MB);
const bigint = (): bigint => 1n << 30_000_000n;
const manyTags = (): Record<string, string> => {
  const tags: Record<string, string> = {};
  for (let at = 0; at < MB; at++) tags[`t${at}`] = 'v';
  return tags;
};
const wrapped = (levels: number, wrap: (inner: unknown) => unknown): unknown =>
  Array.from({ length: levels }).reduce(wrap, 0);

/** The values for the entry points that accept anything that can be encoded. */
const VALUES: Readonly<Record<string, () => unknown>> = {
  text,
  bytes,
  bigint,
  negative: () => -bigint(),
  name: () => ({ ['x'.repeat(50 * MB)]: 1 }),
  numbers: () => new Array(8 * MB).fill(0),
  sparse: () => new Array(2 ** 32 - 1),
  deep: () => wrapped(100_000, (inner) => [inner]),
  doubled: () => wrapped(90, (inner) => [inner, inner]),
  doubledMaps: () => wrapped(30, (inner) => new Map([[inner, inner]])),
};

class Box extends Entity {
  state: { value?: unknown } = {};

  take(_value: unknown): void {
    this.state.value = 1;
  }

  keep(name: string): void {
    this.state.value = VALUES[name]?.();
  }

  give(name: string): unknown {
    return VALUES[name]?.();
  }
}

async function attempt<T>(name: string, create: () => T, call: (value: T) => unknown): Promise<void> {
  process.stdout.write(`${name}: `);
  const value = create();
  const before = process.cpuUsage();
  const outcome = await Promise.try(call, value).then(
    () => 'accepted',
    (error: { code?: string; message: string }) =>
      error.message.length > 1_000 ? 'a long message' : (error.code ?? error.message),
  );
  const { user, system } = process.cpuUsage(before);
  console.log(`${outcome} (${Math.round((user + system) / 1_000)} ms)`);
}

const endpoint = '127.0.0.1:0';
const node = new FunkNode({
  clusterName: 'huge',
  bootstrap: true,
  inMemory: true,
  interface: '127.0.0.1',
  serfEndpoint: endpoint,
  raftEndpoint: endpoint,
  livenessEndpoint: endpoint,
  managementEndpoint: endpoint,
  lease: '30s',
});
const app = entities(node, { Box });
await node.start();
await node.ready({ timeoutMs: 60_000 });
const running = Promise.withResolvers<TaskState<unknown>>();
runTasks(node, 'one', 1, async ({ state, signal }) => {
  running.resolve(state);
  await new Promise((resolve) => signal.addEventListener('abort', resolve));
});
const state = await running.promise;
const shared = coordination(node, { namespace: 'huge' });
const [management] = node.endpoints('management').values();
const client = await connectManagement(management ?? '');
const remoteKv = connectKv(management ?? '');
const box = app.get(Box, 'a');

for (const [name, create] of Object.entries(VALUES)) {
  await attempt(`task state ${name}`, create, (value) => state.set(value));
  await attempt(`task config ${name}`, create, (value) => taskStore(node, 'stored').put('a', value));
  await attempt(`entity argument ${name}`, create, (value) => box.take(value));
  await attempt(`entity state ${name}`, Object, () => box.keep(name));
  await attempt(`entity result ${name}`, Object, () => box.give(name));
  await attempt(`once ${name}`, create, async (value) => {
    // The caller that ran the job gets its result, whether or not it was stored.
    await shared.once(name, () => value).catch(() => undefined);
    await shared.once(name, () => 'again');
  });
}

const payloadCalls: Readonly<Record<string, (value: string | Uint8Array) => unknown>> = {
  'kv key': (value) => node.kv.get(value),
  'kv value': (value) => node.kv.put('a', value),
  'kv prefix': (value) => node.kv.range({ prefix: value }),
  'remote kv value': (value) => remoteKv.put('a', value),
  'queue item': (value) => shared.queue('q').put(value),
  ephemeral: (value) => shared.ephemeral('e', value),
  transaction: (value) => shared.transaction((tx) => tx.put('a', value)),
  event: (value) => node.gossip.userEvent('e', value),
  query: (value) => node.gossip.query('q', value).next(),
  'remote event': (value) => client.sendEvent('e', { payload: value }),
};
for (const [name, call] of Object.entries(payloadCalls)) {
  await attempt(`${name} text`, text, call);
  await attempt(`${name} bytes`, bytes, call);
  await attempt(`${name} 15 MB`, () => 'é'.repeat(15 * MB), call);
}

const textCalls: Readonly<Record<string, (value: string) => unknown>> = {
  'tag name': (value) => node.setTags({ [value.length > 50 * MB ? 'x'.repeat(50 * MB) : value]: 'v' }),
  'tag value': (value) => node.setTags({ a: value }),
  'endpoint name': (value) => node.setEndpoint(value, { port: 1 }),
  'endpoint host': (value) => node.setEndpoint('a', { host: value, port: 1 }),
  'event name': (value) => node.gossip.userEvent(value),
  'query filter': (value) => node.gossip.query('q', '', { tags: new Map([['a', value]]) }).next(),
  'member filter': (value) => client.members({ name: value }),
  'entity key': (value) => app.get(Box, value).take(1),
  'task key': (value) => taskStore(node, 'stored').put(value, 1),
  'task keys': (value) => runTasks(node, 'named', [value], () => undefined),
  'lock name': (value) => shared.lock(value),
  'queue ID': (value) => shared.queue('q').put('a', { id: value }),
  'schedule times': (value) => shared.schedule('s', value, () => undefined),
};
for (const [name, call] of Object.entries(textCalls)) {
  await attempt(name, text, call);
  await attempt(`${name} 15 MB`, () => 'x'.repeat(15 * MB), call);
}

const put = { kind: 'put', key: 'a', value: 'b' } as const;
await attempt('many tags', manyTags, (tags) => node.setTags(tags));
await attempt(
  'many operations',
  () => new Array(8 * MB).fill(put),
  (puts) => node.kv.txn([], puts),
);
await attempt(
  'many query nodes',
  () => new Array(8 * MB).fill('n'),
  (nodes) => node.gossip.query('q', '', { nodes }).next(),
);
await attempt(
  'many task keys',
  () => new Array(8 * MB).keys().map(String),
  (keys) => runTasks(node, 'named', keys, () => undefined),
);
await attempt('shard key', bigint, (key) => node.shardOf(key));
await attempt('wrong type', bigint, (key) => node.kv.get(key as never));
await attempt('entity key bigint', bigint, (key) => app.get(Box, key as never).take(1));

await box.take(1);
console.log(`the node is ${node.state}`);
client.close();
await remoteKv.close();
await shared.close();
await node.stop();
