/**
 * Handles the requests for one log in order, and merges pending batches into one write (group commit). The actor is
 * synchronous. Its host, a worker thread or a test, calls `step` while there is work to do.
 *
 * The first disk error is fatal (raft.md 11.6): that request and all later ones fail, and nothing is retried. A full
 * disk is not an error. Batches wait in order until space is available.
 */
import { present } from '../../base/assert.ts';
import type { ClusterId } from '../../model/ids.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { DiskPort } from '../../model/ports/disk-port.ts';
import { encodeClusterFile } from '../../wire/raft/identity.ts';
import { StorageFullError, StoreRefusedError } from './disk-errors.ts';
import { writeFileDurably } from './disk-files.ts';
import { toLogFailure } from './disk-log-messages.ts';
import type { LogFailure, LogOpenOptions, LogReply, LogRequest } from './disk-log-messages.ts';
import { Wal } from './disk-log-wal.ts';
import { DiskSpaceBackoff } from './disk-space-backoff.ts';

/** The maximum size of a merged write. It is large enough to be efficient and small enough to complete quickly. */
const MERGED_BYTES_MAX: number = 4 * 1024 * 1024;
/** The maximum number of queued snapshots. A node writes one snapshot at a time. */
const SNAPSHOTS_WAITING_MAX = 4;

export interface LogHost {
  reply(reply: LogReply): void;
  /** Returns the monotonic time in milliseconds. */
  now(): number;
  /** Frees the memory of bytes that are no longer needed. */
  readonly release?: (bytes: Uint8Array) => void;
}

type SnapshotRequest = Extract<LogRequest, { kind: 'saveSnapshot' | 'installSnapshot' }>;
type PersistRequest = Extract<LogRequest, { kind: 'persist' }>;

interface Job {
  readonly request: SnapshotRequest;
  readonly size: number;
  readonly slices: Generator<void>;
}

export class LogActor {
  readonly #disk: DiskPort;
  readonly #opening: LogOpenOptions;
  readonly #host: LogHost;
  readonly #wal: Wal;
  /** The queue's length is bounded by the core's limit on uncommitted entries (raft.md 15). */
  readonly #queue: LogRequest[] = [];
  readonly #saves: Job[] = [];
  #install: Job | undefined;
  #clusterId: ClusterId | undefined;
  #failure: LogFailure | undefined;
  #closed = false;
  /** Whether the first queued batch is blocked because the last check found no space for it. */
  #isBlocked = false;
  /** Whether that batch was still blocked at a periodic check. The disk is then full, even if a smaller one would fit. */
  #isOverdue = false;
  #reportedDiskSpace: DiskSpace = 'enough';
  /** The size of a local snapshot that was rejected for lack of space. */
  #refusedBytes: number | undefined;
  readonly #spaceBackoff: DiskSpaceBackoff = new DiskSpaceBackoff();

