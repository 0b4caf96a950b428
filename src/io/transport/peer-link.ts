/**
 * The outgoing link to one peer (raft.md 12.5). Its main connection carries frames in order. While that has a backlog,
 * urgent frames take an express connection, because they could not overtake the data that TCP has already accepted.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import type { BacklogChange } from '../../model/cluster/link-backlog.ts';
import { type Dialer, PeerConnection, SMALL_FRAME_BYTES_MAX } from './peer-connection.ts';
import { SendQueue, type Uplink } from './send-queue.ts';

/** The minimum interval between reconnection attempts. */
export const REDIAL_MS = 1_000;
/** Unused connections are closed after this time. */
export const UNUSED_MS = 30_000;
/** The minimum timeout for a backlog that does not advance. Reconnecting would lose a partly sent frame. */
export const STALLED_MS = 3_000;
/** The maximum number of bytes queued per connection. Further frames are dropped. It exceeds the largest frame. */
export const QUEUED_BYTES_MAX: number = 16 * 1024 * 1024;

interface LinkEvents {
  opened(): void;
  backlog(change: BacklogChange): void;
  /** Called once if the link fails, but not if it is closed. */
  broken(): void;
}

export class PeerLink {
  readonly endpoint: Endpoint;
  /** Whether the link is due to be flushed at the end of this turn. */
  isFlushDue = false;
  readonly #dialer: Dialer;
  readonly #events: LinkEvents;
  readonly #main: PeerConnection;
  readonly #queue: SendQueue;
  #express: PeerConnection | undefined;
  #expressDialedAt: number = Number.NEGATIVE_INFINITY;
  #expressUsedAt: number = Number.NEGATIVE_INFINITY;
  #hasExpressFailed = false;
  #usedAt: number;
  #isClosed = false;

  constructor(endpoint: Endpoint, dialer: Dialer & Uplink, events: LinkEvents) {
    this.endpoint = endpoint;
    this.#dialer = dialer;
    this.#events = events;
    this.#usedAt = dialer.now();
    this.#main = new PeerConnection(endpoint, dialer, {
      message: (bytes) => this.#queue.push(bytes, dialer.now()),
      opened: events.opened,
      marksReturned: (count) => {
        const now = dialer.now();
        for (let i = 0; i < count; i++) this.#queue.onMarkReturned(now);
        this.#pump();
      },
      ended: () => this.#break(),
    });
    const { stream } = this.#main;
    this.#queue = new SendQueue(
      {
        write: (bytes, from, to) => stream.send(bytes, from, to),
        mark: () => stream.mark(),
        onBacklog: events.backlog,
      },
      dialer,
    );
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the link is waiting for the peer, so that {@link sweep} must be called soon. */
  get isWaiting(): boolean {
    return this.#main.isWaiting || this.#queue.hasBacklog || this.#express?.isWaiting === true;
  }

  /** Queues a frame until the next {@link flush}. Returns false if it was dropped. */
  gather(bytes: Uint8Array, isRoutine: boolean, isUrgent: boolean): boolean {
    const now = this.#dialer.now();
    this.#usedAt = now;
    if (isUrgent && this.#queue.hasBacklog && bytes.length <= SMALL_FRAME_BYTES_MAX) {
      const express = this.#useExpress(now);
      if (express?.isOpen !== true && !this.#queue.isMidMessage) {
        this.#main.stream.send(bytes);
        return true;
      }
      if (express !== undefined && express.stream.waitingBytes <= QUEUED_BYTES_MAX) {
        express.gather(bytes, isRoutine, now);
        return true;
      }
    }
    if (this.#queue.waitingBytes + this.#main.stream.waitingBytes > QUEUED_BYTES_MAX) return false;
    this.#main.gather(bytes, isRoutine, now);
    return true;
  }

  flush(): void {
    this.isFlushDue = false;
    if (this.#isClosed) return;
    this.#express?.flush();
    this.#main.flush();
    this.#pump();
  }

  /** Closes the connections that are unused, or that have waited for the peer for longer than the timeout. */
  sweep(timeoutMs: number, now: number): void {
    const isExpressSilent = (this.#express?.silentMs(now) ?? 0) > timeoutMs;
    if (isExpressSilent || now - this.#expressUsedAt > UNUSED_MS) this.#closeExpress(isExpressSilent);
    if (this.#queue.hasBacklog && this.#main.isOpen) {
      if (this.#queue.stalledMs(now) > Math.max(timeoutMs, STALLED_MS)) this.#break();
    } else if (this.#main.silentMs(now) > timeoutMs) this.#break();
    else if (now - this.#usedAt > UNUSED_MS) this.close();
  }

  close(): void {
    this.#isClosed = true;
    this.#main.stream.close();
    this.#express?.stream.close();
    this.#queue.clear();
  }

  #break(): void {
    if (this.#isClosed) return;
    this.close();
    this.#events.broken();
  }

  /** Bulk data waits for the express connection's handshakes, which can take longer than an election timeout. */
  #pump(): void {
    if (!this.#queue.hasBacklog) return;
    const now = this.#dialer.now();
    this.#usedAt = now;
    if (this.#useExpress(now)?.isOpen === true || this.#hasExpressFailed)
      this.#main.stream.inOneWrite(() => this.#queue.pump(now));
  }

  #useExpress(now: number): PeerConnection | undefined {
    this.#expressUsedAt = now;
    if (this.#express !== undefined || now - this.#expressDialedAt < REDIAL_MS) return this.#express;
    this.#expressDialedAt = now;
    this.#express = new PeerConnection(this.endpoint, this.#dialer, {
      message: (bytes) => this.#express?.stream.send(bytes),
      opened: () => this.#pump(),
      ended: () => this.#closeExpress(true),
    });
    return this.#express;
  }

  #closeExpress(hasFailed: boolean): void {
    this.#express?.stream.close();
    this.#express = undefined;
    this.#hasExpressFailed = hasFailed;
    this.#pump();
  }
}
