/**
 * Tests two clusters with the same name that meet, from an operator's point of view. It uses real processes, and runs
 * the commands that `funkctl status` prints verbatim until all nodes are in one cluster. See "Two clusters with the
 * same name" in duplicates.md.
 */
import assert from 'node:assert/strict';
import { after, beforeEach, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeStatus } from '../../../src/client.ts';
import { freshClusterName, MAIN, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { funkctl, funknode, kill, type ProgramEnd, started } from '../support/program-runs.ts';

/** The timeout allows for four nodes and the operator's commands on a busy machine. */
const WAIT_TIMEOUT_MS = 180_000;
const RELAXED_TIMING: readonly string[] = ['--raft-profile', 'steady', '--lease', '4s'];

async function statusOf(node: NodeProcess): Promise<NodeStatus> {
  return (await (await node.client()).status()).status as NodeStatus;
}

async function put(node: NodeProcess, key: string): Promise<ProgramEnd> {
  return await funkctl(node, 'kv', 'put', key, '1');
}

/** Waits until the node's cluster has been superseded by another, and returns the advice that the node prints. */
async function stopped(node: NodeProcess): Promise<string> {
  const isIt = ({ event, fields }: { event: string; fields: Readonly<Record<string, unknown>> }): boolean =>
    event === 'clusterConflict' && fields['goesOn'] === 'theirs';
  await node.waitFor('that it has stopped', isIt, WAIT_TIMEOUT_MS);
  const { waiting, holdsLease, state } = await statusOf(node);
  assert.deepEqual([holdsLease, state], [false, 'Voting']);
  assert.equal(waiting?.reason, 'conflict');
  return waiting?.advice ?? '';
}

/** Runs the commands in the advice verbatim. */
async function follow(advice: string, node: NodeProcess, start: (args: string[]) => NodeProcess): Promise<NodeProcess> {
  const command = /To move this node .*?`funknode ([^`]+)`/.exec(advice)?.[1];
  const join = /(--join) (\S+)$/.exec(advice)?.slice(1);
  assert.ok(command !== undefined && join !== undefined, advice);
  node.signal('SIGTERM');
  await node.ended;
  const { code, stderr } = await started(MAIN, command.split(' '));
  assert.equal(code, 0, stderr);
  return start(join);
}

describe('two clusters with the same name that meet', () => {
  let scratch: Scratch;
  let cluster: string;
  const start = (id: string, ...args: string[]): NodeProcess =>
    scratch.start({ id, cluster, args: [...args, ...RELAXED_TIMING] });

  beforeEach(async () => {
    await scratch?.[Symbol.asyncDispose]();
    scratch = new Scratch();
    cluster = freshClusterName();
  });

  after(() => scratch[Symbol.asyncDispose]());

  it('leave one running, while the other stops, stays readable, and prints the commands that move its nodes over', async () => {
    const nodes = [start('a', '--bootstrap'), start('b', '--bootstrap')] as const;
    await Promise.all(nodes.map((node) => settled([node], { ms: WAIT_TIMEOUT_MS })));
    for (const node of nodes) assert.equal((await put(node, node.id)).code, 0);
    await funkctl(nodes[1], 'join', await nodes[0].endpoint('ep.serf'));
    const loser = await Promise.race(nodes.map(async (node) => stopped(node).then(() => node)));
    const winner = nodes[loser === nodes[0] ? 1 : 0];
    const refused = await put(loser, 'late');
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /has no leader: cluster \S+ has the same name and takes precedence/);
    assert.match((await funkctl(loser, 'kv', 'get', loser.id, '--stale')).stdout, /1/);
    assert.equal((await put(winner, 'late')).code, 0);
    const { clusterId: winnerId } = await statusOf(winner);
    const again = await follow(await stopped(loser), loser, (args) => start(loser.id, ...args));
    const { clusterId } = await settled([winner, again], { ms: WAIT_TIMEOUT_MS });
    assert.equal(clusterId, winnerId);
  });

  it('keep the one from force-new-cluster running when the lost machines return, and those machines join it', async () => {
    const ids = ['n1', 'n2', 'n3'];
    const before = ids.map((id) => start(id, '--zeroconf'));
    const old = await settled(before, { voters: 3, ms: WAIT_TIMEOUT_MS });
    assert.equal((await put(before[0] as NodeProcess, 'k')).code, 0);
    await Promise.all(before.map(kill));
    const forced = await funknode('recover', 'force-new-cluster', `${scratch.directory}/n1`, '--yes');
    assert.match(forced.stdout, new RegExp(`it replaces cluster ${old.clusterId}`));
    const survivor = start('n1', '--zeroconf');
    const { clusterId } = await settled([survivor], { ms: WAIT_TIMEOUT_MS });
    assert.notEqual(clusterId, old.clusterId);
    const lost = ['n2', 'n3'].map((id) => start(id, '--zeroconf'));
    const advices = await Promise.all(lost.map(stopped));
    await sleep(1_000);
    assert.equal((await statusOf(survivor)).holdsLease, true);
    const back = await Promise.all(
      lost.map((node, at) => follow(advices[at] as string, node, (args) => start(node.id, ...args))),
    );
    const now = await settled([survivor, ...back], { voters: 3, ms: WAIT_TIMEOUT_MS });
    assert.equal(now.clusterId, clusterId);
    const kept = await funkctl(survivor, 'kv', 'get', 'k');
    assert.match(kept.stdout, /1/, `the key was not read: ${kept.stderr}`);
  });
});
