/** Tests changing the number of shards while both numberings are live. See docs/internals/ownership.md section 10. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex } from '../../../src/model/ids.ts';
import { slotCount } from '../../../src/model/shards/shard-map.ts';
import type { ShardSettings } from '../../../src/model/shards/shard-settings.ts';
import { leaderWaitMs, shardingConfig } from '../../../src/core/sharding/config.ts';
import type { ShardCommand } from '../../../src/core/sharding/messages.ts';
import { index, Rig, shard } from './rig.ts';

const W = leaderWaitMs(shardingConfig());

/** Returns a leader whose map gives `a` and `b` three of the six shards each. */
function leaderOfTwo(): Rig {
  const rig = new Rig();
  rig
    .propose(
      [
        ['a', 1],
        ['b', 1],
      ],
      [0, 0, 0, 1, 1, 1],
    )
    .commit();
  return rig.lead().hear('b');
}

function configure(rig: Rig, fields: Partial<ShardSettings>): void {
  const { settings } = rig.machine;
  rig.apply({
    kind: 'shardConfigure',
    term: rig.term,
    expects: settings.version,
    settings: { ...settings, ...fields },
  });
  // Wait for the minimum interval between plans (O-22).
  rig.pass(25);
}

/** Returns the map slots that this node serves, with their epochs. */
function servedSlots(rig: Rig): [slot: number, epoch: LogIndex][] {
  const map = rig.machine.activeMap();
  return Array.from({ length: map === undefined ? 0 : slotCount(map) }, (_, slot) => slot).flatMap((slot) => {
    const epoch = rig.machine.serving(shard(slot));
    return epoch === undefined ? [] : [[slot, epoch]];
  });
}

function slots(rig: Rig): number[] {
  return servedSlots(rig).map(([slot]) => slot);
}

/** Returns a leader with both numberings live, one with six shards and one with four. */
function resizeStarted(): Rig {
  const rig = leaderOfTwo();
  configure(rig, { shardCount: 6, nextShardCount: 4 });
  rig.applyAppended();
  rig.hear('b', { releasedVersion: rig.lastIndex });
  rig.applyAppended();
  return rig.hear('b', { appliedIndex: rig.lastIndex });
}

