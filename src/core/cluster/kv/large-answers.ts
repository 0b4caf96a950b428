/**
 * Transfers responses between nodes when they are too large for one frame. The node that has the response stores it,
 * and announces it by sending an empty part. The node that forwarded the request then pulls the response one part at a
 * time. As a result, a transfer never saturates the link, which also carries Raft traffic, and a lost part is simply
 * pulled again.
 */
import { ByteReader, EMPTY_BYTES } from '../../../base/bytes.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import { KV_BYTES_MAX } from '../../../wire/kv/limits.ts';
import { type ForwardedResponse, readAnswer } from '../../../wire/kv/reply.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterEffect } from '../messages.ts';

/**
 * Request IDs at or above this value indicate that the sender supports pulling responses. Version 0.2.0 uses lower IDs.
 */
export const FIRST_PULLING_ID: number = 2 ** 52;
const PART_BYTES = 512 * 1024;
/** The maximum number of bytes that a node keeps for other nodes to pull, unless a single response is larger. */
const KEPT_BYTES_MAX: number = KV_BYTES_MAX;
/** The maximum size of a response, which cannot be larger than the store including its history. */
const ANSWER_BYTES_MAX: number = 2 * KV_BYTES_MAX;
/** The maximum number of responses that are pulled from one node concurrently. */
const PULLS_MAX = 4;
const PULL_AGAIN_MS = 500;
/** The receiver gives up after this long without progress. The sender waits twice as long. */
const STALLED_MS = 3_000;
/** The maximum time that the sender keeps a response, even if the receiver is still pulling other responses. */
const KEPT_MS_MAX = 120_000;

type Part = Extract<PeerMessage, { kind: 'kvAnswerPart' }>;
type Pull = Extract<PeerMessage, { kind: 'kvAnswerPull' }>;

interface KeptForPeer {
  readonly answers: Map<number, { readonly bytes: Uint8Array; readonly keptAt: MonotonicMs }>;
  activeAt: MonotonicMs;
}

