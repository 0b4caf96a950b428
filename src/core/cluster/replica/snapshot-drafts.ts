/** Moves large snapshots between the store, the network and the disk, one part at a time (raft.md 10.5). */
import type { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, RequestId } from '../../../model/ids.ts';
import type { SnapshotMeta } from '../../../model/cluster/log.ts';
import type { PartRequest } from '../../../model/cluster/snapshot-parts.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import { ImageDecoder, type ImageStream } from './image-stream.ts';
import type { ReadImage } from './replicated-state.ts';
import { CHUNKS_IN_FLIGHT_MAX } from './snapshot-sender.ts';
import { type SnapshotChunk, transferKey } from './snapshot-transfer.ts';

/** The number of received parts that may wait for the disk before acknowledgements are withheld. */
const UNWRITTEN_MAX = 4;
/**
 * The number of parts that a node writes at once while its own snapshot is behind. They delay its log writes, which
 * slows the clients down until the snapshot keeps pace.
 */
const HURRIED_PARTS_MAX = 12;
/** A received snapshot is discarded if it has been neither continued nor installed for this long. */
const INCOMING_EXPIRY_MS = 30_000;

type Then<T> = (result: T, now: MonotonicMs, effects: ClusterEffect[]) => void;

interface Incoming {
  readonly key: string;
  readonly meta: SnapshotMeta;
  readonly isOnDisk: boolean;
  readonly keepsKeys: boolean;
  /** Undefined once the snapshot is complete. */
  decoder: ImageDecoder | undefined;
  unwritten: number;
  expiresAt: MonotonicMs;
}

/** A snapshot that has been received completely. Without `hasKeys`, the image must be loaded from disk again. */
export interface ReceivedInParts {
  readonly image: ReadImage | DecodeError;
  readonly hasKeys: boolean;
}

export type SnapshotDraftsContext = Pick<BaseContext, 'nextRequestId' | 'router'>;

export class SnapshotDrafts {
  readonly #context: SnapshotDraftsContext;
  readonly #waiting: Map<RequestId, Then<Uint8Array>> = new Map();
  #own: ImageStream | undefined;
  #incoming: Incoming | undefined;

