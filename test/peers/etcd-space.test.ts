/** Tests how much space the nodes use in a standalone etcd, and what they report when it has none left. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connectKv, type KvClient } from '../../src/client.ts';
import { coordination } from '../../src/recipes.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch, settled } from '../e2e/support/node-process.ts';
import { funkctl } from '../e2e/support/program-runs.ts';
import { until } from '../support/until.ts';
import { EtcdMembers } from './etcd-members.ts';
import { skipWithout } from './peer.ts';

const MIB = 1024 * 1024;
const MANAGEMENT = 'ep.clusterfunk.management';
const ARGS: readonly string[] = ['--client-endpoint', '127.0.0.1:0', '--etcd-lease=5s'];

async function putMany(kv: KvClient, count: number, bytes: number): Promise<void> {
  const write = async (key: number): Promise<void> => {
    for (let at = 0; at < count / 8; at++)
      await kv.put(`k${key}`, new Uint8Array(bytes), { timeoutMs: E2E_TIMEOUT_MS });
  };
  await Promise.all(Array.from({ length: 8 }, (_, key) => write(key)));
}

async function statusOf(etcd: EtcdMembers): Promise<{ dbSize: number; header: { revision: number } }> {
  return JSON.parse(await etcd.ask('endpoint', 'status', '--write-out=json'))[0].Status;
}

describe('a standalone etcd', { skip: skipWithout('etcd') || skipWithout('etcdctl') }, () => {
  it('does not fill up under a steady load on a few keys, without any compaction of its own', async (t) => {
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 1, undefined, [`--quota-backend-bytes=${320 * MIB}`]);
    const options = { cluster: freshClusterName(), args: [...ARGS, '--etcd-endpoints', etcd.urls.join()] };
    const node = scratch.start({ id: 'n1', ...options });
    await node.waitForState('Operational');
    // From its first etcd client on, the store keeps a history, which is part of every image.
    await using shared = coordination(await node.endpoint('ep.client'), { namespace: 'shop' });
    await shared.counter('a').add(1);
    await using kv = connectKv(await node.endpoint(MANAGEMENT));
    for (let round = 1; round <= 3; round++) {
      await putMany(kv, 2_000, 100 * 1024);
      t.diagnostic(`after ${round * 195} MiB of values: ${Math.round((await statusOf(etcd)).dbSize / MIB)} MiB`);
    }
    await kv.put('last', 'value');
    const late = scratch.start({ id: 'n2', ...options });
    await settled([node, late], { voters: 0 });
    assert.equal((await funkctl(late, 'kv', 'get', 'last', '--stale')).stdout, 'value\n');
  });

  it("keeps another program's history, and is reported until somebody compacts it", async (t) => {
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 1);
    for (const value of ['old', 'new']) await etcd.ask('put', 'other', value);
    const args = [...ARGS, '--etcd-endpoints', etcd.urls.join()];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
    await node.waitForState('Operational');
    await using kv = connectKv(await node.endpoint(MANAGEMENT));
    const isReported = async (): Promise<boolean> =>
      (await funkctl(node, 'check')).stdout.includes('--auto-compaction-retention');
    // The history is counted with each state image, whose interval varies from node to node.
    for (let round = 0; round < 8 && !(await isReported()); round++) await putMany(kv, 320, 100 * 1024);
    assert.equal(await etcd.ask('get', 'other', '--rev=2', '--print-value-only'), 'old\n');
    await until('the history is reported', isReported, E2E_TIMEOUT_MS);
    const { dbSize, header } = await statusOf(etcd);
    t.diagnostic(`reported at ${Math.round(dbSize / MIB)} MiB`);
    await etcd.ask('compact', `${header.revision}`);
    await until('the report ends', async () => !(await isReported()), E2E_TIMEOUT_MS);
  });

  it('is reported as full, with a leader and without one, until its alarm is disarmed', async () => {
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 1, undefined, [`--quota-backend-bytes=${MIB}`]);
    const options = { cluster: freshClusterName(), args: [...ARGS, '--etcd-endpoints', etcd.urls.join()] };
    const all = ['n1', 'n2', 'n3'].map((id) => scratch.start({ id, ...options }));
    const { leader } = await settled(all, { voters: 0 });
    const others = all.filter(({ id }) => id !== leader);
    const [follower = assert.fail()] = others;
    const fill = (): Promise<string> =>
      etcd.ask('put', 'other', 'x'.repeat(100_000)).catch((error: { stderr: string }) => error.stderr);
    await until('etcd is full', async () => (await fill()).includes('database space exceeded'), E2E_TIMEOUT_MS);
    const expectReports = async (): Promise<void> => {
      await until(
        'writes name the alarm',
        async () => {
          const { stderr } = await funkctl(follower, 'kv', 'put', 'a', '1');
          return /is full, and has raised its NOSPACE alarm/.test(stderr) || stderr;
        },
        E2E_TIMEOUT_MS,
      );
      const { code, stdout } = await funkctl(follower, 'check');
      assert.match(`${code} ${stdout}`, /^2 .*the standalone etcd is full.*NOSPACE.*alarm disarm/s);
      assert.doesNotMatch(stdout, /no leader|etcd is not responding/i);
    };
    await expectReports();
    const first = all.find(({ id }) => id === leader);
    first?.signal('SIGKILL');
    await Promise.all(
      others.map((node) => node.waitFor('the alarm', ({ fields }) => String(fields['msg']).includes('NOSPACE'))),
    );
    await expectReports();

    await etcd.ask('compact', '--physical', `${(await statusOf(etcd)).header.revision}`);
    await etcd.ask('defrag');
    await etcd.ask('alarm', 'disarm');
    await settled(others, { voters: 0 });
    for (const node of others) {
      assert.equal((await funkctl(node, 'kv', 'put', 'a', '2')).code, 0);
      assert.doesNotMatch((await funkctl(node, 'status')).stdout, /NOSPACE/);
    }
  });
});
