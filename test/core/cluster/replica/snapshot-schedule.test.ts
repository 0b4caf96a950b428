/** Tests when snapshots are due, and how much of the log is retained behind them. See raft.md 10.1. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../../src/base/random.ts';
import { DEFAULT_SNAPSHOT_POLICY, SnapshotSchedule } from '../../../../src/core/cluster/replica/snapshot-schedule.ts';
import type { LogIndex } from '../../../../src/model/ids.ts';

const MIB = 1024 * 1024;

interface Taken {
  readonly index: number;
  /** The number of entries at or below the snapshot index that remain in the log. */
  readonly kept: number;
}

/** Returns the first snapshots taken by a voter that applies entries of a fixed size. */
function snapshotsOf({ entryBytes = MIB, stateBytes = MIB, quotaBytes = 0, count = 5, seed = 1 }): Taken[] {
  const schedule = new SnapshotSchedule(DEFAULT_SNAPSHOT_POLICY, new SeededRandom(seed), quotaBytes);
  const taken: Taken[] = [];
  for (let index = 1 as LogIndex; taken.length < count; index++) {
    schedule.onEntry(index, entryBytes);
    if (!schedule.isDue(index, stateBytes)) continue;
    taken.push({ index, kept: index + 1 - Math.max(1, schedule.begin(index)) });
    schedule.onSaved(index);
  }
  return taken;
}

describe('the snapshot schedule', () => {
  it('lets the snapshots in a standalone etcd take about as much space as the entries', () => {
    const schedule = new SnapshotSchedule(DEFAULT_SNAPSHOT_POLICY, new SeededRandom(1));
    const isDue = (entries: number, stateBytes: number): boolean =>
      schedule.isDue(entries as LogIndex, stateBytes, true);
    assert.deepEqual([isDue(11_000, MIB), isDue(80_000, 20 * MIB), isDue(91_000, 20 * MIB)], [true, false, true]);
  });

  it('retains 5,000 small entries behind a snapshot', () => {
    for (const { kept } of snapshotsOf({ entryBytes: 300 })) assert.equal(kept, 5_001);
  });

  it('retains about 32 MiB of large entries, regardless of how many were written', () => {
    for (const entryBytes of [64 * 1024, MIB, 2 * MIB])
      for (const { kept } of snapshotsOf({ entryBytes, count: 200 }).slice(1)) {
        const keptMiB = (kept * entryBytes) / MIB;
        assert.ok(keptMiB >= 32 && keptMiB <= 34, `${keptMiB} MiB of entries of ${entryBytes} bytes`);
      }
  });

  it('takes snapshots of a large state less often, but does not retain more entries', () => {
    for (const [at, { index, kept }] of snapshotsOf({ stateBytes: 800 * MIB }).entries()) {
      assert.ok(index >= (at + 1) * 160 && index <= (at + 1) * 240, `snapshot ${at} at entry ${index}`);
      assert.ok(kept >= 32 && kept <= 34);
    }
  });

  it('takes snapshots of a medium state less often if its quota leaves memory for a longer log', () => {
    const first = (stateMiB: number, quotaMiB: number): number =>
      snapshotsOf({ entryBytes: MIB / 16, stateBytes: stateMiB * MIB, quotaBytes: quotaMiB * MIB, count: 1 })[0]
        ?.index ?? 0;
    const factors = [first(40, 512), first(96, 512), first(96, 128), first(300, 480), first(480, 480)];
    assert.deepEqual(
      factors.map((index) => Math.round(index / first(1, 512))),
      [1, 2, 1, 3, 3],
    );
  });

  it('keeps 32 MiB of entries in memory, and up to the size of the state for the receiver of a snapshot', () => {
    const schedule = new SnapshotSchedule(DEFAULT_SNAPSHOT_POLICY, new SeededRandom(1));
    for (let index = 1; index <= 1_000; index++) schedule.onEntry(index as LogIndex, 2 * MIB);
    const kept = (needed: number, stateMiB: number): number =>
      2 * (1_001 - schedule.firstInMemory(needed, stateMiB * MIB));
    assert.deepEqual(
      [kept(Number.POSITIVE_INFINITY, 512), kept(901, 512), kept(1, 512), kept(1, 1)],
      [32, 200, 512, 128],
    );
  });

  it('staggers size-triggered snapshots across voters', () => {
    const firsts = [1, 2, 3, 4, 5].map((seed) => snapshotsOf({ entryBytes: MIB / 16, count: 1, seed })[0]?.index ?? 0);
    assert.equal(new Set(firsts).size, firsts.length);
    for (const index of firsts) assert.ok(index >= 32 * 16 && index <= 48 * 16);
  });
});
