/** Tests that a backup contains every acknowledged write, or fails, unless the caller accepts a stale one. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { FunkNode } from '../../src/index.ts';
import type { Backup } from '../../src/offline.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';

const VALUE = 'acknowledged while the node was cut off';

function hasValue({ image }: Backup): boolean {
  return Buffer.from(image).includes(VALUE);
}

/** Starts three voters and a non-voter, and cuts off one node with the given role. */
async function cutOff(t: TestContext, role: string): Promise<[TestCluster, FunkNode]> {
  const cluster = await startCluster();
  t.after(() => cluster.stop());
  const follower = cluster.nodes.find((node) => node !== cluster.leader) ?? assert.fail();
  const nonVoter = await cluster.add({ role: 'non-voter' });
  const node = { leader: cluster.leader, follower, 'non-voter': nonVoter }[role] ?? assert.fail();
  await cluster.partition(node);
  return [cluster, node];
}

for (const role of ['leader', 'follower', 'non-voter'])
  describe(`the backup of a ${role} that was cut off`, () => {
    it('fails unless it may be stale', async (t) => {
      const [cluster, node] = await cutOff(t, role);
      await cluster.leader.kv.put('order', VALUE);
      const refusal = { code: 'FUNK_NO_LEADER', message: /may lack acknowledged writes .*--stale/ };
      await Promise.all([assert.rejects(node.handle.backup(), refusal), cluster.advance(5_000)]);
      assert.equal(hasValue(await node.handle.backup({ stale: true })), false);
    });

    it('waits until the node has caught up with the keys', async (t) => {
      const [cluster, node] = await cutOff(t, role);
      await cluster.leader.kv.put('order', VALUE);
      const [backup] = await Promise.all([node.handle.backup(), cluster.heal()]);
      assert.equal(hasValue(backup), true);
    });

    it('also waits for a change that has no revision', async (t) => {
      const [cluster, node] = await cutOff(t, role);
      const { version } = await cluster.leader.handle.configureShards({ moveCap: 7 });
      const [backup] = await Promise.all([node.handle.backup(), cluster.heal()]);
      assert.ok(backup.meta.lastLog.index >= version, `${backup.meta.lastLog.index} is below ${version}`);
    });
  });
