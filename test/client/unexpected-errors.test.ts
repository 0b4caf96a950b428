/**
 * Tests that the clients and the recipes contain errors of an unexpected shape, and work that arrives late. The test
 * runner fails a test in which an uncaught exception or an unhandled rejection occurs.
 */
import assert from 'node:assert/strict';
import { rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { Client, type ClientDuplexStream, credentials, type ServiceError } from '@grpc/grpc-js';
import { connectKv, connectManagement, readCredential } from '../../src/client.ts';
import { FILE_CHECK_INTERVAL_MS } from '../../src/client/renewed-credential.ts';
import type { EtcdFailure } from '../../src/io/etcd-client/etcd-failures.ts';
import { EtcdMembers } from '../../src/io/etcd-client/etcd-members.ts';
import { type CallResult, callEtcd, RPC, watchEtcd, type WatchEnd } from '../../src/io/etcd-client/etcd-rpc.ts';
import { writeCredential } from '../../src/io/tls/credential-file.ts';
import { coordination } from '../../src/recipes.ts';
import { EtcdStore } from '../../src/recipes/store/etcd-store.ts';
import { reading } from '../../src/recipes/store/store.ts';
import { NO_LOG, openStoreTls } from '../../src/recipes/store/store-tls.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';
import { TestAuthority } from '../io/tls/test-authority.ts';
import { FakeEtcdMember } from '../io/etcd-client/fake-etcd-member.ts';
import { serve } from '../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../servers/management/fake-auth-store.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';

const LONG_TIMEOUTS = { timeoutMs: 100_000, connectTimeoutMs: 100_000 };
const FAILURE: EtcdFailure = { kind: 'failed', reason: 'gone', isRefused: false };

const etcd = await FakeEtcdMember.start(1);
const authority = new TestAuthority();
const store = new FakeAuthStore();
store.change({ kind: 'addUser', user: 'root', passwordHash: '' });
const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
const node = await serve(handle, { store, identity: authority.node('n1') });
const root = authority.user('root').material;
const client = new Client(etcd.url.replace('http://', ''), credentials.createInsecure());
after(async () => {
  client.close();
  await etcd[Symbol.asyncDispose]();
  await node.server.close();
});

describe('a stream error that is not a gRPC status', () => {
  it('is ignored if a message arrives after the deadline of a lease renewal', async () => {
    const results: CallResult<typeof RPC.leaseKeepAlive>[] = [];
    const options = { deadline: Date.now() - 1 };
    const call = callEtcd(client, RPC.leaseKeepAlive, { ID: '1' }, options, (result) => results.push(result));
    const stream = call as ClientDuplexStream<unknown, unknown>;
    // This is what grpc-js does with a message that it was still processing when the deadline passed.
    stream.once('status', () => stream.push({ TTL: 10 }));
    const errors: ServiceError[] = [];
    stream.on('error', (error: ServiceError) => errors.push(error));
    await until(() => errors.length === 2);
    assert.equal(errors[1]?.code, 'ERR_STREAM_PUSH_AFTER_EOF');
    assert.deepEqual(results, [{ ...FAILURE, reason: 'the attempt timed out', isDoubtful: true }]);
  });

  it('interrupts a watch, which can then be opened again', async (t) => {
    const opened = t.mock.method(client, 'makeBidiStreamRequest');
    const end = await new Promise<WatchEnd>((onEnd) => {
      watchEtcd(client, { ...reading('a'), startRevision: 0, prevKv: false }, { onEvents: () => undefined, onEnd });
      opened.mock.calls[0]?.result?.destroy(new Error('broken'));
    });
    assert.deepEqual(end, { kind: 'interrupted', failure: { ...FAILURE, reason: 'broken', isDoubtful: true } });
  });

  it('is not reported as a refusal by the management client', async (t) => {
    using management = await connectManagement(node.address, { ...LONG_TIMEOUTS, credentials: root });
    const opened = t.mock.method(Client.prototype, 'makeServerStreamRequest');
    const next = management.watch().next();
    await until(() => opened.mock.callCount() === 1);
    opened.mock.calls[0]?.result?.destroy(new Error('broken'));
    await assert.rejects(next, { code: 'FUNK_UNREACHABLE', message: /was lost: broken$/ });
  });
});

describe('a request to several etcd members', () => {
  const openMembers = (): EtcdMembers =>
    new EtcdMembers([etcd.url, etcd.url], credentials.createInsecure(), { logger: NO_LOG, onMoved: () => undefined });

  it('is not sent to another member after its deadline', async () => {
    using members = openMembers();
    const attempts: ((failure: EtcdFailure) => void)[] = [];
    const answers: EtcdFailure[] = [];
    members.call<EtcdFailure>(
      { hedgeMs: 1, limitMs: 5 },
      (_member, _deadline, onEnd) => void attempts.push(onEnd),
      (answer) => answers.push(answer),
    );
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    await sleep(5);
    attempts[0]?.(FAILURE);
    assert.equal(attempts.length, 1);
    assert.deepEqual(answers, [{ ...FAILURE, reason: `${etcd.url}: gone` }]);
  });

  it('fails once if it cannot be sent', async () => {
    using members = openMembers();
    const answers: EtcdFailure[] = [];
    const throwError = (): never => assert.fail('closed');
    members.call<EtcdFailure>({ hedgeMs: 0, limitMs: 60_000 }, throwError, (answer) => answers.push(answer));
    await sleep(5);
    assert.deepEqual(answers, [
      { ...FAILURE, reason: `${etcd.url}: closed (ERR_ASSERTION); ${etcd.url}: closed (ERR_ASSERTION)` },
    ]);
  });

  it('is rejected with a clear error if its token has a line break', () => {
    const given = { authorities: [], token: 'secret\n' };
    assert.throws(() => coordination([etcd.url, etcd.url], { namespace: 'shop', credentials: given }), {
      code: 'FUNK_INVALID_ARGUMENT',
      message: /^options.credentials.token must not contain line breaks(?!.*secret)/,
    });
  });
});

describe('a closed store', () => {
  it('does not open a connection, which nothing would close', async () => {
    const closed = new EtcdStore(() => ({ endpoints: [etcd.url] }));
    closed.close();
    await assert.rejects(closed.read(reading('a')), { code: 'FUNK_UNREACHABLE', message: /closed/ });
  });

  it('does not retry a new watch forever', async (t) => {
    const closed = new EtcdStore(() => ({ endpoints: [etcd.url] }));
    await closed.read(reading('a'));
    closed.close();
    const timers = t.mock.method(globalThis, 'setTimeout');
    t.after(closed.watch({ ...reading('a'), startRevision: 1, prevKv: false }, () => assert.fail()));
    await nextTurn();
    assert.equal(timers.mock.callCount(), 0);
  });
});

describe('unusable credentials', () => {
  it('fail the call if a CA certificate is damaged', { timeout: 60_000 }, async () => {
    const damaged = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
    const authorities = [new TestAuthority().authority.certificate, damaged];
    await using kv = connectKv(node.address, { credentials: { ...root, authorities } });
    await assert.rejects(kv.get('a', { timeoutMs: 50_000 }), {
      code: 'FUNK_CALL_REFUSED',
      message: /credential contains a certificate that cannot be read/,
    });
  });

  it('do not replace the loaded ones if their file becomes unreadable', {
    skip: process.platform === 'win32',
  }, async () => {
    const path = join(tempDir('unexpected-errors'), 'shop.json');
    writeCredential({ ...root, clusterName: 'shop', user: 'root', endpoints: [node.address] }, path);
    using management = await connectManagement(node.address, { ...LONG_TIMEOUTS, credentials: readCredential(path) });
    // Unlike missing permissions, a link to itself also makes the file unreadable for root.
    rmSync(path);
    symlinkSync(path, path);
    await sleep(FILE_CHECK_INTERVAL_MS + 10);
    assert.equal((await management.status()).status.nodeId, 'n1');
  });
});

it('a failing onReloadFailed callback is reported as a warning', async (t) => {
  const warned = t.mock.method(process, 'emitWarning', () => undefined);
  const caFile = join(tempDir('unexpected-errors'), 'ca.pem');
  writeFileSync(caFile, authority.authority.certificate);
  const tls = await openStoreTls({
    endpoints: ['https://127.0.0.1:1'],
    caFile,
    onReloadFailed: () => assert.fail('thrown'),
  });
  t.after(() => tls.close());
  writeFileSync(caFile, 'damaged');
  await until(() => warned.mock.calls.some((call) => call.arguments[0] === 'onReloadFailed: thrown (ERR_ASSERTION)'));
});
