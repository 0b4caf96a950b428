/**
 * Tests that a caller in another thread is never told that a shard is served when the node itself would say that it is
 * not. See docs/internals/ownership.md 1 and 3.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { extname } from 'node:path';
import { describe, it } from 'node:test';
import { Worker } from 'node:worker_threads';
import type { LogIndex, ShardId } from '../../../src/model/ids.ts';
import type { ServingEdition } from '../../../src/model/shards/shard-map.ts';
import type { Clock } from '../../../src/model/ports/clock.ts';
import {
  OwnershipReader,
  OwnershipWriter,
  ownershipMemory,
  type OwnershipSource,
} from '../../../src/node/thread/shared-ownership.ts';
import type { WriterData } from './programs/shared-ownership-writer.ts';

const SHARD = 7 as ShardId;
/** The wall clock time at monotonic time 0. */
const AHEAD = 1_700_000_000_000;

class ManualClock implements Clock {
  now = 1_000;
  jumped = 0;

  monotonic(): number {
    return this.now;
  }

  wall(): number {
    return AHEAD + this.now + this.jumped;
  }

  wakeAt(): void {
    assert.fail('nobody sets a timer');
  }
}

interface Rig {
  readonly clock: ManualClock;
  readonly reader: OwnershipReader;
  publish(change?: { until?: number; epochs?: readonly number[]; isStopped?: boolean; ahead?: number }): void;
}

/** Creates a node with ten shards that serves those given by `epochs`, under a lease that expires at 1,900. */
function rig(): Rig {
  const clock = new ManualClock();
  const memory = ownershipMemory();
  const writer = new OwnershipWriter(memory);
  let epochs: readonly number[] = Array.from({ length: 10 }, () => 5);
  let edition: ServingEdition = { shardCount: epochs.length };
  let until = 1_900;
  let ahead = AHEAD;
  return {
    clock,
    reader: new OwnershipReader(memory, clock),
    publish: (change = {}) => {
      if (change.epochs !== undefined) edition = { shardCount: change.epochs.length };
      epochs = change.epochs ?? epochs;
      until = change.until ?? until;
      ahead = change.ahead ?? ahead;
      const shown: OwnershipSource = {
        isStopped: change.isStopped ?? false,
        watch: { ahead },
        cluster: {
          servingEdition: edition,
          mayServeUntil: until,
          serving: (shard) => (epochs[shard] === 0 ? undefined : (epochs[shard] as LogIndex)),
        },
      };
      writer.publish(shown);
    },
  };
}

describe('ownership as seen from another thread', () => {
  it('is absent before anything is published', () => {
    assert.equal(rig().reader.owns(SHARD), undefined);
  });

  it('expires with the lease by the caller’s clock when the node stops publishing', () => {
    const { clock, reader, publish } = rig();
    publish();
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 5 });
    clock.now = 1_899;
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 5 });
    clock.now = 1_900;
    assert.equal(reader.owns(SHARD), undefined);
    publish({ until: 2_800 });
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 5 });
  });

  it('expires earlier by the size of a forward wall clock jump, as after a VM suspension', () => {
    const { clock, reader, publish } = rig();
    publish();
    clock.jumped = 800;
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 5 });
    clock.jumped = 910;
    assert.equal(reader.owns(SHARD), undefined);
    // The node has seen the jump and subtracted it from the lease itself.
    publish({ ahead: AHEAD + 910, until: 1_900 - 910 });
    assert.equal(reader.owns(SHARD), undefined);
    publish({ until: 1_850 });
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 5 });
  });

  it('tracks each shard that is lost or gained, and its fencing token', () => {
    const { reader, publish } = rig();
    publish();
    publish({ epochs: [5, 5, 5, 5, 5, 5, 5, 0, 2 ** 40 + 1, 5] });
    assert.equal(reader.owns(SHARD), undefined);
    assert.deepEqual(reader.owns(8 as ShardId), { shard: 8, epoch: 2 ** 40 + 1 });
    publish({ epochs: [9, 9, 9, 9, 9, 9, 9, 9] });
    assert.deepEqual(reader.owns(SHARD), { shard: 7, epoch: 9 });
    assert.equal(reader.owns(8 as ShardId), undefined);
  });

  it('is the previous or the next one wherever the node’s thread is suspended during an update', (t) => {
    const { reader, publish } = rig();
    publish();
    const states = new Set<string>();
    const look = (): unknown =>
      states.add([reader.owns(6 as ShardId)?.epoch, reader.owns(SHARD)?.epoch, reader.leaseLeftMs()].join());
    // The reader's first call stores a flag, so it must not be made from the mock.
    look();
    const { store } = Atomics;
    t.mock.method(Atomics, 'store', (words: Int32Array, at: number, value: number) => {
      look();
      return store(words, at, value);
    });
    publish({ epochs: [5, 5, 5, 5, 5, 5, 5, 0, 9, 5], until: 2_800 });
    look();
    assert.deepEqual([...states], ['5,5,900', '5,,1800']);
  });

  it('is absent for an invalid shard', () => {
    const { reader, publish } = rig();
    publish();
    for (const shard of [-1, 10, 1.5, Number.NaN, 65_535, 2 ** 40, Number.POSITIVE_INFINITY])
      assert.equal(reader.owns(shard as ShardId), undefined, String(shard));
  });

  it('is absent once the node has stopped', () => {
    const { reader, publish } = rig();
    publish();
    publish({ isStopped: true });
    assert.equal(reader.owns(SHARD), undefined);
  });

  it('is marked as in use from just before a check until the caller’s turn ends, so that its work can finish', async () => {
    const memory = ownershipMemory();
    const writer = new OwnershipWriter(memory);
    const reader = new OwnershipReader(memory, new ManualClock());
    assert.equal(writer.hasRecentOwnsCall, false);
    reader.owns(SHARD);
    assert.equal(writer.hasRecentOwnsCall, true);
    await Promise.resolve();
    reader.owns(SHARD);
    assert.equal(writer.hasRecentOwnsCall, true);
    await new Promise((resolve) => setImmediate(resolve));
    assert.equal(writer.hasRecentOwnsCall, false);
    reader.owns(SHARD);
    assert.equal(writer.hasRecentOwnsCall, true);
  });

  it('never mixes two updates, however quickly they follow each other', { timeout: 60_000 }, async () => {
    const memory = ownershipMemory();
    const stop = new SharedArrayBuffer(4);
    const data: WriterData = { memory, stop, shardCount: 8 };
    const worker = new Worker(
      new URL(`./programs/shared-ownership-writer${extname(import.meta.filename)}`, import.meta.url),
      { workerData: data },
    );
    const ended = once(worker, 'message');
    const clock = new ManualClock();
    clock.wall = () => clock.now;
    const reader = new OwnershipReader(memory, clock);
    const seen = new Set<number>();
    let mixed: number | undefined;
    for (let asked = 0; seen.size < 300 && asked < 5_000_000 && mixed === undefined; asked++) {
      const epoch = reader.owns((asked % 8) as ShardId)?.epoch;
      if (epoch === undefined) continue;
      if (epoch % 2 === 0) mixed = epoch;
      seen.add(epoch);
    }
    Atomics.store(new Int32Array(stop), 0, 1);
    const [writes] = (await ended) as [number];
    assert.equal(mixed, undefined, 'a lease goes with odd epochs only');
    // The threshold is low because on a busy machine the two threads mostly alternate rather than run in parallel.
    assert.ok(seen.size >= 5, `saw ${seen.size} of ${writes} writes`);
  });
});
