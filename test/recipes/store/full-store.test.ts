/** Tests that a queue that has filled a real store can be drained, and that locks keep working meanwhile. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FunkNode, type NodeOptions } from '../../../src/index.ts';
import { coordination, type Queue, type QueueJob } from '../../../src/recipes.ts';
import { IS_SOAK } from '../../budget.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../../e2e/support/node-process.ts';
import { EtcdMembers } from '../../peers/etcd-members.ts';
import { skipWithout } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const MIB = 1024 * 1024;
const SHOP = { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS };
const QUIET = { onError: (): undefined => undefined };
const NO_SPACE = { code: 'FUNK_STORE_REFUSED', message: /database space exceeded/ };
// A secured node writes the credential for the user `root` to this directory.
process.env['XDG_CONFIG_HOME'] = tempDir('config');

async function startNode(options: Partial<NodeOptions>): Promise<FunkNode> {
  const storage = options.secure === true ? { dataDir: tempDir('node') } : { inMemory: true };
  const node = new FunkNode({
    clusterName: freshClusterName(),
    interface: '127.0.0.1',
    bootstrap: true,
    ...storage,
    ...options,
  });
  await node.start();
  await node.ready();
  return node;
}

/** Adds items in bursts, and then ever smaller ones, until not even an empty one fits. Returns how many were added. */
async function fill(queue: Queue, bytes: number, burst: number): Promise<number> {
  let count = 0;
  for (const size of [bytes, bytes >> 5, bytes >> 10, 0])
    for (let isFull = false; !isFull;) {
      const puts = await Promise.allSettled(Array.from({ length: burst }, () => queue.put(new Uint8Array(size))));
      count += puts.filter(({ status }) => status === 'fulfilled').length;
      isFull = puts.some(({ status }) => status === 'rejected');
    }
  await assert.rejects(queue.put(new Uint8Array(1_000)), NO_SPACE);
  return count;
}

async function drain(queue: Queue, job: QueueJob, expected: string): Promise<void> {
  await using _worker = queue.work(job, { concurrency: 32 });
  const counts = async (): Promise<string> => Object.values(await queue.counts()).join();
  await until('the queue has drained', () => counts().then((text) => text === expected || text), E2E_TIMEOUT_MS);
}

describe('a full funknode store', () => {
  for (const secure of [false, true])
    it(`grants locks, moves dead letters and drains, ${secure ? 'secured' : 'plain'}`, async () => {
      await using node = await startNode({ quotaBackendBytes: 4 * MIB, secure });
      await using producer = coordination(node, SHOP);
      const mail = producer.queue('mail');
      for (const id of ['bad', 'worse']) await mail.put(new Uint8Array(MIB), { id });
      await mail.put('x', { delayMs: 1 });
      const count = await fill(mail, 16_000, 32);
      await assert.rejects(node.kv.put('other', new Uint8Array(1_000)), { code: 'FUNK_STORAGE_FULL' });

      await using consumer = coordination(node, SHOP);
      await (await consumer.lock('invoice')).release();
      const queue = consumer.queue('mail', QUIET);
      for (const item of [await queue.take(), await queue.take()]) await item.fail('no', { retry: false });
      const [bad, worse] = await queue.failed();
      await bad?.retry();
      await assert.rejects(mail.put(new Uint8Array(1_000)), NO_SPACE);
      await worse?.remove();
      const refilled = await fill(mail, 16_000, 32);
      let runs = 0;
      await drain(queue, () => runs++, '0,0,0,0');
      assert.equal(runs, count + refilled + 2);
    });

  it('accepts no more than its quota from a burst of pipelined writes', async () => {
    await using node = await startNode({ quotaBackendBytes: MIB });
    await using shared = coordination(node, SHOP);
    const orders = Array.from({ length: 80 }, (_, at) =>
      shared.transaction((tx) => {
        tx.put(`orders/${at}`, new Uint8Array(20_000));
        tx.put('latest', `${at}`);
      }),
    );
    const accepted = (await Promise.allSettled(orders)).filter(({ status }) => status === 'fulfilled').length;
    assert.ok(accepted >= 50 && accepted * 20_000 <= MIB, `${accepted} were accepted`);
  });

  it('has a reserve above the default quota, which is also the size limit', { skip: !IS_SOAK }, async () => {
    await using node = await startNode({ quotaBackendBytes: 512 * MIB });
    await using shared = coordination(node, SHOP);
    const queue = shared.queue('mail', QUIET);
    assert.ok((await fill(queue, MIB, 4)) > 511);
    await assert.rejects(node.kv.put('other', new Uint8Array(1_000)), { code: 'FUNK_STORE_FULL' });
    await using _lock = await shared.lock('invoice', { timeoutMs: E2E_TIMEOUT_MS });
    await (await queue.take()).fail('no', { retry: false });
    await drain(queue, () => undefined, '0,0,0,1');
  });
});