/** The sending side, which stores large responses until they are pulled. */
export class KeptAnswers {
  readonly #context: ClusterContext;
  readonly #peers: Map<MemberId, KeptForPeer> = new Map();
  #bytes = 0;
  /** The time of the current turn. */
  #now: MonotonicMs = 0;
  #sweepAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: ClusterContext) {
    this.#context = context;
  }

  nextDeadline(): MonotonicMs {
    return this.#sweepAt;
  }

  hasAnyFor(peer: MemberId): boolean {
    return (this.#peers.get(peer)?.answers.size ?? 0) > 0;
  }

  /** Stores an encoded response and announces it. Returns false if there is no space for it. */
  offer(to: MemberId, id: number, bytes: Uint8Array, effects: ClusterEffect[]): boolean {
    const now = this.#now;
    if (this.#bytes > 0 && this.#bytes + bytes.length > KEPT_BYTES_MAX) return false;
    const kept = this.#peers.get(to) ?? { answers: new Map(), activeAt: now };
    this.#peers.set(to, kept);
    this.#drop(kept, id);
    kept.answers.set(id, { bytes, keptAt: now });
    kept.activeAt = now;
    this.#bytes += bytes.length;
    this.#sweepAt = Math.min(this.#sweepAt, now + STALLED_MS);
    const announcement: Part = { kind: 'kvAnswerPart', id, offset: 0, size: bytes.length, bytes: EMPTY_BYTES };
    this.#context.router.send(to, announcement, effects);
    return true;
  }

  onPull(from: MemberId, { id, offset }: Pull, now: MonotonicMs, effects: ClusterEffect[]): void {
    const kept = this.#peers.get(from);
    const whole = kept?.answers.get(id)?.bytes;
    if (kept === undefined || whole === undefined) return;
    kept.activeAt = now;
    if (offset >= whole.length) return this.#drop(kept, id);
    const bytes = whole.subarray(offset, offset + PART_BYTES);
    this.#context.router.send(from, { kind: 'kvAnswerPart', id, offset, size: whole.length, bytes }, effects);
  }

  /** Must be called in each turn, before {@link offer}. */
  tick(now: MonotonicMs): void {
    this.#now = now;
    if (now < this.#sweepAt) return;
    for (const [peer, kept] of this.#peers) {
      const isAbandoned = now - kept.activeAt >= 2 * STALLED_MS;
      for (const [id, { keptAt }] of kept.answers) if (isAbandoned || now - keptAt >= KEPT_MS_MAX) this.#drop(kept, id);
      if (kept.answers.size === 0) this.#peers.delete(peer);
    }
    this.#sweepAt = this.#peers.size === 0 ? Number.POSITIVE_INFINITY : now + STALLED_MS;
  }

  #drop({ answers }: KeptForPeer, id: number): void {
    this.#bytes -= answers.get(id)?.bytes.length ?? 0;
    answers.delete(id);
  }
}

interface Transfer {
  readonly id: number;
  readonly size: number;
  /** Called once, with undefined if the transfer failed. */
  readonly done: (answer: ForwardedResponse | undefined, now: MonotonicMs) => void;
}

interface ActiveTransfer extends Transfer {
  readonly bytes: Uint8Array;
  received: number;
  pulledAt: MonotonicMs;
  progressAt: MonotonicMs;
}

interface TransfersFromPeer {
  readonly waiting: Transfer[];
  readonly active: Map<number, ActiveTransfer>;
  progressAt: MonotonicMs;
}

/** The receiving side, which pulls large responses from other nodes. */
export class PulledAnswers {
  readonly #context: ClusterContext;
  readonly #peers: Map<MemberId, TransfersFromPeer> = new Map();

  constructor(context: ClusterContext) {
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
    if (transfer.size === 0 || transfer.size > ANSWER_BYTES_MAX) return transfer.done(undefined, now);
    const transfers: TransfersFromPeer = this.#peers.get(from) ?? { waiting: [], active: new Map(), progressAt: now };
    this.#peers.set(from, transfers);
    transfers.waiting.push(transfer);
    this.#startNext(from, transfers, now, effects);
  }

  onPart(from: MemberId, { id, offset, bytes }: Part, now: MonotonicMs, effects: ClusterEffect[]): void {
    const transfers = this.#peers.get(from);
    const transfer = transfers?.active.get(id);
    if (transfers === undefined || transfer?.received !== offset) return;
    if (bytes.length === 0 || offset + bytes.length > transfer.size) return;
    transfer.bytes.set(bytes, offset);
    transfer.received += bytes.length;
    transfer.progressAt = now;
    transfers.progressAt = now;
    // Request the next part. After the last part, this request tells the sender to release its copy.
    this.#pull(from, transfer, now, effects);
    if (transfer.received < transfer.size) return;
    transfers.active.delete(id);
    transfer.done(decodeAnswer(transfer.bytes), now);
    this.#startNext(from, transfers, now, effects);
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const [from, transfers] of this.#peers) {
      for (const transfer of transfers.active.values()) {
        if (now < transfer.pulledAt + PULL_AGAIN_MS) continue;
        if (now - transfer.progressAt < STALLED_MS) this.#pull(from, transfer, now, effects);
        else {
          transfers.active.delete(transfer.id);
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
      const transfer = { ...next, bytes: new Uint8Array(next.size), received: 0, pulledAt: now, progressAt: now };
      active.set(next.id, transfer);
      this.#pull(from, transfer, now, effects);
    }
    if (active.size === 0) this.#peers.delete(from);
  }

  #pull(from: MemberId, transfer: ActiveTransfer, now: MonotonicMs, effects: ClusterEffect[]): void {
    transfer.pulledAt = now;
    this.#context.router.send(from, { kind: 'kvAnswerPull', id: transfer.id, offset: transfer.received }, effects);
  }
}

function decodeAnswer(bytes: Uint8Array): ForwardedResponse | undefined {
  try {
    return readAnswer(new ByteReader(bytes));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
