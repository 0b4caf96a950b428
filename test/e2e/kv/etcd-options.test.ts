/** Tests etcd's request limits, progress notifications, probes and `hasleader` against three real voters. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import type { WatchResponse } from '../../../src/gen/etcd-messages.ts';
import { until } from '../../support/until.ts';
import { EtcdCaller, startVoters } from '../support/etcd-caller.ts';
import { E2E_TIMEOUT_MS, type NodeProcess, Scratch } from '../support/node-process.ts';

const MIB = 1024 * 1024;
const PUT = '/etcdserverpb.KV/Put';
const RANGE = '/etcdserverpb.KV/Range';
const TXN = '/etcdserverpb.KV/Txn';
const OPTIONS = [
  '--max-request-bytes=10485760',
  '--max-txn-ops=5000',
  '--experimental-watch-progress-notify-interval=100ms',
];

const scratch = new Scratch();
let nodes: NodeProcess[] = [];
let leader = '';
let follower = '';

before(async () => {
  nodes = await startVoters(scratch, 3, OPTIONS);
  // The first node created the cluster, so it is normally the leader. The tests do not depend on that.
  [leader = '', follower = ''] = await Promise.all(nodes.map((node) => node.endpoint('ep.client')));
});
after(() => scratch[Symbol.asyncDispose]());

function isProgress({ created, events }: WatchResponse): boolean {
  return !created && events.length === 0;
}

it('requests up to the configured limits are forwarded and replicated', async () => {
  using caller = new EtcdCaller(follower);
  using other = new EtcdCaller(leader);
  const key = utf8('large');
  const value = randomBytes(10 * MIB - 100);
  const isWritten = async (): Promise<boolean> => {
    // On a busy machine, the call can time out even though the write takes effect.
    await caller.call(PUT, { key, value }).catch((error: unknown) => assert.match(String(error), /UNAVAILABLE/));
    return (await caller.callUntilDone(RANGE, { key, countOnly: true })).count === 1;
  };
  await until('the large value', isWritten, E2E_TIMEOUT_MS);
  for (const reader of [caller, other])
    assert.ok(value.equals((await reader.callUntilDone(RANGE, { key })).kvs[0]?.value ?? key));
  await assert.rejects(caller.call(PUT, { key, value: new Uint8Array(10 * MIB) }), {
    code: 3,
    details: 'etcdserver: request is too large',
  });

  const success = Array.from({ length: 5_001 }, (_, at) => ({ requestPut: { key: utf8(`txn/${at}`) } }));
  await assert.rejects(caller.call(TXN, { success }), { details: 'etcdserver: too many operations in txn request' });
  assert.equal((await caller.callUntilDone(TXN, { success: success.slice(1) })).responses.length, 5_000);
  const counted = await other.callUntilDone(RANGE, { key: utf8('txn/'), rangeEnd: utf8('txn0'), countOnly: true });
  assert.equal(counted.count, 5_000);
});

it('a progress notification never overtakes an event, and arrives while writes continue', async () => {
  using writer = new EtcdCaller(leader);
  using watcher = new EtcdCaller(follower);
  const busy = utf8('busy');
  const idle = utf8('idle');
  const write = async (): Promise<number> =>
    (await writer.callUntilDone(PUT, { key: busy, value: new Uint8Array(2_000) })).header?.revision ?? 0;
  const writeMany = async (): Promise<number> => Math.max(...(await Promise.all(Array.from({ length: 50 }, write))));
  const startRevision = await write();
  const target = Math.max(await writeMany(), await writeMany());
  // The first watch has to catch up while further writes arrive.
  const watch = watcher.watch({ key: busy, startRevision }, { key: idle, progressNotify: true });
  const hasProgress = (id: string): boolean =>
    watch.responses.some((one) => one.watchId === id && isProgress(one) && (one.header?.revision ?? 0) > target + 200);
  const progresses = async (): Promise<boolean> => {
    const writing = writeMany();
    watch.requestProgress();
    await writing;
    return hasProgress('-1') && hasProgress('1');
  };
  await until('both kinds of progress notification', progresses, E2E_TIMEOUT_MS);

  // Every revision is a write to the first watch's key, so a notification must name exactly the last one delivered.
  let delivered = startRevision - 1;
  for (const response of watch.responses) {
    for (const { kv } of response.events) assert.equal(kv?.modRevision, ++delivered);
    if (response.watchId === '-1') assert.equal(response.header?.revision, delivered);
  }
});

it('without a quorum, probes and calls that require a leader fail, but the node stays live', async () => {
  const get = async (path: string): Promise<string> => {
    const response = await fetch(`http://${follower}${path}`);
    return `${response.status} ${(await response.text()).trim()}`;
  };
  using caller = new EtcdCaller(follower, { hasleader: 'true' });
  const key = utf8('key');
  await until('readiness', async () => (await get('/readyz')) === '200 ok', E2E_TIMEOUT_MS);
  const watch = caller.watch({ key });
  await until('the watch', () => watch.responses.length > 0, E2E_TIMEOUT_MS);
  for (const node of [nodes[0], nodes[2]]) node?.signal('SIGKILL');
  assert.equal(await watch.ended, '14 etcdserver: no leader');
  await assert.rejects(caller.call(RANGE, { key, serializable: true }), { code: 14, details: 'etcdserver: no leader' });
  assert.equal(await get('/health'), '503 {"health":"false","reason":"RAFT NO LEADER"}');
  assert.equal(await get('/health?serializable=true'), '200 {"health":"true"}');
  assert.equal(await get('/livez'), '200 ok');
  const asIs = (bytes: Buffer): Buffer => bytes;
  const health = await new Promise((resolve) => {
    caller.client.makeUnaryRequest('/grpc.health.v1.Health/Check', asIs, asIs, Buffer.alloc(0), (error, response) =>
      resolve(error ?? response),
    );
  });
  assert.deepEqual(health, Buffer.of(8, 1));
});
