/**
 * Reads a data directory's log at startup, without modifying it. `disk-log-wal.ts` opens the log for writing. See
 * raft.md 11.5.
 */
import { equalBytes } from '../../base/bytes.ts';
import { NO_INDEX, NO_TERM } from '../../model/ids.ts';
import type { ClusterId, LogIndex } from '../../model/ids.ts';
import type { Entry, HardState, LogId, RecoveredLog } from '../../model/cluster/log.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { FormatFault } from '../../wire/raft/format-fault.ts';
import type { LogRecord, Retention } from '../../wire/raft/record.ts';
import { decodeSegmentHeader, parseSegmentFileName, segmentDraftName } from '../../wire/raft/segment.ts';
import type { SegmentHeader } from '../../wire/raft/segment.ts';
import { DamagedLogError, IdentityMismatchError } from './disk-errors.ts';
import { readOrDamage } from './disk-files.ts';
import { scanSegment } from './disk-log-scan.ts';
import type { SegmentScan } from './disk-log-scan.ts';
import { DiskLogIndex } from './disk-log-index.ts';
import { chooseSnapshot } from './disk-snapshots.ts';

/** The log's directories, and the identity of the member that it belongs to. */
export interface WalLocation {
  readonly walDirectory: string;
  readonly snapDirectory: string;
  readonly clusterId: ClusterId | undefined;
  /** The first eight bytes of the SHA-256 hash of `id@data-id`. */
  readonly memberHash: Uint8Array;
  /** Whether a large snapshot is only verified, and left on disk to be read in parts. */
  readonly readsInParts?: boolean;
}

export interface SegmentName {
  readonly name: string;
  readonly segment: number;
  readonly firstIndex: LogIndex;
}

/** A segment whose header and batches are valid. */
export interface ReadSegment extends SegmentName {
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly header: SegmentHeader;
  readonly scan: SegmentScan;
}

export interface RecoveredWal {
  readonly log: RecoveredLog;
  /** The segments in use, oldest first. The list is empty for a new directory. */
  readonly segments: readonly ReadSegment[];
  /** Older segments that an interrupted compaction left behind. */
  readonly leftovers: readonly SegmentName[];
  readonly retention: Retention;
  readonly shape: DiskLogIndex;
}

const PACK_BYTES: number = 256 * 1024;
/**
 * The pack size for a long log. glibc always maps a block of more than 32 MiB separately, and returns it to the
 * operating system when it is freed. Smaller ones would stay in the arena of the disk thread, which never reuses them.
 */
const LARGE_PACK_BYTES: number = 33 * 1024 * 1024;

const NO_RETENTION: Retention = { snapshots: [], keepFrom: 1 as LogIndex, oldestSegment: 1 };

/** Reads the log without modifying it. Throws {@link DamagedLogError} or {@link IdentityMismatchError}. */
export function recoverWal(disk: DiskPort, location: WalLocation): RecoveredWal {
  const names = listSegments(disk, location);
  const newest = names[names.length - 1];
  if (newest === undefined) return emptyWal();
  const last = readSegment(disk, location, newest, 'last');
  const oldestSegment = retentionOf(last).oldestSegment;
  const leftovers = names.filter(({ segment }) => segment < oldestSegment);
  const kept = names.slice(leftovers.length);
  checkNoGaps(disk, location, kept, oldestSegment, last);
  const allocate = kept.length > 2 ? largeBlockAllocator() : undefined;
  const segments = [...kept.slice(0, -1).map((name) => readSegment(disk, location, name, 'inner', allocate)), last];
  checkSegmentChain(segments);
  const replay = replaySegments(segments);
  return { ...finish(disk, location, replay, last), segments, leftovers };
}

interface Replay {
  readonly shape: DiskLogIndex;
  /** `entries[i]` has index `first + i`. */
  first: number;
  readonly entries: Entry[];
  hardState: HardState;
  commitHint: LogIndex;
  retention: Retention;
}

function emptyWal(): RecoveredWal {
  const log: RecoveredLog = {
    hardState: { term: NO_TERM, vote: null },
    snapshot: undefined,
    entries: [],
    commitHint: NO_INDEX,
    tornTail: undefined,
  };
  return { log, segments: [], leftovers: [], retention: NO_RETENTION, shape: new DiskLogIndex(1) };
}

function listSegments(disk: DiskPort, location: WalLocation): SegmentName[] {
  return disk
    .list(location.walDirectory)
    .flatMap((name) => {
      const parsed = parseSegmentFileName(name);
      return parsed === undefined ? [] : [{ name, ...parsed }];
    })
    .sort((a, b) => a.segment - b.segment);
}

