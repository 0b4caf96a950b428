/**
 * Shared memory between a node and its log writer thread, which waits on this memory. Nearly all requests append
 * entries, and these are passed through the shared memory, because cloning a message and waking an event loop costs as
 * much as a sync on a fast disk. Other requests go through the thread's port.
 *
 * Requests are numbered consecutively from 1, which keeps them in order across the two channels.
 */
import type { LogIndex, Term } from '../../model/ids.ts';
import type { LogReply, LogRequest } from './disk-log-messages.ts';

/** The number of slots, which exceeds the number of batches that Raft has in flight. */
const SLOTS = 4;
/** A slot holds two full entries of client writes. Memory that is never written is not resident. */
export const PAYLOAD_BYTES_MAX: number = 1_088 * 1024;
/** The numeric fields in a slot. The request fields come first, followed by the reply fields. */
const FIELD = { id: 0, size: 1, records: 2, first: 3, count: 4, term: 5, commit: 6, bytes: 7, syncMs: 8 } as const;
const FIELDS = 9;
/**
 * The index of the request counter. The memory starts with one integer per slot that marks the slot as filled, followed
 * by this counter, which wraps around.
 */
const POSTED: number = SLOTS;
const HEAD_BYTES = 32;
const PAYLOADS_AT: number = HEAD_BYTES + SLOTS * FIELDS * 8;

/** A reply in transit to the node. A number is the ID of a completed request that occupies a slot. */
export type PackedReply = LogReply | number;

export class LogMailbox {
  readonly memory: SharedArrayBuffer;
  readonly #head: Int32Array;
  readonly #fields: Float64Array;
  readonly #payloads: Uint8Array;
  /** The ID of the last request that the log thread has taken. Only that thread uses this field. */
  #taken = 0;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(PAYLOADS_AT + SLOTS * PAYLOAD_BYTES_MAX)) {
    this.memory = memory;
    this.#head = new Int32Array(memory, 0, POSTED + 1);
    this.#fields = new Float64Array(memory, HEAD_BYTES, SLOTS * FIELDS);
    this.#payloads = new Uint8Array(memory, PAYLOADS_AT);
  }

  /** Posts a request from the node's thread. `byPort` is called to send a request that cannot use a slot. */
  post(request: LogRequest, byPort: () => void): void {
    if (!this.#fill(request)) byPort();
    Atomics.add(this.#head, POSTED, 1);
    Atomics.notify(this.#head, POSTED);
  }

  /** Unpacks a reply in the node's thread, and frees the slots of the completed requests. */
  unpack(packed: PackedReply): LogReply {
    const reply: LogReply =
      typeof packed === 'number'
        ? {
            kind: 'done',
            ids: [packed],
            bytes: this.#get(packed, FIELD.bytes),
            syncMs: this.#get(packed, FIELD.syncMs),
          }
        : packed;
    if (reply.kind === 'done')
      for (const id of reply.ids) if (this.#holds(id)) Atomics.store(this.#head, id % SLOTS, 0);
    return reply;
  }

  /** Blocks the log thread until there is a request. Returns false if none arrives within `limitMs`. */
  wait(limitMs: number): boolean {
    return Atomics.wait(this.#head, POSTED, this.#taken | 0, limitMs) !== 'timed-out';
  }

  /** Waits for a request without a timeout and without blocking the thread. */
  async posted(): Promise<void> {
    await Atomics.waitAsync(this.#head, POSTED, this.#taken | 0).value;
  }

  /** Returns the next request to the log thread. The payload remains valid until the response is sent. */
  take(fromPort: () => LogRequest): LogRequest | undefined {
    if (Atomics.load(this.#head, POSTED) === (this.#taken | 0)) return undefined;
    this.#taken += 1;
    const id = this.#taken;
    if (!this.#holds(id)) return fromPort();
    const at = (id % SLOTS) * PAYLOAD_BYTES_MAX;
    const run = {
      first: this.#get(id, FIELD.first) as LogIndex,
      count: this.#get(id, FIELD.count),
      term: this.#get(id, FIELD.term) as Term,
    };
    const batch = {
      payload: this.#payloads.subarray(at, at + this.#get(id, FIELD.size)),
      recordCount: this.#get(id, FIELD.records),
      hardState: undefined,
      truncateFrom: undefined,
      runs: [run],
      commitHint: this.#get(id, FIELD.commit) as LogIndex,
    };
    return { kind: 'persist', id, batch };
  }

  /** Packs a reply in the log thread. */
  pack(reply: LogReply): PackedReply {
    if (reply.kind !== 'done' || reply.ids.length !== 1 || reply.syncMs === undefined) return reply;
    const id = reply.ids[0] as number;
    if (!this.#holds(id)) return reply;
    this.#set(id, FIELD.bytes, reply.bytes);
    this.#set(id, FIELD.syncMs, reply.syncMs);
    return id;
  }

  #fill(request: LogRequest): boolean {
    const { id } = request;
    if (request.kind !== 'persist' || Atomics.load(this.#head, id % SLOTS) !== 0) return false;
    const { payload, recordCount, hardState, truncateFrom, runs, commitHint } = request.batch;
    const run = runs.length === 1 && hardState === undefined && truncateFrom === undefined ? runs[0] : undefined;
    if (run === undefined || commitHint === undefined || payload.length > PAYLOAD_BYTES_MAX) return false;
    this.#payloads.set(payload, (id % SLOTS) * PAYLOAD_BYTES_MAX);
    this.#set(id, FIELD.id, id);
    this.#set(id, FIELD.size, payload.length);
    this.#set(id, FIELD.records, recordCount);
    this.#set(id, FIELD.first, run.first);
    this.#set(id, FIELD.count, run.count);
    this.#set(id, FIELD.term, run.term);
    this.#set(id, FIELD.commit, commitHint);
    Atomics.store(this.#head, id % SLOTS, 1);
    return true;
  }

  #holds(id: number): boolean {
    return Atomics.load(this.#head, id % SLOTS) === 1 && this.#get(id, FIELD.id) === id;
  }

  #get(id: number, field: number): number {
    return this.#fields[(id % SLOTS) * FIELDS + field] as number;
  }

  #set(id: number, field: number, value: number): void {
    this.#fields[(id % SLOTS) * FIELDS + field] = value;
  }
}
