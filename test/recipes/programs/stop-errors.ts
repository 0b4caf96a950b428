/** Makes mistakes around a node's stop. Its arguments are a build, a name from `CASES`, and optionally a handler. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { importEntry, openBuild } from '../../compat/build.ts';
import { freePort } from '../../support/ports.ts';

const [root = '', name = '', handler] = process.argv.slice(2);
const build = openBuild(root);
const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(build, '.');
const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(build, './recipes');
const threads: Worker[] = [];
process.on('worker', (thread) => threads.push(thread));
const serfRpcAddr = { host: '127.0.0.1', port: await freePort() };
const node = new FunkNode({ bootstrap: true, interface: '127.0.0.1', inMemory: true, shards: 8, serfRpcAddr });
await node.start();
await node.ready();
const shared = coordination(node, { namespace: 'shop' });
const counter = shared.counter('ticks');
await counter.add();

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;
const countListeners = (): number =>
  process.listenerCount('uncaughtExceptionMonitor') +
  process.listenerCount('uncaughtException') +
  process.listenerCount('unhandledRejection');
if (handler !== undefined) process.on(handler, (error: unknown) => console.log(`${handler}: ${codeOf(error)}`));

/** Stops the node, and makes a call without a `catch` that rejects before this function returns. */
async function stopAndCall(): Promise<void> {
  await node.stop();
  void counter.add();
  await counter.get().catch(() => undefined);
  await sleep(100);
}

/** Resolves when a wait has joined a lock's queue. Until then, a stop could leave the outcome of its write unknown. */
async function startStandby(): Promise<{ readonly standby: Promise<unknown> }> {
  await shared.lock('held');
  const standby = shared.lock('held');
  void standby.catch(() => undefined);
  await shared.lock('held', { timeoutMs: 1_000 }).catch(() => undefined);
  return { standby };
}

/** Sends what `serf leave` sends, in MessagePack. */
async function leave(): Promise<void> {
  const stopped = new Promise<void>((resolve) => node.subscribe(({ kind }) => kind === 'stopped' && resolve()));
  const requests = '\x82\xa7Command\xa9handshake\xa3Seq\x00\x81\xa7Version\x01\x82\xa7Command\xa5leave\xa3Seq\x01';
  const socket = connect(serfRpcAddr).resume();
  socket.write(requests, 'latin1');
  await stopped;
  socket.destroy();
}

const CASES: Readonly<Record<string, () => Promise<void>>> = {
  'unhandled-call': stopAndCall,
  'unhandled-calls': async () => {
    const other = coordination(node, { namespace: 'mail' });
    const { signal } = await shared.lock('held');
    void once(signal, 'abort').then(() => signal.throwIfAborted());
    await stopAndCall();
    const jobs = other.queue('jobs');
    void [jobs.put('a'), jobs.counts(), jobs.take(), other.lock('a', { timeoutMs: 10 }), other.leaders('a').next()];
    await sleep(500);
  },
  'own-rejection': async () => {
    await stopAndCall();
    void Promise.reject(new Error('my own bug'));
    await sleep(100);
  },
  'own-rejection-in-the-same-turn': async () => {
    await node.stop();
    const call = counter.add();
    void call.then(() => undefined);
    void call.catch((cause: unknown) => Promise.reject(new Error('my own bug', { cause })));
    await sleep(3_000);
  },
  'own-rejection-while-stopping': async () => {
    const { signal } = await shared.lock('held');
    void once(signal, 'abort').then(() => Promise.reject(new Error('my own bug')));
    await stopAndCall();
  },
  'error-of-another-coordination': async () => {
    const closed = coordination(node, { namespace: 'mail' });
    await closed.close();
    await stopAndCall();
    void closed.lock('a');
    await sleep(100);
  },
  'error-of-another-client': async () => {
    const { UnreachableError } = await importEntry<typeof import('../../../src/client.ts')>(build, './client');
    await node.stop();
    void shared.transaction(() => Promise.reject(new UnreachableError('my own bug')));
    await sleep(2_000);
  },
  'loop-that-is-awaited-after-close': async () => {
    await node.stop();
    await shared.lock('a').catch(codeOf);
    const retry = shared.lock('a').catch(codeOf);
    await shared.close();
    console.log(`codes: ${[...new Set([await retry, await shared.lock('a').catch(codeOf)])].join()}`);
  },
  'call-after-the-cleanup': async () => {
    const before = countListeners();
    await stopAndCall();
    await sleep(5_000);
    console.log(`listeners left: ${countListeners() - before}`);
    void counter.add();
    await sleep(500);
  },
  'late-calls': async () => {
    await node.stop();
    await printCodes([]);
  },
  'late-coordination': async () => {
    await node.stop();
    await printCodes([coordination(node, { namespace: 'mail' }).counter('sent').add()]);
  },
  'calls-after-a-failure': async () => {
    const { standby } = await startStandby();
    await shared.queue('reports').put('report');
    await shared.queue('reports').take();
    await threads[0]?.terminate();
    await printCodes([]);
    // Its rejection would crash a standby that does not handle it.
    console.log(await Promise.race([standby.catch(codeOf), sleep(200, 'still waiting')]));
    void counter.add();
    await sleep(500);
  },
  'calls-after-close': async () => {
    await shared.close();
    await printCodes([]);
    await node.stop();
  },
  'calls-after-leave': async () => {
    const { standby } = await startStandby();
    await leave();
    void counter.add();
    await printCodes([standby]);
    await node.stop();
  },
};

async function printCodes(others: readonly Promise<unknown>[]): Promise<void> {
  const jobs = shared.queue('jobs');
  const calls = [
    [counter.add(), counter.get(), shared.lock('a'), shared.sync('a'), shared.track('a').next()],
    [jobs.put('a'), jobs.counts(), jobs.failed(), jobs.remove('a'), jobs.clear(), jobs.take()],
    [shared.transaction((tx) => tx.get('a')), shared.announce('a', 'b'), shared.deleteSchedule('a')],
    [shared.once('a', () => undefined), shared.barrier('a', 2), shared.leaders('a').next(), ...others],
  ].flat();
  const codes = await Promise.all(calls.map((call) => call.then(() => 'resolved', codeOf)));
  console.log(`codes: ${[...new Set(codes)].join(' ')}`);
}

await CASES[name]?.();
console.log('cleaned up');
