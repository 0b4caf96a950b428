/** Tracks the key-value requests that are awaiting a response, and batches the responses from each turn. */
import { ByteWriter } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, RequestId } from '../../../model/ids.ts';
import { type Reader, sizeOfResult } from '../../../model/kv/item-list.ts';
import type { PinnedLists, Revision } from '../../../model/kv/kv.ts';
import type { StoreRefusal, StoreResponse, StoreResult } from '../../../model/kv/store-request.ts';
import { type ForwardedResponse, isStateRefusal, writeResponse } from '../../../wire/kv/reply.ts';
import type { ForwardedKvRequest } from '../../../wire/kv/request.ts';
import type { NumberedResponse } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect, StoreOutcome } from '../messages.ts';
import { KeptResponses, type LargeResponsesContext } from './large-responses.ts';

/**
 * The maximum number of response bytes to push to one node in a turn, because a link drops whatever it cannot queue.
 * The node must pull any further responses, except for small ones.
 */
const PUSHED_BYTES_MAX: number = 1024 * 1024;
const SMALL_RESPONSE_BYTES = 1_024;
const SMALLEST_RESPONSE_BYTES = 64;
/** `sizeOfResult` exceeds the encoded size by at most this factor, except for keys and values of a few bytes. */
const ESTIMATE_FACTOR_MAX = 4;
/** A frame is sent when it reaches this size. */
const FRAME_BYTES = 256 * 1024;
/** The interval at which requests that are waiting for a leader are retried. */
const RETRY_INTERVAL_MS = 20;

export const NODE_REMOVED = 'this node was removed from the cluster and no longer serves keys: use another node';

const MISMATCH = { kind: 'unknown', reason: 'the response does not match the request' } as const;

interface PeerResponse extends NumberedResponse {
  readonly isWrite: boolean;
}

export type KvCaller = Caller & {
  readonly reader?: Reader | undefined;
  /** If this is set, it is returned instead of the store's result when the request succeeds. */
  readonly done?: StoreResult | undefined;
};

type Caller =
  | { readonly kind: 'local'; readonly requestId: RequestId }
  /** Another node, with the ID that it assigned to the request. */
  | {
      readonly kind: 'peer';
      readonly from: MemberId;
      readonly id: number;
      readonly isWrite?: boolean;
      /** Whether password hashes are removed from the users in the response. */
      readonly hidesPasswords?: boolean;
    }
  /** This node itself, which usually does not need the response. */
  | { readonly kind: 'nobody'; readonly onResponse?: (response: ForwardedResponse) => void };

/** A request that has been accepted and awaits a response. */
export interface OpenRequest {
  readonly caller: KvCaller;
  readonly request: ForwardedKvRequest;
  /** The number of times the request was forwarded before it reached this node. */
  readonly hops: number;
  /** The deadline for attempting the request. The request is retried only if it is definitely not in any log. */
  readonly deadline: MonotonicMs;
  /** Whether an earlier attempt has failed. */
  readonly isRetried?: boolean;
  /** A forwarded stale read is retried if the response has an older revision than this. */
  readonly revisionMin?: Revision;
  /** Set on a placeholder for a write that exceeds the quota (store-space.ts). */
  readonly rejects?: { readonly original: OpenRequest; readonly response: StoreResponse };
}

export type PendingRequestsContext = Pick<BaseContext, 'router'> & LargeResponsesContext;

export class PendingRequests {
  readonly #context: PendingRequestsContext;
  /** The requests that are held until a leader is known. */
  #held: OpenRequest[] = [];
  /** The time at which the held requests are retried. */
  #retryAt: MonotonicMs = Number.POSITIVE_INFINITY;
  #local: StoreOutcome[] = [];
  readonly #peers: Map<MemberId, PeerResponse[]> = new Map();
  /** The large responses that other nodes have yet to pull. */
  readonly kept: KeptResponses;
  /** The number of accepted requests that await a response. */
  open = 0;
  readonly counts = { refused: 0, unknown: 0, unavailable: 0 };

  constructor(context: PendingRequestsContext) {
    this.#context = context;
    this.kept = new KeptResponses(context);
  }

  /** Whether any responses are waiting to be sent. */
  get hasResponses(): boolean {
    return this.#local.length > 0 || this.#peers.size > 0;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#retryAt, this.kept.nextDeadline());
  }

  hold(request: OpenRequest, now: MonotonicMs): void {
    this.#held.push(request);
    this.#retryAt = Math.min(this.#retryAt, now + RETRY_INTERVAL_MS);
  }

  /** Holds a request for a retry. The caller must be certain that the earlier attempt is not in any log. */
  retry(request: OpenRequest, now: MonotonicMs): void {
    this.hold({ ...request, isRetried: true }, now);
  }

