/** Adds listeners that throw and reject, and prints how each error was reported, and its async context. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { FunkNode } from '../../../src/index.ts';
import { until } from '../../support/until.ts';

const reports = new Set<string>();
for (const event of process.argv.slice(2))
  process.on(event, ({ message }: Error) => {
    const [, name] = /<(.*)>/.exec(message) ?? [];
    if (name !== undefined) reports.add(`${event} ${name}`);
  });

const clusterName = `listeners-${process.pid}`;
const node = new FunkNode({ clusterName, interface: '127.0.0.1', inMemory: true, bootstrap: true, thread: 'caller' });
await node.start();
const reader = await node.openReader();
const methods: readonly ((listener: () => void) => unknown)[] = [
  (listener) => node.subscribe(listener),
  (listener) => node.gossip.onEvent(listener),
  (listener) => reader.subscribe(listener),
  (listener) => reader.observeEndpoints(listener),
];
const caller = new AsyncLocalStorage<string>();
const fail = (): never => {
  throw new Error(`<${caller.getStore()}>`);
};
for (const [at, add] of methods.entries()) {
  caller.run(`thrown ${at}`, add, fail);
  caller.run(`rejected ${at}`, add, async () => fail());
}
await node.ready();
await caller.run('another caller', () => Promise.all([node.setTags({ a: 'b' }), node.gossip.userEvent('a')]));
await until('all listeners have failed', () => reports.size >= 2 * methods.length || [...reports].join());
await node.stop();
console.log([...reports].sort().join('\n'));
