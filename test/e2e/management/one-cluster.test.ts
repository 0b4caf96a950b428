/**
 * Tests that share one cluster of three voters, to which a non-voter is added later. Each test leaves the cluster
 * settled for the next one.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { checkEveryCommand } from './support/funkctl-verbs.ts';
import { checkGarbageTolerance } from './support/garbage.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { scrapes } from '../support/prometheus.ts';

describe('a settled cluster', () => {
  const cluster = freshClusterName();
  let scratch: Scratch;
  let voters: readonly NodeProcess[];
  let nonVoter: NodeProcess;

  const startNonVoter = (): NodeProcess =>
    scratch.start({ id: 'nv', cluster, dataDir: null, args: ['--zeroconf', '--role', 'non-voter'] });

  before(async () => {
    scratch = new Scratch();
    // With a longer lease, a removed voter's shards would move only after the two others had shrunk to one voter.
    const args = ['--zeroconf', '--raft-profile', 'fast'];
    voters = ['n1', 'n2', 'n3'].map((id) => scratch.start({ id, cluster, args }));
    await settled(voters, { voters: 3 });
  });

  after(() => scratch[Symbol.asyncDispose]());

  it('is discovered and scraped by Prometheus through one node’s /sd', (t) => scrapes(t, cluster, voters));

  it('rejects a second process with a node ID that is in use, which exits with 78 and gives the reason', async () => {
    const old = await settled(voters, { voters: 3 });
    const peer = await (voters[0] as NodeProcess).endpoint('ep.serf');
    const second = scratch.start({
      id: 'n2',
      cluster,
      dataDir: join(scratch.directory, 'second'),
      args: ['--join', peer],
    });
    assert.deepEqual(await second.ended, { code: 78, signal: null }, second.output);
    assert.match(
      second.output,
      /another process uses the name n2 at [^ ]+, and was there first: give this node a different --node-id/,
    );
    const { clusterId, leader } = await settled(voters, { voters: 3 });
    assert.deepEqual([clusterId, leader], [old.clusterId, old.leader]);
    for (const node of voters) assert.ok(node.isRunning);
  });

  it('counts garbage on every port, logs little of it, and keeps running', (t) => checkGarbageTolerance(t, voters));

  it('readmits a non-voter that was killed and immediately restarted', async (t) => {
    const first = startNonVoter();
    await settled([...voters, first], { voters: 3 });
    first.signal('SIGKILL');
    await first.ended;
    const startedAt = performance.now();
    nonVoter = startNonVoter();
    await settled([...voters, nonVoter], { voters: 3 });
    t.diagnostic(`started again to all settled: ${Math.round(performance.now() - startedAt)} ms`);
  });

  it('supports every funkctl command', () => checkEveryCommand(cluster, [...voters, nonVoter]));
});
