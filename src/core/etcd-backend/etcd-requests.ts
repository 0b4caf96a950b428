/** Tracks pending etcd requests and their response handlers. Detects when etcd has lost data or denies access. */
import type { MonotonicMs } from '../../base/machine.ts';
import type { EtcdResponse, EtcdLogEffect, EtcdRequest } from './messages.ts';

export type OnResponse = (response: EtcdResponse, now: MonotonicMs, effects: EtcdLogEffect[]) => void;

/** The request types that etcd can reject independently of each other, because of permissions or limits. */
type Refusable = 'txn' | 'lease' | 'range' | 'watch';

/** etcd rejects puts and new leases with this message while its NOSPACE alarm is raised. */
const NO_SPACE = 'database space exceeded';

interface PendingRequest {
  readonly onResponse: OnResponse;
  /**
   * The latest revision that was known when the request was sent. The revision in the response must be at least this
   * high.
   */
  readonly atLeast: number;
  readonly refusable: Refusable | undefined;
}

export class EtcdRequests {
  readonly #open: Map<number, PendingRequest> = new Map();
  #last = 0;
  #heardAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #revision = 0;
  #store: number | undefined;
  #rollbackReason: string | undefined;
  readonly #refusals: Map<Refusable, string> = new Map();
  #failure = 'no response yet';

  /** The time of etcd's most recent response. */
  get heardAt(): MonotonicMs {
    return this.#heardAt;
  }

  /** The last error. */
  get failure(): string {
    return this.#failure;
  }

  /**
   * The reason that etcd is rejecting this node's reads, watches, writes or lease requests, or undefined if it is not.
   */
  get refusal(): string | undefined {
    return this.#refusals.values().next().value;
  }

  /** Whether etcd rejects this node's writes because it has reached its quota. */
  get isFull(): boolean {
    return this.#refusals.size > 0 && [...this.#refusals.values()].some((refusal) => refusal.includes(NO_SPACE));
  }

  /** Called when any node has become the leader. One that has lost the election sends no write that would show this. */
  onSpaceFound(): void {
    for (const [what, refusal] of this.#refusals) if (refusal.includes(NO_SPACE)) this.#refusals.delete(what);
  }

  /** Set once etcd has lost data or has been replaced by another cluster. Its responses are ignored from then on. */
  get rollbackReason(): string | undefined {
    return this.#rollbackReason;
  }

  send(request: EtcdRequest, onResponse: OnResponse, effects: EtcdLogEffect[]): void {
    this.#last += 1;
    this.#open.set(this.#last, { onResponse, atLeast: this.#revision, refusable: classifyRequest(request) });
    effects.push({ kind: 'requestEtcd', id: this.#last, request });
  }

  onResponse(id: number, response: EtcdResponse, now: MonotonicMs, effects: EtcdLogEffect[]): void {
    const open = this.#open.get(id);
    this.#open.delete(id);
    if (response.kind !== 'failed' || response.isRefused) this.#heardAt = now;
    if (response.kind === 'failed') this.#failure = response.reason;
    if (open?.refusable !== undefined && (response.kind !== 'failed' || response.isRefused))
      this.#onRefusable(open.refusable, response.kind === 'failed' ? response.reason : undefined);
    if (response.kind === 'range' || response.kind === 'txn') {
      const { revision, store } = response;
      // A funknode cluster presents the ID 0 once it has stopped, and refuses the requests that follow.
      if (store !== 0) this.#store ??= store;
      if (store !== 0 && store !== this.#store)
        this.#rollbackReason ??= 'the response came from a different etcd cluster than before';
      if (open !== undefined && revision < open.atLeast)
        this.#rollbackReason ??= `etcd went back from revision ${open.atLeast} to ${revision}`;
      this.#note(revision);
    }
    if (this.#rollbackReason === undefined) open?.onResponse(response, now, effects);
  }

  /** Records the state of the watch. `refusal` is the reason that etcd rejected it, or undefined if it is working. */
  onWatch(refusal: string | undefined): void {
    this.#onRefusable('watch', refusal);
  }

  onEvents(revision: number, now: MonotonicMs): void {
    this.#heardAt = now;
    this.#note(revision);
  }

  #onRefusable(what: Refusable, refusal: string | undefined): void {
    if (refusal === undefined) this.#refusals.delete(what);
    else this.#refusals.set(what, refusal);
  }

  #note(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
  }
}

/**
 * Returns the category used to track rejections of the request. A read at an old revision is not tracked, because it
 * may fail simply because of compaction.
 */
function classifyRequest(request: EtcdRequest): Refusable | undefined {
  if (request.kind === 'txn') return 'txn';
  if (request.kind === 'range') return request.revision === undefined ? 'range' : undefined;
  return request.kind === 'grant' ? 'lease' : undefined;
}
