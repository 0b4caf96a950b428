/** A program that stops on SIGTERM. Its arguments are a build, a name from `HABITS`, and the node's options as JSON. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeOptions } from '../../../src/index.ts';
import { importEntry, openBuild } from '../build.ts';
import type { StopCase } from '../stop-cases.ts';

const PM2_KILL_MS = 1_600;
/** The time that a program needs after its calls have rejected. */
const CLEANUP_MS = 600;

const [root = '', habit, settings = '{}'] = process.argv.slice(2);
const build = openBuild(root);
const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(build, '.');
const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(build, './recipes');
const common = { interface: '127.0.0.1', shards: 8, raftProfile: 'steady', ...JSON.parse(settings) } as NodeOptions;
let isStopping = false;
const onRelease = async (): Promise<void> => void (isStopping && console.log('released'));
const node = new FunkNode({ ...common, bootstrap: true }, { onRelease });
await node.start();
await node.ready();
const shared = coordination(node, { namespace: 'shop' });
const jobs = shared.queue('jobs');
const signaled = once(process, 'SIGTERM').then(() => {
  isStopping = true;
});
const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;
const ignore = (): void => undefined;
const count = (): Promise<void> =>
  shared
    .counter('ticks')
    .add()
    .then(() => console.log('running'));

async function holdAgainAndAgain(acquire: () => Promise<{ readonly signal: AbortSignal }>): Promise<void> {
  for (;;) {
    const { signal } = await acquire();
    console.log('running');
    await once(signal, 'abort');
  }
}

const elect = (): Promise<void> => holdAgainAndAgain(() => shared.lead('shop'));

async function poll(): Promise<void> {
  for (;;) {
    await jobs.take({ timeoutMs: 200 }).catch((error: unknown) => {
      if (codeOf(error) !== 'FUNK_TIMED_OUT') throw error;
    });
    console.log('running');
  }
}

/** Stops the node, and lets the process end on its own. */
async function stopAndDrain(beforeStop: () => unknown = ignore): Promise<void> {
  process.on('exit', (code) => console.log(`exited with ${code}`));
  await signaled;
  await beforeStop();
  await node.stop();
}

async function startPeer(): Promise<typeof node> {
  const { host, port } = node.view().endpoints.get('ep.serf') ?? {};
  const peer = new FunkNode({ ...common, role: 'non-voter', join: [`${host}:${port}`] });
  await peer.start();
  return peer;
}

async function workBesidePeer(): Promise<void> {
  const peer = await startPeer();
  while (![0, 1, 2, 3, 4, 5, 6, 7].some((shard) => peer.owns(shard))) await sleep(50);
  console.log('running');
  await sleep(60_000);
}

/** Starts a job that ends `ms` after the signal. */
async function startJob(ms: number): Promise<void> {
  const reports = shared.queue('reports');
  await reports.put('report');
  const item = await reports.take();
  void signaled.then(() => sleep(ms)).then(() => item.done());
}

function finish(line = 'cleaned up'): never {
  console.log(line);
  process.exit(0);
}

/** Stops the node, and then cleans up for `ms`. */
async function stopAndCleanUp(ms: number): Promise<void> {
  await signaled;
  await node.stop();
  await sleep(ms);
  finish();
}

/** Kills the process as pm2 would, unless the machine is so slow that the stop itself has left too little time. */
async function stopUnderPm2(): Promise<void> {
  await signaled;
  const killAt = performance.now() + PM2_KILL_MS;
  await node.stop();
  const leftMs = killAt - performance.now();
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), leftMs > CLEANUP_MS + 200 ? leftMs : 3_000).unref();
}

/** Awaits a loop that handles its errors, and then cleans up. */
async function stopAndAwait(loop: Promise<void>, afterStop: () => unknown = ignore): Promise<void> {
  await Promise.all([loop.catch(ignore), stopUnderPm2().then(afterStop)]);
  await sleep(CLEANUP_MS);
  finish();
}

/** Serves one request, whose route calls `work` once the stop has released the locks. Resolves with the response. */
async function serveDuringShutdown(work: () => Promise<unknown>): Promise<string> {
  const { HttpRouting, ShardRouter } = await importEntry<typeof import('../../../src/routing.ts')>(build, './routing');
  const routing = new HttpRouting(new ShardRouter(node, { service: 'shop' }));
  const { signal } = await shared.lock('marker');
  const server = createServer((_request, response) => {
    response.flushHeaders();
    const outcome = once(signal, 'abort').then(work).catch(codeOf);
    void outcome.then((text) => response.end(`responded with ${text}`));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const text = response.text().catch(() => 'cut off');
  console.log('running');
  await signaled;
  await routing.shutDown(server, { drainMs: 0, graceMs: 300 });
  return await text;
}

const HABITS: Record<StopCase, () => Promise<unknown>> = {
  standby: async () => {
    await Promise.all([shared.lead('shop'), shared.lock('sweeper')]);
    void [shared.lead('shop'), shared.lock('sweeper'), jobs.take()];
    console.log('running');
    await stopAndDrain();
  },
  'ended-timer': async () => {
    let counting = Promise.resolve();
    const timer = setInterval(() => {
      counting = count();
    }, 20);
    await stopAndDrain(async () => {
      clearInterval(timer);
      await counting;
    });
  },
  'retrying-loop': async () => {
    void stopAndCleanUp(2_000);
    for (;;) await elect().catch(ignore);
  },
  'long-job': () => Promise.all([jobs.put('report').then(() => jobs.work(workBesidePeer)), stopAndCleanUp(0)]),
  'sleeping-singleton': () => {
    shared.singleton('sweeper', workBesidePeer);
    return stopAndCleanUp(0);
  },
  'awaited-loop': () => stopAndAwait(poll()),
  'awaited-loop-with-job': () => startJob(400).then(() => stopAndAwait(poll())),
  'awaited-lock-loop': () => stopAndAwait(holdAgainAndAgain(() => shared.lock('sweeper'))),
  'caught-timer': async () => {
    process.on('exit', (code) => console.log(`exited with ${code}`));
    const timer = setInterval(() => void count().catch(ignore), 5);
    await stopUnderPm2();
    await sleep(20);
    clearInterval(timer);
  },
  'late-put-in-route': () => serveDuringShutdown(() => jobs.put('order')).then(finish),
  'late-lock-in-route': () => serveDuringShutdown(() => shared.lock('order')).then(finish),
  'test-cluster': async () => {
    const { startCluster } = await importEntry<typeof import('../../../src/testing.ts')>(build, './testing');
    const { leader } = await startCluster({ size: 1 });
    const queue = coordination(leader, { namespace: 'shop' }).queue('jobs');
    const taking = queue.take({ timeoutMs: 60_000 }).catch(codeOf);
    console.log('running');
    await signaled;
    await leader.stop();
    finish(`rejected with ${await Promise.race([taking, sleep(300, 'nothing')])}`);
  },
  'closed-loop': () => stopAndAwait(poll(), () => shared.close()),
  // Nothing but the calls keeps this process alive.
  'awaited-late-locks': async () => {
    await count();
    await stopUnderPm2();
    for (const name of ['a', 'b', 'c']) await shared.lock(name).catch(ignore);
    finish();
  },
  'bounded-retries': async () => {
    setInterval(ignore, 1_000);
    await count();
    await stopUnderPm2();
    for (let attempt = 0; attempt < 10; attempt++) await shared.lock('a').catch(ignore);
    finish();
  },
};

await HABITS[habit as StopCase]();
