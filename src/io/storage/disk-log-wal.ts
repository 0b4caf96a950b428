/**
 * The write-ahead log, opened for writing (raft.md 11.2 to 11.7). All operations are synchronous. Long jobs are
 * generators that yield between slices, so that batches can be written in between.
 *
 * Every `DiskFailedError` is fatal, and the log must not be used afterward. After a failed sync, the durable state is
 * unknown, and a second sync would falsely report success.
 */
import { assert, present } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { DraftName, PartRequest } from '../../model/cluster/snapshot-parts.ts';
import type { ClusterId, LogIndex, Term } from '../../model/ids.ts';
import { NO_INDEX } from '../../model/ids.ts';
import type { HardState, PersistBatch, RecoveredLog, SnapshotMeta } from '../../model/cluster/log.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { ALIGN_BYTES, batchSize, encodeBatch } from '../../wire/raft/batch.ts';
import { encodeRecords, toLogRecords } from '../../wire/raft/record.ts';
import type { LogRecord, Retention, SnapshotReference } from '../../wire/raft/record.ts';
import type { SegmentHeader } from '../../wire/raft/segment.ts';
import { snapshotFileName } from '../../wire/raft/snapshot-file.ts';
import { StorageFullError, StoreRefusedError } from './disk-errors.ts';
import { removeDrafts } from './disk-files.ts';
import { recoverWal } from './disk-log-recovery.ts';
import type { ReadSegment, RecoveredWal, SegmentName, WalLocation } from './disk-log-recovery.ts';
import type { ScannedBatch } from './disk-log-scan.ts';
import { SegmentFiles } from './disk-log-segments.ts';
import { DiskLogIndex } from './disk-log-index.ts';
import { listSnapshots, readSnapshotParts, SnapshotDraft, writeSnapshot } from './disk-snapshots.ts';

/** The size of a snapshot file relative to its data, allowing for checksums. */
const SNAPSHOT_FILE_RATIO: number = 17 / 16;

export interface WalSettings extends WalLocation {
  /** Frees the memory of the segments that were read during recovery. */
  readonly release?: ((bytes: Uint8Array) => void) | undefined;
  /** The size of every segment except the first. */
  readonly segmentBytes: number;
  /**
   * The size of the first segment, and of the free space in a segment after a restart. It is small so that startup is
   * fast.
   */
  readonly firstSegmentBytes: number;
  /** The directory for unreferenced files. It is created on demand. */
  readonly quarantineDirectory: string;
}

/** An encoded batch. `runs` describes its entries. */
export interface EncodedBatch {
  readonly payload: Uint8Array;
  readonly recordCount: number;
  readonly hardState: HardState | undefined;
  readonly truncateFrom: LogIndex | undefined;
  readonly runs: readonly { readonly first: LogIndex; readonly count: number; readonly term: Term }[];
  readonly commitHint: LogIndex | undefined;
}

/** Encodes a batch, writing the payload into `memory` if it fits. */
export function encodePersistBatch(batch: PersistBatch, memory?: Uint8Array): EncodedBatch {
  const records = toLogRecords(batch);
  const runs: { first: LogIndex; count: number; term: Term }[] = [];
  for (const { index, term } of batch.entries ?? []) {
    const run = runs[runs.length - 1];
    if (run !== undefined && run.term === term && run.first + run.count === index) run.count += 1;
    else runs.push({ first: index, count: 1, term });
  }
  return {
    payload: encodeRecords(records, memory),
    recordCount: records.length,
    hardState: batch.hardState,
    truncateFrom: batch.truncateFrom,
    runs,
    commitHint: batch.commitHint,
  };
}

export class Wal {
  readonly recovered: RecoveredLog;
  readonly #disk: DiskPort;
  readonly #settings: WalSettings;
  #clusterId: ClusterId | undefined;
  /** All segments. The last one is the active segment. */
  #segments: SegmentName[] = [];
  readonly #files: SegmentFiles;
  /** Whether snapshots are on the same device as the log, which `--wal-dir` may have moved elsewhere. */
  readonly #hasSnapshotsOnSameDevice: boolean;
  /**
   * The estimated size of a snapshot taken now, which is the size of the newest snapshot plus everything written since.
   */
  #stateBytes = 0;
  #sequence: number;
  #chain: number;
  #hardState: HardState;
  #commitHint: LogIndex;
  #retention: Retention;
  #logIndex: DiskLogIndex;
  /** Whether the last data batch is followed by another batch, which proves that it is durable. */
  #sealed: boolean;
  /** The large snapshots that are being written. */
  readonly #drafts: Map<DraftName, SnapshotDraft> = new Map();
  #reading: Generator<Uint8Array, void> | undefined;
  #scratch: Uint8Array = new Uint8Array(64 * 1024);

