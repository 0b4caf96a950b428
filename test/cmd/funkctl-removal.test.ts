// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OutcomeUnknownError, RefusedError } from '../../src/api/handle-errors.ts';
import { clusterOfTwo } from '../servers/management/cluster-of-two.ts';
import { runHosted } from './funkctl-program.ts';

it('removes the node that it is connected to, even if that node is the leader or the response is lost', async () => {
  await using cluster = await clusterOfTwo();
  const { answers, calls } = cluster.leader.handle;
  const next = cluster.follower.handle;
  next.change({ ...next.view(), leader: next.view().id, role: 'Leader' });
  answers.removeNode = () => {
    delete answers.removeNode;
    throw new RefusedError('it is the leader');
  };
  const removed = { code: 0, out: 'Node n1 removed from cluster\n', err: '' };
  assert.deepEqual(await runHosted(['-e', cluster.leader.address, 'node', 'rm', 'n1']), removed);
  assert.ok(calls.some(({ name }) => name === 'stepDown'));
  const { handle, address } = cluster.follower;
  handle.change({ ...handle.view(), isRemoved: true });
  handle.answers.removeNode = () => {
    throw new OutcomeUnknownError('the connection was closed');
  };
  assert.equal((await runHosted(['-e', address, 'node', 'rm', 'n2'])).code, 0);
  assert.match((await runHosted(['-e', address, 'members'])).out, /^n2 .* removed /m);
});

it("warns about the fate of a key from the operator's CA", async () => {
  await using cluster = await clusterOfTwo();
  const { handle, address } = cluster.leader;
  handle.answers.removeNode = () => undefined;
  const removeWith = async (keyOf: (name: string) => string): Promise<string> => {
    const members = handle.view().members.map((member) => ({
      ...member,
      tags: new Map([...member.tags, ['fn.cn', 'workers'], ['fn.cert', keyOf(member.name)]]),
    }));
    handle.change({ members });
    const { code, err } = await runHosted(['-e', address, 'node', 'rm', 'n2']);
    return `${code} ${err}`;
  };
  assert.match(await removeWith(() => 'shared'), /^5 Warning: .* keeps its access/);
  assert.match(
    await removeWith((name) => name),
    /^0 Warning: .* rejects it: .* pool of workers.*"funkctl node add n2"/,
  );
});
