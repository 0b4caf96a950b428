/** Calls the recipes around a node's stop. Its arguments are a build and a name from `CASES`. */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Worker } from 'node:worker_threads';
import { importEntry, openBuild } from '../../compat/build.ts';
import { freePort } from '../../support/ports.ts';

const [root = '', name = ''] = process.argv.slice(2);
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
  'late-calls': async () => {
    await node.stop();
    await printCodes([]);
  },
  'late-coordination': async () => {
    await node.stop();
    await printCodes([coordination(node, { namespace: 'mail' }).counter('sent').add()]);
  },
  'calls-after-close': async () => {
    await shared.close();
    await printCodes([]);
    await node.stop();
  },
  'limited-waits': async () => {
    await shared.lock('held');
    const limits = [{ timeoutMs: 600_000 }, { signal: new AbortController().signal }];
    const waits = limits.flatMap((limit) => [shared.lock('held', limit), shared.queue('jobs').take(limit)]);
    for (const wait of waits) wait.catch(() => undefined);
    await shared.lock('held', { timeoutMs: 1_000 }).catch(() => undefined);
    await node.stop();
    await printCodes(waits);
  },
  'standby-after-stop': () => interruptStandby(() => node.stop()),
  'standby-after-leave': () => interruptStandby(leave),
  'standby-after-failure': () => interruptStandby(async () => void (await threads[0]?.terminate())),
  'unhandled-standbys': async () => {
    await Promise.all([shared.lock('held'), shared.lead('shop')]);
    void [shared.lock('held'), shared.lead('shop'), shared.queue('jobs').take(), shared.barrier('start', 2)];
    await node.stop();
    await sleep(200);
  },
  'leader-loop': async () => {
    const { signal } = await shared.lead('shop');
    signal.addEventListener('abort', () => void shared.lead('shop'));
    await node.stop();
    await sleep(200);
  },
  'unhandled-call': async () => {
    await node.stop();
    void counter.add();
    await sleep(200);
  },
  'error-of-another-client': async () => {
    const { UnreachableError } = await importEntry<typeof import('../../../src/client.ts')>(build, './client');
    await node.stop();
    console.log(await shared.transaction(() => Promise.reject(new UnreachableError('my own'))).catch(codeOf));
  },
  'loop-after-stop': () => retryUntilTimer(() => node.stop()),
  'loop-after-close': () => retryUntilTimer(() => shared.close()).then(() => node.stop()),
};

async function interruptStandby(stop: () => Promise<void>): Promise<void> {
  const { standby } = await startStandby();
  await stop();
  await printCodes([]);
  console.log(await Promise.race([standby.catch(codeOf), sleep(200, 'still waiting')]));
  await shared.close();
  console.log(await standby.catch(codeOf));
}

/** The timer fires only if the rejections let the event loop run. */
async function retryUntilTimer(stop: () => Promise<void>): Promise<void> {
  await stop();
  for (const call of [() => counter.add(), () => shared.lock('a'), () => shared.queue('jobs').take()]) {
    let hasFired = false;
    setTimeout(() => (hasFired = true), 20);
    while (!hasFired) await call().catch(codeOf);
  }
}

async function printCodes(others: readonly Promise<unknown>[]): Promise<void> {
  const jobs = shared.queue('jobs');
  const calls = [
    [counter.add(), counter.get(), shared.lock('a'), shared.lead('a'), shared.sync('a'), shared.track('a').next()],
    [jobs.put('a'), jobs.counts(), jobs.failed(), jobs.remove('a'), jobs.clear(), jobs.take()],
    [shared.transaction((tx) => tx.get('a')), shared.announce('a', 'b'), shared.deleteSchedule('a')],
    [shared.once('a', () => undefined), shared.barrier('a', 2), shared.leaders('a').next(), ...others],
  ].flat();
  const codes = await Promise.all(calls.map((call) => call.then(() => 'resolved', codeOf)));
  console.log(`codes: ${[...new Set(codes)].join(' ')}`);
}

await CASES[name]?.();
console.log('cleaned up');