  constructor(context: SnapshotDraftsContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    return this.#incoming?.expiresAt ?? Number.POSITIVE_INFINITY;
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now >= this.nextDeadline()) this.#discardIncoming(effects);
  }

  onPartDone(id: RequestId, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    const then = this.#waiting.get(id);
    this.#waiting.delete(id);
    then?.(bytes, now, effects);
  }

  /** Abandons all work. The drafts are removed when the log is closed. */
  end(): void {
    this.#waiting.clear();
    this.#own?.close();
    this.#own = undefined;
    this.#incoming = undefined;
  }

  /** Writes the `own` draft, and closes the stream. `done` is not called if {@link discardOwn} intervenes. */
  writeOwn(meta: SnapshotMeta, stream: ImageStream, effects: ClusterEffect[], done: Then<void>): void {
    this.#own = stream;
    const writeFrom = (offset: number, out: ClusterEffect[], count = 1): void => {
      const bytes = stream.read(offset);
      const end = offset + bytes.length;
      const request = { kind: 'write', draft: 'own', meta, size: stream.length, offset, bytes } as const;
      if (end < stream.length && count < HURRIED_PARTS_MAX && stream.isBehind(end)) {
        this.#callDisk(request, out);
        return writeFrom(end, out, count + 1);
      }
      this.#callDisk(request, out, (_none, at, next) => {
        if (this.#own !== stream) return;
        if (end < stream.length) return writeFrom(end, next);
        stream.close();
        this.#own = undefined;
        done(undefined, at, next);
      });
    };
    writeFrom(0, effects);
  }

  /** Whether the `own` draft is being written. */
  get isWritingOwn(): boolean {
    return this.#own !== undefined;
  }

  discardOwn(effects: ClusterEffect[]): void {
    this.#own?.close();
    this.#own = undefined;
    this.#callDisk({ kind: 'discard', draft: 'own' }, effects);
  }

  /**
   * Decodes a chunk, acknowledges it and, if the snapshot is for Raft, writes it to the `received` draft. Returns the
   * snapshot if this chunk completes it. `keepsKeys` applies if the chunk starts a new transfer.
   */
  onChunk(
    from: MemberId,
    chunk: SnapshotChunk,
    keepsKeys: boolean,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): ReceivedInParts | undefined {
    const { meta, size, offset, bytes } = chunk;
    const key = `${transferKey(from, chunk)} ${chunk.forRaft}`;
    const acknowledge = (wanted: number, out: ClusterEffect[]): void =>
      this.#context.router.send(from, { kind: 'snapshotAck', index: meta.lastLog.index, offset: wanted }, out);
    const isKnown = this.#incoming?.key === key;
    if (offset === 0 && (!isKnown || this.#incoming?.decoder === undefined)) {
      this.#discardIncoming(effects);
      const decoder = new ImageDecoder(size, keepsKeys);
      this.#incoming = { key, meta, isOnDisk: chunk.forRaft, keepsKeys, decoder, unwritten: 0, expiresAt: now };
    }
    const incoming = this.#incoming?.key === key ? this.#incoming : undefined;
    const decoder = incoming?.decoder;
    if (incoming === undefined || decoder === undefined) {
      // A transfer must start at offset 0 (P-42).
      acknowledge(incoming === undefined ? 0 : size, effects);
      return undefined;
    }
    incoming.expiresAt = now + INCOMING_EXPIRY_MS;
    if (incoming.unwritten >= UNWRITTEN_MAX + CHUNKS_IN_FLIGHT_MAX) return undefined;
    if (offset === decoder.offset && offset + bytes.length <= size) {
      decoder.push(bytes);
      if (incoming.isOnDisk) {
        incoming.unwritten += 1;
        const request = { kind: 'write', draft: 'received', meta: incoming.meta, size, offset, bytes } as const;
        this.#callDisk(request, effects, (_none, _at, out) => {
          incoming.unwritten -= 1;
          if (incoming.unwritten === UNWRITTEN_MAX - 1 && this.#incoming === incoming && incoming.decoder !== undefined)
            acknowledge(incoming.decoder.offset, out);
        });
      }
    }
    const { result } = decoder;
    if (result !== undefined || incoming.unwritten < UNWRITTEN_MAX) acknowledge(decoder.offset, effects);
    if (result === undefined) return undefined;
    incoming.decoder = undefined;
    return { image: result, hasKeys: incoming.keepsKeys };
  }

  /** Hands the `received` draft over for installation. Returns false if it no longer holds this snapshot. */
  takeReceived({ lastLog }: SnapshotMeta): boolean {
    const incoming = this.#incoming;
    const isComplete = incoming?.isOnDisk === true && incoming.decoder === undefined;
    if (!isComplete || incoming.meta.lastLog.index !== lastLog.index) return false;
    this.#incoming = undefined;
    return true;
  }

  /** Decodes the installed snapshot from disk. */
  load(meta: SnapshotMeta, size: number, effects: ClusterEffect[], done: Then<ReadImage | DecodeError>): void {
    const decoder = new ImageDecoder(size);
    const readNext = (out: ClusterEffect[]): void =>
      this.#callDisk({ kind: 'read', meta, offset: decoder.offset }, out, (bytes, at, next) => {
        decoder.push(bytes);
        if (decoder.result === undefined) readNext(next);
        else done(decoder.result, at, next);
      });
    readNext(effects);
  }

  #discardIncoming(effects: ClusterEffect[]): void {
    if (this.#incoming?.isOnDisk === true) this.#callDisk({ kind: 'discard', draft: 'received' }, effects);
    this.#incoming = undefined;
  }

  #callDisk(request: PartRequest, effects: ClusterEffect[], then?: Then<Uint8Array>): void {
    const id = this.#context.nextRequestId();
    if (then !== undefined) this.#waiting.set(id, then);
    effects.push({ kind: 'snapshotPart', id, request });
  }
}
