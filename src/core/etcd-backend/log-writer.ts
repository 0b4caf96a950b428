/**
 * Writes the leader's log entries to etcd, in order and one batch at a time, and writes state images. Each transaction
 * is guarded by this term's leadership key. A request that gets no response is resent, so etcd may execute it twice or
 * late. This is harmless, because each batch also requires `head/end` to still hold the preceding index.
 */
import { utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type ClusterId, type LogIndex, NO_INDEX, type RequestId, type Term } from '../../model/ids.ts';
import type { Entry, SnapshotMeta } from '../../model/cluster/log.ts';
import { entrySize } from '../../wire/raft/entry.ts';
import {
  encodeEntry,
  encodeImageHeader,
  encodeIndex,
  HEAD_KEYS,
  IMAGE_PIECE_BYTES,
  type ImageHeader,
  indexIn,
  type KeyLayout,
} from './key-layout.ts';
import type { EtcdResponse, EtcdGuard, EtcdLogEffect, EtcdPut, EtcdRequest, KeyRange } from './messages.ts';
import type { EtcdRequests } from './etcd-requests.ts';
import type { HistoryKeeper, WrittenImage } from './history-keeper.ts';

/** etcd accepts 128 operations and 1.5 MiB per transaction. */
const BATCH_ENTRIES = 100;
const BATCH_BYTES = 1024 * 1024;
const RETRY_MS = 100;
/** The retry delay after etcd has rejected a request for lack of space or permission. */
const REFUSED_MS = 1_000;
const PENDING_MAX = 5_000;

/** Larger commands are rejected, because etcd would not accept them. */
export const ETCD_COMMAND_BYTES_MAX: number = BATCH_BYTES;

interface Pending {
  readonly entry: Entry;
  readonly requestId: RequestId | undefined;
}

interface PendingImage {
  readonly meta: SnapshotMeta;
  readonly header: ImageHeader;
  readonly pieces: readonly Uint8Array[];
  readonly history: Omit<WrittenImage, 'revision'>;
  written: number;
}

/** A request that was still uncommitted when this node lost leadership. */
export interface UnfinishedRequest {
  readonly requestId: RequestId;
  /** Whether its entries may be in the log, or may still be written. */
  readonly mayBeWritten: boolean;
}

export class LogWriter {
  readonly #term: Term;
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests;
  readonly #history: HistoryKeeper;
  /** Called when the leadership key has been deleted or belongs to another node. */
  readonly #onDeposed: (now: MonotonicMs, effects: EtcdLogEffect[]) => void;
  #pending: Pending[] = [];
  #lastIndex: LogIndex;
  /** Entries after this index have never been sent. */
  #sentThrough: LogIndex;
  /** The last index that etcd has confirmed. `LogTail` may not have read that far yet. */
  #writtenThrough: LogIndex;
  /** The value of `head/end`, as far as this node knows. */
  #end: LogIndex;
  #isWaiting = false;
  #sendAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #image: PendingImage | undefined;
  #imageAt: MonotonicMs = Number.POSITIVE_INFINITY;
  /** The ID of a new cluster, which is written together with the first entry. */
  #newClusterId: ClusterId | undefined;
  #isOver = false;

  constructor(
    { term, lastIndex, creates }: { term: Term; lastIndex: LogIndex; creates: ClusterId | undefined },
    parts: {
      readonly layout: KeyLayout;
      readonly requests: EtcdRequests;
      readonly history: HistoryKeeper;
      readonly onDeposed: (now: MonotonicMs, effects: EtcdLogEffect[]) => void;
    },
  ) {
    this.#term = term;
    this.#lastIndex = lastIndex;
    this.#sentThrough = lastIndex;
    this.#writtenThrough = lastIndex;
    this.#end = lastIndex;
    this.#newClusterId = creates;
    this.#layout = parts.layout;
    this.#requests = parts.requests;
    this.#history = parts.history;
    this.#onDeposed = parts.onDeposed;
  }

  /** The index of the last appended entry. */
  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  get isFull(): boolean {
    return this.#pending.length >= PENDING_MAX;
  }

  get isWritingImage(): boolean {
    return this.#image !== undefined;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#sendAt, this.#imageAt);
  }

