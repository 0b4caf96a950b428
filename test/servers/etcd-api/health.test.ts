/** Tests the health pages and the gRPC health service on the client port. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Alarm } from '../../../src/model/kv/alarm.ts';
import { healthMethods } from '../../../src/servers/etcd-api/health-service.ts';
import { healthPages } from '../../../src/servers/etcd-api/http/health-pages.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { FakeCall } from './fake-call.ts';
import { createFakeContext, type FakeContext } from './service-calls.ts';

async function get(context: FakeContext, url: string): Promise<string> {
  const [path = '', query] = url.split('?');
  const page = await new Map(healthPages(context)).get(path)?.(new URLSearchParams(query));
  return `${page?.status} ${page?.body}`;
}

function raise({ handle }: FakeContext, type: Alarm['type']): void {
  handle.setStats({ kv: { ...handle.stats().kv, alarms: [{ type, memberId: '1' }] } });
}

const HEALTHY = '200 {"health":"true"}';

test('an alarm fails /health unless it is excluded, and only CORRUPT fails /readyz', async () => {
  const context = createFakeContext();
  assert.equal(await get(context, '/health'), HEALTHY);
  raise(context, 'NOSPACE');
  assert.equal(await get(context, '/health?serializable=true'), '503 {"health":"false","reason":"ALARM NOSPACE"}\n');
  assert.equal(await get(context, '/health?exclude=CORRUPT&exclude=NOSPACE'), HEALTHY);
  assert.equal(await get(context, '/readyz'), '200 ok\n');
  raise(context, 'CORRUPT');
  assert.match(await get(context, '/readyz'), /^503 \[-\]data_corruption failed: alarm activated: CORRUPT\n\[\+\]/);
  assert.equal(await get(context, '/readyz?exclude=data_corruption'), '200 ok\n');
  assert.equal(await get(context, '/livez?verbose'), '200 [+]serializable_read ok\nok\n');
});

test('a node without a leader is live, but neither healthy nor ready', async () => {
  const context = createFakeContext();
  const { store, handle } = context;
  const ask = store.submit.bind(store);
  store.submit = (request, answered) => {
    if (request.kind === 'store' && request.consistency === 'stale') ask(request, answered);
    else answered({ kind: 'refused', code: 'NO_LEADER', reason: 'no leader was found in time' });
  };
  assert.equal(await get(context, '/health'), '503 {"health":"false","reason":"RANGE ERROR:etcdserver: no leader"}\n');
  handle.change({ leader: undefined });
  assert.equal(await get(context, '/health'), '503 {"health":"false","reason":"RAFT NO LEADER"}\n');
  assert.equal(await get(context, '/health?serializable=true'), HEALTHY);
  assert.equal(await get(context, '/livez'), '200 ok\n');
  assert.equal(await get(context, '/readyz/serializable_read'), '200 ok\n');
  assert.equal(
    await get(context, '/readyz/linearizable_read'),
    '503 [-]linearizable_read failed: etcdserver: no leader\n\n',
  );
});

test('a learner is not ready', async () => {
  const members = [{ name: 'n1' }, { name: 'n2', raft: 'Staging' }] as const;
  const context = createFakeContext(new FakeNodeHandle(fakeView({ id: 'n2', leader: 'n1', members })));
  assert.match(await get(context, '/readyz'), /^503 .*\[-\]non_learner failed: not supported for learner/s);
});

test('the gRPC health service knows only the server as a whole', async () => {
  const call = (name: string, ...request: number[]): FakeCall => {
    const made = new FakeCall();
    const method = healthMethods(() => ({ clusterId: undefined })).get(`/grpc.health.v1.Health/${name}`);
    if (method?.kind === 'unary') method.handle(made, Uint8Array.from(request));
    return made;
  };
  const named = [10, 1, 97];
  assert.deepEqual(call('Check').sent, [Uint8Array.of(8, 1)]);
  assert.deepEqual(await call('Check', ...named).status, { code: 5, message: 'unknown service' });
  assert.equal((await call('Check', 10, 9).status).code, 13);
  const watch = call('Watch', ...named);
  assert.deepEqual([watch.sent, watch.isOver], [[Uint8Array.of(8, 3)], false]);
});
