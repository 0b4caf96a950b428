/** Tests which requests `funkctl` retries while the leader changes, against servers with fake nodes. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { NotLeaderError, OutcomeUnknownError, UnknownNodeError } from '../../src/api/handle-errors.ts';
import type { NodeId, Term } from '../../src/model/ids.ts';
import { clusterOfTwo } from '../servers/management/cluster-of-two.ts';
import { until } from '../support/until.ts';
import { runHosted } from './funkctl-program.ts';

/** Returns a response that fails with each error in turn, and then succeeds. */
function failing(...errors: Error[]): () => undefined {
  return () => {
    const error = errors.shift();
    if (error !== undefined) throw error;
  };
}

it('retries a request that has not reached a leader, but one with an unknown outcome only if that is harmless', async () => {
  await using cluster = await clusterOfTwo();
  const { address, handle } = cluster.leader;
  const exitCode = async (...args: string[]): Promise<number | null> =>
    (await runHosted(['-e', address, ...args])).code;
  const [electing, unknown] = [new NotLeaderError(undefined), new OutcomeUnknownError('no response')];
  handle.answers.stepDown = failing(electing, electing);
  assert.equal(await exitCode('step-down'), 0);
  handle.answers.stepDown = failing(unknown);
  assert.equal(await exitCode('step-down'), 4);
  handle.answers.takePermit = failing(electing);
  assert.equal(await exitCode('restart-permit', 'acquire'), 0);
  const gone = new UnknownNodeError('n3' as NodeId, 'it has already been removed');
  handle.answers.removeNode = failing(unknown, electing, gone);
  assert.equal(await exitCode('node', 'rm', 'n3'), 0);
  handle.answers.removeNode = failing(electing, gone);
  assert.equal(await exitCode('node', 'rm', 'n3'), 1);
});

it('says which voters to start if there is no quorum', async () => {
  await using cluster = await clusterOfTwo();
  const { address, handle } = cluster.follower;
  const waiting = { reason: 'quorum', nodes: ['n1' as NodeId], since: 0, advice: 'start n1 on kitchen' } as const;
  handle.change({ leader: undefined, state: 'Voting', waiting });
  const commands = [
    'node rm n3',
    'step-down',
    'timing --fixed',
    'shards set --move-cap 1',
    'restart-permit acquire',
    'nodes',
  ];
  for (const command of commands) {
    const { code, err } = await runHosted(['-e', address, '--timeout', '1h', ...command.split(' ')]);
    assert.equal(code, 1, command);
    assert.match(err, /has no leader: start n1 on kitchen/, command);
  }
});

it('stops waiting for a leader that has been replaced', async () => {
  await using cluster = await clusterOfTwo();
  const { leader, follower } = cluster;
  leader.handle.answers.removeNode = () => new Promise(() => undefined);
  follower.handle.answers.removeNode = failing();
  // The timeout is shorter than that of a forwarded call.
  const removal = runHosted(['-e', follower.address, '--timeout', '7s', 'node', 'rm', 'n3']);
  await until(() => leader.handle.calls.some(({ name }) => name === 'removeNode'));
  follower.handle.change({ leader: 'n2' as NodeId, role: 'Leader' });
  follower.handle.emit({ kind: 'leaderChanged', leader: 'n2' as NodeId, term: 9 as Term });
  assert.deepEqual(await removal, { code: 0, out: 'Node n3 removed from cluster\n', err: '' });
});
