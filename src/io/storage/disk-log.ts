/**
 * The node's log store. It encodes batches in the node's thread and writes them in a dedicated thread. See raft.md 11
 * and 12.2.
 */
import { MessageChannel } from 'node:worker_threads';
import { startWorker } from '../start-worker.ts';
import { workerSource } from '../worker-source.ts';
import { assert, present } from '../../base/assert.ts';
import { InFlightMap } from '../../base/in-flight-map.ts';
import type { ClusterId } from '../../model/ids.ts';
import { compactBytes } from '../../base/bytes.ts';
import { outlineOf, type PersistBatch, type RecoveredLog, type SnapshotMeta } from '../../model/cluster/log.ts';
import type { DraftName, PartRequest } from '../../model/cluster/snapshot-parts.ts';
import type { StorageStats } from '../../model/node/node-stats.ts';
import type { DiskSpace } from '../../model/cluster/disk-space.ts';
import type { LogStore } from '../../model/ports/log-store.ts';
import { StoreBrokenError, StoreClosedError } from './disk-errors.ts';
import { toStorageError } from './disk-log-messages.ts';
import type { LogOpenOptions, LogReply, LogRequest } from './disk-log-messages.ts';
import { encodePersistBatch } from './disk-log-wal.ts';
import { LogMailbox, PAYLOAD_BYTES_MAX, type PackedReply } from './log-mailbox.ts';
import { emptyStorageStats, recordSync } from './storage-stats.ts';
import type { OwnStorageStats } from './storage-stats.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/**
 * The connection to the worker thread or, in tests, directly to the actor. It preserves the order of requests and
 * replies.
 */
export interface LogLink {
  /** Sends a request. Bytes that are not listed in `transfer` are copied before the call returns. */
  post(request: LogRequest, transfer: readonly ArrayBuffer[]): void;
  /** Registers the reply listener. It must be called once, before the first request. */
  onReply(listener: (reply: LogReply) => void): void;
  /** Registers a listener that is called when the thread has exited and no more replies will arrive. */
  onGone(listener: (error: Error) => void): void;
  end(): Promise<void>;
}

interface PendingRequest {
  readonly resolve: (bytes?: Uint8Array) => void;
  readonly reject: (error: Error) => void;
}

/**
 * Smaller buffers are copied to the log thread instead of transferred. When a thread first transfers a buffer, V8
 * discards all optimized code that uses typed arrays, and its replacement is slower because it must check for detached
 * buffers.
 */
const TRANSFER_BYTES_MIN: number = 8 * 1024 * 1024;

export class DiskLog implements LogStore {
  recovered: RecoveredLog;
  readonly #link: LogLink;
  readonly #stats: OwnStorageStats = emptyStorageStats();
  /** The pending requests by ID, oldest first. Their number is bounded by the core's limit on uncommitted entries. */
  readonly #waiting: InFlightMap<number, PendingRequest> = new InFlightMap();
  /**
   * A buffer that is reused for every batch, because allocating short-lived buffers makes V8 run full garbage
   * collections more often.
   */
  readonly #payload: Uint8Array = new Uint8Array(PAYLOAD_BYTES_MAX);
  #clusterId: ClusterId | undefined;
  #nextId = 1;
  #lastBatchSeq = Number.NEGATIVE_INFINITY;
  #diskSpace: DiskSpace = 'enough';
  #onDiskSpace: ((diskSpace: DiskSpace) => void) | undefined;
  #onFailure: ((error: Error) => void) | undefined;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;

  /**
   * Starts the thread and recovers the log. Rejects with {@link DamagedLogError} or another storage error, leaving
   * nothing open.
   */
  static async open(opening: LogOpenOptions): Promise<DiskLog> {
    return DiskLog.openWith(workerLink(opening), opening.clusterId);
  }

  /** Opens the log over the given link. Resolves when recovery has completed. */
  static async openWith(link: LogLink, clusterId: ClusterId | undefined): Promise<DiskLog> {
    let store: DiskLog | undefined;
    try {
      return await new Promise<DiskLog>((resolve, reject) => {
        link.onGone((error) => {
          if (store !== undefined) store.#onGone(error);
          reject(error);
        });
        link.onReply((reply) => {
          if (store !== undefined) store.#onReply(reply);
          else if (reply.kind === 'opened') {
            store = new DiskLog(link, reply.recovered, clusterId);
            resolve(store);
          } else if (reply.kind === 'failed') reject(toStorageError(reply.failure));
        });
      });
    } catch (error) {
      await link.end();
      throw error;
    }
  }

  private constructor(link: LogLink, recovered: RecoveredLog, clusterId: ClusterId | undefined) {
    this.#link = link;
    this.recovered = recovered;
    this.#clusterId = clusterId;
  }

  get clusterId(): ClusterId | undefined {
    return this.#clusterId;
  }

  get stats(): Readonly<StorageStats> {
    return this.#stats;
  }

  releaseRecovered(): void {
    this.recovered = outlineOf(this.recovered);
  }

