/** Tests the recipes' requests over real connections that are slow, silent or refused. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { status } from '@grpc/grpc-js';
import type { Credential } from '../../src/client.ts';
import { FunkNode } from '../../src/index.ts';
import { readCredentials } from '../../src/io/tls/credential-file.ts';
import { coordination } from '../../src/recipes.ts';
import { FakeEtcdMember } from '../io/etcd-client/fake-etcd-member.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { SlowLink } from './slow-link.ts';

const VALUE = 'x'.repeat(1_000_000);
/** The value then takes 4 s, which is longer than an attempt may go without progress. */
const MEGABITS = 2;
const WAIT_MS = 90_000;
const folder = tempDir('transport');
// The secured node writes the credential for the user `root` to this directory.
process.env['XDG_CONFIG_HOME'] = folder;

describe('requests to the store', { concurrency: true, timeout: 2 * WAIT_MS }, () => {
  const common = { interface: '127.0.0.1', bootstrap: true };
  const plain = new FunkNode({ ...common, clusterName: `plain-${process.pid}`, inMemory: true });
  const secured = new FunkNode({
    ...common,
    clusterName: `tls-${process.pid}`,
    dataDir: join(folder, 'n'),
    secure: true,
  });
  const portOf = (node: FunkNode): number => node.view().endpoints.get('ep.client')?.port ?? assert.fail();
  const warnings: string[] = [];
  let root: Credential;

  before(async () => {
    process.on('warning', ({ message }) => warnings.push(message));
    for (const node of [plain, secured]) await node.start().then(() => node.ready());
    root = readCredentials().credentials[0] ?? assert.fail('no credential for root');
  });

  after(() => Promise.all([plain.stop(), secured.stop()]));

  for (const [name, node] of Object.entries({ plain, secured }))
    it(`transfer a large value once over a slow ${name} link, although another endpoint could be tried`, async () => {
      await using one = await SlowLink.to(portOf(node), MEGABITS);
      await using other = await SlowLink.to(portOf(node), MEGABITS);
      const options = { namespace: 'slow', ...(node === secured && { credentials: root }) };
      await using shared = coordination([one.address, other.address], options);
      const lock = await shared.lock('held');
      await shared.transaction((tx) => tx.put('large', VALUE));
      assert.equal(await shared.transaction(async (tx) => (await tx.get('large'))?.value.length), VALUE.length);
      assert.ok(lock.held());
      // A busy machine may cause one hedge.
      for (const direction of ['up', 'down'] as const)
        assert.ok(one.bytes[direction] + other.bytes[direction] < 2.2 * VALUE.length, direction);
    });

  it('move to another endpoint when one freezes during a burst of writes, and keep the lease', async () => {
    await using one = await SlowLink.to(portOf(plain), 1_000);
    await using other = await SlowLink.to(portOf(plain), 1_000);
    await using shared = coordination([one.address, other.address], { namespace: 'frozen' });
    const lock = await shared.lock('held');
    const before = [one, other].map(({ bytes }) => bytes.up);
    await shared.transaction((tx) => tx.put('find the endpoint', 'x'.repeat(10_000)));
    (one.bytes.up - (before[0] ?? 0) > other.bytes.up - (before[1] ?? 0) ? one : other).isFrozen = true;
    await Promise.all(Array.from({ length: 200 }, () => shared.queue('burst').put('x'.repeat(3_000))));
    assert.ok(lock.held());
  });

  it('move a large write off a frozen endpoint, without waiting for the time that an upload may take', async () => {
    await using one = await SlowLink.to(portOf(plain), 1_000);
    await using other = await SlowLink.to(portOf(plain), 1_000);
    // With this lease, no renewal detects the failure.
    await using shared = coordination([one.address, other.address], { namespace: 'upload', ttlMs: 600_000 });
    await shared.transaction((tx) => tx.put('find the endpoint', 'x'.repeat(100_000)));
    (one.bytes.up > other.bytes.up ? one : other).isFrozen = true;
    // The upload may take 22 s.
    await shared.transaction((tx) => tx.put('large', 'x'.repeat(1_400_000)), { signal: AbortSignal.timeout(20_000) });
  });

  it('fail together in an outage, although conflicting transactions take turns', async () => {
    await using link = await SlowLink.to(portOf(plain), 1_000);
    await using shared = coordination(link.address, { namespace: 'turns' });
    let committed = 0;
    let failed = 0;
    for (let count = 0; count < 100; count++)
      shared
        .transaction(async (tx) => tx.put('contested', `${(await tx.get('contested'))?.version}`))
        .then(
          () => {
            committed += 1;
            link.isFrozen = committed >= 3;
          },
          () => {
            failed += 1;
          },
        );
    await until('all have ended', () => committed + failed === 100 || `${committed} and ${failed}`, WAIT_MS);
    assert.ok(failed > 50, String(failed));
  });

  it('are bounded while the store is silent, and then all fail together', async () => {
    await using one = await FakeEtcdMember.start(1);
    await using other = await FakeEtcdMember.start(1);
    for (const member of [one, other]) member.isSilent = true;
    await using shared = coordination([one.url, other.url], { namespace: 'silent' });
    const counter = shared.counter('n');
    const reads = Array.from({ length: 2_000 }, () => counter.get());
    await Promise.all(reads.map((read) => assert.rejects(read, { code: 'FUNK_UNREACHABLE' })));
    assert.ok(one.reads + other.reads < 1_000, `${one.reads + other.reads} requests were sent`);
  });

  it('name an earlier failure if the last attempt times out', async () => {
    await using member = await FakeEtcdMember.start(1);
    member.refusal = { code: status.UNAVAILABLE, details: 'etcdserver: no leader' };
    await using shared = coordination(member.url, { namespace: 'earlier' });
    const message = /the attempt timed out \(an earlier attempt failed: .*etcdserver: no leader\)$/;
    const failed = assert.rejects(shared.counter('n').get(), { code: 'FUNK_UNREACHABLE', message });
    await until('a read has failed', () => member.reads > 0, WAIT_MS);
    member.isSilent = true;
    await failed;
  });

  for (const [problem, cause] of [
    ['a wrong port', /ECONNREFUSED/],
    ['missing credentials', /requires TLS: .*pass credentials/],
  ] as const)
    it(`name ${problem} as the cause, for a schedule, a singleton, an iterator and a timeout`, async () => {
      const port = problem === 'a wrong port' ? await freePort() : portOf(secured);
      await using shared = coordination(`127.0.0.1:${port}`, { namespace: problem });
      const errors: unknown[] = [];
      const onError = (error: unknown): number => errors.push(error);
      shared.schedule('a', '* * * * *', () => undefined, { onError });
      shared.singleton('a', () => undefined, { onError });
      void shared.observe('a').next();
      await assert.rejects(shared.lock('a', { timeoutMs: 5_000 }), { message: cause });
      const warning = (): string | undefined => warnings.find((text) => text.startsWith(`watching ${problem}/a`));
      await until('all have reported', () => errors.length >= 2 && warning() !== undefined, WAIT_MS);
      for (const report of [...errors, warning()]) assert.match(String(report), cause);
    });

  it('report an outage that starts while a watch is idle', async () => {
    const link = await SlowLink.to(portOf(plain), 100);
    await using shared = coordination(link.address, { namespace: 'idle' });
    using mirror = await shared.sync('a');
    await shared.transaction((tx) => tx.put('a', ''));
    await until(() => mirror.get('a') !== undefined);
    await link[Symbol.asyncDispose]();
    await until(
      'there is a warning',
      () => warnings.some((text) => /^watching idle\/a: no response/.test(text)),
      WAIT_MS,
    );
  });
});
