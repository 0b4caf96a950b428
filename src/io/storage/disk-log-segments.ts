/** Creates segment files: filled with zeros, given a header, renamed. raft.md 11.2, 11.7. */
import { assert, present } from '../../base/assert.ts';
import type { DiskSpace } from '../../model/disk-space.ts';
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
import { RarerTries } from './rarer-tries.ts';

/** Size of a slice that is written and synced while batches may wait: well below a millisecond on a good disk. */
const SLICE_BYTES: number = 128 * 1024;
const ZEROS: Uint8Array = new Uint8Array(SLICE_BYTES);
/**
 * Part of a segment that is reserved for terms and votes when the disk is full: 1 MiB of 16 MiB (raft.md 11.6), and a larger part of smaller ones,
 * since it may have to last as long.
 */
const RESERVE_PART: number = 1 / 16;
const RESERVE_BYTES_MIN: number = 128 * 1024;
const RESERVE_PART_MAX: number = 1 / 4;
/** With less space, the core refuses new entries; those under way still fit above the reserve. */
const FULL_RESERVES = 2;
/** Size of a segment when there is no space for a full one. */
const SMALL_SEGMENT_BYTES: number = 1024 * 1024;
/** Free space that is left to other programs, relative to what is to be written. */
const LEFT_FREE_PART: number = 1 / 16;
/** The active segment, and one that ends with the last entry of a snapshot. */
const SHORT_LOG_SEGMENTS = 2;
/** Free space that a segment has at least after a start on a small device. */
const START_BYTES_MIN: number = 128 * 1024;

/** A durable file of zeros under a temporary name. */
interface SegmentDraft {
  readonly segment: number;
  readonly size: number;
  readonly file: DiskFile;
}

/** Runs all slices of a job. */
function finishJob<T>(job: Generator<void, T>): T {
  let step = job.next();
  while (step.done !== true) step = job.next();
  return step.value;
}

/** The active segment, and the spare one. */
export class SegmentFiles {
  readonly #disk: DiskPort;
  readonly #folder: string;
  readonly #segmentBytes: number;
  /** Free space in a segment after a start. */
  readonly #startBytes: number;
  /** About what the next snapshot will take of the device. */
  nextSnapshotBytes = 0;
  /** Segments in use. */
  count = 0;
  #active: { readonly file: DiskFile; readonly size: number; readonly segment: number } | undefined;
  #offset = 0;
  #spare: SegmentDraft | undefined;
  #spareJob: Generator<void, SegmentDraft | undefined> | undefined;
  /** There was no space for a spare segment. */
  #isShort = false;
  /** There seems to be space again. */
  #mayTry = false;
  readonly #tries: RarerTries = new RarerTries();

  constructor(
    disk: DiskPort,
    folder: string,
    sizes: { readonly segmentBytes: number; readonly firstSegmentBytes: number },
  ) {
    this.#disk = disk;
    this.#folder = folder;
    this.#segmentBytes = roundUp(sizes.segmentBytes);
    this.#startBytes = sizes.firstSegmentBytes;
  }

  /** Number of the active segment; 0 before the first. */
  get segment(): number {
    return this.#active?.segment ?? 0;
  }

  /** The active segment is getting full, and there is no spare one. */
  get wantsSpare(): boolean {
    return this.#spare === undefined && (this.#isShort ? this.#mayTry : this.#isFilledTo(1 / 4));
  }

  /** Space is short: create the spare segment even while batches wait. */
  get needsSpare(): boolean {
    return this.#spare === undefined && (this.#isShort ? this.#mayTry : this.#isFilledTo(1 / 2));
  }