/** Places large segments in blocks whose memory returns to the operating system after the recovery. */
function largeBlockAllocator(): (size: number) => Uint8Array {
  let free = new Uint8Array(0);
  return (size) => {
    if (size < LARGE_PACK_BYTES / 8) return new Uint8Array(size);
    if (free.length < size) free = new Uint8Array(Math.max(size, LARGE_PACK_BYTES));
    const bytes = free.subarray(0, size);
    free = free.subarray(size);
    return bytes;
  };
}

function readSegment(
  disk: DiskPort,
  location: WalLocation,
  name: SegmentName,
  position: 'last' | 'inner',
  allocate?: (size: number) => Uint8Array,
): ReadSegment {
  const path = `${location.walDirectory}/${name.name}`;
  const bytes = readOrDamage(disk, path, allocate);
  if (bytes instanceof DamagedLogError) throw bytes;
  const header = decodeSegmentHeader(bytes);
  if (header === 'newer') throw new IdentityMismatchError(`${path} was written by a newer version of funknode`);
  if (header instanceof FormatFault) throw new DamagedLogError(path, header.offset, header.reason);
  if (header.segment !== name.segment || header.firstIndex !== name.firstIndex) {
    throw new DamagedLogError(path, 0, 'the header belongs to a segment with a different name');
  }
  if (!equalBytes(header.memberHash, location.memberHash))
    throw new IdentityMismatchError(`${path} was written by another node`);
  if (header.clusterId !== undefined && header.clusterId !== location.clusterId) {
    throw new IdentityMismatchError(
      `${path} belongs to cluster ${header.clusterId}, but the directory belongs to ${location.clusterId ?? 'none'}`,
    );
  }
  return { ...name, path, bytes, header, scan: scanSegment(path, bytes, header, position) };
}

function retentionOf(last: ReadSegment): Retention {
  let retention = last.header.retention;
  for (const { records } of last.scan.batches) {
    for (const record of records) if (record.kind === 'snapshot') retention = record.retention;
  }
  return retention;
}

function checkNoGaps(
  disk: DiskPort,
  location: WalLocation,
  kept: readonly SegmentName[],
  oldestSegment: number,
  last: ReadSegment,
): void {
  let expected = oldestSegment;
  for (const { name, segment } of kept) {
    const path = `${location.walDirectory}/${name}`;
    if (segment !== expected)
      throw new DamagedLogError(path, 0, `the preceding segment ${expected} is missing or duplicated`);
    expected += 1;
  }
  // The next segment is made durable before the current one is closed, so either the next segment or its temporary file
  // always exists.
  const draft = `${location.walDirectory}/${segmentDraftName(expected)}`;
  if (last.scan.ended && !disk.exists(draft)) {
    throw new DamagedLogError(last.path, last.scan.end, `the log continues in segment ${expected}, which is missing`);
  }
}

function checkSegmentChain(segments: readonly ReadSegment[]): void {
  for (let i = 1; i < segments.length; i++) {
    const before = segments[i - 1] as ReadSegment;
    const { header, path } = segments[i] as ReadSegment;
    if (header.firstSequence !== before.scan.nextSequence || header.prevChain !== before.scan.chain) {
      throw new DamagedLogError(path, 0, 'the segment does not follow the one before it');
    }
  }
}

function replaySegments(segments: readonly ReadSegment[]): Replay {
  const { header } = segments[0] as ReadSegment;
  const replay: Replay = {
    shape: new DiskLogIndex(header.firstIndex),
    first: header.firstIndex,
    entries: [],
    hardState: header.hardState,
    commitHint: header.commitHint,
    retention: header.retention,
  };
  for (const { path, header: own, scan } of segments) {
    if (own.hardState.term !== replay.hardState.term || own.hardState.vote !== replay.hardState.vote) {
      throw new DamagedLogError(path, 0, 'the term or vote in the segment header does not match the preceding log');
    }
    // A new segment may start after the decision to remove entries but before that decision is recorded.
    replay.retention = own.retention;
    for (const { offset, records } of scan.batches) {
      for (const record of records) {
        const refusal = replayRecord(replay, record);
        if (refusal !== undefined) throw new DamagedLogError(path, offset, refusal);
      }
    }
  }
  return replay;
}

function replayRecord(replay: Replay, record: LogRecord): string | undefined {
  switch (record.kind) {
    case 'hardState':
      if (record.hardState.term < replay.hardState.term) return 'the term decreases';
      replay.hardState = record.hardState;
      return undefined;
    case 'truncate':
      truncateReplay(replay, record.from);
      return undefined;
    case 'entry': {
      const { entry } = record;
      if (entry.index < replay.shape.next) truncateReplay(replay, entry.index); // Later entries replace earlier ones.
      const refusal = replay.shape.validateAppend(entry.index, entry.term);
      if (refusal !== undefined) return refusal;
      replay.shape.append(entry.index, entry.term);
      replay.entries.push(entry);
      return undefined;
    }
    case 'commit':
      // The commit index may have been recorded before the entries.
      replay.commitHint = Math.max(replay.commitHint, Math.min(record.index, replay.shape.next - 1)) as LogIndex;
      return undefined;
    case 'snapshot':
      replay.retention = record.retention;
      return undefined;
    case 'seal':
    case 'segmentEnd':
      return undefined;
  }
}

