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
function snapshotsOf({ entryBytes = MIB, stateBytes = MIB, count = 5, seed = 1 }): Taken[] {
  const schedule = new SnapshotSchedule(DEFAULT_SNAPSHOT_POLICY, new SeededRandom(seed));
  const taken: Taken[] = [];
  for (let index = 1 as LogIndex; taken.length < count; index++) {
    schedule.onEntry(index, entryBytes);
    if (!schedule.isDue(index, stateBytes)) continue;
    taken.push({ index, kept: index + 1 - Math.max(1, schedule.begin(index, stateBytes)) });
    schedule.onSaved(index);
  }
  return taken;
}

describe('the snapshot schedule', () => {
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

  it('retains four times as much for a very large state, whose snapshot takes longer to send', () => {
    for (const { kept } of snapshotsOf({ stateBytes: 800 * MIB }).slice(1)) assert.ok(kept >= 128 && kept <= 130);
  });

  it('staggers size-triggered snapshots across voters', () => {
    const firsts = [1, 2, 3, 4, 5].map((seed) => snapshotsOf({ entryBytes: MIB / 16, count: 1, seed })[0]?.index ?? 0);
    assert.equal(new Set(firsts).size, firsts.length);
    for (const index of firsts) assert.ok(index >= 32 * 16 && index <= 48 * 16);
  });
});
