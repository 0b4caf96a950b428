/**
 * Writes to one client. Responses are sent immediately, and stream records as fast as the client reads them. As with a
 * Serf agent, a slow client loses the records that exceed a limit, and never blocks the node. See serf-wire.md 20.5.
 */
import type { Socket } from 'node:net';

/** A Serf agent has the same limit. */
const RECORDS_MAX = 512;
const RECORD_BYTES_MAX = 1024 * 1024;
/** The limit for the socket's buffer, because records in it can no longer be dropped. */
const SOCKET_BYTES_MAX = 64 * 1024;

/** The queue of one stream. */
export interface RecordSink {
  /** Adds a record, or drops it if the queue is full. */
  push(record: Uint8Array): void;
  /** Ends the stream. Queued records are still sent, but new ones are ignored. */
  end(): void;
}

interface Queue {
  readonly records: Uint8Array[];
  /**
   * Creates a record that reports how many records were dropped. This is undefined if the stream has no such record.
   */
  readonly noticeOf: ((lost: number) => Uint8Array) | undefined;
  bytes: number;
  lost: number;
  isEnded: boolean;
}

export class Outlet {
  readonly #socket: Socket;
  readonly #onLost: () => void;
  readonly #queues: Set<Queue> = new Set();

  /** `onLost` is called for each dropped record. */
  constructor(socket: Socket, onLost: () => void) {
    this.#socket = socket;
    this.#onLost = onLost;
    socket.on('drain', () => this.#flush());
  }

  /** Sends a response ahead of any queued records, because the client may be waiting for it. */
  answer(bytes: Uint8Array): void {
    if (this.#socket.writable) this.#socket.write(bytes);
  }

  /** Whether the client has stopped reading its responses. */
  get isClogged(): boolean {
    return this.#socket.writableLength > SOCKET_BYTES_MAX;
  }

  /** Opens a queue that holds at most `sizeMax` records. */
  open(noticeOf?: (lost: number) => Uint8Array, sizeMax: number = RECORDS_MAX): RecordSink {
    const queue: Queue = { records: [], noticeOf, bytes: 0, lost: 0, isEnded: false };
    this.#queues.add(queue);
    return {
      push: (record) => {
        if (queue.isEnded) return;
        if (queue.records.length >= sizeMax || queue.bytes + record.length > RECORD_BYTES_MAX) {
          queue.lost += 1;
          this.#onLost();
          return;
        }
        queue.records.push(record);
        queue.bytes += record.length;
        this.#flush();
      },
      end: () => {
        queue.isEnded = true;
        if (queue.records.length === 0) this.#queues.delete(queue);
      },
    };
  }

  /** Discards all queued records. */
  close(): void {
    this.#queues.clear();
  }

  /** Sends one record per stream in round-robin order, until the socket's buffer is full. */
  #flush(): void {
    for (let isMoving = true; isMoving; ) {
      isMoving = false;
      for (const queue of this.#queues) {
        if (this.#socket.writableLength > SOCKET_BYTES_MAX) return;
        isMoving = this.#sendOne(queue) || isMoving;
      }
    }
  }

  #sendOne(queue: Queue): boolean {
    const record = queue.records.shift();
    if (record === undefined) {
      if (queue.lost > 0 && queue.noticeOf !== undefined) this.answer(queue.noticeOf(queue.lost));
      queue.lost = 0;
      if (queue.isEnded) this.#queues.delete(queue);
      return false;
    }
    queue.bytes -= record.length;
    this.answer(record);
    return true;
  }
}