  /** Recovers the log, and throws if it is damaged. The directories must exist. */
  constructor(disk: DiskPort, opening: LogOpenOptions, host: LogHost) {
    this.#disk = disk;
    this.#opening = opening;
    this.#host = host;
    this.#clusterId = opening.clusterId;
    this.#wal = new Wal(disk, {
      walDirectory: `${opening.directory}/wal`,
      snapDirectory: `${opening.directory}/snap`,
      quarantineDirectory: `${opening.directory}/quarantine/${opening.quarantineName}`,
      clusterId: opening.clusterId,
      memberHash: opening.memberHash,
      segmentBytes: opening.segmentBytes,
      firstSegmentBytes: opening.firstSegmentBytes,
      readsInParts: true,
      release: host.release,
    });
    host.reply({ kind: 'opened', recovered: this.#wal.recovered });
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /** Whether the last batch could still be mistaken for a torn write. If so, call `seal` after a short idle period. */
  get wantsSeal(): boolean {
    return !this.#closed && this.#failure === undefined && !this.#wal.isSealed;
  }

  get diskSpace(): DiskSpace {
    return this.#reportedDiskSpace;
  }

  /** Checks for free space. Call this about once per second while `diskSpace` is not `enough`. */
  checkFreeSpace(): void {
    if (this.#failure !== undefined || this.#closed) return;
    this.#wal.pollFreeSpace();
    this.#isOverdue ||= this.#isBlocked;
    this.#isBlocked = false;
    if (this.#reportedDiskSpace === 'enough' || this.#refusedBytes === undefined) return;
    if (!this.#wal.hasSpaceForSnapshot(this.#refusedBytes) || !this.#spaceBackoff.isDue()) return;
    // Reporting the disk space again prompts the node to take another snapshot.
    this.#refusedBytes = undefined;
    this.#host.reply({ kind: 'diskSpace', diskSpace: this.#reportedDiskSpace });
  }

  submit(request: LogRequest): void {
    if (this.#failure !== undefined || this.#closed) this.#refuseLate(request);
    else this.#queue.push(request);
  }

  /** Performs one unit of work. Returns false if there is none. */
  step(): boolean {
    if (this.#failure !== undefined || this.#closed) return false;
    let hasWorked = false;
    this.#guard(() => {
      hasWorked = this.#work();
    });
    return hasWorked;
  }

  /** Performs one slice of background work. Returns false if there is none. */
  stepSpare(): boolean {
    if (this.#failure !== undefined || this.#closed || !this.#wal.wantsSpare) return false;
    return this.#guard(() => {
      this.#wal.workOnSpare();
      this.#isBlocked = false;
    });
  }

  seal(): void {
    if (!this.wantsSeal || this.#queue.length > 0) return;
    this.#guard(() => {
      const start = this.#host.now();
      const bytes = this.#wal.seal();
      if (bytes > 0) this.#host.reply({ kind: 'done', ids: [], bytes, syncMs: this.#host.now() - start });
    });
  }

  #guard(work: () => void): boolean {
    try {
      work();
      this.#reportDiskSpace();
      return true;
    } catch (error) {
      this.#fail(toLogFailure(error));
      return false;
    }
  }

  #reportDiskSpace(): void {
    const diskSpace = this.#isOverdue ? 'full' : this.#wal.diskSpace;
    if (diskSpace === this.#reportedDiskSpace) return;
    this.#reportedDiskSpace = diskSpace;
    this.#host.reply({ kind: 'diskSpace', diskSpace });
  }

  #work(): boolean {
    if (this.#install !== undefined) {
      if (this.#advance(this.#install)) this.#install = undefined;
      return true;
    }
    const head = this.#queue[0];
    if (head === undefined) return this.#advanceSaves();
    if (this.#isBlocked) return this.#workWhileBlocked();
    switch (head.kind) {
      case 'persist':
        if (!this.#persist()) {
          this.#isBlocked = true;
          return this.#workWhileBlocked();
        }
        // Background work that frees space must run even if batches keep arriving.
        if (this.#wal.needsSpare) this.#wal.workOnSpare();
        this.#advanceSaves();
        return true;
      case 'saveSnapshot':
        this.#queue.shift();
        this.#enqueueSave(head);
        return true;
      case 'part':
        this.#queue.shift();
        this.#performPart(head);
        return true;
      default:
        return this.#afterSaves(head);
    }
  }

  /**
   * Does the work that is possible while batches wait for space. Snapshots may free space for them, and closing the
   * store does not wait for space.
   */
  #workWhileBlocked(): boolean {
    const closing = this.#queue.find(({ kind }) => kind === 'close');
    if (closing !== undefined) {
      this.#isBlocked = false;
      for (const request of this.#queue.splice(0)) if (request !== closing) this.#refuseLate(request);
      this.#queue.push(closing);
      return true;
    }
    const at = this.#queue.findIndex(({ kind }) => kind === 'saveSnapshot' || kind === 'part');
    const save = at < 0 ? undefined : this.#queue.splice(at, 1)[0];
    if (save?.kind === 'part') this.#performPart(save);
    else if (save?.kind === 'saveSnapshot') this.#enqueueSave(save);
    else return this.#advanceSaves();
    return true;
  }

  #performPart({ id, request }: Extract<LogRequest, { kind: 'part' }>): void {
    this.#host.reply({ kind: 'part', id, bytes: this.#wal.snapshotPart(request) });
    if (request.kind === 'write') this.#host.release?.(request.bytes);
  }

  /** Handles requests that must wait until the pending snapshots have been written. */
  #afterSaves(head: Extract<LogRequest, { kind: 'installSnapshot' | 'identify' | 'close' }>): boolean {
    if (this.#advanceSaves()) return true;
    this.#queue.shift();
    switch (head.kind) {
      case 'installSnapshot': {
        const content = this.#wal.contentOf(head.bytes);
        this.#install = { request: head, size: content.length, slices: this.#wal.installSnapshot(head.meta, content) };
        break;
      }
      case 'identify':
        this.#identify(head.id, head.clusterId);
        break;
      case 'close':
        this.#wal.close();
        this.#closed = true;
        this.#host.reply({ kind: 'done', ids: [head.id], bytes: 0, syncMs: undefined });
        while (this.#queue.length > 0) this.#refuseLate(present(this.#queue.shift(), 'the queue must not be empty'));
        break;
    }
    return true;
  }

  /** Writes the batches at the head of the queue. Returns false if there is no space. */
  #persist(): boolean {
    const merged: PersistRequest[] = [];
    let size = 0;
    for (const request of this.#queue) {
      if (request.kind !== 'persist') break;
      size += request.batch.payload.length;
      if (merged.length > 0 && size > MERGED_BYTES_MAX) break;
      merged.push(request);
    }
    if (!this.#admits(merged)) {
      merged.length = 1;
      if (!this.#admits(merged)) return false;
    }
    this.#isOverdue = false;
    this.#queue.splice(0, merged.length);
    const ids = merged.map(({ id }) => id);
    const start = this.#host.now();
    const bytes = this.#wal.write(merged.map(({ batch }) => batch));
    this.#host.reply({ kind: 'done', ids, bytes, syncMs: this.#host.now() - start });
    for (const { batch } of merged) this.#host.release?.(batch.payload);
    return true;
  }

  #admits(merged: readonly PersistRequest[]): boolean {
    return this.#wal.admits(merged.map(({ batch }) => batch));
  }

  #enqueueSave(request: Extract<LogRequest, { kind: 'saveSnapshot' }>): void {
    if (this.#saves.length >= SNAPSHOTS_WAITING_MAX) {
      this.#refuse(request.id, new StoreRefusedError(`${SNAPSHOTS_WAITING_MAX} snapshots are already queued`));
      return;
    }
    const content = this.#wal.contentOf(request.bytes);
    this.#saves.push({
      request,
      size: content.length,
      slices: this.#wal.saveSnapshot(request.meta, content, request.keepFrom),
    });
  }

  #advanceSaves(): boolean {
    const job = this.#saves[0];
    if (job === undefined || this.#failure !== undefined) return false;
    if (this.#advance(job)) {
      this.#saves.shift();
      this.#isBlocked = false;
    }
    return true;
  }

  /** Runs one slice of a job. Returns true once the job has succeeded or failed. */
  #advance({ request, size, slices }: Job): boolean {
    try {
      if (slices.next().done !== true) return false;
      this.#host.reply({ kind: 'done', ids: [request.id], bytes: size, syncMs: undefined });
      this.#refusedBytes = undefined;
      this.#spaceBackoff.reset();
      return true;
    } catch (error) {
      if (!(error instanceof StoreRefusedError || error instanceof StorageFullError)) throw error;
      if (error instanceof StorageFullError && request.kind === 'saveSnapshot') this.#refusedBytes = size;
      this.#refuse(request.id, error);
      return true;
    }
  }

  #identify(id: number, clusterId: ClusterId): void {
    if (this.#clusterId === undefined) {
      writeFileDurably(this.#disk, this.#opening.directory, 'CLUSTER', encodeClusterFile(clusterId));
      this.#clusterId = clusterId;
      this.#wal.identify(clusterId);
    }
    if (this.#clusterId === clusterId) this.#host.reply({ kind: 'done', ids: [id], bytes: 0, syncMs: undefined });
    else this.#refuse(id, new StoreRefusedError(`the directory is already bound to cluster ${this.#clusterId}`));
  }

  #refuse(id: number, error: StoreRefusedError | StorageFullError): void {
    this.#host.reply({ kind: 'refused', id, failure: toLogFailure(error) });
  }

  #refuseLate(request: LogRequest): void {
    if (this.#failure !== undefined) this.#host.reply({ kind: 'failed', failure: this.#failure });
    else this.#refuse(request.id, new StoreRefusedError('the log store is closed'));
  }

  #fail(failure: LogFailure): void {
    this.#failure = failure;
    this.#queue.length = 0;
    this.#host.reply({ kind: 'failed', failure });
  }
}
