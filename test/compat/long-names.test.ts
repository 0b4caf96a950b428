/** Tests what version 0.10.0 has stored under names and keys that it could not read itself. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as recipesApi from '../../src/recipes.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { importEntry, openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';
import { freePort } from '../support/ports.ts';

const NAME = 'q'.repeat(20_000);

it('a queue with a huge name can be listed, retried and removed once all nodes are upgraded', async (t) => {
  const released = releasedBuildOrSkip(t, '0.10.0');
  if (released === undefined) return;
  const create = async (name: string): Promise<NodeRun> => {
    const node = await NodeRun.create(released, name, [
      '--cluster-name',
      `long-${process.pid}`,
      '--data-dir',
      scratchFolder(),
    ]);
    t.after(() => node.stop('SIGKILL'));
    return node;
  };
  const [voter, other] = [await create('voter'), await create('other')];
  const client = `127.0.0.1:${await freePort()}`;
  const argsOf = (node: NodeRun): string[] =>
    node === voter ? ['--bootstrap', '--client-endpoint', client] : ['--role', 'non-voter', '--join', voter.gossip];
  for (const node of [voter, other]) {
    node.start(argsOf(node));
    await node.ready();
  }
  {
    const { coordination } = await importEntry<typeof recipesApi>(released, './recipes');
    await using shared = coordination(client, { namespace: 'shop' });
    const queue = shared.queue(NAME, { maxAttempts: 1, onError: () => undefined });
    await queue.put('job', { id: 'a' });
    await (await queue.take()).fail('no');
  }
  const remove = ['kv', 'del', '--prefix', `shop/.queue/${NAME}/`];
  for (const node of [other, voter]) await node.stop();
  for (const node of [voter, other]) {
    node.build = openBuild(ROOT);
    node.start(argsOf(node));
    await node.ready();
  }
  await until('the nodes have met again', () => other.json(['queues', 'ls']).then(() => true, String));
  const counts = async (): Promise<string> => {
    const { queues } = await other.json<{ queues: { name: string; waiting: number; failed: number }[] }>([
      'queues',
      'ls',
    ]);
    return queues.map(({ name, waiting, failed }) => `${name.length} ${waiting} ${failed}`).join();
  };
  assert.equal(await counts(), '20000 0 1');
  assert.deepEqual(await other.json(['queues', 'retry', 'shop', NAME, 'a']), { retried: ['a'], missing: [] });
  assert.equal(await counts(), '20000 1 0');
  await other.json(remove);
  assert.equal(await counts(), '');
});
