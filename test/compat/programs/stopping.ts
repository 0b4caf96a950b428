/** A program that stops on SIGTERM. Its arguments are a build, a name from `HABITS`, and the node's options as JSON. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeOptions } from '../../../src/index.ts';
import { importEntry, openBuild } from '../build.ts';
import type { StopCase } from '../stop-cases.ts';

const [root = '', habit, settings = '{}'] = process.argv.slice(2);
const { FunkNode } = await importEntry<typeof import('../../../src/index.ts')>(openBuild(root), '.');
const { coordination } = await importEntry<typeof import('../../../src/recipes.ts')>(openBuild(root), './recipes');
const common = { interface: '127.0.0.1', shards: 8, raftProfile: 'steady', ...JSON.parse(settings) } as NodeOptions;
let isStopping = false;
const onRelease = async (): Promise<void> => void (isStopping && console.log('released'));
const node = new FunkNode({ ...common, bootstrap: true }, { onRelease });
await node.start();
await node.ready();
const shared = coordination(node, { namespace: 'shop' });
const jobs = shared.queue('jobs');
const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;

async function lead(): Promise<void> {
  const { signal } = await shared.lead('shop');
  console.log('running');
  await once(signal, 'abort');
}

async function poll(): Promise<void> {
  for (;;) {
    await jobs.take({ timeoutMs: 200 }).catch((error: unknown) => {
      if (codeOf(error) !== 'FUNK_TIMED_OUT') throw error;
    });
    console.log('running');
  }
}

async function workBesidePeer(): Promise<void> {
  const { host, port } = node.view().endpoints.get('ep.serf') ?? {};
  const peer = new FunkNode({ ...common, role: 'non-voter', join: [`${host}:${port}`] });
  await peer.start();
  while (![0, 1, 2, 3, 4, 5, 6, 7].some((shard) => peer.owns(shard))) await sleep(50);
  console.log('running');
  await sleep(60_000);
}

const HABITS: Record<StopCase, () => unknown> = {
  'election-loop': async () => {
    for (;;) await lead();
  },
  'retrying-loop': async () => {
    for (;;) await lead().catch(() => undefined);
  },
  'polling-loop': poll,
  'awaited-loop': () => poll().catch((error: unknown) => console.log(codeOf(error))),
  'counting-timer': () =>
    setInterval(
      () =>
        void shared
          .counter('ticks')
          .add()
          .then(() => console.log('running')),
      100,
    ),
  'long-job': () => jobs.put('report').then(() => jobs.work(workBesidePeer)),
  'sleeping-singleton': () => shared.singleton('sweeper', workBesidePeer),
};

const running = HABITS[habit as StopCase]();
await once(process, 'SIGTERM');
isStopping = true;
await node.stop();
await (habit === 'awaited-loop' ? running : sleep(1_000));
console.log('cleaned up');
process.exit(0);