  /** Appends an entry. It is sent at the end of the turn. */
  append(kind: Entry['kind'], data: Uint8Array, requestId: RequestId | undefined, now: MonotonicMs): void {
    const index = (this.#lastIndex + 1) as LogIndex;
    this.#lastIndex = index;
    this.#pending.push({ entry: { index, term: this.#term, kind, data }, requestId });
    if (!this.#isWaiting) this.#sendAt = now;
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (now >= this.#sendAt && !this.#isWaiting) this.#send(effects);
    if (now >= this.#imageAt) this.#writeImage(effects);
  }

  /** Returns the request that this entry completes, if there is one. */
  onCommitted({ index }: Entry): RequestId | undefined {
    const first = this.#pending[0];
    if (first === undefined || first.entry.index !== index) return undefined;
    this.#pending.shift();
    // A request with several items is complete when its last item is committed.
    return this.#pending[0]?.requestId === first.requestId ? undefined : first.requestId;
  }

  /** Stops writing because this node is no longer the leader. Returns the requests that were not committed. */
  end(): UnfinishedRequest[] {
    this.#isOver = true;
    const unfinished = new Map<RequestId, UnfinishedRequest>();
    for (const { entry, requestId } of this.#pending) {
      if (requestId === undefined || unfinished.has(requestId)) continue;
      unfinished.set(requestId, { requestId, mayBeWritten: entry.index <= this.#sentThrough });
    }
    return [...unfinished.values()];
  }

  /** Writes a state image, and then deletes the entries that it includes. Only one image is written at a time. */
  keepImage(meta: SnapshotMeta, bytes: Uint8Array, history: PendingImage['history'], now: MonotonicMs): void {
    const pieces: Uint8Array[] = [];
    for (let at = 0; at < bytes.length; at += IMAGE_PIECE_BYTES)
      pieces.push(bytes.subarray(at, at + IMAGE_PIECE_BYTES));
    const header = { lastLog: meta.lastLog, pieces: pieces.length, crc: crc32c(bytes) };
    this.#image = { meta, header, pieces, history, written: 0 };
    this.#imageAt = now;
  }

  #txn(
    { puts, deletes = [], after }: { puts: readonly EtcdPut[]; deletes?: readonly KeyRange[]; after?: EtcdGuard },
    onResponse: (response: EtcdResponse, now: MonotonicMs, effects: EtcdLogEffect[]) => void,
    effects: EtcdLogEffect[],
  ): void {
    const guards = [{ key: this.#layout.leader, createRevision: this.#term }];
    const request: EtcdRequest = {
      kind: 'txn',
      guards: after === undefined ? guards : [...guards, after],
      puts,
      deletes,
    };
    this.#requests.send(
      request,
      (response, now, out) => {
        if (this.#isOver) return;
        if (response.kind !== 'txn' || response.succeeded) onResponse(response, now, out);
        else if (after === undefined) this.#onDeposed(now, out);
        else this.#learnEnd(out);
      },
      effects,
    );
  }

  #send(effects: EtcdLogEffect[]): void {
    this.#sendAt = Number.POSITIVE_INFINITY;
    const puts: EtcdPut[] = [];
    let bytes = 0;
    let through = this.#writtenThrough;
    for (const { entry } of this.#pending) {
      if (entry.index <= this.#writtenThrough) continue;
      bytes += entrySize(entry);
      if (puts.length > 0 && (puts.length >= BATCH_ENTRIES || bytes > BATCH_BYTES)) break;
      puts.push({ key: this.#layout.entry(entry.index), value: encodeEntry(entry) });
      through = entry.index;
    }
    if (puts.length === 0) return;
    // The cluster ID must precede the entries, because watches report a transaction's writes in order.
    if (this.#newClusterId !== undefined) puts.unshift({ key: this.#layout.cluster, value: utf8(this.#newClusterId) });
    puts.push({ key: this.#layout.end, value: encodeIndex(through) });
    if (through > this.#sentThrough) this.#sentThrough = through;
    this.#isWaiting = true;
    const { end } = this.#layout;
    const after =
      this.#end === NO_INDEX ? { key: end, createRevision: 0 } : { key: end, value: encodeIndex(this.#end) };
    this.#txn({ puts, after }, (response, now) => this.#onSent(response, through, now), effects);
  }

  /**
   * Finds out why a guard failed. Either another node is the leader, or an earlier attempt has already written the
   * batch.
   */
  #learnEnd(effects: EtcdLogEffect[]): void {
    const { head, leader, end } = this.#layout;
    const onResponse = (response: EtcdResponse, now: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (this.#isOver) return;
      this.#isWaiting = false;
      this.#sendAt = now;
      if (response.kind !== 'range') {
        this.#sendAt = now + retryMs(response);
        return;
      }
      const valueOf = response.kvs.find(({ key }) => key === end)?.value;
      const leaderKey = response.kvs.find(({ key }) => key === leader);
      const index = valueOf === undefined ? NO_INDEX : indexIn(valueOf);
      if (leaderKey?.createRevision !== this.#term || index === undefined) {
        this.#onDeposed(now, out);
        return;
      }
      this.#end = index;
      if (index > this.#writtenThrough) this.#writtenThrough = index;
      if (index !== NO_INDEX) this.#newClusterId = undefined;
    };
    this.#requests.send({ kind: 'range', range: head, limit: HEAD_KEYS }, onResponse, effects);
  }

  #onSent(response: EtcdResponse, through: LogIndex, now: MonotonicMs): void {
    this.#isWaiting = false;
    if (response.kind !== 'txn') {
      this.#sendAt = now + retryMs(response);
      return;
    }
    this.#newClusterId = undefined;
    this.#writtenThrough = through;
    this.#end = through;
    if (this.#lastIndex > through) this.#sendAt = now;
  }

  #writeImage(effects: EtcdLogEffect[]): void {
    this.#imageAt = Number.POSITIVE_INFINITY;
    const image = this.#image;
    if (image === undefined) return;
    const { meta, pieces, written } = image;
    const { index } = meta.lastLog;
    const value = pieces[written];
    if (value !== undefined) {
      this.#txn(
        { puts: [{ key: this.#layout.piece(index, written), value }] },
        (response, now) => {
          if (response.kind === 'txn') image.written += 1;
          this.#imageAt = response.kind === 'txn' ? now : now + retryMs(response);
        },
        effects,
      );
      return;
    }
    const header = { key: this.#layout.image(index), value: encodeImageHeader(image.header) };
    const deletes = [this.#layout.entriesBelow(index), ...this.#layout.imagesBelow(index)];
    this.#txn(
      { puts: [header], deletes },
      (response, now) => {
        if (response.kind === 'txn') {
          this.#image = undefined;
          this.#history.onImageWritten({ ...image.history, revision: response.revision }, now);
        } else this.#imageAt = now + retryMs(response);
      },
      effects,
    );
  }
}

function retryMs(response: EtcdResponse): number {
  return response.kind === 'failed' && response.isRefused ? REFUSED_MS : RETRY_MS;
}