  onDiskSpace(listener: (diskSpace: DiskSpace) => void): void {
    this.#onDiskSpace = listener;
    if (this.#diskSpace !== 'enough') listener(this.#diskSpace);
  }

  onFailure(listener: (error: Error) => void): void {
    this.#onFailure = listener;
    if (this.#failure !== undefined) listener(this.#failure);
  }

  async identify(clusterId: ClusterId): Promise<void> {
    await this.#call((id) => ({ kind: 'identify', id, clusterId }), []);
    this.#clusterId = clusterId;
  }

  persist(batch: PersistBatch): Promise<void> {
    assert(batch.batchSeq > this.#lastBatchSeq, 'batches must arrive in order');
    this.#lastBatchSeq = batch.batchSeq;
    const encoded = encodePersistBatch(batch, this.#payload);
    return this.#call<void>(
      (id) => ({ kind: 'persist', id, batch: encoded }),
      encoded.payload.buffer === this.#payload.buffer ? [] : [encoded.payload],
    );
  }

  /**
   * Saves a snapshot. Rejects with {@link StorageFullError} if there is no space for it, in which case the store keeps
   * running.
   */
  async saveSnapshot(meta: SnapshotMeta, bytes: Uint8Array | DraftName, keepFrom: number): Promise<void> {
    const owned = ownedBytes(bytes);
    await this.#call(
      (id) => ({ kind: 'saveSnapshot', id, meta, bytes: owned, keepFrom }),
      typeof owned === 'string' ? [] : [owned],
    );
    this.#stats.snapshots += 1;
  }

  /** Installs a received snapshot. Batches that are submitted after this call wait until the snapshot is installed. */
  async installSnapshot(meta: SnapshotMeta, bytes: Uint8Array | DraftName): Promise<void> {
    const owned = ownedBytes(bytes);
    await this.#call(
      (id) => ({ kind: 'installSnapshot', id, meta, bytes: owned }),
      typeof owned === 'string' ? [] : [owned],
    );
    this.#stats.snapshots += 1;
  }

  async snapshotPart(request: PartRequest): Promise<Uint8Array> {
    if (request.kind !== 'write') return this.#call((id) => ({ kind: 'part', id, request }), []);
    const bytes = compactBytes(request.bytes);
    return this.#call((id) => ({ kind: 'part', id, request: { ...request, bytes } }), []);
  }

  /** Completes all pending requests, seals the log, and stops the thread. */
  close(): Promise<void> {
    // The close request is posted before `#closing` is set, because later requests are rejected.
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    try {
      if (this.#failure === undefined) await this.#call((id) => ({ kind: 'close', id }), []);
    } finally {
      this.#failure ??= new StoreClosedError();
      await this.#link.end();
    }
  }

  /** Only a `part` request has a result. */
  #call<Result extends Uint8Array | void>(
    request: (id: number) => LogRequest,
    owned: readonly Uint8Array[],
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const refusal = this.#failure ?? (this.#closing === undefined ? undefined : new StoreClosedError());
      if (refusal !== undefined) {
        reject(refusal);
        return;
      }
      const message = request(this.#nextId++);
      this.#waiting.set(message.id, { resolve: resolve as PendingRequest['resolve'], reject });
      this.#link.post(
        message,
        owned.flatMap(({ buffer, length }) =>
          length >= TRANSFER_BYTES_MIN && buffer instanceof ArrayBuffer ? [buffer] : [],
        ),
      );
    });
  }

  #onReply(reply: LogReply): void {
    switch (reply.kind) {
      case 'opened':
        return;
      case 'done':
        if (reply.syncMs !== undefined) recordSync(this.#stats, { bytes: reply.bytes, syncMs: reply.syncMs });
        for (const id of reply.ids) this.#take(id).resolve();
        return;
      case 'part':
        this.#take(reply.id).resolve(reply.bytes);
        return;
      case 'diskSpace':
        this.#diskSpace = reply.diskSpace;
        this.#onDiskSpace?.(reply.diskSpace);
        return;
      case 'refused':
        this.#take(reply.id).reject(toStorageError(reply.failure));
        return;
      case 'failed':
        this.#fail(toStorageError(reply.failure));
        return;
    }
  }

  #take(id: number): PendingRequest {
    const waiting = present(this.#waiting.get(id), 'a reply must belong to a request');
    this.#waiting.delete(id);
    return waiting;
  }

  /**
   * Handles the thread's exit, which is expected after the log is closed. A busy process may see the exit in the same
   * event loop turn as the last reply, before `#close` resumes.
   */
  #onGone(error: Error): void {
    if (this.#closing !== undefined && this.#waiting.size === 0) this.#failure ??= error;
    else this.#fail(error);
  }

  /** Fails all pending requests. After the first failure, all later requests fail with the same error. */
  #fail(error: Error): void {
    const isFirst = this.#failure === undefined;
    this.#failure ??= error;
    const failed = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { reject } of failed) reject(this.#failure);
    if (isFirst) this.#onFailure?.(error);
  }
}

function workerLink(opening: LogOpenOptions): LogLink {
  const mailbox = new LogMailbox();
  // Use a separate channel, because Deno cannot read the thread's own port synchronously.
  const { port1: requests, port2 } = new MessageChannel();
  const worker = startWorker(workerSource('wal'), {
    workerData: { opening, memory: mailbox.memory, requests: port2 },
    transferList: [port2],
    name: 'funknode-wal',
  });
  worker.once('exit', () => requests.close());
  return {
    post: (request, transfer) => mailbox.post(request, () => requests.postMessage(request, [...transfer])),
    onReply: (listener) => worker.on('message', (reply: PackedReply) => listener(mailbox.unpack(reply))),
    onGone: (listener) => {
      worker.on('error', (cause) =>
        listener(new StoreBrokenError(`the log writer thread failed: ${errorMessage(cause)}`, { cause })),
      );
      worker.on('exit', () => listener(new StoreClosedError()));
    },
    end: async () => {
      await worker.terminate();
    },
  };
}

/**
 * Returns bytes that can be posted to the log thread. A large snapshot is not copied, because that would block the
 * node. A small one is copied, because it may share its buffer with other data, which would be posted with it.
 */
function ownedBytes(bytes: Uint8Array | DraftName): Uint8Array | DraftName {
  // Avoid `slice`, which shares the underlying memory when called on a Buffer.
  return typeof bytes !== 'string' && bytes.length < TRANSFER_BYTES_MIN ? new Uint8Array(bytes) : bytes;
}
