/** Tests `funkctl status`, `leader` and `node list` against servers with fake nodes. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { connectManagement } from '../../src/client.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { type ClusterOfTwo, clusterOfTwo, serve } from '../servers/management/cluster-of-two.ts';
import { runHosted } from './funkctl-program.ts';

describe('funkctl', () => {
  let cluster: ClusterOfTwo;
  before(async () => {
    cluster = await clusterOfTwo();
    // The server loads its code on the first connection, which can outlast funkctl's connect timeout on a busy machine.
    const patient = { timeoutMs: 60_000, connectTimeoutMs: 60_000 };
    using client = await connectManagement(cluster.follower.address, patient);
    await client.status();
  });
  after(() => cluster[Symbol.asyncDispose]());
  const ask = (...args: string[]): Promise<Ended> => runHosted(['-e', cluster.follower.address, ...args]);

  it('status: lists only features that are on or blocked by older nodes', async (t) => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n9' })));
    t.after(() => node.server.close());
    const featureLine = async (isOn: boolean, older: readonly string[]): Promise<string | undefined> => {
      const lagging = older.map((id) => fakeView({ id }).id);
      node.handle.change({ features: [{ name: 'store', since: '0.2.0', isOn, lagging }] });
      // The node shares its response for a few milliseconds, unless the log or a member changes.
      node.handle.monotonicMs += 1_000;
      const { code, out, err } = await runHosted(['-e', node.address, 'status']);
      assert.equal(code, 0, err);
      return /^Feature: +(.*)$/m.exec(out)?.[1];
    };
    const lines = [
      await featureLine(false, []),
      await featureLine(true, []),
      await featureLine(false, ['n1']),
      await featureLine(true, ['n1']),
    ];
    assert.deepEqual(lines.slice(0, 2), [undefined, 'store: on']);
    assert.match(lines[2] ?? '', /^store: off .*0\.2\.0.*: n1 at 10\.0\.0\.1:7946$/);
    assert.match(lines[3] ?? '', /^store: on; .*0\.2\.0.*: n1 at 10\.0\.0\.1:7946$/);
  });

  it('leader: prints the ID, or exits with 1 if there is no leader', async () => {
    assert.deepEqual(await ask('leader'), { code: 0, out: 'n1\n', err: '' });
    assert.equal(JSON.parse((await ask('leader', '--json')).out).leaderId, 'n1');
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n9', state: 'Voting' })));
    const { code, out, err } = await runHosted(['-e', node.address, 'leader']);
    await node.server.close();
    assert.deepEqual([code, out], [1, '']);
    assert.match(err, /n9 .*no leader/);
  });

  it('node list: prints the same output as nodes', async () => {
    const listed = await ask('node', 'list');
    assert.equal(listed.code, 0);
    assert.deepEqual(listed, await ask('nodes'));
  });
});
