/**
 * Creates segment files. Each file is filled with zeros, given a header, and then renamed. See raft.md 11.2 and 11.7.
 */
import { assert, present } from '../../base/assert.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { DiskFile, DiskPort } from '../../model/ports/disk-port.ts';
import { ALIGN_BYTES } from '../../wire/raft/batch.ts';
import {
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  segmentDraftName,
  segmentFileName,
} from '../../wire/raft/segment.ts';
import type { SegmentHeader } from '../../wire/raft/segment.ts';
import { DiskFailedError, isDiskFull } from './disk-errors.ts';
import { writeDraft, writeFully } from './disk-files.ts';
import type { ReadSegment, SegmentName } from './disk-log-recovery.ts';
import { DiskSpaceBackoff } from './disk-space-backoff.ts';

/**
 * The number of bytes that are written and synced in one slice while batches may be waiting. A slice takes well under a
 * millisecond on a fast disk.
 */
const SLICE_BYTES: number = 128 * 1024;
const ZEROS: Uint8Array = new Uint8Array(SLICE_BYTES);
/**
 * The fraction of a segment that is reserved for terms and votes when the disk is full: 1 MiB out of 16 MiB (raft.md
 * 11.6). Smaller segments reserve a larger fraction, because their reserve may have to last just as long.
 */
const RESERVE_FRACTION: number = 1 / 16;
const RESERVE_BYTES_MIN: number = 128 * 1024;
const RESERVE_FRACTION_MAX: number = 1 / 4;
/**
 * When the remaining space drops to this multiple of the reserve, the core rejects new entries. Entries that are
 * already in flight still fit without using the reserve.
 */
const FULL_RESERVES = 2;
/** The segment size that is used when there is no space for a full-size segment. */
const SMALL_SEGMENT_BYTES: number = 1024 * 1024;
/** The free space to leave for other programs, as a fraction of the amount to be written. */
const LEFT_FREE_FRACTION: number = 1 / 16;
/**
 * The number of segments up to which a log counts as short. A short log consists of the active segment and the segment
 * that ends with a snapshot's last entry.
 */
const SHORT_LOG_SEGMENTS = 2;
/** The minimum free space in a segment after startup on a small device. */
const START_BYTES_MIN: number = 128 * 1024;

/** A durable, zero-filled file with a temporary name. */
interface SegmentDraft {
  readonly segment: number;
  readonly size: number;
  readonly file: DiskFile;
}

/** Runs a job to completion. */
function finishJob<T>(job: Generator<void, T>): T {
  let step = job.next();
  while (step.done !== true) step = job.next();
  return step.value;
}

/** Manages the active segment and the spare segment. */
export class SegmentFiles {
  readonly #disk: DiskPort;
  readonly #directory: string;
  readonly #segmentBytes: number;
  /** The free space in a segment after startup. */
  readonly #startBytes: number;
  /** The estimated disk space that the next snapshot needs. */
  nextSnapshotBytes = 0;
  /** The number of segments in use. */
  count = 0;
  #active: { readonly file: DiskFile; readonly size: number; readonly segment: number } | undefined;
  #offset = 0;
  #spare: SegmentDraft | undefined;
  #spareJob: Generator<void, SegmentDraft | undefined> | undefined;
  /** Whether creating a spare segment failed for lack of space. */
  #isLowOnSpace = false;
  /** Whether space appears to be available again, so that creating a spare segment can be retried. */
  #mayTry = false;
  readonly #spaceBackoff: DiskSpaceBackoff = new DiskSpaceBackoff();

  constructor(
    disk: DiskPort,
    directory: string,
    sizes: { readonly segmentBytes: number; readonly firstSegmentBytes: number },
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#segmentBytes = roundUp(sizes.segmentBytes);
    this.#startBytes = sizes.firstSegmentBytes;
  }

  /** The number of the active segment, or 0 before the first one is created. */
  get segment(): number {
    return this.#active?.segment ?? 0;
  }

