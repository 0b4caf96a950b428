import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, ShardId } from '../../../src/model/ids.ts';
import type { Timers } from '../../../src/model/ports/timers.ts';
import type { Ownership } from '../../../src/model/shards/shard-map.ts';
import { OverdueRequests } from '../../../src/routing/server/overdue-requests.ts';

/** One open stream on shard 0. */
class Rig {
  isClosed = false;
  isAwaited = true;
  isHookRunning = true;
  isServed = false;
  readonly overdue: OverdueRequests;
  readonly #due: (() => void)[] = [];

  constructor(isCounted = true) {
    const timers: Timers = {
      now: () => 0,
      soon: () => assert.fail(),
      after: (_ms, callback) => {
        this.#due.push(callback);
        return { cancel: () => undefined, keepAlive: () => undefined };
      },
    };
    const ownership = { shard: 0, epoch: 5 } as Ownership;
    this.overdue = new OverdueRequests(
      {
        now: () => 0,
        owns: () => (this.isServed ? ownership : undefined),
        timers,
        isReleaseHookRunning: () => this.isHookRunning,
      },
      () => this.isAwaited,
    );
    const close = (): void => {
      this.isClosed = true;
    };
    this.overdue.watch({ ownership, isStream: () => true, isCounted, close });
  }

  release(epoch = 5): this {
    this.overdue.onReleasing({
      kind: 'shardsReleasing',
      layout: { shardCount: 100 },
      shards: [0 as ShardId],
      epochs: [epoch as LogIndex],
      to: [],
      version: 9 as LogIndex,
      deadline: 1_000,
    });
    return this;
  }

  /** Fires the next timers, of which each release has two. */
  fire(count = 2): this {
    for (const callback of this.#due.splice(0, count)) callback();
    return this;
  }
}

describe('OverdueRequests', () => {
  it('spares a stream whose shard has resumed, has a later release, or has a newer epoch', () => {
    const resumed = new Rig().release();
    resumed.isServed = true;
    assert.equal(resumed.fire().isClosed, false);
    assert.equal(new Rig().release(4).fire().isClosed, false);
    const superseded = new Rig().release().release();
    assert.equal(superseded.fire().isClosed, false);
    assert.equal(superseded.fire(1).isClosed, true);
  });

  it('spares a stream once the release has finished, until the shard returns and another release waits', () => {
    const rig = new Rig().release();
    rig.isHookRunning = false;
    assert.equal(rig.fire().isClosed, false);
    rig.isHookRunning = true;
    assert.equal(rig.release(7).fire(1).isClosed, true);
  });

  it('closes a fetch body early only if the hook is not in whenIdle', () => {
    for (const isAwaited of [true, false]) {
      const rig = new Rig(false).release();
      rig.isAwaited = isAwaited;
      assert.equal(rig.fire(1).isClosed, !isAwaited);
    }
  });
});
