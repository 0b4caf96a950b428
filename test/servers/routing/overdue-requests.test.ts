import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, ShardId } from '../../../src/model/ids.ts';
import type { Timers } from '../../../src/model/ports/timers.ts';
import type { Ownership } from '../../../src/model/shard-map.ts';
import { OverdueRequests } from '../../../src/servers/routing/overdue-requests.ts';

describe('OverdueRequests', () => {
  it('spares a stream whose shard has resumed, has a later release, or has a newer epoch', () => {
    const due: (() => void)[] = [];
    const timers: Timers = {
      now: () => 0,
      soon: () => assert.fail(),
      after: (_ms, callback) => {
        due.push(callback);
        return { cancel: () => undefined, keepAlive: () => undefined };
      },
    };
    const ownerships = [5, 5, 6, 5].map((epoch, shard) => ({ shard, epoch }) as Ownership);
    const owns = (shard: number): Ownership | undefined => (shard === 0 ? ownerships[0] : undefined);
    const overdue = new OverdueRequests({ now: () => 0, owns, timers }, () => true);
    const closed: number[] = [];
    for (const ownership of ownerships)
      overdue.watch({ ownership, isStream: () => true, close: () => closed.push(ownership.shard) });
    for (const shards of [[0, 1, 2, 3], [1]] as ShardId[][])
      overdue.onReleasing({
        kind: 'shardsReleasing',
        layout: { shardCount: 100 },
        shards,
        epochs: shards.map(() => 5 as LogIndex),
        to: [],
        version: 9 as LogIndex,
        deadline: 1_000,
      });
    for (const fire of due.splice(0, 2)) fire();
    assert.deepEqual(closed, [3]);
    for (const fire of due) fire();
    assert.deepEqual(closed, [3, 1]);
  });
});
