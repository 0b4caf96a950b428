/** Tests calls that have `hasleader` in their metadata. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GrpcCall, GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { LeaderRequirement } from '../../../src/servers/etcd-api/leader-requirement.ts';
import { FakeCall } from './fake-call.ts';

const RANGE = '/etcdserverpb.KV/Range';
const KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive';
const OBSERVE = '/v3electionpb.Election/Observe';

test('calls that require a leader fail only once it has been missing for longer than an election', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  let cancellations = 0;
  const open = (call: GrpcCall): void => {
    call.onCancel = () => (cancellations += 1);
  };
  let isFoundAgain = false;
  const leader = new LeaderRequirement(() => isFoundAgain);
  const methods = leader.guard(
    new Map<string, GrpcMethod>([
      [RANGE, { kind: 'unary', handle: open }],
      [OBSERVE, { kind: 'unary', handle: open }],
      [KEEP_ALIVE, { kind: 'stream', open }],
    ]),
  );
  const start = (path: string, metadata: Record<string, string> = { hasleader: 'true' }): FakeCall => {
    const call = new FakeCall(metadata);
    const method = methods.get(path);
    if (method?.kind === 'stream') method.open(call);
    else method?.handle(call, new Uint8Array(0));
    return call;
  };
  const streams = [start(KEEP_ALIVE), start(OBSERVE)];
  const indifferent = start(KEEP_ALIVE, {});

  leader.update(false);
  t.mock.timers.tick(999);
  assert.equal(start(RANGE).isOver, false);
  leader.update(true);
  t.mock.timers.tick(5_000);

  leader.update(false);
  t.mock.timers.tick(1_000);
  assert.deepEqual(await start(RANGE).status, { code: 14, message: 'etcdserver: no leader' });
  streams.push(start(KEEP_ALIVE));
  leader.update(false);
  assert.equal(cancellations, 0);
  t.mock.timers.tick(2_000);
  for (const { status } of [...streams, start(KEEP_ALIVE), start(RANGE)])
    assert.deepEqual(await status, { code: 14, message: 'etcdserver: no leader' });
  assert.equal(cancellations, streams.length);
  assert.deepEqual([indifferent.isOver, start(RANGE, {}).isOver], [false, false]);

  leader.update(true);
  assert.deepEqual([start(RANGE).isOver, start(OBSERVE).isOver], [false, false]);

  // The node finds its leader again without an event, as when it joins the Raft group.
  for (const gapMs of [10, 2_000, 4_000]) {
    isFoundAgain = false;
    leader.update(false);
    t.mock.timers.tick(gapMs);
    isFoundAgain = true;
    const watch = start(KEEP_ALIVE);
    t.mock.timers.tick(5_000);
    assert.deepEqual([watch.isOver, start(RANGE).isOver], [false, false]);
  }
});
