/** The part of the node that changes the timing (ownership.md section 12), for one member of the model. */
import type { ShardingInput } from '../../../../src/core/sharding/messages.ts';
import { changedRecord, completedRecord, type TimingRecord } from '../../../../src/model/cluster/timing.ts';
import type { LogEntry } from './consensus.ts';
import type { Member } from './member.ts';

const INITIAL = { leaseMs: 900, clockDrift: 0.02, heartbeatMs: 50, electionMs: 250 };

/** Returns the input that reports the timing in the first `applied` entries of the log. */
export function timingInput(log: readonly LogEntry[], applied: number): ShardingInput | undefined {
  const record = latestRecord(log, applied);
  return record && { kind: 'timing', initial: INITIAL, record, isAdaptive: record.isAdaptive };
}

/** Starts a change if the member is a leader with no entry in flight. */
export function changeLease({ consensus }: Member, leaseMs: number, isAdaptive: boolean): void {
  if (consensus.leading?.isReady !== true || !consensus.isSettled()) return;
  const before = latestRecord(consensus.disk.log, consensus.applied) ?? INITIAL;
  consensus.appendTiming(
    changedRecord(before, { ...INITIAL, leaseMs }, { isAdaptive, cause: 'operator', changedMs: 0 }),
  );
}

/** Completes a change to a shorter lease as soon as the core allows it (O-26). */
export function completeChange({ consensus, machine, host }: Member): void {
  if (!(host.mono() > machine.longLeasesEndAt) || !consensus.isSettled()) return;
  const record = latestRecord(consensus.disk.log, consensus.applied);
  const completed = record && completedRecord(record);
  if (completed !== undefined) consensus.appendTiming(completed);
}

function latestRecord(log: readonly LogEntry[], applied: number): TimingRecord | undefined {
  return log.findLast((entry, i) => i < applied && entry.timing !== undefined)?.timing;
}
