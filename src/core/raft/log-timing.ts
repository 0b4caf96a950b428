/**
 * Tracks the heartbeat interval and the election timeout that the log prescribes (raft.md 7.5). A timing entry takes
 * effect as soon as it is appended, in whichever direction is safe: voters use the longest election timeout that may be
 * in effect, and the leader bases its lease on the shortest.
 */
import { type LogIndex, NO_INDEX } from '../../model/ids.ts';
import type { Entry } from '../../model/cluster/log.ts';
import { timingRecordIn } from '../../wire/command/timing-record.ts';

export interface RaftTiming {
  /** The index of the entry that set these values, or 0 for the values that the cluster was created with. */
  readonly index: LogIndex;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly clockDrift: number;
}

export class LogTiming {
  #committed: RaftTiming;
  /** The later timing entries in the log, oldest first. */
  #pending: readonly RaftTiming[] = [];

  constructor({ heartbeatMs, electionMs, clockDrift }: Omit<RaftTiming, 'index'>) {
    this.#committed = { index: NO_INDEX, heartbeatMs, electionMs, clockDrift };
  }

  /** The index of the latest timing entry that is known to be committed. */
  get committedIndex(): LogIndex {
    return this.#committed.index;
  }

  /** The values that this node's timers and leader stickiness use. */
  get effective(): Omit<RaftTiming, 'index'> {
    const all = [this.#committed, ...this.#pending];
    return {
      heartbeatMs: Math.min(...all.map((timing) => timing.heartbeatMs)),
      electionMs: Math.max(...all.map((timing) => timing.electionMs)),
      clockDrift: this.#committed.clockDrift,
    };
  }

  /** The time for which every voter that stores the entry at `committedIndex` stays bound to its leader. */
  get promisedMs(): number {
    let shortest = this.#committed.electionMs;
    for (const timing of this.#pending) shortest = Math.min(shortest, timing.electionMs);
    return shortest;
  }

  /** Returns true if the entry is a timing entry. */
  onAppended(entry: Entry): boolean {
    const record = entry.index > this.#committed.index ? timingRecordIn(entry) : undefined;
    if (record === undefined) return false;
    const { heartbeatMs, clockDrift } = record.timing;
    const timing = { index: entry.index, heartbeatMs, electionMs: record.longestElectionMs, clockDrift };
    this.#pending = [...this.#pending, timing];
    return true;
  }

  /** Forgets the entries from `index` on, which are no longer in the log. */
  onTruncated(index: number): void {
    this.#pending = this.#pending.filter((timing) => timing.index < index);
  }

  /** Returns true if this commits a timing entry. */
  onCommitted(index: LogIndex): boolean {
    const latest = this.#pending.findLast((timing) => timing.index <= index);
    if (latest !== undefined) this.adopt(latest);
    return latest !== undefined;
  }

  /** Adopts a committed timing, unless a later one is already known to be committed. */
  adopt(timing: RaftTiming): void {
    if (timing.index < this.#committed.index) return;
    this.#committed = timing;
    this.#pending = this.#pending.filter(({ index }) => index > timing.index);
  }
}