  /** Recovers the log, makes it durable, and removes unneeded files. The directories must exist. */
  constructor(disk: DiskPort, settings: WalSettings) {
    this.#disk = disk;
    this.#settings = settings;
    this.#clusterId = settings.clusterId;
    const found = recoverWal(disk, settings);
    this.recovered = found.log;
    this.#hardState = found.log.hardState;
    this.#commitHint = found.log.commitHint;
    this.#retention = found.retention;
    this.#logIndex = found.shape;
    this.#segments = found.segments.map(({ name, segment, firstIndex }) => ({ name, segment, firstIndex }));
    this.#files = new SegmentFiles(disk, settings.walDirectory, settings);
    this.#hasSnapshotsOnSameDevice = disk.isSameDevice(settings.walDirectory, settings.snapDirectory);
    this.#expectSnapshot(sizeOfState(found.log));
    this.#files.count = this.#segments.length;
    const last = found.segments[found.segments.length - 1];
    this.#sequence = last?.scan.nextSequence ?? 1;
    this.#chain = last?.scan.chain ?? 0;
    this.#sealed = isSealed(last?.scan.batches);
    this.#removeDrafts(last);
    if (last !== undefined) this.#files.reopen(last, found.log.tornTail);
    if (last === undefined || last.scan.ended) {
      this.#files.prepareSpare(0, settings.firstSegmentBytes);
      this.#publishSpare();
    }
    this.#clean(found);
    for (const { bytes } of found.segments) settings.release?.(bytes);
  }

  get isSealed(): boolean {
    return this.#sealed;
  }

  get wantsSpare(): boolean {
    return this.#files.wantsSpare;
  }

  get needsSpare(): boolean {
    return this.#files.needsSpare;
  }

  get diskSpace(): DiskSpace {
    return this.#files.diskSpace;
  }

  /** Returns true if there appears to be space for a snapshot. */
  hasSpaceForSnapshot(bytes: number): boolean {
    const free = this.#disk.freeBytes(this.#settings.snapDirectory);
    return free === undefined || free >= bytes * SNAPSHOT_FILE_RATIO + ALIGN_BYTES;
  }

  /** Checks whether there is space for the next batch or segment. */
  pollFreeSpace(): void {
    this.#files.recheckFreeSpace('time');
  }

  /**
   * Returns true if `write` can write these batches now. If there is no space, it returns false and changes nothing.
   */
  admits(batches: readonly EncodedBatch[]): boolean {
    const size = batchSize(batches.reduce((sum, { payload }) => sum + payload.length, 0));
    const hasEntries = batches.some(({ runs }) => runs.length > 0);
    return this.#files.admits(size, hasEntries ? 'other' : 'essential');
  }

  /** Performs one slice of the work of creating a spare segment. */
  workOnSpare(): void {
    this.#files.workOnSpare();
  }

  /** Sets the cluster ID that is written to new segments. */
  identify(clusterId: ClusterId): void {
    this.#clusterId = clusterId;
  }

  /** Writes all batches with one write and one sync, and returns the number of bytes written. Call `admits` first. */
  write(batches: readonly EncodedBatch[]): number {
    const payloadSize = batches.reduce((sum, { payload }) => sum + payload.length, 0);
    // This must precede the state change, because a new segment's header records the state before this batch.
    this.#makeSpace(batchSize(payloadSize));
    let truncatedFrom = 0;
    for (const batch of batches) {
      if (batch.truncateFrom !== undefined)
        truncatedFrom = Math.min(truncatedFrom || batch.truncateFrom, batch.truncateFrom);
      this.#applyBatch(batch);
    }
    const recordCount = batches.reduce((sum, batch) => sum + batch.recordCount, 0);
    const payloads = batches.map(({ payload }) => payload);
    const bytes = this.#append(payloads, recordCount, truncatedFrom as LogIndex);
    this.#sealed = false;
    this.#expectSnapshot(this.#stateBytes + payloadSize);
    return bytes;
  }

