/**
 * Transfers responses between nodes when they are too large for one frame. The node that has the response keeps it,
 * and announces it by sending an empty part. The node that forwarded the request then pulls the response one part at a
 * time, and each part is encoded only when it is pulled. As a result, a transfer never stalls either node or saturates
 * the link, which also carries Raft traffic, and a lost part is simply pulled again.
 */
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import { ListExpiredError } from '../../../model/kv/item-list.ts';
import { ResponseAssembler, responseChunks } from '../../../wire/kv/response-chunks.ts';
import { KV_BYTES_MAX, KV_LARGE_BYTES_MAX } from '../../../wire/kv/limits.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';

/** The lowest request ID. It is part of the peer protocol, in which lower IDs did not accept large responses. */
export const FIRST_PULLING_ID: number = 2 ** 52;
/** Request IDs at or above this value indicate that the sender can serve a large read from its own replica. */
export const FIRST_REPLICA_ID: number = 2 ** 52 + 2 ** 51;
/** The maximum number of bytes that a node keeps for other nodes to pull, unless a single response is larger. */
const KEPT_BYTES_MAX: number = KV_BYTES_MAX;
/** The maximum size of a response, which cannot be larger than the store including its history. */
const RESPONSE_BYTES_MAX: number = 2 * KV_LARGE_BYTES_MAX;
/** Responses up to this size can also use a reserve, so that one huge response does not cause ordinary ones to fail. */
const ORDINARY_BYTES_MAX: number = 4 * 1024 * 1024;
const RESERVE_BYTES: number = 64 * 1024 * 1024;
/** A chunk contains at least one whole key-value pair, and an imported pair can be larger than a frame. */
const PART_BYTES_MAX: number = 2 * 1024 * 1024;
/** A pull with this index tells the sender that the response is no longer wanted. */
const CANCEL_INDEX: number = 2 ** 32;
/** The maximum number of responses that are pulled from one node concurrently. */
const PULLS_MAX = 4;
const PULL_AGAIN_MS = 500;
/** The receiver gives up after this long without progress. The sender waits twice as long. */
const STALLED_MS = 3_000;
/** The maximum time that the sender keeps an unused response, even if the receiver is still pulling other responses. */
const KEPT_MS_MAX = 120_000;

type Part = Extract<PeerMessage, { kind: 'kvResponsePart' }>;
type Pull = Extract<PeerMessage, { kind: 'kvResponsePull' }>;

/** A response that is too large to push. */
export interface LargeResponse {
  readonly id: number;
  readonly response: ForwardedResponse;
  /** The memory that the response takes, not counting pinned lists. */
  readonly bytes: number;
  release(): void;
}

interface KeptResponse extends LargeResponse {
  readonly chunks: Iterator<Uint8Array, Uint8Array, undefined>;
  /** The unsent remainder of the current chunk. */
  rest: IteratorResult<Uint8Array, Uint8Array> | undefined;
  /** The most recent part, which is sent again if it was lost. */
  part: Part | undefined;
  /** The time at which the response was offered or last pulled. */
  usedAt: MonotonicMs;
}

interface KeptForPeer {
  readonly responses: Map<number, KeptResponse>;
  activeAt: MonotonicMs;
}

export interface LargeResponsesContext extends Pick<BaseContext, 'router'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'links'>;
  };
}

/** Notifies the node that forwarded a request that it is still running, so that the node does not time out. */
export function announcePreparing(
  { router }: LargeResponsesContext,
  { from, id }: { readonly from: MemberId; readonly id: number },
  effects: ClusterEffect[],
): void {
  router.send(from, { kind: 'kvResponsePart', id, index: 0, state: 'preparing', bytes: EMPTY_BYTES }, effects);
}

