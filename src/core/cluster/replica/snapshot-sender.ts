/**
 * Sends snapshots in chunks, with as many in flight as the link needs. The receiver responds with the offset that it
 * expects next, so a lost chunk and an interrupted transfer are handled the same way (raft.md 10.3).
 */
import { backoffMs } from '../../../base/backoff.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Flight, SendWindow, type WindowSettings } from '../../../base/send-window.ts';
import type { LogIndex, MemberId, Term } from '../../../model/ids.ts';
import type { SnapshotMeta } from '../../../model/cluster/log.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import { LinkBacklogs } from '../peers/link-backlogs.ts';
import type { ImageStream } from './image-stream.ts';

const CHUNK_BYTES = 256 * 1024;
/** The first chunk is small and is sent alone, because a joining node asks several voters and accepts only one. */
const FIRST_CHUNK_BYTES = 64 * 1024;
/** The margin is generous, so that the link, which does the pacing, never runs out of data. */
const WINDOW: WindowSettings = {
  bytesMin: 2 * CHUNK_BYTES,
  initialBytes: 2 * CHUNK_BYTES,
  bytesMax: 32 * CHUNK_BYTES,
  marginMs: 500,
};
export const CHUNKS_IN_FLIGHT_MAX = 32;
/** The time until a chunk is resent. It doubles with each attempt, up to the maximum. */
const RESEND_MS = 500;
const RESEND_MS_MAX = 2_000;
const NO_PROGRESS_MS = 10_000;
/** The pause between chunks, each of which can take a few milliseconds to produce. */
const PRODUCE_MS = 1;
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
}

/** A message to send, or the end of a transfer. */
export type TransferEvent =
  | { readonly kind: 'send'; readonly to: MemberId; readonly message: PeerMessage }
  | {
      readonly kind: 'ended';
      readonly to: MemberId;
      readonly forRaft: boolean;
      readonly index: LogIndex;
      readonly ok: boolean;
    };

export class SnapshotSender {
  readonly #transfers: Map<MemberId, Transfer> = new Map();
  readonly #links: LinkBacklogs;

  constructor(links: LinkBacklogs = new LinkBacklogs()) {
    this.#links = links;
  }

  get isIdle(): boolean {
    return this.#transfers.size === 0;
  }

  isSendingTo(to: MemberId): boolean {
    return this.#transfers.has(to);
  }

  /** Returns true if a snapshot is on its way to the member, for the same purpose and in the same term. */
  isStreaming({ to, forRaft, term }: Pick<Outgoing, 'to' | 'forRaft' | 'term'>): boolean {
    const outgoing = this.#transfers.get(to)?.outgoing;
    return outgoing?.forRaft === forRaft && outgoing.term === term;
  }

  /** Returns false if there are too many transfers. */
  begin(outgoing: Outgoing, now: MonotonicMs, events: TransferEvent[]): boolean {
    const replaced = this.#transfers.get(outgoing.to);
    if (replaced !== undefined) close(replaced.outgoing);
    else if (this.#transfers.size >= OUTGOING_MAX) {
      close(outgoing);
      return false;
    }
    const transfer = new Transfer(outgoing, now);
    this.#transfers.set(outgoing.to, transfer);
    transfer.sendIfDue(now, events);
    return true;
  }

  onAck(from: MemberId, ack: { index: LogIndex; offset: number }, now: MonotonicMs, events: TransferEvent[]): void {
    const transfer = this.#transfers.get(from);
    if (transfer?.outgoing.meta.lastLog.index !== ack.index || ack.offset > transfer.outgoing.bytes.length) return;
    if (ack.offset === transfer.outgoing.bytes.length) return this.#end(transfer.outgoing, true, events);
    if (transfer.onAck(ack.offset, now)) transfer.sendIfDue(now, events);
  }

  /** Ends the matching transfers as failed. */
  cancel(matches: (outgoing: Outgoing) => boolean, events: TransferEvent[]): void {
    for (const { outgoing } of this.#transfers.values()) if (matches(outgoing)) this.#end(outgoing, false, events);
  }

  tick(now: MonotonicMs, events: TransferEvent[]): void {
    for (const [to, transfer] of this.#transfers) {
      transfer.onBacklog(this.#links.lastAt(to, now));
      if (now >= transfer.expiresAt) this.#end(transfer.outgoing, false, events);
      else transfer.sendIfDue(now, events);
    }
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const transfer of this.#transfers.values()) next = Math.min(next, transfer.nextDeadline());
    return next;
  }

  #end(outgoing: Outgoing, ok: boolean, events: TransferEvent[]): void {
    const { to, forRaft, meta } = outgoing;
    this.#transfers.delete(to);
    close(outgoing);
    events.push({ kind: 'ended', to, forRaft, index: meta.lastLog.index, ok });
  }
}

interface Chunk extends Flight {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

class Transfer {
  readonly outgoing: Outgoing;
  readonly #window: SendWindow = new SendWindow(WINDOW);
  /** The unacknowledged chunks. They are kept because a stream can go back only by starting again. */
  #chunks: Chunk[] = [];
  /** How many of these chunks are in flight. The others must be resent. */
  #inFlight = 0;
  /** It is halved after a loss, so that less has to be resent after the next one. */
  #inFlightMax: number = CHUNKS_IN_FLIGHT_MAX;
  #acknowledged = 0;
  /** The highest acknowledged offset. Sending earlier chunks again does not count as progress. */
  #furthest = 0;
  /** The number of timeouts since the last acknowledgement. */
  #timeouts = 0;
  /** The number of a stream's parts that are sent as one chunk. */
  #parts = 1;
  #produceAt: MonotonicMs;
  #waitingSince: MonotonicMs;
  #progressAt: MonotonicMs;

