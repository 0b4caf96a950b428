/**
 * Tracks pending disk writes, and the messages that must wait for them. While `batchesInFlightMax` batches are in
 * flight, further writes are merged into the next batch. Votes and acknowledgements wait for the batch that contains
 * all writes that preceded them (raft.md 3.3).
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { LogIndex, MemberId, Term } from '../../model/ids.ts';
import type { HardState, PersistBatch } from '../../model/cluster/log.ts';
import type { RaftMessage } from './messages.ts';
import type { Log } from './log.ts';

export type Held =
  | { readonly kind: 'send'; readonly to: MemberId; readonly message: RaftMessage }
  /** The candidate's vote for itself. */
  | { readonly kind: 'selfVote'; readonly term: Term };

interface Batch {
  readonly batchSeq: number;
  readonly underTerm: Term;
  readonly hasHardState: boolean;
  /** The last log index that this batch makes durable. Truncating the batch's entries lowers it (P-9). */
  lastIndex: LogIndex;
  readonly held: Held[];
  /** The time at which the batch was passed to storage. */
  readonly since: MonotonicMs;
}

export interface BatchInput {
  readonly hardState: HardState;
  readonly commitHint: LogIndex;
  readonly now: MonotonicMs;
}

export class Outbox {
  readonly #log: Log;
  #nextSeq = 1;
  #inFlight: Batch[] = [];
  #held: Held[] = [];
  #hardStateChanged = false;
  #truncateFrom: LogIndex | undefined;
  /** The last index that was passed to storage. */
  #submitted: LogIndex;
  #durable: LogIndex;

  constructor(log: Log) {
    this.#log = log;
    this.#submitted = log.lastIndex;
    this.#durable = log.lastIndex;
  }

  /** The last log index that is durable on this node's disk. */
  get durableIndex(): LogIndex {
    return this.#durable;
  }

  get batchesInFlight(): number {
    return this.#inFlight.length;
  }

  /** The time at which the oldest pending batch was passed to storage, or undefined if all batches are durable. */
  get oldestPendingSince(): MonotonicMs | undefined {
    return this.#inFlight[0]?.since;
  }

  /** Whether all writes so far are on disk, in which case no message needs to be held. */
  get isDurable(): boolean {
    return !this.hasUnwritten && this.#inFlight.length === 0;
  }

  get hasUnwritten(): boolean {
    return this.#hardStateChanged || this.#truncateFrom !== undefined || this.#submitted < this.#log.lastIndex;
  }

  /** Whether the current term and vote are on disk. */
  get isHardStateDurable(): boolean {
    return !this.#hardStateChanged && !this.#inFlight.some((batch) => batch.hasHardState);
  }

  markHardState(): void {
    this.#hardStateChanged = true;
  }

  /** Records that the entry at `from` and all later entries are about to be truncated. */
  markTruncated(from: LogIndex): void {
    const before = (from - 1) as LogIndex;
    if (this.#submitted >= from) {
      this.#submitted = before;
      if (this.#truncateFrom === undefined || from < this.#truncateFrom) this.#truncateFrom = from;
    }
    this.#durable = Math.min(this.#durable, before) as LogIndex;
    for (const batch of this.#inFlight) batch.lastIndex = Math.min(batch.lastIndex, before) as LogIndex;
  }

  /**
   * Holds `item` until all writes so far are durable. Returns false if they already are, in which case the item can be
   * sent immediately.
   */
  hold(item: Held): boolean {
    const queue = this.hasUnwritten ? this.#held : this.#inFlight.at(-1)?.held;
    if (queue === undefined) return false;
    if (!mergeAcknowledgement(queue, item)) queue.push(item);
    return true;
  }

  takeBatch(input: BatchInput, batchesInFlightMax: number): PersistBatch | undefined {
    if (!this.hasUnwritten || this.#inFlight.length >= batchesInFlightMax) return undefined;
    const lastIndex = this.#log.lastIndex;
    const batch: { -readonly [Field in keyof PersistBatch]: PersistBatch[Field] } = {
      batchSeq: this.#nextSeq,
      underTerm: input.hardState.term,
      commitHint: input.commitHint,
    };
    if (this.#hardStateChanged) batch.hardState = input.hardState;
    if (this.#truncateFrom !== undefined) batch.truncateFrom = this.#truncateFrom;
    if (this.#submitted < lastIndex) batch.entries = this.#log.slice(this.#submitted + 1, lastIndex);
    this.#inFlight.push({
      batchSeq: this.#nextSeq,
      underTerm: input.hardState.term,
      hasHardState: this.#hardStateChanged,
      lastIndex,
      held: this.#held,
      since: input.now,
    });
    this.#nextSeq += 1;
    this.#held = [];
    this.#hardStateChanged = false;
    this.#truncateFrom = undefined;
    this.#submitted = lastIndex;
    return batch;
  }

  /**
   * Records that the oldest batch is durable. Returns the items that were waiting for it, and the term in which it was
   * written.
   */
  persisted(batchSeq: number): { readonly underTerm: Term; readonly held: readonly Held[] } {
    const batch = this.#inFlight.shift();
    assert(
      batch !== undefined && batch.batchSeq === batchSeq,
      'batches must become durable in the order in which they were submitted',
    );
    this.#durable = Math.max(this.#durable, batch.lastIndex) as LogIndex;
    return { underTerm: batch.underTerm, held: batch.held };
  }

  /** Records that a snapshot has durably replaced the log. */
  resetTo(index: LogIndex): void {
    assert(this.#truncateFrom === undefined, 'a snapshot install must wait for pending writes');
    this.#submitted = index;
    this.#durable = index;
    for (const batch of this.#inFlight) batch.lastIndex = Math.min(batch.lastIndex, index) as LogIndex;
  }

  check(): void {
    assert(this.#durable <= this.#submitted, 'only entries that were submitted to storage can be durable');
    assert(this.#submitted <= this.#log.lastIndex, 'entries submitted to storage must be within the log');
    // This also holds after a truncation, because a truncation is always accompanied by a newer term that must be
    // written.
    assert(this.#held.length === 0 || this.hasUnwritten, 'effects must not be held back unless a write is pending');
    const seqs = this.#inFlight.map((batch) => batch.batchSeq);
    assert(
      seqs.every((seq, i) => seq === this.#nextSeq - seqs.length + i),
      'batch numbers must be consecutive',
    );
  }
}

/** Merges an acknowledgement into an earlier one for the same leader. */
function mergeAcknowledgement(queue: Held[], item: Held): boolean {
  const last = queue.at(-1);
  if (item.kind !== 'send' || last?.kind !== 'send' || item.to !== last.to) return false;
  const older = last.message;
  const newer = item.message;
  if (newer.kind !== 'appendOk' || older.kind !== 'appendOk' || newer.term !== older.term) return false;
  const match = Math.max(older.match, newer.match) as LogIndex;
  queue[queue.length - 1] = { ...item, message: { ...newer, match, readSeq: Math.max(older.readSeq, newer.readSeq) } };
  return true;
}