  /**
   * Writes an empty batch, which proves that the previous batch was durable. Damage to that batch can then be
   * distinguished from a torn write. The seal is skipped when space is low.
   */
  seal(): number {
    if (this.#sealed || !this.#files.admits(ALIGN_BYTES, 'other')) return 0;
    this.#sealed = true;
    return this.#writeRecord({ kind: 'seal' });
  }

  /** Performs a request, and returns the bytes that it has read. */
  snapshotPart(request: PartRequest): Uint8Array {
    const { snapDirectory } = this.#settings;
    if (request.kind === 'read') {
      if (request.offset === 0) {
        this.#reading?.return();
        this.#reading = readSnapshotParts(this.#disk, `${snapDirectory}/${snapshotFileName(request.meta.lastLog)}`);
      }
      return present(this.#reading?.next().value ?? undefined, 'a snapshot must be read in order, and only once');
    }
    if (request.kind === 'discard' || request.offset === 0) {
      this.#drafts.get(request.draft)?.discard();
      this.#drafts.delete(request.draft);
    }
    if (request.kind === 'discard') return EMPTY_BYTES;
    const { draft, meta, size, offset, bytes } = request;
    if (offset === 0) {
      if (!this.hasSpaceForSnapshot(size)) this.#dropOlderSnapshot();
      this.#drafts.set(draft, new SnapshotDraft(this.#disk, snapDirectory, `${draft}.tmp`, meta, size));
    }
    present(this.#drafts.get(draft), 'a draft must start at offset 0').write(bytes);
    return EMPTY_BYTES;
  }

  /** Returns what to pass to `saveSnapshot` or `installSnapshot`, which take over a draft. */
  contentOf(source: Uint8Array | DraftName): Uint8Array | SnapshotDraft {
    if (typeof source !== 'string') return source;
    const draft = present(this.#drafts.get(source), 'a draft must be written before it is used');
    this.#drafts.delete(source);
    return draft;
  }

  /**
   * Writes a snapshot, durably records a reference to it, and then removes the files that it replaces (raft.md 10.2).
   */
  *saveSnapshot(meta: SnapshotMeta, bytes: Uint8Array | SnapshotDraft, keepFrom: number): Generator<void> {
    yield* discardingDraft(bytes, this.#save(meta, bytes, keepFrom));
  }

  *#save(meta: SnapshotMeta, bytes: Uint8Array | SnapshotDraft, keepFrom: number): Generator<void> {
    const { index } = meta.lastLog;
    const newest = this.#retention.snapshots[0];
    if (index >= this.#logIndex.next)
      throw new StoreRefusedError(`the snapshot at index ${index} is past the end of the log`);
    if (newest !== undefined && index < newest.lastLog.index) {
      throw new StoreRefusedError(`the snapshot at index ${index} is older than the one at ${newest.lastLog.index}`);
    }
    const stateBytes = this.#stateBytes;
    if (bytes instanceof Uint8Array && !this.hasSpaceForSnapshot(bytes.length)) this.#dropOlderSnapshot();
    let { snapshots } = this.#retention;
    if (newest?.lastLog.index !== index) {
      const written = yield* writeSnapshot(this.#disk, this.#settings.snapDirectory, meta, bytes);
      snapshots = [written, ...snapshots].slice(0, 2);
    }
    if (!this.#files.admits(ALIGN_BYTES, 'freeing')) throw this.#discardSnapshot(meta);
    const kept = Math.max(this.#retention.keepFrom, Math.min(keepFrom, index + 1)) as LogIndex;
    if (!this.#files.mayKeepMore) snapshots = snapshots.slice(0, 1);
    const oldestSegment = this.#oldestSegmentFor(kept);
    this.#retention = { snapshots, keepFrom: kept, oldestSegment };
    this.#logIndex.forgetBefore(kept);
    this.#writeRetention();
    this.#expectSnapshot(bytes.length + this.#stateBytes - stateBytes);
    this.#removeObsoleteFiles();
  }

  /**
   * Replaces the log with a received snapshot. The new segment's header is the commit point (raft.md 10.4). No other
   * write may run concurrently.
   */
  *installSnapshot(meta: SnapshotMeta, bytes: Uint8Array | SnapshotDraft): Generator<void> {
    yield* discardingDraft(bytes, this.#install(meta, bytes));
  }

  *#install(meta: SnapshotMeta, bytes: Uint8Array | SnapshotDraft): Generator<void> {
    const { lastLog } = meta;
    const newest = this.#retention.snapshots[0];
    if (newest !== undefined && lastLog.index < newest.lastLog.index) {
      throw new StoreRefusedError(
        `the snapshot at index ${lastLog.index} is older than the one at ${newest.lastLog.index}`,
      );
    }
    let reference: SnapshotReference;
    if (newest !== undefined && newest.lastLog.index === lastLog.index && newest.lastLog.term === lastLog.term)
      reference = newest;
    else reference = yield* writeSnapshot(this.#disk, this.#settings.snapDirectory, meta, bytes);
    if (!this.#files.tryPrepareSpare(0, true)) throw this.#discardSnapshot(meta);
    this.#writeRecord({ kind: 'segmentEnd' });
    const keepFrom = (lastLog.index + 1) as LogIndex;
    this.#logIndex = new DiskLogIndex(keepFrom, lastLog);
    // This member has not voted in the snapshot's term.
    if (lastLog.term > this.#hardState.term) this.#hardState = { term: lastLog.term, vote: null };
    this.#commitHint = Math.max(this.#commitHint, lastLog.index) as LogIndex;
    this.#retention = { snapshots: [reference], keepFrom, oldestSegment: this.#files.segment + 1 };
    this.#expectSnapshot(bytes.length);
    this.#publishSpare();
    this.#removeObsoleteFiles();
  }

  /** Seals the log and closes the files. */
  close(): void {
    this.seal();
    for (const draft of this.#drafts.values()) draft.discard();
    this.#reading?.return();
    this.abandon();
  }

  /** Closes the files without sealing the log. */
  abandon(): void {
    this.#files.close();
  }

  /** Records which files are retained. Once the record is durable, the others may be removed. */
  #writeRetention(): void {
    this.#writeRecord({ kind: 'snapshot', retention: this.#retention });
    this.#sealed = false;
  }

  /** Removes the older snapshot, which is needed only if the newer one is damaged. */
  #dropOlderSnapshot(): void {
    const { snapshots } = this.#retention;
    if (snapshots.length < 2 || !this.#files.admits(ALIGN_BYTES, 'freeing')) return;
    this.#retention = { ...this.#retention, snapshots: snapshots.slice(0, 1) };
    this.#writeRetention();
    this.#removeUnreferenced();
  }

  #expectSnapshot(bytes: number): void {
    this.#stateBytes = bytes;
    if (this.#hasSnapshotsOnSameDevice) this.#files.nextSnapshotBytes = bytes;
  }

  /**
   * Removes a new snapshot that the log does not reference yet, because its space is needed. Returns the error to
   * throw.
   */
  #discardSnapshot({ lastLog }: SnapshotMeta): StorageFullError {
    this.#removeUnreferenced();
    return new StorageFullError(`${this.#settings.snapDirectory}/${snapshotFileName(lastLog)}`);
  }

  #applyBatch(batch: EncodedBatch): void {
    if (batch.hardState !== undefined) {
      const { term, vote } = this.#hardState;
      assert(batch.hardState.term >= term, 'the term must not decrease');
      const isSameTerm = batch.hardState.term === term;
      assert(!isSameTerm || vote === null || batch.hardState.vote === vote, 'a node must vote at most once per term');
      this.#hardState = batch.hardState;
    }
    if (batch.truncateFrom !== undefined) {
      assert(
        batch.truncateFrom >= this.#retention.keepFrom,
        'truncation must not reach into the compacted part of the log',
      );
      this.#logIndex.truncate(batch.truncateFrom);
    }
    for (const { first, count, term } of batch.runs) {
      this.#logIndex.truncate(first);
      for (let i = 0; i < count; i++) this.#logIndex.append(first + i, term);
    }
    assert(this.#logIndex.tail.term <= this.#hardState.term, "an entry's term must not exceed the node's current term");
    const hint = Math.min(batch.commitHint ?? 0, this.#logIndex.next - 1);
    this.#commitHint = Math.max(this.#commitHint, hint) as LogIndex;
  }

  #writeRecord(record: LogRecord): number {
    const payload = encodeRecords([record]);
    if (record.kind !== 'segmentEnd') this.#makeSpace(batchSize(payload.length));
    return this.#append([payload], 1, NO_INDEX);
  }

  #append(payloads: readonly Uint8Array[], recordCount: number, truncatedFrom: LogIndex): number {
    const size = batchSize(payloads.reduce((sum, payload) => sum + payload.length, 0));
    if (this.#scratch.length < size) this.#scratch = new Uint8Array(size);
    const bytes = this.#scratch.subarray(0, size);
    const { segment } = this.#files;
    const { tail } = this.#logIndex;
    const fields = { sequence: this.#sequence, segment, prevChain: this.#chain, tail, truncatedFrom, recordCount };
    const chain = encodeBatch(bytes, fields, payloads);
    this.#files.append(bytes);
    this.#sequence += 1;
    this.#chain = chain;
    return size;
  }

  #makeSpace(size: number): void {
    if (this.#files.hasSpaceFor(size)) return;
    this.#files.prepareSpare(size);
    this.#writeRecord({ kind: 'segmentEnd' });
    this.#publishSpare();
  }

  #publishSpare(): void {
    const header: SegmentHeader = {
      clusterId: this.#clusterId,
      memberHash: this.#settings.memberHash,
      segment: this.#files.segment + 1,
      firstSequence: this.#sequence,
      prevChain: this.#chain,
      firstIndex: this.#logIndex.next,
      hardState: this.#hardState,
      commitHint: this.#commitHint,
      retention: this.#retention,
      tornTail: undefined,
    };
    this.#segments.push(this.#files.publishSpare(header));
    this.#files.count = this.#segments.length;
    this.#sealed = true;
  }

  /** Returns the oldest segment to keep. A segment can be removed if its successor starts at or before `keepFrom`. */
  #oldestSegmentFor(keepFrom: number): number {
    let oldest = this.#segments[0] as SegmentName;
    for (const segment of this.#segments) if (segment.firstIndex <= keepFrom) oldest = segment;
    return oldest.segment;
  }

  #removeObsoleteFiles(): void {
    const { oldestSegment } = this.#retention;
    const { walDirectory } = this.#settings;
    const gone = this.#segments.filter(({ segment }) => segment < oldestSegment);
    this.#segments = this.#segments.filter(({ segment }) => segment >= oldestSegment);
    this.#files.count = this.#segments.length;
    for (const { name } of gone) this.#disk.remove(`${walDirectory}/${name}`);
    if (gone.length > 0) this.#disk.syncDirectory(walDirectory);
    this.#removeUnreferenced();
    this.#files.recheckFreeSpace('freed');
  }

  #removeUnreferenced(): void {
    const { snapDirectory } = this.#settings;
    const { snapshots } = this.#retention;
    const referenced = new Set(snapshots.map(({ lastLog }) => snapshotFileName(lastLog)));
    const unwanted = listSnapshots(this.#disk, snapDirectory).filter(({ name }) => !referenced.has(name));
    for (const { name } of unwanted) this.#disk.remove(`${snapDirectory}/${name}`);
    if (unwanted.length > 0) this.#disk.syncDirectory(snapDirectory);
  }

  /**
   * Removes temporary files before anything is written, because a small device may need their space at startup. If the
   * last segment is closed, the temporary file for the next segment must be kept.
   */
  #removeDrafts(last: ReadSegment | undefined): void {
    const { walDirectory, snapDirectory } = this.#settings;
    removeDrafts(this.#disk, snapDirectory);
    if (last?.scan.ended !== true) removeDrafts(this.#disk, walDirectory);
  }

  /** Cleans up after recovery by removing files left over from compactions and setting unreferenced snapshots aside. */
  #clean(found: RecoveredWal): void {
    const { walDirectory, snapDirectory, quarantineDirectory } = this.#settings;
    for (const { name } of found.leftovers) this.#disk.remove(`${walDirectory}/${name}`);
    removeDrafts(this.#disk, walDirectory);
    const referenced = new Set(found.retention.snapshots.map(({ lastLog }) => snapshotFileName(lastLog)));
    const oldest = found.retention.snapshots[found.retention.snapshots.length - 1]?.lastLog.index ?? NO_INDEX;
    for (const { name, lastLog } of listSnapshots(this.#disk, snapDirectory)) {
      if (referenced.has(name)) continue;
      if (lastLog.index < oldest) this.#disk.remove(`${snapDirectory}/${name}`);
      else {
        this.#disk.makeDirectory(quarantineDirectory);
        this.#disk.rename(`${snapDirectory}/${name}`, `${quarantineDirectory}/${name}`);
        this.#disk.syncDirectory(quarantineDirectory);
      }
    }
    this.#disk.syncDirectory(walDirectory);
    this.#disk.syncDirectory(snapDirectory);
  }
}

/** Runs a job, and then removes its draft if the job has not used it. */
function* discardingDraft(content: Uint8Array | SnapshotDraft, job: Generator<void>): Generator<void> {
  try {
    yield* job;
  } finally {
    if (content instanceof SnapshotDraft) content.discard();
  }
}

function sizeOfState({ snapshot, entries }: RecoveredLog): number {
  const since = snapshot?.meta.lastLog.index ?? NO_INDEX;
  return entries.reduce(
    (sum, { index, data }) => (index > since ? sum + data.length : sum),
    snapshot?.size ?? snapshot?.bytes.length ?? 0,
  );
}

/**
 * Returns true if the last batch is empty or there are no batches, so that nothing can be mistaken for a torn write.
 */
function isSealed(batches: readonly ScannedBatch[] | undefined): boolean {
  const last = batches?.[batches.length - 1]?.records[0]?.kind;
  return last === undefined || last === 'seal' || last === 'segmentEnd';
}
