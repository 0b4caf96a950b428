/**
 * The types of the replicated log, shared by the Raft core, its storage and its codecs. See the Raft paper (Ongaro and
 * Ousterhout, 2014).
 */
import type { ClusterId, LogIndex, MemberId, Term } from '../ids.ts';

export interface LogId {
  readonly term: Term;
  readonly index: LogIndex;
}

export type EntryKind = 'noop' | 'command' | 'config';

export interface Entry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  /** The entry's payload, which must not be modified. */
  readonly data: Uint8Array;
}

/**
 * The state that must be durable before the node acts on it. The term and the vote are always written as a single
 * record.
 */
export interface HardState {
  readonly term: Term;
  readonly vote: MemberId | null;
}

/**
 * A Raft membership configuration. All lists are sorted and free of duplicates. `votersOutgoing` is empty unless the
 * configuration is joint.
 */
export interface Configuration {
  readonly voters: readonly MemberId[];
  readonly votersOutgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
  readonly learnersNext: readonly MemberId[];
  readonly autoLeave: boolean;
}

export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

export interface SnapshotMeta {
  readonly clusterId: ClusterId;
  readonly lastLog: LogId;
  readonly configuration: Configuration;
  readonly configurationIndex: LogIndex;
}

/**
 * A single atomic write to the log. One `fdatasync` makes all of it durable, and after a crash it is either complete or
 * absent.
 */
export interface PersistBatch {
  /** A sequence number that increases by one with each batch that the process writes. */
  readonly batchSeq: number;
  /** The core's term when the batch was created. */
  readonly underTerm: Term;
  readonly hardState?: HardState;
  /** If set, the entry at this index and all later entries are removed before appending. */
  readonly truncateFrom?: LogIndex;
  readonly entries?: readonly Entry[];
  /** A known commit index. It is only a hint, and may be missing or out of date. */
  readonly commitHint?: LogIndex;
}

/** The contents of a data directory's log when it was opened. */
export interface RecoveredLog {
  readonly hardState: HardState;
  /** If `size` is set, the snapshot is large: `bytes` is only its beginning, and it must be read in parts. */
  readonly snapshot: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array; readonly size?: number } | undefined;
  /** The entries, without gaps. The first entry's index is at most the snapshot's index plus one. */
  readonly entries: readonly Entry[];
  readonly commitHint: LogIndex;
  /**
   * The last entry that the final write would have contained, if that write was torn when the node stopped. See
   * raft.md 11.4.
   */
  readonly tornTail: LogId | undefined;
}

/** Returns the log with only the entries that describe it, so that the others do not stay in memory for ever. */
export function outlineOf(log: RecoveredLog): RecoveredLog {
  const last = log.entries.length - 1;
  const kept = log.entries.filter(({ kind }, at) => kind === 'config' || at < 2 || at === last);
  // The data is copied, because it is a view that would keep a whole segment in memory.
  return { ...log, entries: kept.map((entry) => ({ ...entry, data: new Uint8Array(entry.data) })) };
}

export const EMPTY_RECOVERED_LOG: RecoveredLog = {
  hardState: { term: 0 as Term, vote: null },
  snapshot: undefined,
  entries: [],
  commitHint: 0 as LogIndex,
  tornTail: undefined,
};
