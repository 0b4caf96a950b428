/** Tests task sets on real nodes, whose threads report changes later than `owns` does, and how they are monitored. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type FunkNodeHooks, formatEndpoint, type Logger, type NodeOptions } from '../../src/index.ts';
import { coordination } from '../../src/recipes.ts';
import { HttpRouting, ShardRouter } from '../../src/routing.ts';
import { runTasks, type TaskContext } from '../../src/tasks.ts';
import { openBuild } from '../compat/build.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import { RunLog, untilAborted } from '../tasks/run-log.ts';
import { ROOT } from '../tools/source-tree.ts';

const SHARDS = 8;
const SILENT: Logger = { log: () => undefined, child: () => SILENT };

function create(t: TestContext, options: NodeOptions, hooks: FunkNodeHooks = {}): FunkNode {
  const common = { interface: '127.0.0.1', inMemory: true, shards: SHARDS, raftProfile: 'steady' } as const;
  const node = new FunkNode({ ...common, ...options }, { logger: SILENT, ...hooks });
  t.after(() => node.stop());
  return node;
}

function addressOf(node: FunkNode, service: string): string {
  return formatEndpoint(node.view().endpoints.get(`ep.${service}`) ?? assert.fail());
}

/** Starts n1, and then n2. `setup` runs before each starts. */
async function startPair(
  t: TestContext,
  options: NodeOptions,
  setup: (node: FunkNode, id: string) => void = () => undefined,
  hooks: FunkNodeHooks = {},
): Promise<[FunkNode, FunkNode]> {
  const n1 = create(t, { ...options, nodeId: 'n1', bootstrap: true }, hooks);
  setup(n1, 'n1');
  await n1.start();
  await n1.ready();
  const n2 = create(t, { ...options, nodeId: 'n2', join: addressOf(n1, 'serf') }, hooks);
  setup(n2, 'n2');
  await n2.start();
  await n2.ready();
  return [n1, n2];
}

function ownedBy(node: FunkNode): number[] {
  return Array.from({ length: SHARDS }, (_, shard) => shard).filter((shard) => node.owns(shard));
}

describe('tasks on real nodes', { timeout: 170_000 }, () => {
  for (const thread of ['own', 'caller'] as const)
    it(`start after onAcquire, and move without overlap, with thread ${thread}`, async (t) => {
      const log = new RunLog();
      const [n1, n2] = await startPair(
        t,
        { clusterName: `moves-${thread}`, thread },
        (node, id) => void runTasks(node, 'relay', 2 * SHARDS, log.task(id, 30)),
        { onAcquire: () => sleep(30) },
      );
      const runsOn = (id: string): number => [...log.places().values()].filter((one) => one === id).length;
      await until(() => runsOn('n1') === SHARDS && runsOn('n2') === SHARDS);
      await n1.handle.drain();
      await until(() => runsOn('n2') === 2 * SHARDS);
      await n1.handle.undrain();
      await until(() => runsOn('n1') === SHARDS);
      await n2.stop();
      await until(() => runsOn('n1') === 2 * SHARDS);
      log.assertExclusive();
      assert.ok(log.runs.every(({ isOver, wasHeldAtEnd }) => !isOver || wasHeldAtEnd));
    });

  it('are held during a release that their blocked thread has not heard of, but not after the move', async (t) => {
    const tasks: TaskContext<number>[] = [];
    const options = { clusterName: 'blocked', raftProfile: 'fast', releaseTimeout: '1s', ackTimeout: '1s' } as const;
    const [, n2] = await startPair(t, options, (node, id) => {
      if (id === 'n2')
        runTasks(
          node,
          'relay',
          SHARDS,
          (task) => {
            tasks.push(task);
            return untilAborted(task.signal);
          },
          { colocate: true },
        );
    });
    await until(() => tasks.some(({ held }) => held()));
    const { key, signal, held } = tasks.find((task) => task.held()) ?? assert.fail();
    const blockUntil = (holds: () => boolean): void => {
      for (
        const deadline = Date.now() + 60_000;
        !holds();
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
      )
        assert.ok(Date.now() < deadline, String(holds));
    };
    n2.handle.drain().catch(() => undefined);
    blockUntil(() => n2.owns(key) === undefined);
    assert.deepEqual([held(), signal.aborted], [true, false]);
    blockUntil(() => n2.shards.ownerOf(key) === 'n1');
    assert.deepEqual([held(), signal.aborted], [false, false]);
    await untilAborted(signal);
  });

  it('keep the quorum for a slow last checkpoint when all nodes stop together', async (t) => {
    const saved: boolean[] = [];
    let running = 0;
    const setup = (node: FunkNode, id: string): void => {
      const shared = coordination(node, { namespace: 'relay' });
      runTasks(node, 'relay', SHARDS, async ({ key, signal, held }) => {
        if (id === 'n3') running += 1;
        await untilAborted(signal);
        if (id !== 'n3') return;
        await sleep(4_000);
        await shared.transaction(async (tx) => tx.put(`positions/${key}`, '1'));
        saved.push(held());
      });
    };
    const options = { clusterName: 'together', minVoters: 3, raftProfile: 'fast' } as const;
    const [n1, n2] = await startPair(t, options, setup);
    const n3 = create(t, { ...options, nodeId: 'n3', join: addressOf(n1, 'serf') });
    setup(n3, 'n3');
    await n3.start();
    await until(() => running > 0 && n3.view().configuration.voters.length === 3);
    await Promise.all([n1, n2, n3].map((node) => node.stop()));
    assert.deepEqual(saved, Array(running).fill(true));
  });

  it('are counted by set, and an owner without a colocated set is reported', async (t) => {
    const task = ({ signal }: TaskContext): Promise<void> => untilAborted(signal);
    const [n1, n2] = await startPair(t, { clusterName: 'missing' });
    runTasks(n1, 'relay', SHARDS, task, { colocate: true });
    const scrape = async (): Promise<string> => await (await fetch(`http://${addressOf(n1, 'http')}/metrics`)).text();
    await until('the problem', async () => /OwnerWithoutTasks.*n2/.test(await scrape()));
    assert.match(await scrape(), /^funknode_tasks_running\{set="relay"\} 4$/m);
    const args = ['--cluster-name', 'missing', '--endpoint', addressOf(n1, 'clusterfunk.management'), 'check'];
    const check = new SpawnedProcess(process.execPath, [openBuild(ROOT).funkctl, ...args]);
    assert.equal(await check.exitCode(), 2);
    assert.match(check.out, /n2 owns shards but does not run the task set relay/);

    runTasks(n2, 'relay', SHARDS, task, { colocate: true });
    await until('the end of the problem', async () => !(await scrape()).includes('OwnerWithoutTasks'));
  });
});

