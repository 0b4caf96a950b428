/** Tests that nodes form one cluster from scratch, whether they start simultaneously or use a list of addresses. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../../budget.ts';
import { freePort } from '../../support/ports.ts';
import {
  distribution,
  freshClusterName,
  type NodeProcess,
  Scratch,
  settled,
  type StartOptions,
} from '../support/node-process.ts';

interface Formed {
  /** The time from the first start until the last node is Operational with a shard map that includes all nodes. */
  readonly tookMs: number;
  readonly shares: readonly number[];
}

/** Starts all nodes at the same time, and waits until they form one cluster with the given number of voters. */
async function form(starts: readonly Omit<StartOptions, 'cluster'>[], voters: number): Promise<Formed> {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const begunAt = performance.now();
  const nodes = starts.map((start) => scratch.start({ ...start, cluster }));
  const operational = await Promise.all(nodes.map((node) => node.operationalUnder({ owners: nodes.length })));
  const { shares, created } = await formed(nodes, voters);
  assert.equal(created, 1, 'one node creates the cluster');
  return { tookMs: Math.max(...operational.map((line) => line.at)) - begunAt, shares };
}

/**
 * Waits until the nodes form one cluster. Returns how many of them created a cluster, and their shard counts in
 * descending order.
 */
async function formed(
  nodes: readonly NodeProcess[],
  voters: number,
): Promise<{ readonly shares: readonly number[]; readonly created: number }> {
  const { shares } = await settled(nodes, { voters });
  const created = nodes.flatMap(({ lines }) => lines.filter(({ event }) => event === 'clusterFounded'));
  return { shares: Object.values(shares).sort((a, b) => b - a), created: created.length };
}

function zeroconf(count: number): Omit<StartOptions, 'cluster'>[] {
  return Array.from({ length: count }, (_, at) => ({ id: `n${at + 1}` }));
}

describe('cluster formation', () => {
  it('works with one node', async (t) => {
    const took: number[] = [];
    for (let round = 0; round < budget({ full: 1, long: 20 }); round++) took.push((await form(zeroconf(1), 1)).tookMs);
    t.diagnostic(`1 node started to Operational: ${distribution(took)}`);
  });

  it('produces one cluster with even shares and three voters from three nodes that start together', async (t) => {
    const took: number[] = [];
    for (let round = 0; round < budget({ full: 1, long: 20 }); round++) {
      const { tookMs, shares } = await form(zeroconf(3), 3);
      assert.deepEqual(shares, [3334, 3333, 3333]);
      took.push(tookMs);
    }
    t.diagnostic(`3 nodes started at once to all Operational: ${distribution(took)}`);
  });

  it('works with five nodes that start together', async (t) => {
    const took: number[] = [];
    for (let round = 0; round < budget({ full: 1, long: 10 }); round++) {
      const { tookMs, shares } = await form(zeroconf(5), 5);
      assert.deepEqual(shares, [2000, 2000, 2000, 2000, 2000]);
      took.push(tookMs);
    }
    t.diagnostic(`5 nodes started at once to all Operational: ${distribution(took)}`);
  });

  it('works without multicast using --bootstrap-expect 3, and logs that it is waiting for the third node', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const ports = await Promise.all([freePort(), freePort(), freePort()]);
    const all = ports.map((port) => `127.0.0.1:${port}`);
    const start = (at: number): NodeProcess =>
      scratch.start({
        id: `n${at + 1}`,
        cluster,
        args: [`--serf-endpoint=${all[at]}`, '--bootstrap-expect', '3', '--join', all.join()],
      });
    const early = [start(0), start(1)];
    for (const node of early) {
      const waiting = await node.waitFor('waiting for members', ({ event }) => event === 'waiting', 60_000);
      assert.match(String(waiting.fields['msg']), /needed: [12] of 3 expected nodes are present/);
    }
    assert.ok(!early.some(({ lines }) => lines.some(({ event }) => event === 'clusterFounded')));
    const { shares, created } = await formed([...early, start(2)], 3);
    assert.equal(created, 1, 'one node creates the cluster');
    assert.deepEqual(shares, [3334, 3333, 3333]);
  });

  it('works with --bootstrap on one node and --join on the other two', async () => {
    const port = await freePort();
    const join = ['--join', `127.0.0.1:${port}`];
    const { shares } = await form(
      [
        { id: 'n1', args: [`--serf-endpoint=127.0.0.1:${port}`, '--bootstrap'] },
        { id: 'n2', args: join },
        { id: 'n3', args: join },
      ],
      3,
    );
    assert.deepEqual(shares, [3334, 3333, 3333]);
  });
});
