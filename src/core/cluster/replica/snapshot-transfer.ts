/**
 * Sends snapshots in chunks, with one chunk in flight per receiver. The receiver responds to each chunk with the offset
 * that it expects next, so a lost chunk and an interrupted transfer are handled the same way (raft.md 10.3).
 */
import { EMPTY_BYTES } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { LogIndex, MemberId, Term } from '../../../model/ids.ts';
import type { SnapshotMeta } from '../../../model/log.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import { SNAPSHOT_BYTES_MAX } from '../../../model/snapshot-parts.ts';
import type { ImageStream } from './image-stream.ts';

const CHUNK_BYTES = 256 * 1024;
const RESEND_MS = 500;
const NO_PROGRESS_MS = 10_000;
/** The pause before the next attempt to produce a chunk that was not ready. */
const PRODUCE_MS = 2;
/** The maximum number of concurrent transfers. Additional receivers are rejected, and retry automatically. */
const OUTGOING_MAX = 16;
/** The maximum number of parts per chunk while clients write quickly. It must fit in a frame of every version. */
const HURRIED_PARTS_MAX = 4;

export interface Outgoing {
  readonly to: MemberId;
  readonly forRaft: boolean;
  readonly term: Term;
  readonly meta: SnapshotMeta;
  /** A stream is closed when the transfer ends. */
  readonly bytes: Uint8Array | ImageStream;
  offset: number;
  /** The highest offset that the receiver has asked for. Sending earlier chunks again does not count as progress. */
  furthest: number;
  /** The number of a stream's parts that are sent as one chunk. */
  parts: number;
  sendAt: MonotonicMs;
  progressAt: MonotonicMs;
}

export type SnapshotChunk = Extract<PeerMessage, { kind: 'snapshotChunk' }>;

/** A message to send, or the end of a transfer. */
export type TransferEvent =
  | { readonly kind: 'send'; readonly to: MemberId; readonly message: PeerMessage }
  | { readonly kind: 'ended'; readonly to: MemberId; readonly forRaft: boolean; readonly ok: boolean };

export class SnapshotSender {
  readonly #outgoing: Map<MemberId, Outgoing> = new Map();

  isSendingTo(to: MemberId): boolean {
    return this.#outgoing.has(to);
  }

  /** Returns true if a large snapshot is on its way to the member, for the same purpose and in the same term. */
  isStreaming({ to, forRaft, term }: Pick<Outgoing, 'to' | 'forRaft' | 'term'>): boolean {
    const outgoing = this.#outgoing.get(to);
    return outgoing?.forRaft === forRaft && outgoing.term === term && !(outgoing.bytes instanceof Uint8Array);
  }

  /** Returns false if there are too many transfers. */
  begin(
    stream: Pick<Outgoing, 'to' | 'forRaft' | 'term' | 'meta' | 'bytes'>,
    now: MonotonicMs,
    events: TransferEvent[],
  ): boolean {
    const replaced = this.#outgoing.get(stream.to);
    if (replaced !== undefined) close(replaced);
    else if (this.#outgoing.size >= OUTGOING_MAX) {
      close(stream);
      return false;
    }
    const outgoing: Outgoing = { ...stream, offset: 0, furthest: 0, parts: 1, sendAt: now, progressAt: now };
    this.#outgoing.set(stream.to, outgoing);
    sendChunk(outgoing, now, events);
    return true;
  }

  onAck(from: MemberId, ack: { index: LogIndex; offset: number }, now: MonotonicMs, events: TransferEvent[]): void {
    const outgoing = this.#outgoing.get(from);
    if (outgoing === undefined || outgoing.meta.lastLog.index !== ack.index) return;
    if (ack.offset > outgoing.bytes.length) return;
    if (ack.offset === outgoing.bytes.length) {
      this.#end(outgoing, true, events);
      return;
    }
    if (ack.offset === outgoing.offset) return; // Ignore a duplicate acknowledgement. The timer resends the chunk.
    outgoing.offset = ack.offset;
    outgoing.parts = mayHurry(outgoing, now) ? Math.min(2 * outgoing.parts, HURRIED_PARTS_MAX) : 1;
    if (ack.offset > outgoing.furthest) {
      outgoing.furthest = ack.offset;
      outgoing.progressAt = now;
    }
    sendChunk(outgoing, now, events);
  }