describe('sharding: resizing', () => {
  it('assigns owners to the new shards without moving any old ones', () => {
    const rig = resizeStarted();
    const map = rig.machine.activeMap();
    assert.deepEqual([map?.shardCount, map?.nextShardCount], [6, 4]);
    assert.deepEqual(slots(rig), [0, 1, 2, 6, 9]);
    assert.deepEqual(
      servedSlots(rig).map(([, epoch]) => epoch),
      [2, 2, 2, 5, 5],
      'each numbering has its epochs',
    );
  });

  it('O-40: releases all shards when done, and starts the new ones again with a higher epoch', () => {
    const rig = resizeStarted();
    configure(rig, { shardCount: 4, nextShardCount: 0 });
    rig.applyAppended();
    const version = rig.lastIndex;
    assert.deepEqual(slots(rig), []);
    assert.deepEqual(
      rig.of('release').map((effect) => [effect.shards, effect.version]),
      [[[0, 1, 2, 6, 9], version]],
    );
    rig.hear('b', { releasedVersion: version });
    assert.equal(rig.unapplied, undefined, 'the leader itself has not let go');
    rig.step({ kind: 'released', version });
    rig.applyAppended();
    assert.equal(rig.machine.activeMap()?.shardCount, 4);
    assert.equal(rig.machine.activeMap()?.nextShardCount, undefined);
    assert.deepEqual(servedSlots(rig), [
      [0, rig.lastIndex],
      [3, rig.lastIndex],
    ]);
  });

  it('retires the new shards when canceled, and starts the old ones again', () => {
    const rig = resizeStarted();
    configure(rig, { nextShardCount: 0 });
    rig.applyAppended();
    assert.deepEqual(slots(rig), []);
    const version = rig.lastIndex;
    rig.hear('b', { releasedVersion: version }).step({ kind: 'released', version });
    rig.applyAppended();
    assert.deepEqual(servedSlots(rig), [
      [0, rig.lastIndex],
      [1, rig.lastIndex],
      [2, rig.lastIndex],
    ]);
  });

  it('uses new epochs when restarted after a cancellation, so tokens from the first attempt are stale', () => {
    const rig = resizeStarted();
    configure(rig, { nextShardCount: 0 });
    rig.applyAppended();
    const version = rig.lastIndex;
    rig.hear('b', { releasedVersion: version }).step({ kind: 'released', version });
    rig.applyAppended();
    configure(rig, { nextShardCount: 4 });
    rig.applyAppended();
    rig.hear('b', { releasedVersion: rig.lastIndex });
    rig.applyAppended();
    const epochs = servedSlots(rig).flatMap(([slot, epoch]) => (slot >= 6 ? [epoch] : []));
    assert.ok(epochs.length === 2 && epochs.every((epoch) => epoch > 5));
  });

  it('O-18: does not retire a numbering while an owner is silent, but does once it is gone', () => {
    const rig = resizeStarted();
    rig.pass(350);
    configure(rig, { shardCount: 4, nextShardCount: 0 });
    assert.equal(rig.unapplied, undefined);
    assert.deepEqual(slots(rig), [0, 1, 2, 6, 9]);
    rig.pass(W);
    assert.equal((rig.unapplied as ShardCommand | undefined)?.kind, 'shardPropose');
  });

  it('rejects a shard count that was not configured', () => {
    const rig = leaderOfTwo();
    const version = rig.machine.activeMap()?.version;
    rig.propose(
      [
        ['a', 1],
        ['b', 1],
      ],
      [0, 0, 1, 1],
    );
    assert.equal(rig.machine.pendingVersion, undefined);
    configure(rig, { shardCount: 6, nextShardCount: 4 });
    rig.propose(
      [
        ['a', 1],
        ['b', 1],
      ],
      [0, 0, 1, 1],
    );
    assert.equal(rig.machine.pendingVersion, undefined, 'not from six to four in one step');
    assert.equal(rig.machine.activeMap()?.version, version);
  });
});

describe('sharding: settings', () => {
  it('the first of two changes based on the same settings version wins', () => {
    const rig = leaderOfTwo();
    const { settings } = rig.machine;
    const change = { kind: 'shardConfigure', term: rig.term, expects: settings.version } as const;
    rig.apply({ ...change, settings: { ...settings, moveCap: 7 } });
    const first = rig.lastIndex;
    rig.apply({ ...change, settings: { ...settings, moveCap: 9 } });
    assert.deepEqual([rig.machine.settings.moveCap, rig.machine.settings.version], [7, first]);
  });

  it('a worker ID is quarantined by monotonic log time, even across a snapshot', () => {
    const rig = new Rig();
    const both = [
      { node: 'a', workerId: 2 },
      { node: 'b', workerId: 3 },
    ];
    const propose = (owners: typeof both, atMs: number): boolean => {
      rig.apply({
        kind: 'shardPropose',
        term: rig.term,
        atMs,
        shardCount: 2,
        owners: owners.map(({ node, workerId }) => ({ node: node as never, boot: workerId as never, workerId })),
        ownerOf: Uint16Array.from([0, owners.length - 1]),
      });
      const isTaken = rig.machine.pendingVersion === rig.lastIndex;
      if (isTaken) rig.commit();
      return isTaken;
    };
    const hour = 3_600_000;
    assert.ok(propose(both, 10 * hour));
    assert.ok(propose([both[0] as (typeof both)[0]], 11 * hour), 'b is out, and its id rests');
    const again = [both[0] as (typeof both)[0], { node: 'c', workerId: 3 }];
    assert.ok(!propose(again, 11 * hour + hour - 1));
    // Neither a leader whose clock is behind nor a restart from a snapshot moves the time backwards.
    rig.step({ kind: 'imageInstalled', index: index(rig.lastIndex), image: rig.machine.image() });
    assert.ok(!propose(again, 5 * hour));
    assert.ok(propose(again, 12 * hour));
  });
});
