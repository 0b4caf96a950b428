/**
 * Writes to one client. Responses are sent immediately, and stream records are sent as fast as the client reads them.
 * As with a Serf agent, records are dropped if a slow client's queue is full, so the client never blocks the node. See
 * serf-wire.md 20.5.
 */
import type { Socket } from 'node:net';

/** The maximum number of queued records per stream, which is the same as in a Serf agent. */
const RECORDS_MAX = 512;
const RECORD_BYTES_MAX = 1024 * 1024;
/**
 * The maximum amount of data in the socket's buffer. It is kept small because records cannot be dropped once they have
 * been written to it.
 */
const SOCKET_BYTES_MAX = 64 * 1024;

/** The send queue for one stream. */
export interface RecordSink {
  /** Adds a record, or drops it if the queue is full. */
  push(record: Uint8Array): void;
  /** Ends the stream. Queued records are still sent, but new ones are ignored. */
  end(): void;
}

interface Queue {
  readonly records: Uint8Array[];
  /**
   * Creates a record that reports how many records were dropped. It is undefined for streams that do not support such a
   * notice.
   */
  readonly noticeOf: ((lost: number) => Uint8Array) | undefined;
  bytes: number;
  lost: number;
  isEnded: boolean;
}

export class ClientWriter {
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
  respond(bytes: Uint8Array): void {
    if (this.#socket.writable) this.#socket.write(bytes);
  }

  /** Whether the client has stopped reading its responses. */
  get isBackedUp(): boolean {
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
    for (let isMoving = true; isMoving;) {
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
      if (queue.lost > 0 && queue.noticeOf !== undefined) this.respond(queue.noticeOf(queue.lost));
      queue.lost = 0;
      if (queue.isEnded) this.#queues.delete(queue);
      return false;
    }
    queue.bytes -= record.length;
    this.respond(record);
    return true;
  }
}