describe("an application's endpoint named http", { timeout: 170_000 }, () => {
  it('gets the requests that waited for it, and is listed beside its node', async (t) => {
    const [n1, n2] = await startPair(t, { clusterName: 'named-http' });
    await until(() => ownedBy(n2).length > 0 && n1.shards.ownerOf(ownedBy(n2)[0] ?? 0) === 'n2');
    const shard = ownedBy(n2)[0];
    using router = new ShardRouter(n1, { service: 'http', waitMsMax: 60_000 });
    using routing = new HttpRouting(router);
    const response = routing.fetch(
      () => shard,
      () => new Response(),
    )(new Request('http://any/cart'));
    await until(() => n1.handle.stats().routing.retries > 0);
    const server = createServer((_request, answer) => answer.end('the application'));
    t.after(() => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    for (const name of ['http', 'app']) await n2.setEndpoint(name, { port });
    assert.equal(await (await response).text(), 'the application');
    await until(() => n1.endpoints('app').has('n2'));
    assert.equal(n1.endpoints('http').get('n2')?.port, port);

    const discover = (query: string): Promise<Response> => fetch(`http://${addressOf(n1, 'http')}/sd${query}`);
    const target = (node: string, address: string, kind = 'voter'): object => ({
      targets: [address],
      labels: { cluster: 'named-http', node, node_kind: kind },
    });
    const nodes = [n1, n2].map((node) => target(node.id, addressOf(node, 'http')));
    const application = target('n2', `127.0.0.1:${port}`, 'application');
    assert.deepEqual(await (await discover('')).json(), [...nodes, application]);
    for (const query of ['?endpoint=app', '?endpoint=ep.app'])
      assert.deepEqual(await (await discover(query)).json(), [target('n2', `127.0.0.1:${port}`)]);
    assert.deepEqual(await (await discover('?endpoint=none')).json(), []);
    assert.equal((await discover('?endpoint=')).status, 400);

    await n1.setEndpoint('metrics', { port: 9 });
    assert.deepEqual(await (await discover('')).json(), [
      ...nodes,
      target('n1', '127.0.0.1:9', 'application'),
      application,
    ]);
  });
});
