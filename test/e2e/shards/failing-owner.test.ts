/** Tests with real nodes that placement by load gives nothing to an owner whose `onAcquire` rejects (PL-15). */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FunkNode, formatEndpoint } from '../../../src/index.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const SHARDS = Array.from({ length: 600 }, (_, shard) => shard);

it('an owner that cannot load its shards does not look idle', async (t) => {
  const nodes: FunkNode[] = [];
  t.after(() => Promise.all(nodes.map((node) => node.stop())));
  for (const nodeId of ['a', 'b', 'c']) {
    const seed = nodes[0]?.endpoints('ep.serf').get(nodes[0].id);
    const node = new FunkNode(
      {
        nodeId,
        interface: '127.0.0.1',
        dataDir: tempDir('failing-owner'),
        shards: SHARDS.length,
        raftProfile: 'steady',
        ...(seed === undefined ? { bootstrap: true } : { join: [formatEndpoint(seed)] }),
      },
      {
        onAcquire: async () => assert.notEqual(nodeId, 'c'),
      },
    );
    nodes.push(node);
    await node.start();
  }
  const served = (): number => SHARDS.filter((shard) => nodes.some((node) => node.owns(shard))).length;
  await until('two thirds of the shards are served', () => served() === 400);
  const leader = (): FunkNode | undefined => nodes.find((node) => node.view().role === 'Leader');
  await leader()?.handle.configureShards({ balance: 'load' });
  const timer = setInterval(() => {
    for (const shard of SHARDS) nodes.find((node) => node.owns(shard))?.reportLoad(shard);
  }, 500);
  t.after(() => clearInterval(timer));
  const state = (): string => leader()?.handle.stats().sharding.load?.state ?? '';
  await until('the leader has decided', () => /^(moving|no moves)/.test(state()), 120_000);
  assert.match(state(), /no load moves to c/);
  await until('the same number is served', () => served() === 400);
});