  constructor(outgoing: Outgoing, now: MonotonicMs) {
    this.outgoing = outgoing;
    this.#produceAt = now;
    this.#waitingSince = now;
    this.#progressAt = now;
  }

  get expiresAt(): MonotonicMs {
    return this.#progressAt + NO_PROGRESS_MS;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.expiresAt, this.#maySend() ? this.#produceAt : this.#resendAt());
  }

  /** Restarts the timeouts from the last time that the link had a backlog, unless resending has caused it. */
  onBacklog(at: MonotonicMs): void {
    this.#waitingSince = Math.max(this.#waitingSince, at);
    if (this.#timeouts === 0 && this.#acknowledged === this.#furthest)
      this.#progressAt = Math.max(this.#progressAt, at);
  }

  /** Returns false for a duplicate acknowledgement. */
  onAck(offset: number, now: MonotonicMs): boolean {
    if (offset === this.#acknowledged) return false;
    const count = this.#chunks.findIndex((chunk) => chunk.offset + chunk.size === offset) + 1;
    for (const chunk of this.#chunks.splice(0, count)) this.#window.onDelivered(chunk, now);
    if (count === 0) this.#chunks = [];
    this.#inFlight = count === 0 ? 0 : Math.max(0, this.#inFlight - count);
    this.#inFlightMax = Math.min(CHUNKS_IN_FLIGHT_MAX, this.#inFlightMax + count / CHUNKS_IN_FLIGHT_MAX);
    this.#acknowledged = offset;
    this.#timeouts = 0;
    this.#waitingSince = now;
    if (this.#inFlight === 0) this.#produceAt = now;
    this.#parts = this.#mayHurry(now) ? Math.min(2 * this.#parts, HURRIED_PARTS_MAX) : 1;
    if (offset > this.#furthest) {
      this.#furthest = offset;
      this.#progressAt = now;
    }
    return true;
  }

  sendIfDue(now: MonotonicMs, events: TransferEvent[]): void {
    if (!this.#maySend() && now >= this.#resendAt()) {
      if (this.#inFlight > 1) this.#inFlightMax = this.#inFlight / 2;
      this.#inFlight = 0;
      this.#timeouts += 1;
    }
    if (now < this.#produceAt || !this.#maySend()) return;
    this.#produceAt = now + PRODUCE_MS;
    const chunk = this.#chunks[this.#inFlight] ?? this.#produce(now);
    if (chunk === undefined) return;
    this.#inFlight += 1;
    this.#waitingSince = now;
    const { to, forRaft, term, meta, bytes: image } = this.outgoing;
    const { offset, bytes } = chunk;
    const message = { kind: 'snapshotChunk', forRaft, term, meta, offset, size: image.length, bytes } as const;
    events.push({ kind: 'send', to, message });
  }

  /** Returns undefined if the stream needs more time. */
  #produce(now: MonotonicMs): Chunk | undefined {
    const offset = this.#sentOffset();
    const image = this.outgoing.bytes;
    const bytes =
      image instanceof Uint8Array ? image.subarray(offset, offset + CHUNK_BYTES) : image.read(offset, this.#parts);
    if (bytes.length === 0) {
      if (offset === this.#furthest) this.#progressAt = now;
      return undefined;
    }
    const size = offset === 0 ? Math.min(bytes.length, FIRST_CHUNK_BYTES) : bytes.length;
    const inFlightBytes = offset + size - this.#acknowledged;
    this.#chunks.push({ offset, bytes: bytes.subarray(0, size), size, inFlightBytes, sentAt: now });
    return this.#chunks.at(-1);
  }

  #sentOffset(): number {
    const last = this.#chunks[this.#inFlight - 1];
    return last === undefined ? this.#acknowledged : last.offset + last.size;
  }

  #maySend(): boolean {
    if (this.#inFlight === 0) return true;
    if (this.#acknowledged === 0 || this.#timeouts > 0 || this.#inFlight + 1 > this.#inFlightMax) return false;
    return this.#sentOffset() < Math.min(this.outgoing.bytes.length, this.#acknowledged + this.#window.bytes);
  }

  #resendAt(): MonotonicMs {
    return this.#waitingSince + backoffMs(this.#timeouts, RESEND_MS, RESEND_MS_MAX);
  }

  /** Returns true if the transfer is falling behind the writes, and the link has time for a chunk of twice the size. */
  #mayHurry(now: MonotonicMs): boolean {
    const { bytes } = this.outgoing;
    return (
      !(bytes instanceof Uint8Array) && bytes.isBehind(this.#acknowledged) && now - this.#progressAt < RESEND_MS / 2
    );
  }
}

/** Releases the image of a transfer, if it is a stream. */
export function close({ bytes }: Pick<Outgoing, 'bytes'>): void {
  if (!(bytes instanceof Uint8Array)) bytes.close();
}
