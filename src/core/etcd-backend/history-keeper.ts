/**
 * Keeps the leader's writes from filling etcd. Deleted keys free no space until etcd's history is compacted, which etcd
 * never does by default. Compaction applies to all of etcd's keys, so the leader compacts only an etcd that has no other
 * keys. Otherwise, it counts the bytes that it leaves behind, and reports when nobody else discards them.
 *
 * The count is stored in the key `uncompacted`, so that it survives restarts. Once etcd's history has been compacted past the
 * creation of that key, the count starts again.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { EtcdRequests } from './etcd-requests.ts';
import { encodeIndex, indexIn, type KeyLayout } from './key-layout.ts';
import type { EtcdLogEffect, EtcdRequest, EtcdResponse, KeyRange } from './messages.ts';

const MIB: number = 1024 * 1024;
/** The history that is reported if etcd has never been compacted. Its default quota is 2 GiB. */
const NEVER_COMPACTED_BYTES: number = 64 * MIB;
/** The history that is reported in any case. An etcd that compacts once an hour normally has less. */
const HISTORY_BYTES_MAX: number = 512 * MIB;
/** The interval between checks while a request fails, or while the history is reported. */
const RECHECK_MS = 10_000;
/** etcd has no status code that identifies this error. */
const COMPACTED = 'required revision has been compacted';

export interface WrittenImage {
  /** The revision at which the image was completed. */
  readonly revision: number;
  /** The revision of the image that it replaces, or 0. The history since then remains for slow nodes. */
  readonly replaces: number;
  /** The space that the image and the entries since the previous one take in etcd. */
  readonly bytes: number;
}

/** A sequence of requests. Each `yield` returns etcd's response. */
type Steps<Result> = Generator<EtcdRequest, Result, EtcdResponse>;

export class HistoryKeeper {
  readonly #term: Term;
  readonly #layout: KeyLayout;
  readonly #requests: EtcdRequests;
  /** The latest image, with the bytes of all images that have been neither compacted nor counted. */
  #image: WrittenImage | undefined;
  #checkAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #isChecking = false;
  #isTooLong = false;
  #isOver = false;

  constructor(term: Term, layout: KeyLayout, requests: EtcdRequests) {
    this.#term = term;
    this.#layout = layout;
    this.#requests = requests;
  }

  /** Whether so much history has accumulated that the operator must arrange for its compaction. */
  get isTooLong(): boolean {
    return this.#isTooLong;
  }

  nextDeadline(): MonotonicMs {
    return this.#isChecking ? Number.POSITIVE_INFINITY : this.#checkAt;
  }

  onImageWritten(image: WrittenImage, now: MonotonicMs): void {
    this.#image = { ...image, bytes: image.bytes + (this.#image?.bytes ?? 0) };
    this.#checkAt = now;
  }

  tick(now: MonotonicMs, effects: EtcdLogEffect[]): void {
    if (now < this.nextDeadline()) return;
    this.#isChecking = true;
    this.#checkAt = Number.POSITIVE_INFINITY;
    const steps = this.#check();
    this.#advance(steps, steps.next(), now, effects);
  }

  /** Stops because this node is no longer the leader. */
  end(): void {
    this.#isOver = true;
  }

  #advance(
    steps: Steps<void>,
    step: IteratorResult<EtcdRequest, void>,
    now: MonotonicMs,
    effects: EtcdLogEffect[],
  ): void {
    const finish = (at: MonotonicMs, mustRepeat: boolean): void => {
      this.#isChecking = false;
      if (mustRepeat) this.#checkAt = Math.min(this.#checkAt, at + RECHECK_MS);
    };
    if (step.done === true) return finish(now, this.#isTooLong);
    const onResponse = (response: EtcdResponse, at: MonotonicMs, out: EtcdLogEffect[]): void => {
      if (this.#isOver) return;
      if (response.kind === 'failed' && !response.isRefused) finish(at, true);
      else this.#advance(steps, steps.next(response), at, out);
    };
    this.#requests.send(step.value, onResponse, effects);
  }

  *#check(): Steps<void> {
    const image = this.#image;
    const added = image === undefined || (yield* this.#compact(image)) ? 0 : image.bytes;
    const bytes = yield* this.#count(added);
    // Another image may have been written in the meantime.
    const latest = this.#image;
    this.#image = latest && latest !== image ? { ...latest, bytes: latest.bytes - (image?.bytes ?? 0) } : undefined;
    this.#isTooLong =
      bytes >= HISTORY_BYTES_MAX || (bytes >= NEVER_COMPACTED_BYTES && !(yield* this.#isCompactedAt(1)));
  }

  /** Returns true if the history before the replaced image is gone, or if there is none yet and it could be compacted. */
  *#compact({ revision, replaces }: WrittenImage): Steps<boolean> {
    // Another program may have deleted its keys since the replaced image, and still need their history.
    for (const at of replaces === 0 ? [revision] : [replaces, revision])
      for (const range of this.#layout.outside) {
        const response = yield { kind: 'range', range, limit: 1, revision: at, isPage: true };
        // A user that may read only the prefix cannot tell whether there are other keys.
        if (response.kind !== 'range' || response.kvs.length > 0) return isCompacted(response);
      }
    if (replaces === 0) return true;
    const response = yield { kind: 'compact', revision: replaces };
    return response.kind === 'compacted' || isCompacted(response);
  }

  /** Adds to the stored count, and returns the bytes that were written since the history was last found compacted. */
  *#count(added: number): Steps<number> {
    const key = this.#layout.history;
    const guards = [{ key: this.#layout.leader, createRevision: this.#term }];
    const response = yield { kind: 'range', range: only(key), limit: 1 };
    const stored = response.kind === 'range' ? response.kvs[0] : undefined;
    const isOutdated = stored !== undefined && (yield* this.#isCompactedAt(stored.createRevision - 1));
    if (isOutdated) yield { kind: 'txn', guards, puts: [], deletes: [only(key)] };
    const bytes = added + (stored === undefined || isOutdated ? 0 : (indexIn(stored.value) ?? 0));
    if (added > 0) yield { kind: 'txn', guards, puts: [{ key, value: encodeIndex(bytes as LogIndex) }], deletes: [] };
    return bytes;
  }

  *#isCompactedAt(revision: number): Steps<boolean> {
    return isCompacted(yield { kind: 'range', range: only(this.#layout.history), limit: 1, revision });
  }
}

function isCompacted(response: EtcdResponse): boolean {
  return response.kind === 'failed' && response.reason.includes(COMPACTED);
}

function only(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}