  /** Retries the held requests immediately, because the leader has changed. */
  retrySoon(now: MonotonicMs): void {
    if (this.#held.length > 0) this.#retryAt = now;
  }

  /** Removes and returns the held requests if their retry is due. */
  takeHeld(now: MonotonicMs): readonly OpenRequest[] {
    return now < this.#retryAt ? [] : this.takeAllHeld();
  }

  takeAllHeld(): readonly OpenRequest[] {
    this.#retryAt = Number.POSITIVE_INFINITY;
    return this.#held.splice(0);
  }

  /** Responds to a request that is counted in `open`. */
  respond(caller: KvCaller, response: ForwardedResponse): void {
    this.open -= 1;
    this.respondUncounted(caller, response);
  }

  respondUncounted(caller: KvCaller, reply: ForwardedResponse): void {
    if (caller.kind === 'nobody' && caller.onResponse !== undefined) return caller.onResponse(reply);
    if (reply.kind === 'refused' && !isStateRefusal(reply.code)) this.counts.refused += 1;
    else if (reply.kind === 'unknown' && reply.isCommitted !== true) this.counts.unknown += 1;
    if (reply.kind === 'refused' && (reply.code === 'BUSY' || reply.code === 'NO_LEADER')) this.counts.unavailable += 1;
    const response = reply.kind === 'done' && caller.done !== undefined ? { ...reply, result: caller.done } : reply;
    if (caller.kind === 'local') {
      this.#local.push({
        requestId: caller.requestId,
        response: response.kind === 'readLocally' ? MISMATCH : response,
      });
    } else if (caller.kind === 'peer') {
      const given = caller.hidesPasswords === true ? withoutPasswords(response) : response;
      const forwarded = { id: caller.id, isWrite: caller.isWrite === true, response: given };
      this.#peers.getOrInsert(caller.from, []).push(forwarded);
    }
  }

  /** Sends the responses at the end of a turn. */
  flush(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#local.length > 0) {
      effects.push({ kind: 'storeResponses', responses: this.#local });
      this.#local = [];
    }
    if (this.#peers.size === 0) return;
    for (const [peer, responses] of this.#peers) this.#flushTo(peer, responses, now, effects);
    this.#peers.clear();
  }

  #flushTo(to: MemberId, all: readonly PeerResponse[], now: MonotonicMs, effects: ClusterEffect[]): void {
    const { router } = this.#context;
    let responses: NumberedResponse[] = [];
    let frameBytes = 0;
    let pushedBytes = this.kept.hasAnyFor(to) ? PUSHED_BYTES_MAX : 0;
    for (const { id, response, isWrite } of all) {
      const bytesMax = Math.max(SMALL_RESPONSE_BYTES, PUSHED_BYTES_MAX - pushedBytes);
      const encodedSize = sizeToPush(response, bytesMax);
      const isPushed = encodedSize <= bytesMax;
      if (!isPushed && this.#offer(to, { id, response }, effects)) continue;
      responses.push({ id, response: isPushed ? response : whenOutOfSpace(isWrite) });
      const size = isPushed ? encodedSize : SMALLEST_RESPONSE_BYTES;
      pushedBytes += size;
      frameBytes += size;
      if (frameBytes < FRAME_BYTES) continue;
      router.send(to, { kind: 'kvResponses', responses }, effects);
      responses = [];
      frameBytes = 0;
    }
    if (responses.length > 0)
      router.send(to, { kind: 'kvResponses', responses }, effects, router.periodicMode(to, now));
  }

  #offer(to: MemberId, { id, response }: NumberedResponse, effects: ClusterEffect[]): boolean {
    const result = resultIn(response);
    const release = (): void => listsOf(response)?.release();
    if (this.kept.offer(to, { id, response, bytes: result === undefined ? 0 : sizeOfResult(result), release }, effects))
      return true;
    release();
    return false;
  }
}

export function listsOf(response: ForwardedResponse): PinnedLists | undefined {
  return response.kind === 'done' ? response.lists : undefined;
}

function whenOutOfSpace(isWrite: boolean): StoreResponse {
  const why = 'too many large responses are being sent between nodes';
  return isWrite ? committedWithoutResult(why) : refused('BUSY', why);
}

function withoutPasswords(response: ForwardedResponse): ForwardedResponse {
  if (response.kind !== 'done' || response.result.kind !== 'auth') return response;
  const { auth } = response.result;
  const users = auth.users.map((user) => ({ ...user, passwordHash: '' }));
  return { ...response, result: { kind: 'auth', auth: { ...auth, users } } };
}

export function refused(code: StoreRefusal, reason: string): StoreResponse {
  return { kind: 'refused', code, reason };
}

export function invalid(reason: string): StoreResponse {
  return refused('INVALID', reason);
}

/** Returns the response to a write that took effect, but whose result cannot reach the caller. */
export function committedWithoutResult(why: string): StoreResponse {
  return { kind: 'unknown', reason: `the request took effect; ${why}`, isCommitted: true };
}

function resultIn(response: ForwardedResponse): StoreResult | undefined {
  return response.kind === 'done' ? response.result : undefined;
}

/**
 * Returns the encoded size of a response, or Infinity if it clearly exceeds `bytesMax`. The most common responses are
 * known to be small, which avoids encoding them twice.
 */
function sizeToPush(response: ForwardedResponse, bytesMax: number): number {
  const result = resultIn(response);
  if (result === undefined || (result.kind === 'put' && result.prev === undefined)) return SMALLEST_RESPONSE_BYTES;
  const estimateMax = ESTIMATE_FACTOR_MAX * bytesMax;
  if (listsOf(response) !== undefined || sizeOfResult(result, estimateMax) > estimateMax)
    return Number.POSITIVE_INFINITY;
  const out = new ByteWriter(1_024);
  writeResponse(out, response);
  return out.size;
}
