/** Tests that the timing is part of the replicated state, and survives snapshots and restores. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DecodeError } from '../../../../src/base/errors.ts';
import { logOfNewCluster } from '../../../../src/core/cluster/identity/cluster-creation.ts';
import { forcedState } from '../../../../src/core/cluster/replica/recovered-state.ts';
import { ReplicatedState } from '../../../../src/core/cluster/replica/replicated-state.ts';
import type { ClusterId, LogIndex, MemberId, Term } from '../../../../src/model/ids.ts';
import type { Entry } from '../../../../src/model/cluster/log.ts';
import { FEATURES } from '../../../../src/model/cluster/features.ts';
import { changedRecord, TIMING_PROFILES } from '../../../../src/model/cluster/timing.ts';
import { type Command, decodeCommand, encodeCommand } from '../../../../src/wire/command/command.ts';
import { timingRecordIn } from '../../../../src/wire/command/timing-record.ts';

const INITIAL = { ...TIMING_PROFILES.steady, clockDrift: 0.03 };
const RECORD = changedRecord(INITIAL, TIMING_PROFILES.fast, {
  isAdaptive: true,
  cause: 'recovery',
  changedMs: 2 ** 41,
});

function entryOf(index: number, command: Command): Entry {
  return { index: index as LogIndex, term: 1 as Term, kind: 'command', data: encodeCommand(command) };
}

describe('a timing entry', () => {
  it('keeps the clock drift, and the longer values until the change is complete', () => {
    assert.deepEqual(RECORD.timing, { ...TIMING_PROFILES.fast, clockDrift: 0.03 });
    assert.deepEqual([RECORD.longestLeaseMs, RECORD.longestElectionMs], [3_300, 1_000]);
  });

  it('is rejected if it is truncated, or if its longest lease is shorter than its lease', () => {
    const entry = entryOf(1, { kind: 'timing', record: RECORD });
    assert.deepEqual(timingRecordIn(entry), RECORD);
    const malformed = Array.from({ length: entry.data.length - 1 }, (_, i) => entry.data.subarray(0, i + 1));
    for (const data of [...malformed, encodeCommand({ kind: 'timing', record: { ...RECORD, longestLeaseMs: 899 } })]) {
      assert.throws(() => decodeCommand(data), DecodeError);
      assert.equal(timingRecordIn({ ...entry, data }), undefined);
    }
  });

  it('C-21: is carried over into a cluster that is restored from the log', () => {
    const creation = { clusterName: 'home', createdMs: 1, shardCount: 4, timing: INITIAL };
    const log = logOfNewCluster('a@0000000000000000' as MemberId, creation);
    const number = FEATURES.find(({ name }) => name === 'timing')?.number as number;
    const entries = [
      ...log.entries,
      entryOf(3, { kind: 'feature', number }),
      entryOf(4, { kind: 'timing', record: RECORD }),
    ];
    const { image, base, configuration } = forcedState({ ...log, entries });
    const restored = new ReplicatedState();
    const clusterId = 'A'.repeat(22) as ClusterId;
    restored.restore({ clusterId, lastLog: base, configuration, configurationIndex: base.index }, image);
    assert.deepEqual(restored.timing, { ...RECORD, index: 4 });
    assert.deepEqual(restored.creation?.timing, INITIAL);
  });
});
