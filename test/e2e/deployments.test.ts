/** Tests real nodes that are replaced or restarted without an operator. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connectKv, type KvClient } from '../../src/client.ts';
import { budget } from '../budget.ts';
import { freePort } from '../support/ports.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch, settled } from './node-process.ts';
import { kill } from './program-runs.ts';
import { IDS, ThreeVoters, Writer } from './three-voters.ts';

const MEGABYTES: number = budget({ full: 30, long: 100 });
const DEPLOYMENTS: number = budget({ full: 1, long: 10 });
const LEASE_MS = 12_000;

async function connect(node: NodeProcess): Promise<KvClient> {
  const { credentials } = node;
  return connectKv(await node.endpoint('ep.clusterfunk.management'), credentials && { credentials });
}

describe('a blue/green deployment with new IDs and empty disks', () => {
  for (const security of ['plain', 'secured'] as const)
    it(`keeps the data and tolerates a crash afterwards (${security})`, async (t) => {
      await using three = new ThreeVoters(['--voters=3', '--min-voters=3', '--raft-profile=steady']);
      await three.startAll(security);
      await settled(three.running, { voters: 3 });
      {
        await using kv = await connect(three.node('n1'));
        for (let at = 0; at < 4 * MEGABYTES; at++)
          await kv.put(`bulk/${at}`, randomBytes(250_000), { timeoutMs: E2E_TIMEOUT_MS });
      }
      await using writer = new Writer(three);
      for (let round = 1; round <= DEPLOYMENTS; round++) {
        const blue = three.running;
        const green = IDS.map((id) => three.add(`${id}-${round}`));
        await Promise.all(green.map((node) => node.waitForState('Operational')));
        const startedAt = performance.now();
        await Promise.all(blue.map(({ id }) => three.stop(id)));
        t.diagnostic(`the old nodes stopped within ${Math.round(performance.now() - startedAt)} ms`);
        const isGreen = (id: string): boolean => green.some((node) => node.id === id);
        for (const node of green)
          await node.waitFor('three new voters', ({ event, fields }) => {
            return event === 'configurationChanged' && (fields['voters'] as string[]).every(isGreen);
          });
        const { leader } = await settled(green, { voters: 3 });
        await kill(three.node(leader));
        await writer.assertServing(`after deployment ${round}`);
        three.start(leader);
        await settled(three.running, { voters: 3 });
      }
    });

  it('ends with exit code 75 if the replacement never catches up', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const old = scratch.start({ id: 'old', cluster, args: ['--bootstrap', '--replacement-timeout=5s'] });
    await old.waitForState('Operational');
    const unreachable = `--raft-endpoint-advertise=127.0.0.1:${await freePort()}`;
    scratch.start({ id: 'new', cluster, args: ['--join', await old.endpoint('ep.serf'), unreachable] });
    await old.waitFor('the learner', ({ fields }) => String(fields['learners']) === 'new');
    old.signal('SIGTERM');
    assert.deepEqual(await old.ended, { code: 75, signal: null }, old.output);
    assert.match(old.output, /no spare node took over the vote in time/);
  });
});

describe('a voter that returns after kill -9', () => {
  it('O-13: waits for its old lease in a copy of its directory, but not in the directory itself', async () => {
    await using scratch = new Scratch();
    const options = { cluster: freshClusterName(), args: ['--zeroconf', `--lease=${LEASE_MS}ms`, '--flap-hold=0ms'] };
    const nodes = IDS.map((id) => scratch.start({ id, ...options }));
    const { leader } = await settled(nodes, { voters: 3 });
    let follower = nodes.find(({ id }) => id !== leader) ?? assert.fail();
    const { id } = follower;
    const waited: boolean[] = [];
    for (const directory of [id, 'copy']) {
      const killedAt = performance.now();
      await kill(follower);
      const dataDir = join(scratch.folder, directory);
      if (directory !== id) cpSync(join(scratch.folder, id), dataDir, { recursive: true });
      follower = scratch.start({ id, dataDir, ...options });
      waited.push((await follower.waitForState('Operational')).at - killedAt > 0.8 * LEASE_MS);
    }
    assert.deepEqual(waited, [false, true]);
  });
});