  get room(): DiskSpace {
    if (!this.#isShort) return 'enough';
    return this.#left <= FULL_RESERVES * this.#reserve ? 'full' : 'low';
  }

  /** One slot is kept for the batch that ends the segment. */
  hasRoomFor(size: number): boolean {
    return this.#offset + size + ALIGN_BYTES <= (this.#active?.size ?? 0);
  }

  /**
   * Whether a batch can be written, to the active segment or to the next one, which is prepared. Without a next segment, the reserve is used only
   * for batches that are `essential` or `freeing`: those let older segments go. Throws only final errors.
   */
  admits(size: number, importance: 'freeing' | 'essential' | 'other'): boolean {
    const kept = this.#isShort && importance === 'other' ? this.#reserve : 0;
    return this.hasRoomFor(size + kept) || this.tryReadySpare(size, importance === 'freeing');
  }

  /** False when there was no space on the device, now or at the last check. What `isFreeing` may use all there is. */
  tryReadySpare(size: number, isFreeing: boolean): boolean {
    if (this.#isShort && !this.#mayTry && !isFreeing) return false;
    try {
      this.readySpare(size, this.#fittingBytes, !isFreeing);
      return true;
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#fallShort();
      return false;
    }
  }

  /** Checks for space for a spare segment; called about every second while space is short, and when the log has `freed` some. */
  lookForRoom(cause: 'time' | 'freed'): void {
    if (cause === 'freed') this.#tries.reset();
    if (this.#isShort && this.#mayGrowBy(this.#smallBytes) && this.#tries.isDue()) this.#mayTry = true;
  }

  /** Whether there is space for what only makes the log safer. */
  get mayKeepMore(): boolean {
    return !this.#isShort && this.#hasFreeBeside(this.#smallBytes);
  }

  /** Whether the device seems to have space for so much. */
  hasFree(size: number): boolean {
    const free = this.#disk.freeBytes(this.#folder);
    return free === undefined || free >= size * (1 + LEFT_FREE_PART);
  }

  /** One write, one sync. */
  append(bytes: Uint8Array): void {
    const active = present(this.#active, 'a segment must be open before it is written to');
    assert(this.#offset + bytes.length <= active.size, 'a batch must fit into its segment');
    writeFully(active.file, bytes, this.#offset);
    active.file.sync();
    this.#offset += bytes.length;
  }

  /** Creates the spare segment with space for a batch of `size`. The batch waits for it. */
  readySpare(size: number, spareBytes: number = this.#fittingBytes, isGrowth = false): void {
    if (this.#spareJob !== undefined) this.#keepSpare(finishJob(this.#spareJob));
    const wanted = roundUp(SEGMENT_HEADER_BYTES + size + 2 * ALIGN_BYTES);
    if (this.#spare !== undefined && this.#spare.size < wanted) {
      this.#spare.file.close();
      this.#spare = undefined;
    }
    if (this.#spare !== undefined) return;
    const fileSize = Math.max(roundUp(spareBytes), wanted);
    this.#refuseWithoutRoom(fileSize, isGrowth);
    // A batch waits for it, so all slices run at once.
    const wholly = { size: fileSize, sync: 'once' } as const;
    this.#keepSpare(finishJob(draftSegment(this.#disk, this.#folder, this.segment + 1, wholly)));
  }

  /** One slice of creating a spare segment. A full disk is no error yet, since the active segment has space. */
  workOnSpare(): void {
    if (this.#spare !== undefined) return;
    try {
      this.#spareJob ??= this.#draftSlices();
      const step = this.#spareJob.next();
      if (step.done !== true) return;
      this.#keepSpare(step.value);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      this.#fallShort();
    }
  }

  /** Gives the spare segment its header and name. This is the commit point of a new segment and of an installed snapshot. */
  publishSpare(header: SegmentHeader): SegmentName {
    const spare = present(this.#spare, 'a spare segment must be ready before it is published');
    assert(header.segment === spare.segment, 'a spare segment must become the segment that it was prepared for');
    const name = segmentFileName(header.segment, header.firstIndex);
    writeDraft(spare.file, encodeSegmentHeader(header), 0);
    spare.file.sync();
    this.#disk.rename(`${this.#folder}/${segmentDraftName(spare.segment)}`, `${this.#folder}/${name}`);
    spare.file.path = `${this.#folder}/${name}`;
    this.#disk.syncFolder(this.#folder);
    this.#active?.file.close();
    this.#active = spare;
    this.#offset = SEGMENT_HEADER_BYTES;
    this.#spare = undefined;
    return { name, segment: header.segment, firstIndex: header.firstIndex };
  }

  /** Continues a segment that was read at the start. */
  reopen(segment: ReadSegment, tornTail: SegmentHeader['tornTail']): void {
    const size = this.#reopenedBytes(segment);
    const file = rewriteSegment(this.#disk, this.#folder, segment, { size, tornTail });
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

  get #left(): number {
    return (this.#active?.size ?? 0) - this.#offset;
  }

  get #reserve(): number {
    const size = this.#active?.size ?? 0;
    return Math.min(Math.max(size * RESERVE_PART, RESERVE_BYTES_MIN), size * RESERVE_PART_MAX);
  }

  #isFilledTo(part: number): boolean {
    return this.#offset >= (this.#active?.size ?? 0) * part;
  }

  #draftSlices(): Generator<void, SegmentDraft> {
    const size = this.#fittingBytes;
    this.#refuseWithoutRoom(size, true);
    return draftSegment(this.#disk, this.#folder, this.segment + 1, { size, sync: 'slices' });
  }

  #keepSpare(spare: SegmentDraft | undefined): void {
    this.#spare = spare;
    this.#spareJob = undefined;
    this.#isShort = false;
    this.#mayTry = false;
    this.#tries.reset();
  }

  /** Removes an incomplete spare segment. */
  #fallShort(): void {
    this.#isShort = true;
    this.#mayTry = false;
    this.#spareJob = undefined;
    const draft = `${this.#folder}/${segmentDraftName(this.segment + 1)}`;
    if (this.#disk.exists(draft)) this.#disk.remove(draft);
  }

  /** Checked before writing: filling the device completely would only harm other programs. */
  #refuseWithoutRoom(size: number, isGrowth: boolean): void {
    if (!(isGrowth ? this.#mayGrowBy(size) : this.hasFree(size)))
      throw new DiskFailedError('creating a segment', this.#folder, 'ENOSPC');
  }

  get #smallBytes(): number {
    return Math.min(SMALL_SEGMENT_BYTES, this.#segmentBytes);
  }

  get #fittingBytes(): number {
    return this.#hasFreeBeside(this.#segmentBytes) ? this.#segmentBytes : this.#smallBytes;
  }

  /** A log that a snapshot would hardly shorten may use all there is: it goes on in the space that it gives back itself. */
  #mayGrowBy(size: number): boolean {
    return this.count <= SHORT_LOG_SEGMENTS ? this.hasFree(size) : this.#hasFreeBeside(size);
  }

  /**
   * Whether a segment fits beside what must stay free: the next snapshot, without which the log would never be cut, and a start, which writes the
   * last segment anew.
   */
  #hasFreeBeside(size: number): boolean {
    const last = Math.max(size, this.#active?.size ?? 0);
    return this.hasFree(size + last + this.#startBytes + this.nextSnapshotBytes);
  }

  /** On a small device a start takes no more space than the segment had: the next start and the next snapshot need it. */
  #reopenedBytes({ scan, bytes }: ReadSegment): number {
    const wanted = roundUp(scan.end + this.#startBytes);
    if (this.#hasFreeBeside(wanted)) return wanted;
    return Math.min(wanted, Math.max(roundUp(bytes.length), roundUp(scan.end + START_BYTES_MIN)));
  }
}

/**
 * Yields between slices. With prepared zeros, later syncs change no file metadata: the median is 0.09 ms instead of 0.15 ms. An aborted job closes
 * its file, which is removed at the next start.
 */
function* draftSegment(
  disk: DiskPort,
  folder: string,
  segment: number,
  { size, sync }: { readonly size: number; readonly sync: 'once' | 'slices' },
): Generator<void, SegmentDraft> {
  const file = disk.create(`${folder}/${segmentDraftName(segment)}`);
  let isDone = false;
  try {
    for (let at = 0; at < size; at += SLICE_BYTES) {
      writeDraft(file, ZEROS.subarray(0, Math.min(SLICE_BYTES, size - at)), at);
      if (sync === 'once') continue;
      file.sync();
      yield;
    }
    file.sync();
    disk.syncFolder(folder);
    isDone = true;
    return { segment, size, file };
  } finally {
    if (!isDone) file.close();
  }
}

/**
 * Copies the content that was read to a new file of the same name: after a failed sync, the kernel may return data that is not on the disk, but
 * what was recovered must be durable (raft.md 11.5 step 6). This also removes a torn end.
 */
function rewriteSegment(
  disk: DiskPort,
  folder: string,
  segment: ReadSegment,
  options: { readonly size: number; readonly tornTail: SegmentHeader['tornTail'] },
): DiskFile {
  const draft = `${folder}/${segment.name}-rewrite.tmp`;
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
    disk.syncFolder(folder);
  } catch (error) {
    file.close();
    // Otherwise every start on a full disk would use up more space.
    if (isDiskFull(error) && disk.exists(draft)) disk.remove(draft);
    throw error;
  }
  return file;
}

function roundUp(size: number): number {
  return Math.ceil(size / ALIGN_BYTES) * ALIGN_BYTES;
}
