/**
 * Tests that recipes keep running while a real store is killed, restored from a backup and restarted at the same
 * address.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { coordination } from '../../src/recipes.ts';
import { freshClusterName, E2E_TIMEOUT_MS, Scratch } from '../e2e/support/node-process.ts';
import { funkctl, funknode, kill } from '../e2e/support/program-runs.ts';
import { PeerProcess, runProgram, skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';

/** The TTL is long enough for the leases to survive the restore, which is the harder case. */
const TTL_MS = 30_000;

interface RestorableStore {
  readonly endpoint: string;
  backUp(): Promise<void>;
  restore(): Promise<void>;
}

/** Resolves with the last token before the restore and the first one after it. */
async function runThroughRestore(store: RestorableStore): Promise<readonly [number, number]> {
  await using shared = coordination(store.endpoint, { namespace: 'shop', ttlMs: TTL_MS });
  const set = (key: string, text: string): Promise<void> => shared.transaction((tx) => tx.put(`config/${key}`, text));
  await until('the store answers', () => set('colour', 'saved').then(() => true, String), E2E_TIMEOUT_MS);
  const released = await shared.lock('released');
  await store.backUp();
  await released.release();
  using copy = await shared.sync('config/');
  const shows = (expected: string) => (): true | string => {
    const shown = copy.entries().map(({ keyText, text }) => `${keyText}=${text}`);
    return shown.join() === expected || shown.join();
  };
  for (let count = 0; count < 30; count++) await set('size', `lost ${count}`);
  await set('colour', 'lost');
  await until('the copy is current', shows('config/colour=lost,config/size=lost 29'), E2E_TIMEOUT_MS);
  const lost = await shared.lock('lost');
  const taken = shared.queue('mails').take();
  // On a slow machine, the outage can outlast the timeout of a pending call.
  const mail = taken.catch(() => shared.queue('mails').take());

  await store.restore();
  await until('the copy shows the backup', shows('config/colour=saved'), E2E_TIMEOUT_MS);
  await set('colour', 'new');
  assert.equal(lost.signal.reason?.code, 'FUNK_LOST');
  await until('the copy follows again', shows('config/colour=new'), E2E_TIMEOUT_MS);
  await using other = coordination(store.endpoint, { namespace: 'shop' });
  await using lock = await other.lock('released', { timeoutMs: E2E_TIMEOUT_MS });
  // The store compares the token with the key's revision, so this would expose any rounding.
  await other.transaction((tx) => tx.put('fenced', `${lock.token}`), { holding: lock });
  await other.queue('mails').put('hello');
  assert.equal((await mail).text, 'hello');
  return [lost.token, lock.token];
}

describe('recipes', { concurrency: true }, () => {
  it('continue with higher tokens after a funknode is restored', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const endpoint = `127.0.0.1:${await freePort()}`;
    const file = join(scratch.directory, 'backup');
    const dataDir = join(scratch.directory, 'restored');
    const args = ['--bootstrap', '--client-endpoint', endpoint];
    const node = scratch.start({ id: 'n1', cluster, args });
    await node.waitForState('Operational');
    const [before, after] = await runThroughRestore({
      endpoint,
      backUp: async () => assert.equal((await funkctl(node, 'backup', file)).code, 0),
      restore: async () => {
        assert.equal((await funknode('restore', file, '--data-dir', dataDir, '--node-id', 'n1', '--replace')).code, 0);
        await kill(node);
        await scratch.start({ id: 'n1', cluster, dataDir, args }).waitForState('Operational');
      },
    });
    assert.ok(Number.isSafeInteger(after) && after > before && after > 2 ** 32, `${before}, then ${after}`);
  });

  it('continue after etcd is restored and its revision goes backward', {
    skip: skipWithout('etcd') || skipWithout('etcdctl'),
  }, async () => {
    await using scratch = new Scratch();
    const endpoint = `http://127.0.0.1:${await freePort()}`;
    const peer = `http://127.0.0.1:${await freePort()}`;
    const file = join(scratch.directory, 'backup');
    const member = (folder: string): string[] => [
      ...['--name', 'e1', '--data-dir', join(scratch.directory, folder)],
      ...['--initial-cluster', `e1=${peer}`, '--initial-advertise-peer-urls', peer],
    ];
    const listen = ['--listen-client-urls', endpoint, '--advertise-client-urls', endpoint, '--listen-peer-urls', peer];
    const snapshot = (...words: string[]): Promise<string> =>
      runProgram('env', ['ETCDCTL_API=3', 'etcdctl', '--endpoints', endpoint, 'snapshot', ...words]);
    let etcd = new PeerProcess('etcd', [...member('first'), ...listen]);
    try {
      const [before, after] = await runThroughRestore({
        endpoint,
        backUp: async () => void (await snapshot('save', file)),
        restore: async () => {
          await snapshot('restore', file, ...member('restored'));
          await etcd.stop('SIGKILL');
          etcd = new PeerProcess('etcd', [...member('restored'), ...listen]);
        },
      });
      assert.ok(after < before, `${before}, then ${after}`);
    } finally {
      await etcd.stop('SIGKILL');
    }
  });
});