  /** Whether the active segment is filling up and there is no spare segment. */
  get wantsSpare(): boolean {
    return this.#spare === undefined && (this.#isLowOnSpace ? this.#mayTry : this.#isFilledTo(1 / 4));
  }

  /** Whether the need for a spare segment is so urgent that it must be created even while batches are waiting. */
  get needsSpare(): boolean {
    return this.#spare === undefined && (this.#isLowOnSpace ? this.#mayTry : this.#isFilledTo(1 / 2));
  }

  get diskSpace(): DiskSpace {
    if (!this.#isLowOnSpace) return 'enough';
    return this.#left() <= FULL_RESERVES * this.#reserve() ? 'full' : 'low';
  }

  /**
   * Returns true if `size` bytes fit in the active segment. One slot is reserved for the batch that ends the segment.
   */
  hasSpaceFor(size: number): boolean {
    return this.#offset + size + ALIGN_BYTES <= (this.#active?.size ?? 0);
  }

  /**
   * Returns true if a batch can be written to the active segment or to the next one, which this method prepares if
   * necessary. If there is no next segment, only `essential` and `freeing` batches may use the reserve. A `freeing`
   * batch allows older segments to be removed. Throws only fatal errors.
   */
  admits(size: number, importance: 'freeing' | 'essential' | 'other'): boolean {
    const kept = this.#isLowOnSpace && importance === 'other' ? this.#reserve() : 0;
    return this.hasSpaceFor(size + kept) || this.tryPrepareSpare(size, importance === 'freeing');
  }

  /**
   * Tries to create a spare segment. Returns false if the device is full, or was full at the last check. If `isFreeing`
   * is true, all remaining space may be used.
   */
  tryPrepareSpare(size: number, isFreeing: boolean): boolean {
    if (this.#isLowOnSpace && !this.#mayTry && !isFreeing) return false;
    try {
      this.prepareSpare(size, this.#fittingBytes(), !isFreeing);
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#markLowOnSpace();
      return false;
    }
  }

  /**
   * Checks whether there is space for a spare segment. It is called about once per second while space is low, and with
   * the cause `freed` when the log has released space.
   */
  recheckFreeSpace(cause: 'time' | 'freed'): void {
    if (cause === 'freed') this.#spaceBackoff.reset();
    if (this.#isLowOnSpace && this.#mayGrowBy(this.#smallBytes()) && this.#spaceBackoff.isDue()) this.#mayTry = true;
  }

  /** Whether there is space for optional data that only adds redundancy, such as a second snapshot. */
  get mayKeepMore(): boolean {
    return !this.#isLowOnSpace && this.#fitsWithHeadroom(this.#smallBytes());
  }

  /** Returns true if the device appears to have space for `size` bytes. */
  hasFree(size: number): boolean {
    const free = this.#disk.freeBytes(this.#directory);
    return free === undefined || free >= size * (1 + LEFT_FREE_FRACTION);
  }

  /** Appends the bytes with one write and one sync. */
  append(bytes: Uint8Array): void {
    const active = present(this.#active, 'a segment must be open before it is written to');
    assert(this.#offset + bytes.length <= active.size, 'a batch must fit into its segment');
    writeFully(active.file, bytes, this.#offset);
    active.file.sync();
    this.#offset += bytes.length;
  }

  /** Creates a spare segment that can hold a batch of `size` bytes. The batch waits until the segment is ready. */
  prepareSpare(size: number, spareBytes: number = this.#fittingBytes(), isGrowth = false): void {
    if (this.#spareJob !== undefined) this.#keepSpare(finishJob(this.#spareJob));
    const wanted = roundUp(SEGMENT_HEADER_BYTES + size + 2 * ALIGN_BYTES);
    if (this.#spare !== undefined && this.#spare.size < wanted) {
      this.#spare.file.close();
      this.#spare = undefined;
    }
    if (this.#spare !== undefined) return;
    const fileSize = Math.max(roundUp(spareBytes), wanted);
    this.#requireFreeSpace(fileSize, isGrowth);
    // A batch is waiting for the segment, so all slices run back to back.
    const draftOptions = { size: fileSize, sync: 'once' } as const;
    this.#keepSpare(finishJob(draftSegment(this.#disk, this.#directory, this.segment + 1, draftOptions)));
  }

  /**
   * Performs one slice of the work of creating a spare segment. A full disk is not an error yet, because the active
   * segment still has space.
   */
  workOnSpare(): void {
    if (this.#spare !== undefined) return;
    try {
      this.#spareJob ??= this.#draftSlices();
      const step = this.#spareJob.next();
      if (step.done !== true) return;
      this.#keepSpare(step.value);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#markLowOnSpace();
    }
  }

  /**
   * Writes the spare segment's header and gives the file its final name. This is the commit point for a new segment and
   * for an installed snapshot.
   */
  publishSpare(header: SegmentHeader): SegmentName {
    const spare = present(this.#spare, 'a spare segment must be ready before it is published');
    assert(header.segment === spare.segment, 'a spare segment must be published under the number it was prepared for');
    const name = segmentFileName(header.segment, header.firstIndex);
    writeDraft(spare.file, encodeSegmentHeader(header), 0);
    spare.file.sync();
    this.#disk.rename(`${this.#directory}/${segmentDraftName(spare.segment)}`, `${this.#directory}/${name}`);
    spare.file.path = `${this.#directory}/${name}`;
    this.#disk.syncDirectory(this.#directory);
    this.#active?.file.close();
    this.#active = spare;
    this.#offset = SEGMENT_HEADER_BYTES;
    this.#spare = undefined;
    return { name, segment: header.segment, firstIndex: header.firstIndex };
  }

  /** Reopens a segment that was read at startup, for appending. */
  reopen(segment: ReadSegment, tornTail: SegmentHeader['tornTail']): void {
    const size = this.#reopenedBytes(segment);
    const file = rewriteSegment(this.#disk, this.#directory, segment, { size, tornTail });
    this.#active = { file, size, segment: segment.segment };
    this.#offset = segment.scan.end;
  }

  close(): void {
    this.#active?.file.close();
    this.#spare?.file.close();
    this.#spareJob?.return(undefined);
    this.#active = undefined;
    this.#spare = undefined;
    this.#spareJob = undefined;
  }

  #left(): number {
    return (this.#active?.size ?? 0) - this.#offset;
  }

  #reserve(): number {
    const size = this.#active?.size ?? 0;
    return Math.min(Math.max(size * RESERVE_FRACTION, RESERVE_BYTES_MIN), size * RESERVE_FRACTION_MAX);
  }

  #isFilledTo(part: number): boolean {
    return this.#offset >= (this.#active?.size ?? 0) * part;
  }

  #draftSlices(): Generator<void, SegmentDraft> {
    const size = this.#fittingBytes();
    this.#requireFreeSpace(size, true);
    return draftSegment(this.#disk, this.#directory, this.segment + 1, { size, sync: 'slices' });
  }

  #keepSpare(spare: SegmentDraft | undefined): void {
    this.#spare = spare;
    this.#spareJob = undefined;
    this.#isLowOnSpace = false;
    this.#mayTry = false;
    this.#spaceBackoff.reset();
  }

  /** Records that space is low, and removes the incomplete spare segment. */
  #markLowOnSpace(): void {
    this.#isLowOnSpace = true;
    this.#mayTry = false;
    this.#spareJob = undefined;
    const draft = `${this.#directory}/${segmentDraftName(this.segment + 1)}`;
    if (this.#disk.exists(draft)) this.#disk.remove(draft);
  }

  /**
   * Throws if there is not enough space. This is checked before writing, because filling the device completely would
   * only harm other programs.
   */
  #requireFreeSpace(size: number, isGrowth: boolean): void {
    if (!(isGrowth ? this.#mayGrowBy(size) : this.hasFree(size)))
      throw new DiskFailedError('creating a segment', this.#directory, 'ENOSPC');
  }

  #smallBytes(): number {
    return Math.min(SMALL_SEGMENT_BYTES, this.#segmentBytes);
  }

  #fittingBytes(): number {
    return this.#fitsWithHeadroom(this.#segmentBytes) ? this.#segmentBytes : this.#smallBytes();
  }

  /**
   * Returns whether the log may grow by `size` bytes. A log that is too short to benefit from a snapshot may use all
   * remaining space, because it can keep running by reusing the space that it frees.
   */
  #mayGrowBy(size: number): boolean {
    return this.count <= SHORT_LOG_SEGMENTS ? this.hasFree(size) : this.#fitsWithHeadroom(size);
  }

  /**
   * Returns true if a segment fits in addition to the space that must stay free. That space is needed for the next
   * snapshot, without which the log could never be compacted, and for a restart, which rewrites the last segment.
   */
  #fitsWithHeadroom(size: number): boolean {
    const last = Math.max(size, this.#active?.size ?? 0);
    return this.hasFree(size + last + this.#startBytes + this.nextSnapshotBytes);
  }

  /**
   * Returns the size for a reopened segment. On a small device, the segment does not grow beyond its previous size,
   * because the next start and the next snapshot need that space.
   */
  #reopenedBytes({ scan, bytes }: ReadSegment): number {
    const wanted = roundUp(scan.end + this.#startBytes);
    if (this.#fitsWithHeadroom(wanted)) return wanted;
    return Math.min(wanted, Math.max(roundUp(bytes.length), roundUp(scan.end + START_BYTES_MIN)));
  }
}

/**
 * Creates a zero-filled segment, yielding between slices. Because the file is preallocated, later syncs do not change
 * its metadata, which reduces their median time from 0.15 ms to 0.09 ms. An aborted job closes its file, and the file
 * is removed at the next start.
 */
function* draftSegment(
  disk: DiskPort,
  directory: string,
  segment: number,
  { size, sync }: { readonly size: number; readonly sync: 'once' | 'slices' },
): Generator<void, SegmentDraft> {
  const file = disk.create(`${directory}/${segmentDraftName(segment)}`);
  let isDone = false;
  try {
    for (let at = 0; at < size; at += SLICE_BYTES) {
      writeDraft(file, ZEROS.subarray(0, Math.min(SLICE_BYTES, size - at)), at);
      if (sync === 'once') continue;
      file.sync();
      yield;
    }
    file.sync();
    disk.syncDirectory(directory);
    isDone = true;
    return { segment, size, file };
  } finally {
    if (!isDone) file.close();
  }
}

/**
 * Rewrites a segment by copying the data that was read into a new file with the same name. After a failed sync, the
 * kernel may return data that is not on disk, but the recovered data must be durable (raft.md 11.5 step 6). Copying
 * also removes a torn tail.
 */
function rewriteSegment(
  disk: DiskPort,
  directory: string,
  segment: ReadSegment,
  options: { readonly size: number; readonly tornTail: SegmentHeader['tornTail'] },
): DiskFile {
  const draft = `${directory}/${segment.name}-rewrite.tmp`;
  const file = disk.create(draft);
  try {
    writeDraft(file, encodeSegmentHeader({ ...segment.header, tornTail: options.tornTail }), 0);
    const { end } = segment.scan;
    if (end > SEGMENT_HEADER_BYTES)
      writeDraft(file, segment.bytes.subarray(SEGMENT_HEADER_BYTES, end), SEGMENT_HEADER_BYTES);
    for (let at = end; at < options.size; at += SLICE_BYTES) {
      writeDraft(file, ZEROS.subarray(0, Math.min(SLICE_BYTES, options.size - at)), at);
    }
    file.sync();
    disk.rename(draft, segment.path);
    file.path = segment.path;
    disk.syncDirectory(directory);
  } catch (error) {
    file.close();
    // Remove the temporary file, or every start on a full disk would use up more space.
    if (isDiskFull(error) && disk.exists(draft)) disk.remove(draft);
    throw error;
  }
  return file;
}

function roundUp(size: number): number {
  return Math.ceil(size / ALIGN_BYTES) * ALIGN_BYTES;
}