  /** Ends the matching transfers as failed. */
  get isIdle(): boolean {
    return this.#outgoing.size === 0;
  }

  cancel(matches: (outgoing: Outgoing) => boolean, events: TransferEvent[]): void {
    for (const outgoing of this.#outgoing.values()) if (matches(outgoing)) this.#end(outgoing, false, events);
  }

  tick(now: MonotonicMs, events: TransferEvent[]): void {
    for (const outgoing of this.#outgoing.values()) {
      if (now - outgoing.progressAt >= NO_PROGRESS_MS) this.#end(outgoing, false, events);
      else if (now >= outgoing.sendAt) sendChunk(outgoing, now, events);
    }
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const outgoing of this.#outgoing.values()) {
      next = Math.min(next, outgoing.sendAt, outgoing.progressAt + NO_PROGRESS_MS);
    }
    return next;
  }

  #end(outgoing: Outgoing, ok: boolean, events: TransferEvent[]): void {
    this.#outgoing.delete(outgoing.to);
    close(outgoing);
    events.push({ kind: 'ended', to: outgoing.to, forRaft: outgoing.forRaft, ok });
  }
}

/** Reassembles one small snapshot at a time. A newer snapshot, or one from another sender, replaces the current one. */
export class SnapshotReceiver {
  #key = '';
  /**
   * The buffer for the whole snapshot. It is allocated up front, so each chunk is copied once and no final
   * concatenation is needed.
   */
  #bytes: Uint8Array = EMPTY_BYTES;
  #offset = 0;

  /** Returns the offset to acknowledge (`wanted`) and, if this was the last chunk, the whole snapshot (`complete`). */
  onChunk(from: MemberId, chunk: SnapshotChunk): { wanted: number; complete: Uint8Array | undefined } {
    if (!isPlausible(chunk)) return { wanted: 0, complete: undefined };
    const key = transferKey(from, chunk);
    if (key !== this.#key) {
      // A transfer must start at offset 0 (P-42), so request that offset.
      if (chunk.offset !== 0) return { wanted: 0, complete: undefined };
      this.#key = key;
      this.#bytes = new Uint8Array(chunk.size);
      this.#offset = 0;
    }
    if (chunk.offset === this.#offset && this.#offset + chunk.bytes.length <= chunk.size) {
      this.#bytes.set(chunk.bytes, this.#offset);
      this.#offset += chunk.bytes.length;
    }
    if (this.#offset < chunk.size) return { wanted: this.#offset, complete: undefined };
    const complete = this.#bytes;
    this.#key = '';
    this.#bytes = EMPTY_BYTES;
    this.#offset = 0;
    return { wanted: chunk.size, complete };
  }
}

export function isPlausible({ size, bytes }: SnapshotChunk): boolean {
  return size <= SNAPSHOT_BYTES_MAX && bytes.length > 0;
}

/** Identifies the transfer that a chunk belongs to. */
export function transferKey(from: MemberId, { term, meta, size }: SnapshotChunk): string {
  return `${from} ${term} ${meta.lastLog.term} ${meta.lastLog.index} ${size}`;
}

/** Returns true if the transfer is falling behind the writes, and the link has time for a chunk of twice the size. */
function mayHurry({ bytes, offset, progressAt }: Outgoing, now: MonotonicMs): boolean {
  return !(bytes instanceof Uint8Array) && bytes.isBehind(offset) && now - progressAt < RESEND_MS / 2;
}

function sendChunk(outgoing: Outgoing, now: MonotonicMs, events: TransferEvent[]): void {
  const { to, forRaft, term, meta, offset, parts, bytes: image } = outgoing;
  const bytes = image instanceof Uint8Array ? image.subarray(offset, offset + CHUNK_BYTES) : image.read(offset, parts);
  outgoing.sendAt = now + (bytes.length === 0 ? PRODUCE_MS : RESEND_MS);
  if (bytes.length === 0 && offset === outgoing.furthest) outgoing.progressAt = now;
  if (bytes.length > 0)
    events.push({
      kind: 'send',
      to,
      message: { kind: 'snapshotChunk', forRaft, term, meta, offset, size: image.length, bytes },
    });
}

/** Releases the image of a transfer, if it is a stream. */
export function close({ bytes }: Pick<Outgoing, 'bytes'>): void {
  if (!(bytes instanceof Uint8Array)) bytes.close();
}