/** The sending side, which stores large responses until they are pulled. */
export class KeptResponses {
  readonly #context: LargeResponsesContext;
  readonly #peers: Map<MemberId, KeptForPeer> = new Map();
  #bytes = 0;
  #ordinaryBytes = 0;
  /** The time of the current turn. */
  #now: MonotonicMs = 0;
  #sweepAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: LargeResponsesContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    return this.#sweepAt;
  }

  hasAnyFor(peer: MemberId): boolean {
    return (this.#peers.get(peer)?.responses.size ?? 0) > 0;
  }

  /** Keeps a response and announces it. Returns false if there is no space for it. */
  offer(to: MemberId, large: LargeResponse, effects: ClusterEffect[]): boolean {
    const now = this.#now;
    const { id, response, bytes } = large;
    const isOrdinary = bytes <= ORDINARY_BYTES_MAX;
    const fitsReserve = isOrdinary && this.#ordinaryBytes + bytes <= RESERVE_BYTES;
    if (this.#bytes > 0 && this.#bytes + bytes > KEPT_BYTES_MAX && !fitsReserve) return false;
    const kept = this.#peers.getOrInsertComputed(to, () => ({ responses: new Map(), activeAt: now }));
    this.#drop(kept, id);
    kept.responses.set(id, {
      ...large,
      chunks: responseChunks(response),
      rest: undefined,
      part: undefined,
      usedAt: now,
    });
    kept.activeAt = now;
    this.#bytes += bytes;
    if (isOrdinary) this.#ordinaryBytes += bytes;
    this.#sweepAt = Math.min(this.#sweepAt, now + STALLED_MS);
    this.#context.router.send(
      to,
      { kind: 'kvResponsePart', id, index: 0, state: 'ready', bytes: EMPTY_BYTES },
      effects,
    );
    return true;
  }

  onPull(from: MemberId, { id, index }: Pull, now: MonotonicMs, effects: ClusterEffect[]): void {
    const kept = this.#peers.get(from);
    const response = kept?.responses.get(id);
    if (kept === undefined || response === undefined) return;
    if (index === CANCEL_INDEX) return this.#drop(kept, id);
    kept.activeAt = now;
    response.usedAt = now;
    if (index === (response.part?.index ?? -1) + 1) {
      response.part = response.part?.state === 'last' ? undefined : nextPart(response, index);
      if (response.part === undefined) return this.#drop(kept, id);
    } else if (now - this.#context.ownMember.replica.links.lastAt(from, now) < PULL_AGAIN_MS) return;
    if (response.part?.index === index) this.#context.router.send(from, response.part, effects);
  }

  /** Notifies the receivers of the parts that may be waiting in a link's backlog. */
  announceInTransit(effects: ClusterEffect[]): void {
    for (const [from, { responses }] of this.#peers) {
      if (!this.#context.ownMember.replica.links.has(from)) continue;
      for (const { id, part } of responses.values())
        if (part !== undefined) announcePreparing(this.#context, { from, id }, effects);
    }
  }

  /** Must be called before {@link offer} in the same turn. */
  tick(now: MonotonicMs): void {
    this.#now = now;
    if (now < this.#sweepAt) return;
    for (const [peer, kept] of this.#peers) {
      const isAbandoned = now - kept.activeAt >= 2 * STALLED_MS;
      for (const [id, { usedAt }] of kept.responses)
        if (isAbandoned || now - usedAt >= KEPT_MS_MAX) this.#drop(kept, id);
      if (kept.responses.size === 0) this.#peers.delete(peer);
    }
    this.#sweepAt = this.#peers.size === 0 ? Number.POSITIVE_INFINITY : now + STALLED_MS;
  }

  #drop({ responses }: KeptForPeer, id: number): void {
    const bytes = responses.get(id)?.bytes ?? 0;
    this.#bytes -= bytes;
    if (bytes <= ORDINARY_BYTES_MAX) this.#ordinaryBytes -= bytes;
    responses.get(id)?.release();
    responses.delete(id);
  }
}

/** Encodes the next part. Returns undefined if the store has released the response's lists. */
function nextPart(kept: KeptResponse, index: number): Part | undefined {
  try {
    const chunk = kept.rest ?? kept.chunks.next();
    const isPartial = chunk.value.length > PART_BYTES_MAX;
    kept.rest = isPartial ? { ...chunk, value: chunk.value.subarray(PART_BYTES_MAX) } : undefined;
    const state = isPartial ? 'partial' : chunk.done === true ? 'last' : 'more';
    return { kind: 'kvResponsePart', id: kept.id, index, state, bytes: chunk.value.subarray(0, PART_BYTES_MAX) };
  } catch (error) {
    if (error instanceof ListExpiredError) return undefined;
    throw error;
  }
}

interface Transfer {
  readonly id: number;
  /** Called once, with undefined if the transfer failed. */
  readonly done: (response: ForwardedResponse | undefined, now: MonotonicMs) => void;
}

interface ActiveTransfer extends Transfer {
  readonly assembler: ResponseAssembler;
  /** The parts of an incomplete chunk. */
  readonly pieces: Uint8Array[];
  /** The number of parts and bytes that have arrived. */
  parts: number;
  bytes: number;
  pulledAt: MonotonicMs;
  progressAt: MonotonicMs;
}

interface TransfersFromPeer {
  readonly waiting: Transfer[];
  readonly active: Map<number, ActiveTransfer>;
  progressAt: MonotonicMs;
}

/** The receiving side, which pulls large responses from other nodes. */
export class PulledResponses {
  readonly #context: LargeResponsesContext;
  readonly #peers: Map<MemberId, TransfersFromPeer> = new Map();

  constructor(context: LargeResponsesContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const { active } of this.#peers.values())
      for (const { pulledAt } of active.values()) next = Math.min(next, pulledAt + PULL_AGAIN_MS);
    return next;
  }

  /** Starts pulling a response that was announced. */
  add(from: MemberId, transfer: Transfer, now: MonotonicMs, effects: ClusterEffect[]): void {
    const transfers: TransfersFromPeer = this.#peers.getOrInsertComputed(from, () => ({
      waiting: [],
      active: new Map(),
      progressAt: now,
    }));
    transfers.waiting.push(transfer);
    this.#startNext(from, transfers, now, effects);
  }

  onPart(from: MemberId, { id, index, state, bytes }: Part, now: MonotonicMs, effects: ClusterEffect[]): void {
    const transfers = this.#peers.get(from);
    const transfer = transfers?.active.get(id);
    if (state === 'ready' && transfer === undefined && transfers?.waiting.some((one) => one.id === id) !== true)
      return this.#cancel(from, id, effects);
    if (state === 'preparing' && transfer !== undefined) transfer.progressAt = now;
    if (transfers === undefined || transfer?.parts !== index || bytes.length === 0) return;
    transfer.parts += 1;
    transfer.bytes += bytes.length;
    transfer.progressAt = now;
    transfers.progressAt = now;
    // Request the next part. After the last part, this request tells the sender to release the response.
    this.#pull(from, transfer, now, effects);
    const outcome = transfer.bytes > RESPONSE_BYTES_MAX ? undefined : assemble(transfer, bytes, state);
    if (outcome === 'incomplete') return;
    if (outcome === undefined) this.#cancel(from, id, effects);
    transfers.active.delete(id);
    transfer.done(outcome, now);
    this.#startNext(from, transfers, now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const [from, transfers] of this.#peers) {
      for (const transfer of transfers.active.values()) {
        if (now < transfer.pulledAt + PULL_AGAIN_MS) continue;
        if (now - transfer.progressAt < STALLED_MS) this.#pull(from, transfer, now, effects);
        else {
          transfers.active.delete(transfer.id);
          this.#cancel(from, transfer.id, effects);
          transfer.done(undefined, now);
        }
      }
      if (transfers.active.size === 0 && now - transfers.progressAt >= STALLED_MS)
        for (const { done } of transfers.waiting.splice(0)) done(undefined, now);
      this.#startNext(from, transfers, now, effects);
    }
  }

  /** Fails all transfers. */
  end(): void {
    for (const { waiting, active, progressAt } of this.#peers.values())
      for (const { done } of [...active.values(), ...waiting]) done(undefined, progressAt);
    this.#peers.clear();
  }

  #startNext(from: MemberId, transfers: TransfersFromPeer, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { waiting, active } = transfers;
    for (const next of waiting.splice(0, PULLS_MAX - active.size)) {
      const transfer = {
        ...next,
        assembler: new ResponseAssembler(),
        pieces: [],
        parts: 0,
        bytes: 0,
        pulledAt: now,
        progressAt: now,
      };
      active.set(next.id, transfer);
      this.#pull(from, transfer, now, effects);
    }
    if (active.size === 0) this.#peers.delete(from);
  }

  #cancel(from: MemberId, id: number, effects: ClusterEffect[]): void {
    this.#context.router.send(from, { kind: 'kvResponsePull', id, index: CANCEL_INDEX }, effects);
  }

  #pull(from: MemberId, transfer: ActiveTransfer, now: MonotonicMs, effects: ClusterEffect[]): void {
    transfer.pulledAt = now;
    this.#context.router.send(from, { kind: 'kvResponsePull', id: transfer.id, index: transfer.parts }, effects);
  }
}

/** Adds a part to a response. Returns undefined if the data is malformed. */
function assemble(
  { assembler, pieces }: ActiveTransfer,
  bytes: Uint8Array,
  state: Part['state'],
): ForwardedResponse | 'incomplete' | undefined {
  if (state === 'partial') {
    pieces.push(bytes);
    return 'incomplete';
  }
  try {
    assembler.add(pieces.length === 0 ? bytes : concatBytes([...pieces.splice(0), bytes]));
    return state === 'last' ? assembler.finish() : 'incomplete';
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
