/** Tests real nodes that are replaced or restarted without an operator. */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { freePort } from '../../support/ports.ts';
import { freshClusterName, type NodeProcess, Scratch, settled, type LogLine } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { IDS } from './support/three-voters.ts';

const LEASE_MS = 12_000;

describe('a voter that returns after kill -9', () => {
  it('shows etcd clients no older revision while it has no leader', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const url = `http://127.0.0.1:${await freePort()}`;
    const start = (id: string): NodeProcess =>
      scratch.start({ id, cluster, args: ['--zeroconf', ...(id === 'n1' ? [`--listen-client-urls=${url}`] : [])] });
    const post = (path: string, body: object): Promise<Response> =>
      fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) });
    const statuses = async (): Promise<number[]> => {
      const calls = [post('kv/range', { key: 'aw==', serializable: true }), post('maintenance/status', {})];
      return (await Promise.all(calls)).map(({ status }) => status);
    };
    const nodes = IDS.map(start);
    await settled(nodes, { voters: 3 });
    for (let count = 0; count < 20; count++) assert.ok((await post('kv/put', { key: 'aw==', value: 'dg==' })).ok);
    await Promise.all(nodes.map((node) => kill(node)));
    const first = start('n1');
    await first.waitForState('Voting');
    assert.deepEqual(await statuses(), [503, 503]);
    await settled([first, start('n2')]);
    assert.deepEqual(await statuses(), [200, 200]);
  });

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
      const dataDir = join(scratch.directory, directory);
      if (directory !== id) cpSync(join(scratch.directory, id), dataDir, { recursive: true });
      follower = scratch.start({ id, dataDir, ...options });
      waited.push((await follower.waitForState('Operational')).at - killedAt > 0.8 * LEASE_MS);
    }
    assert.deepEqual(waited, [false, true]);
  });
});

describe('two declared clusters with the same name and node IDs', () => {
  for (const disk of ['its own', 'an empty'])
    it(`keep running when a node restarts with ${disk} disk at an address of the other cluster`, async () => {
      await using scratch = new Scratch();
      const cluster = freshClusterName();
      const address = (host: number): string => `127.${1 + (process.pid % 200)}.7.${host}`;
      const start = (id: string, host: number, directory: string, peers: readonly number[]): NodeProcess => {
        const args = [`--join=${peers.map(address).join()}`, '--bootstrap-expect=3', '--min-voters=3'];
        const dataDir = join(scratch.directory, directory, id);
        return scratch.start({ id, cluster, interface: address(host), dataDir, args });
      };
      const production = IDS.map((id, at) => start(id, 1 + at, 'production', [1, 2, 3]));
      const staging = IDS.map((id, at) => start(id, 4 + at, 'staging', [4, 5, 6]));
      const clusterIds = (): Promise<string[]> =>
        Promise.all([production, staging].map(async (nodes) => (await settled(nodes, { voters: 3 })).clusterId));
      const before = await clusterIds();

      await Promise.all([kill(production.pop() ?? assert.fail()), kill(staging.shift() ?? assert.fail())]);
      staging.unshift(start('n1', 3, disk === 'its own' ? 'staging' : 'empty', [3, 5, 6]));
      const isReport = ({ fields }: LogLine): boolean => /ignore each other/.test(String(fields['msg']));
      for (const nodes of [production, staging])
        await Promise.any(nodes.map((node) => node.waitFor('a report', isReport)));
      production.push(start('n3', 4, 'production', [1, 2, 4]));
      assert.deepEqual(await clusterIds(), before);
    });
});

describe('a first start', () => {
  it('creates one cluster even if the node that should create it is paused', async () => {
    await using scratch = new Scratch();
    const options = {
      cluster: freshClusterName(),
      args: ['--zeroconf', '--bootstrap-expect=3', '--profile=wan'],
    };
    const [first, second] = ['n1', 'n2'].map((id) => scratch.start({ id, ...options })) as [NodeProcess, NodeProcess];
    await second.waitFor('n1', ({ fields }) => fields['member'] === 'n1');
    first.signal('SIGSTOP');
    const third = scratch.start({ id: 'n3', ...options });
    await second.waitFor('n3', ({ fields }) => fields['member'] === 'n3');
    await assert.rejects(second.waitFor('a cluster', ({ event }) => event === 'clusterFounded', 13_000));
    first.signal('SIGCONT');
    await settled([first, second, third], { voters: 3 });
  });
});

describe('a cluster that was scaled from three nodes to five and back', () => {
  it('tolerates a crash as soon as the two nodes have exited', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const nodes = [...IDS, 'n4', 'n5'].map((id) => scratch.start({ id, cluster }));
    await settled(nodes, { voters: 5 });
    const stopping = nodes.splice(3);
    for (const node of stopping) node.signal('SIGTERM');
    await Promise.all(stopping.map(({ ended }) => ended));
    await kill(nodes.pop() ?? assert.fail());
    await settled(nodes);
  });
});