function truncateReplay(replay: Replay, from: number): void {
  replay.shape.truncate(from);
  if (from < replay.first) {
    replay.first = from;
    replay.entries.length = 0;
  } else if (from - replay.first < replay.entries.length) replay.entries.length = from - replay.first;
}

function finish(
  disk: DiskPort,
  location: WalLocation,
  replay: Replay,
  last: ReadSegment,
): Pick<RecoveredWal, 'log' | 'retention' | 'shape'> {
  const drop = Math.max(0, replay.retention.keepFrom - replay.first);
  const entries = packed(replay.entries.slice(drop));
  const first = replay.first + Math.min(drop, replay.entries.length);
  const damage = (what: string): DamagedLogError => new DamagedLogError(last.path, last.scan.end, what);
  const { next } = replay.shape;
  const snapshot = chooseSnapshot(disk, location, replay.retention.snapshots, first);
  if (snapshot instanceof DamagedLogError) throw snapshot;
  if (snapshot === undefined && first > 1)
    throw damage(`the log starts at entry ${first}, and no snapshot covers the earlier entries`);
  const snapshotIndex = snapshot?.meta.lastLog.index ?? 0;
  if (next <= snapshotIndex)
    throw damage(`the log ends at index ${next - 1}, before the snapshot at index ${snapshotIndex}`);
  if (replay.commitHint >= next)
    throw damage(`entry ${replay.commitHint} was committed, but the log ends at index ${next - 1}`);
  const shape = buildLogIndex(entries, next, snapshot?.meta.lastLog);
  if (shape.tail.term > replay.hardState.term)
    throw damage("the last entry has a later term than the node's current term");
  const retention: Retention =
    snapshot === undefined ? replay.retention : { ...replay.retention, snapshots: snapshot.usable };
  const log: RecoveredLog = {
    hardState: replay.hardState,
    snapshot:
      snapshot === undefined
        ? undefined
        : { meta: snapshot.meta, bytes: snapshot.bytes, ...(snapshot.size !== undefined && { size: snapshot.size }) },
    entries,
    commitHint: replay.commitHint,
    tornTail: findTornTail(last, shape.tail, replay.hardState),
  };
  return { log, retention, shape };
}

/** Copies the entries' data, so that a few small entries do not keep whole segments in memory. */
function packed(entries: readonly Entry[]): Entry[] {
  const isLong = entries.reduce((sum, { data }) => sum + data.length, 0) > LARGE_PACK_BYTES;
  const packBytes = isLong ? LARGE_PACK_BYTES : PACK_BYTES;
  const result: Entry[] = [];
  for (let i = 0; i < entries.length;) {
    let size = 0;
    let end = i;
    while (end < entries.length && (end === i || size < packBytes)) size += (entries[end++] as Entry).data.length;
    const pack = new Uint8Array(size);
    for (let at = 0; i < end; i++) {
      const entry = entries[i] as Entry;
      pack.set(entry.data, at);
      result.push({ ...entry, data: pack.subarray(at, at + entry.data.length) });
      at += entry.data.length;
    }
  }
  return result;
}

function buildLogIndex(entries: readonly Entry[], next: number, snapshot: LogId | undefined): DiskLogIndex {
  const first = entries[0]?.index ?? next;
  const shape =
    snapshot !== undefined && snapshot.index === first - 1
      ? new DiskLogIndex(first, snapshot)
      : new DiskLogIndex(first);
  for (const { index, term } of entries) shape.append(index, term);
  return shape;
}

/**
 * Returns the last entry that the discarded write would have contained, if that entry is beyond the end of the
 * remaining log. If the write's header is unreadable, the write is assumed to have contained one more entry in the
 * current term.
 */
function findTornTail({ scan, header }: ReadSegment, tail: LogId, hardState: HardState): LogId | undefined {
  const claims: LogId[] = header.tornTail === undefined ? [] : [header.tornTail];
  if (scan.torn !== undefined)
    claims.push(scan.torn.claim ?? { term: hardState.term, index: (tail.index + 1) as LogIndex });
  return claims
    .filter((claim) => isBeyond(claim, tail))
    .reduce<LogId | undefined>(
      (most, claim) => (most === undefined || isBeyond(claim, most) ? claim : most),
      undefined,
    );
}

/** Returns whether `a` is more up to date than `b`, comparing by term and then by index (Raft §5.4.1). */
function isBeyond(a: LogId, b: LogId): boolean {
  return a.term > b.term || (a.term === b.term && a.index > b.index);
}
