/**
 * Reads the log from etcd. It first reads everything, and then watches for changes in revision order. A broken watch is
 * resumed from the last revision. If etcd has compacted that revision, everything is read again, and must be consistent
 * with what was read before.
 */
import { concatBytes, fromUtf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { DecodeError } from '../../base/errors.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { isClusterId, NO_INDEX, NO_TERM, type ClusterId, type LogIndex, type Term } from '../../model/ids.ts';
import type { Entry, LogId } from '../../model/cluster/log.ts';
import {
  decodeEntry,
  decodeImageHeader,
  decodeIndex,
  HEAD_KEYS,
  type ImageHeader,
  type KeyLayout,
} from './key-layout.ts';
import type { EtcdResponse, EtcdEvent, EtcdInput, EtcdKeyValue, EtcdLogEffect } from './messages.ts';
import type { EtcdRequests } from './etcd-requests.ts';

const RETRY_MS = 500;
/** The number of keys in the first page. It is halved after a page fails, and doubled after a small page. */
const KEYS_PER_PAGE = 64;
const KEYS_PER_PAGE_MAX = 2_048;
const SMALL_PAGE_BYTES: number = 1024 * 1024;
const PIECES_PER_PAGE = 2;
/** The interval between polls of `head`, which detect a silently broken watch and an unreachable etcd. */
const POLL_MS = 1_000;
/** etcd also stores each entry's key, the deletion of that key, and a new value of `head/end`. */
const ENTRY_OVERHEAD_BYTES = 300;

export interface TailHost {
  onCluster(clusterId: ClusterId, effects: EtcdLogEffect[]): void;
  onImage(lastLog: LogId, bytes: Uint8Array, effects: EtcdLogEffect[]): void;
  /** Entries are reported in order, without gaps. */
  onEntries(entries: readonly Entry[], now: MonotonicMs, effects: EtcdLogEffect[]): void;
  onLeader(leader: EtcdKeyValue | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void;
  /** Called if the keys in etcd contradict each other or earlier reads, in which case the node must stop. */
  onBroken(reason: string, effects: EtcdLogEffect[]): void;
}

/** The result of a poll. The watch must catch up with it before the next poll. */
interface Polled {
  readonly end: LogIndex;
  readonly leaderRevision: number | undefined;
  readonly revision: number;
}

interface ReadResult {
  readonly revision: number;
  readonly kvs: readonly EtcdKeyValue[];
}

export class LogTail {
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests;
  readonly #host: TailHost;
  #lastIndex: LogIndex = NO_INDEX;
  #lastTerm: Term = NO_TERM;
  #imageIndex: LogIndex = NO_INDEX;
  #imageRevision = 0;
  #bytesSinceImage = 0;
  #hasCluster = false;
  #leader: EtcdKeyValue | undefined;
  /** The revision of the last change to the leadership key that has been read. */
  #leaderKeyRevision = 0;
  /** The revision up to which everything has been read, or 0 if nothing has. */
  #revision = 0;
  #watch = 0;
  #isWatching = false;
  #keysPerPage = KEYS_PER_PAGE;
  /**
   * Whether a full read is needed. This is the case at startup, and after etcd has compacted revisions above
   * `#revision`.
   */
  #mustRead = true;
  #resumeAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #pollAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #polled: Polled | undefined;
  /** Whether a poll has failed since the watch started. */
  #hasMissed = false;

  constructor(layout: KeyLayout, requests: EtcdRequests, host: TailHost) {
    this.#layout = layout;
    this.#requests = requests;
    this.#host = host;
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex;
  }

  /** The revision at which the current image was completed, or 0 if there is none. */
  get imageRevision(): number {
    return this.#imageRevision;
  }

  /** An estimate of the space that the entries since the current image take in etcd's history. */
  get bytesSinceImage(): number {
    return this.#bytesSinceImage;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#resumeAt, this.#pollAt);
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (now >= this.#resumeAt) {
      this.#resumeAt = Number.POSITIVE_INFINITY;
      if (this.#mustRead) this.#read(undefined, [], effects);
      else this.#follow(now, effects);
    }
    if (now >= this.#pollAt) {
      this.#pollAt = now + POLL_MS;
      this.#poll(effects);
    }
  }

  onEvents(
    { watch, events, revision }: Extract<EtcdInput, { kind: 'etcdEvents' }>,
    now: MonotonicMs,
    effects: EtcdLogEffect[],
  ): void {
    if (watch !== this.#watch || !this.#isWatching) return;
    this.#requests.onEvents(revision, now);
    this.#revision = Math.max(this.#revision, revision);
    const entries: Entry[] = [];
    for (const event of events) {
      const key = keyOf(event);
      if (key === this.#layout.leader) {
        // First report the entries that were written before the leader changed.
        this.#report(entries.splice(0), now, effects);
        this.#leaderKeyRevision = event.kind === 'put' ? event.kv.modRevision : event.modRevision;
        this.#setLeader(event.kind === 'put' ? event.kv : undefined, now, effects);
      } else if (key === this.#layout.cluster) this.#onCluster(event, effects);
      else if (event.kind === 'put') this.#onPut(event.kv, entries, effects);
      else if ((this.#layout.indexOf(key) ?? Number.NEGATIVE_INFINITY) >= this.#imageIndex)
        this.#host.onBroken(`${key} was deleted`, effects);
    }
    this.#report(entries, now, effects);
  }

  onWatchEnded(
    { watch, isCompacted, refusal }: Extract<EtcdInput, { kind: 'etcdWatchEnded' }>,
    now: MonotonicMs,
  ): void {
    if (watch !== this.#watch || !this.#isWatching) return;
    if (refusal !== undefined) this.#requests.onWatch(refusal);
    this.#resume(isCompacted, now);
  }

  #resume(mustRead: boolean, now: MonotonicMs): void {
    this.#isWatching = false;
    this.#hasMissed = false;
    this.#mustRead ||= mustRead;
    this.#resumeAt = now + RETRY_MS;
  }

  // Full read at a single revision

  #read(revision: number | undefined, before: readonly EtcdKeyValue[], effects: EtcdLogEffect[]): void {
    const last = before.at(-1)?.key;
    const { from, to } = this.#layout.replicated;
    const range = { from: last === undefined ? from : `${last}\0`, to };
    const limit = this.#keysPerPage;
    const request = {
      kind: 'range',
      range,
      limit,
      isPage: true,
      ...(revision !== undefined && { revision }),
    } as const;
    const onResponse = (response: EtcdResponse, now: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (response.kind !== 'range') {
        this.#keysPerPage = Math.max(1, this.#keysPerPage >> 1);
        this.#resume(true, now);
        return;
      }
      const isSmall = response.kvs.reduce((bytes, { value }) => bytes + value.length, 0) < SMALL_PAGE_BYTES;
      this.#keysPerPage = Math.min(isSmall ? KEYS_PER_PAGE_MAX : KEYS_PER_PAGE, this.#keysPerPage * 2);
      const kvs = [...before, ...response.kvs];
      const readRevision = revision ?? response.revision;
      if (response.more) this.#read(readRevision, kvs, out);
      else this.#onRead({ revision: readRevision, kvs }, now, out);
    };
    this.#requests.send(request, onResponse, effects);
  }

  #onRead(reading: ReadResult, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const valueOf = (key: string): Uint8Array | undefined => reading.kvs.find((kv) => kv.key === key)?.value;
    const cluster = valueOf(this.#layout.cluster);
    if (cluster !== undefined) this.#adopt(cluster, effects);
    const endBytes = valueOf(this.#layout.end);
    const end = endBytes === undefined ? NO_INDEX : this.#decoded(() => decodeIndex(endBytes), effects);
    if (end === undefined) return;
    if (end < this.#lastIndex || (this.#hasCluster && cluster === undefined)) {
      this.#host.onBroken(`the log ends at entry ${end}, but this node has read ${this.#lastIndex} entries`, effects);
      return;
    }
    const image = reading.kvs.findLast(({ key }) => this.#layout.imageIndexOf(key) !== undefined);
    const header = image === undefined ? undefined : this.#decoded(() => decodeImageHeader(image.value), effects);
    if (header !== undefined && header.lastLog.index > this.#lastIndex) this.#readImage(header, [], reading, effects);
    else this.#finishRead(reading, now, effects);
  }

  #readImage(header: ImageHeader, pieces: readonly Uint8Array[], reading: ReadResult, effects: EtcdLogEffect[]): void {
    const { index } = header.lastLog;
    const range = { from: this.#layout.piece(index, pieces.length), to: this.#layout.piecesOf(index).to };
    const request = { kind: 'range', range, limit: PIECES_PER_PAGE, isPage: true, revision: reading.revision } as const;
    const onResponse = (response: EtcdResponse, now: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (response.kind !== 'range') {
        this.#resume(true, now);
        return;
      }
      const all = [...pieces, ...response.kvs.map((kv) => kv.value)];
      if (response.kvs.length > 0 && all.length < header.pieces) return this.#readImage(header, all, reading, out);
      const bytes = concatBytes(all);
      if (crc32c(bytes) !== header.crc) return this.#host.onBroken(`the state image at ${index} is damaged`, out);
      this.#lastIndex = index;
      this.#lastTerm = header.lastLog.term;
      this.#host.onImage(header.lastLog, bytes, out);
      this.#finishRead(reading, now, out);
    };
    this.#requests.send(request, onResponse, effects);
  }

  #finishRead({ revision, kvs }: ReadResult, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const entries: Entry[] = [];
    for (const kv of kvs) this.#onPut(kv, entries, effects);
    this.#report(entries, now, effects);
    this.#revision = revision;
    this.#leaderKeyRevision = revision;
    this.#mustRead = false;
    this.#follow(now, effects);
    const leader = kvs.find((kv) => kv.key === this.#layout.leader);
    this.#setLeader(leader, now, effects);
  }

  /** Watches every change after `#revision`. */
  #follow(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#watch += 1;
    this.#isWatching = true;
    this.#polled = undefined;
    // A watch that keeps failing must not postpone the polls, because their responses show that etcd is reachable.
    this.#pollAt = Math.min(this.#pollAt, now + POLL_MS);
    const range = this.#layout.replicated;
    effects.push({ kind: 'watchEtcd', watch: this.#watch, range, fromRevision: this.#revision + 1 });
  }

  #onPut(kv: EtcdKeyValue, entries: Entry[], effects: EtcdLogEffect[]): void {
    const image = this.#layout.imageIndexOf(kv.key);
    if (image !== undefined && image > this.#imageIndex) {
      this.#imageIndex = image;
      this.#imageRevision = kv.modRevision;
      this.#bytesSinceImage = 0;
      effects.push({ kind: 'imageKept', index: image });
    }
    const index = this.#layout.indexOf(kv.key);
    if (index === undefined) return;
    const entry = this.#decoded(() => decodeEntry(kv.value), effects);
    if (entry === undefined) return;
    const before = entries.at(-1)?.index ?? this.#lastIndex;
    if (entry.index !== index) this.#host.onBroken(`${kv.key} unexpectedly contains entry ${entry.index}`, effects);
    else if (index === this.#lastIndex && entry.term !== this.#lastTerm)
      this.#host.onBroken(`entry ${index} has term ${entry.term}, but previously had term ${this.#lastTerm}`, effects);
    else if (index > before + 1)
      this.#host.onBroken(`entry ${before + 1} is missing from the log; the next entry is ${index}`, effects);
    // An entry with a lower index was either written twice or is included in an image.
    else if (index === before + 1) entries.push(entry);
  }

  #report(entries: readonly Entry[], now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    for (const { data } of entries) this.#bytesSinceImage += data.length + ENTRY_OVERHEAD_BYTES;
    this.#lastIndex = last.index;
    this.#lastTerm = last.term;
    this.#host.onEntries(entries, now, effects);
  }

  #setLeader(leader: EtcdKeyValue | undefined, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    this.#leader = leader;
    this.#host.onLeader(leader, now, effects);
  }

  #onCluster(event: EtcdEvent, effects: EtcdLogEffect[]): void {
    if (event.kind === 'put') this.#adopt(event.kv.value, effects);
    else this.#host.onBroken('the cluster id was deleted', effects);
  }

  #adopt(value: Uint8Array, effects: EtcdLogEffect[]): void {
    const id = this.#decoded(() => fromUtf8(value), effects);
    if (id === undefined) return;
    this.#hasCluster = true;
    if (isClusterId(id)) this.#host.onCluster(id, effects);
    else this.#host.onBroken(`${this.#layout.cluster} does not contain a valid cluster id`, effects);
  }

  #poll(effects: EtcdLogEffect[]): void {
    const request = { kind: 'range', range: this.#layout.head, limit: HEAD_KEYS } as const;
    const watch = this.#watch;
    const onResponse = (response: EtcdResponse, now: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (watch !== this.#watch || !this.#isWatching) return;
      // The watch may still be working, or the outage that made the poll fail may have broken it silently.
      if (response.kind !== 'range') {
        this.#hasMissed = true;
        this.#pollAt = now + RETRY_MS;
        return;
      }
      // A watch does not report anything while there are no changes, so the only way to verify that it works is to
      // compare it with the polls.
      const isBehind = this.#lacks(this.#polled);
      if (isBehind || this.#hasMissed) {
        out.push({ kind: 'unwatchEtcd', watch });
        this.#resume(false, now);
        if (!isBehind) this.#resumeAt = now;
        return;
      }
      this.#requests.onWatch(undefined);
      const end = response.kvs.find(({ key }) => key === this.#layout.end);
      const leader = response.kvs.find(({ key }) => key === this.#layout.leader);
      const index = end === undefined ? NO_INDEX : this.#decoded(() => decodeIndex(end.value), out);
      if (index === undefined) return;
      this.#polled = { end: index, leaderRevision: leader?.modRevision, revision: response.revision };
    };
    this.#requests.send(request, onResponse, effects);
  }

  /** Returns true if the watch has not yet reported what the last poll found. */
  #lacks(polled: Polled | undefined): boolean {
    if (polled === undefined) return false;
    const { end, leaderRevision, revision } = polled;
    if (end > this.#lastIndex || this.#leaderKeyRevision < (leaderRevision ?? 0)) return true;
    return leaderRevision === undefined && this.#leader !== undefined && this.#leader.modRevision <= revision;
  }

  #decoded<T>(decode: () => T, effects: EtcdLogEffect[]): T | undefined {
    try {
      return decode();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#host.onBroken(`the value of a key cannot be decoded: ${error.message}`, effects);
      return undefined;
    }
  }
}

function keyOf(event: EtcdEvent): string {
  return event.kind === 'put' ? event.kv.key : event.key;
}