it('the largest delayed item that the store accepts is delivered', async () => {
  await using node = await startNode({ maxRequestBytes: 100_000 });
  await using shared = coordination(node, SHOP);
  const queue = shared.queue('mail');
  let bytes = 0;
  for (let step = 2 ** 16; step >= 1; step /= 2) {
    const put = queue.put(new Uint8Array(bytes + step), { delayMs: 1 });
    if (
      await put.then(
        () => true,
        (error: Error) => assert.match(error.message, /too large|larger than/),
      )
    )
      bytes += step;
  }
  let largest = 0;
  await drain(queue, ({ value }) => (largest = Math.max(largest, value.length)), '0,0,0,0');
  assert.ok(largest === bytes && bytes > 99_000, `${largest} of ${bytes} bytes`);
});

it('an etcd that fills up stores exactly the pipelined writes that succeed', {
  skip: skipWithout('etcd'),
}, async () => {
  await using etcd = await EtcdMembers.start(tempDir('etcd'), 1, undefined, ['--quota-backend-bytes', `${MIB / 4}`]);
  await using shared = coordination(etcd.urls, SHOP);
  let accepted = 0;
  const isRefused = async (): Promise<boolean> => {
    const calls = Array.from({ length: 30 }, () => shared.transaction((tx) => tx.put('latest', new Uint8Array(800))));
    const count = (await Promise.allSettled(calls)).filter(({ status }) => status === 'fulfilled').length;
    accepted += count;
    return count === 0;
  };
  await until('a whole burst is refused', isRefused, E2E_TIMEOUT_MS);
  assert.equal((await shared.transaction((tx) => tx.get('latest')))?.version, accepted);
});

it('a full etcd lets items be finished and removed, and workers report it', { skip: skipWithout('etcd') }, async () => {
  await using etcd = await EtcdMembers.start(tempDir('etcd'), 1, undefined, ['--quota-backend-bytes', `${2 * MIB}`]);
  await using shared = coordination(etcd.urls, SHOP);
  const queue = shared.queue('mail', QUIET);
  for (const id of ['failed', 'active', 'waiting']) await queue.put('x', { id });
  await queue.put('x', { delayMs: 3_600_000 });
  await (await queue.take()).fail('no', { retry: false });
  const active = await queue.take();
  await fill(queue, 100_000, 1);
  await until('the alarm is raised', () => etcd.ask('alarm', 'list').then((text) => /NOSPACE/.test(text) || text));
  await active.done();

  await using late = coordination(etcd.urls, SHOP);
  const reports: unknown[] = [];
  const lateQueue = late.queue('mail', { onError: (error) => reports.push(error) });
  const worker = lateQueue.work(() => assert.fail('nothing can be claimed'));
  await until('the worker reports', () => /space exceeded/.test(reports.join()) || reports.join(), E2E_TIMEOUT_MS);
  await worker.close();
  await (await lateQueue.failed())[0]?.remove();
  assert.equal(await lateQueue.remove('waiting'), true);
  await lateQueue.clear();
  assert.deepEqual(await queue.counts(), { waiting: 0, active: 0, delayed: 0, failed: 0 });
});
