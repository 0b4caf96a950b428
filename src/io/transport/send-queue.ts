/**
 * Paces the messages on a peer link, so that bulk data waits here instead of in the network, where it would delay all
 * other traffic (raft.md 12.5). The data is interleaved with marks, which the peer acknowledges in order. This class
 * performs no I/O, and the simulator uses it too.
 */
import { type Flight, SendWindow, type WindowSettings } from '../../base/send-window.ts';
import type { BacklogChange } from '../../model/cluster/link-backlog.ts';

const KIB = 1_024;
/** Without a backlog, messages up to this size never wait, and marks are this far apart. */
const SMALL_BYTES: number = 16 * KIB;
/** A link has a backlog while messages are waiting, or more than this is in flight. */
const BACKLOG_BYTES: number = 2 * SMALL_BYTES;
/** The windows start small, because the links to all peers may share one bottleneck. */
const WINDOW: WindowSettings = { bytesMin: 4 * KIB, initialBytes: 24 * KIB, bytesMax: 8 * KIB * KIB, marginMs: 50 };
const SLICE_BYTES_MIN: number = 4 * KIB;
/** Receivers accept only 1,000 marks per second, so a mark follows a slice of this duration, or this interval. */
const SLICE_MS = 12;
const MARK_INTERVAL_MS = 4;
const REPORT_INTERVAL_MS = 100;
/**
 * A path is measured again once all of a node's backlogs have been close to the smallest window for this long. The
 * delay is then caused by a new route or by other traffic, to which the node would otherwise yield completely.
 */
const STARVED_MS = 2_000;
/** It is also measured again after this long without bulk data. Sooner, other nodes' queues could distort it. */
const QUIET_MS = 30_000;

export interface QueueOutput {
  write(message: Uint8Array, from: number, to: number): void;
  /** Sends a mark. `onMarkReturned` must be called once the peer has received everything before it. */
  mark(): void;
  onBacklog(change: BacklogChange): void;
}

/** The state that all links of a node share. */
export interface Uplink {
  /** The last time that any backlog advanced with a window well above the minimum. */
  bulkAt: number;
}

export class SendQueue {
  readonly #output: QueueOutput;
  readonly #uplink: Uplink;
  readonly #waiting: Uint8Array[] = [];
  readonly #marks: Flight[] = [];
  #window: SendWindow = new SendWindow(WINDOW);
  #measuredAt: number | undefined;
  /** The number of bytes of the first waiting message that have been written. */
  #offset = 0;
  #waitingBytes = 0;
  #markedBytes = 0;
  #unmarkedBytes = 0;
  #markedAt: number = Number.NEGATIVE_INFINITY;
  #reportedAt: number = Number.NEGATIVE_INFINITY;
  #advancedAt: number | undefined;

  constructor(output: QueueOutput, uplink: Uplink) {
    this.#output = output;
    this.#uplink = uplink;
  }

  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  get hasBacklog(): boolean {
    return this.#advancedAt !== undefined;
  }

  /** Whether a message has been written only in part, so that no other one can be written. */
  get isMidMessage(): boolean {
    return this.#offset > 0;
  }

  /** Returns how long the backlog has not advanced, or 0 if there is none. */
  stalledMs(now: number): number {
    return now - (this.#advancedAt ?? now);
  }

  /** Writes a small message immediately unless there is a backlog. Any other message waits for {@link pump}. */
  push(message: Uint8Array, now: number): void {
    this.#measuredAt ??= now;
    if (!this.hasBacklog && message.length <= Math.max(SMALL_BYTES, BACKLOG_BYTES - this.#markedBytes)) {
      this.#write(message, 0, message.length);
      this.#markIfDue(now);
    } else {
      this.#waiting.push(message);
      this.#waitingBytes += message.length;
    }
    if (this.hasBacklog || this.#isDrained()) return;
    this.#advancedAt = now;
    const wasPaused = this.#window.onResumed(now);
    if (this.#isUnusedFor(QUIET_MS, now)) this.#remeasure(new SendWindow(WINDOW, this.#window), now);
    else if (wasPaused) this.#markPath(now);
    this.#output.onBacklog('started');
  }

  /** Writes as much of the backlog as the window allows. */
  pump(now: number): void {
    if (!this.hasBacklog) return;
    while (this.#waiting.length > 0 && this.#markedBytes < this.#window.bytes) {
      const message = this.#waiting[0] as Uint8Array;
      const end = Math.min(message.length, this.#offset + Math.max(1, this.#sliceBytes() - this.#unmarkedBytes));
      this.#write(message, this.#offset, end);
      this.#waitingBytes -= end - this.#offset;
      this.#offset = end === message.length ? 0 : end;
      if (this.#offset === 0) this.#waiting.shift();
      this.#markIfDue(now);
    }
    this.#markIfDue(now);
    if (this.#isDrained()) this.clear();
  }

  onMarkReturned(now: number): void {
    const mark = this.#marks.shift();
    if (mark === undefined) return;
    this.#markedBytes -= mark.size;
    this.#window.onDelivered(mark, now);
    // The mark that only measures the path also passes through a link that drops large packets.
    if (!this.hasBacklog || mark.size === 0) return;
    this.#advancedAt = now;
    if (this.#window.bytes > 2 * WINDOW.bytesMin) this.#uplink.bulkAt = now;
    if (this.#isUnusedFor(STARVED_MS, now)) this.#remeasure(new SendWindow(WINDOW), now);
    if (now - this.#reportedAt < REPORT_INTERVAL_MS) return;
    this.#reportedAt = now;
    this.#output.onBacklog('advanced');
  }

  /** Ends the backlog, and drops the waiting messages. */
  clear(): void {
    if (!this.hasBacklog) return;
    this.#waiting.length = 0;
    this.#waitingBytes = 0;
    this.#advancedAt = undefined;
    this.#output.onBacklog('ended');
  }

  #isUnusedFor(ms: number, now: number): boolean {
    return now - Math.max(this.#uplink.bulkAt, this.#measuredAt ?? now) > ms;
  }

  #remeasure(window: SendWindow, now: number): void {
    this.#window = window;
    this.#measuredAt = now;
    this.#markPath(now);
  }

  /** Sends a mark that measures only the round trip. It must not count as progress of the backlog. */
  #markPath(now: number): void {
    this.#unmarkedBytes = 0;
    this.#mark(now);
  }

  #isDrained(): boolean {
    return this.#waiting.length === 0 && this.#markedBytes <= BACKLOG_BYTES;
  }

  #sliceBytes(): number {
    return Math.max(SLICE_BYTES_MIN, Math.ceil(this.#window.bytesPerMs * SLICE_MS));
  }

  #write(message: Uint8Array, from: number, to: number): void {
    this.#unmarkedBytes += to - from;
    this.#output.write(message, from, to);
  }

  #markIfDue(now: number): void {
    const isSliceFull = this.#unmarkedBytes >= Math.max(this.#sliceBytes(), this.hasBacklog ? 0 : SMALL_BYTES);
    if (isSliceFull || (this.#unmarkedBytes >= SMALL_BYTES && now - this.#markedAt >= MARK_INTERVAL_MS))
      this.#mark(now);
  }

  #mark(now: number): void {
    this.#markedBytes += this.#unmarkedBytes;
    this.#marks.push({ size: this.#unmarkedBytes, inFlightBytes: this.#markedBytes, sentAt: now });
    this.#unmarkedBytes = 0;
    this.#markedAt = now;
    this.#output.mark();
  }
}
