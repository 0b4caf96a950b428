/** Tests orders of events that depend on a race between the node's thread and the application's. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { LogIndex, ShardId } from '../../../src/model/ids.ts';
import { Ownerships } from '../../../src/node/ownership/ownerships.ts';
import { OwnershipWriter, ownershipMemory } from '../../../src/node/thread/shared-ownership.ts';
import type { ViewAndStats } from '../../../src/node/thread/thread-messages.ts';
import { ThreadNodeHandle } from '../../../src/node/thread/thread-node-handle.ts';
import { ViewSender } from '../../../src/node/thread/thread-view.ts';
import { fakeView } from '../../fake-node-handle.ts';
import { until } from '../../support/until.ts';

const SHARD = 0 as ShardId;
const EPOCH = 9 as LogIndex;

/** Returns a handle whose node serves one shard, with a lease until `renew`'s argument. The clock stands at 1,000. */
function attach(ownerships: Ownerships): { handle: ThreadNodeHandle; renew(untilMs: number): void } {
  const memory = { ownership: ownershipMemory(), words: new SharedArrayBuffer(16) };
  const writer = new OwnershipWriter(memory.ownership);
  const renew = (mayServeUntil: number): void => {
    const cluster = { servingEdition: { shardCount: 1 }, mayServeUntil, serving: () => EPOCH };
    writer.publish({ isStopped: false, watch: { ahead: 0 }, cluster });
  };
  renew(60_000);
  const clock = { monotonic: () => 1_000, wall: () => 1_000 };
  const readings = { view: new ViewSender().respond(fakeView({ id: 'n1' }), 0), stats: {} } as ViewAndStats;
  const link = { memory, clock, post: () => undefined, read: () => undefined };
  const handle = new ThreadNodeHandle(link, readings, ownerships);
  ownerships.onEvent({ kind: 'leaseGained' });
  return { handle, renew };
}

it('reports a change after owns has denied a shard, even if no event reports the expiry and the renewal', async () => {
  let changes = 0;
  const { handle, renew } = attach(new Ownerships({}, { onChange: () => changes++ }));
  changes = 0;
  renew(900);
  assert.equal(handle.owns(SHARD), undefined);
  renew(60_000);
  await until(() => changes > 0);
  assert.equal(handle.owns(SHARD)?.epoch, EPOCH);
});

it('does not let the release of an earlier ownership wait for holds on the current one', async () => {
  const ownerships = new Ownerships();
  const { handle } = attach(ownerships);
  const ownership = handle.owns(SHARD) ?? assert.fail();
  ownership.hold();
  const shards = [{ shard: SHARD, epoch: 5 as LogIndex, to: undefined }];
  const releaseExcept = (): void => assert.fail('the release is waiting');
  const call = { version: 0 as LogIndex, layout: { shardCount: 1 }, shards, deadlineMs: 30_000, releaseExcept };
  ownerships.onReleased(await ownerships.whenFree({ ...call, signal: new AbortController().signal }));
  assert.equal(ownerships.isExclusive(ownership), true);
});
