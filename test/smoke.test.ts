/**
 * Runs the programs as a user would. Three nodes form a cluster, one is killed, and the others take over its shards.
 */
// Runs in its own process, because it starts real nodes.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { freshClusterName, Scratch, settled } from './e2e/support/node-process.ts';

it('three nodes form a cluster, one is killed, and its shards move to the others', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const nodes = ['n1', 'n2', 'n3'].map((id) => scratch.start({ id, cluster }));
  const { leader, shares } = await settled(nodes, { voters: 3 });
  assert.deepEqual(Object.keys(shares).sort(), ['n1', 'n2', 'n3']);

  const killed = nodes.find(({ id }) => id !== leader);
  assert.ok(killed !== undefined);
  killed.signal('SIGKILL');
  const left = nodes.filter((node) => node !== killed);
  const after = await settled(left);
  assert.equal(after.leader, leader);
  assert.deepEqual(Object.values(after.shares), [5_000, 5_000]);
});
