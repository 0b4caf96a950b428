/**
 * Writes single keys at a fixed rate while the nodes are upgraded, killed and downgraded, and on a real etcd. etcdctl
 * then reads each key's history, which must have every value once, in the order of the calls.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv } from '../../src/client.ts';
import { coordination } from '../../src/recipes.ts';
import { EtcdMembers } from '../peers/etcd-members.ts';
import { skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { type Build, openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

const WAIT_MS = 120_000;
const BURST = 5;
const BURST_EVERY_MS = 200;

type Writers = Record<string, (value: string) => Promise<unknown>>;

async function checkOrder(endpoints: string[], writers: Writers, disturb: () => Promise<unknown>): Promise<void> {
  await using shared = coordination(endpoints, { namespace: 'shop', ttlMs: WAIT_MS });
  const progress = await shared.ephemeral('progress', 'none');
  const all: Writers = {
    ...writers,
    'shop/progress': (value) => progress.set(value),
    'shop/latest': (value) => shared.transaction((tx) => tx.put('latest', value)),
  };
  const values: string[] = [];
  const calls: Promise<unknown>[] = [];
  const errors: unknown[] = [];
  const load = setInterval(() => {
    for (let count = 0; count < BURST; count++) {
      const value = `order-${values.length}`;
      values.push(value);
      for (const write of Object.values(all)) calls.push(write(value).catch((error: unknown) => errors.push(error)));
    }
  }, BURST_EVERY_MS);
  await disturb().finally(() => clearInterval(load));
  await Promise.all(calls);
  assert.deepEqual(errors, []);
  const { createRevision } = (await shared.transaction((tx) => tx.get('progress'))) ?? assert.fail('the key is gone');
  for (const key of Object.keys(all)) {
    const watch = new SpawnedProcess('etcdctl', [
      `--endpoints=${endpoints[0]}`,
      'watch',
      `--rev=${createRevision}`,
      key,
    ]);
    const seen = (): string[] => watch.out.match(/^order-\d+(?=\n)/gm) ?? [];
    await until(`etcdctl has seen ${key}`, () => seen().length >= values.length, WAIT_MS).finally(() =>
      watch.signal('SIGKILL'),
    );
    assert.deepEqual(seen(), values);
  }
}

it('writes keep their order through an upgrade, kills and a downgrade', { skip: skipWithout('etcdctl') }, async (t) => {
  const released = releasedBuildOrSkip(t, OLDEST_PEER);
  if (released === undefined) return;
  const nodes: NodeRun[] = [];
  const endpoints: string[] = [];
  for (const name of ['a', 'b', 'c']) {
    const endpoint = `127.0.0.1:${await freePort()}`;
    const node = await NodeRun.create(released, name, ['--data-dir', scratchFolder(), '--client-endpoint', endpoint]);
    t.after(() => node.stop('SIGKILL'));
    node.start(nodes[0] === undefined ? ['--bootstrap'] : ['--join', nodes[0].gossip]);
    await node.ready();
    nodes.push(node);
    endpoints.push(endpoint);
  }
  const restartAll = async (build: Build, signal: NodeJS.Signals): Promise<void> => {
    for (const node of nodes) {
      const hasAllVoters = async (): Promise<boolean> =>
        (await node.json<{ voterCount: number }>(['status'])).voterCount === nodes.length;
      await until('all nodes vote', hasAllVoters, WAIT_MS);
      await node.stop(signal);
      node.build = build;
      node.start(['--join', nodes.map(({ gossip }) => gossip).join()]);
      await node.ready();
    }
  };
  await using kv = connectKv(nodes.map(({ management }) => management));
  await checkOrder(endpoints, { hot: (value) => kv.put('hot', value, { timeoutMs: WAIT_MS }) }, async () => {
    await restartAll(openBuild(ROOT), 'SIGTERM');
    await restartAll(openBuild(ROOT), 'SIGKILL');
    await restartAll(released, 'SIGTERM');
  });
});

it('writes keep their order on etcd', { skip: skipWithout('etcd') || skipWithout('etcdctl') }, async () => {
  await using etcd = await EtcdMembers.start(scratchFolder(), 3);
  await checkOrder([...etcd.urls], {}, () => sleep(20 * BURST_EVERY_MS));
});
