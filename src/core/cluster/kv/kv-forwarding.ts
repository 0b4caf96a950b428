/**
 * Forwards key-value requests over the peer link when another node must serve them, batching the requests from each
 * turn. A write that gets no response has an unknown outcome, and this node never resends it. A client with a session
 * may retry it.
 */
import { InFlightMap } from '../../../base/in-flight-map.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId } from '../../../model/ids.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import { estimateSize } from '../../../wire/kv/request.ts';
import type { NumberedResponse, ForwardedRequest, PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Replica } from '../replica/replica.ts';
import type { KvReads } from './kv-reads.ts';
import {
  announcePreparing,
  FIRST_PULLING_ID,
  FIRST_REPLICA_ID,
  type LargeResponsesContext,
  PulledResponses,
} from './large-responses.ts';
import type { MonotonicReads } from './monotonic-reads.ts';
import { Pace } from './pace.ts';
import { committedWithoutResult, type OpenRequest, type PendingRequests } from './pending-requests.ts';

/** A leader that does not respond within this time has either not received the request or lost its leadership. */
const RESPONSE_TIMEOUT_MS = 3_000;
/** The timeout while this node sees a large write, which delays all responses from the leader. */
const LARGE_WRITE_TIMEOUT_MS = 30_000;
/**
 * How long to keep waiting for responses from a former leader, which may still respond to requests that it had
 * committed.
 */
const FORMER_LEADER_GRACE_MS = 250;
const FRAME_BYTES = 512 * 1024;

interface Sent {
  readonly request: OpenRequest;
  readonly to: MemberId;
  /** The number of the batch that contains the request. */
  readonly batch: number;
  deadline: MonotonicMs;
  /** The time up to which the deadline is extended while the store applies a large write, or the link is slow. */
  extendsUntil: MonotonicMs;
}

export type KvForwardingContext = Pick<BaseContext, 'random' | 'router'> &
  LargeResponsesContext & {
    readonly ownMember: {
      readonly replica: Pick<Replica, 'backlog' | 'links'>;
    };
  };

export class KvForwarding {
  readonly #context: KvForwardingContext;
  readonly #pending: PendingRequests;
  readonly #reads: KvReads;
  readonly #monotonic: MonotonicReads;
  /**
   * The IDs start at a random value, so that a response to an earlier run of this node is not mistaken for a response
   * to this run.
   */
  #nextId: number | undefined;
  readonly #sent: InFlightMap<number, Sent> = new InFlightMap();
  readonly #gathered: Map<string, { to: MemberId; hops: number; requests: ForwardedRequest[]; bytes: number }> =
    new Map();
  readonly #pulled: PulledResponses;
  readonly #pace: Pace = new Pace();
  /** The number of the batch that is being gathered, and the sent batches in which no request has ended yet. */
  #batch = 0;
  readonly #inFlight: Set<number> = new Set();
  /** A lower bound on the earliest deadline of all requests. */
  #dueAt: MonotonicMs = Number.POSITIVE_INFINITY;
  count = 0;

  constructor(context: KvForwardingContext, pending: PendingRequests, reads: KvReads, monotonic: MonotonicReads) {
    this.#monotonic = monotonic;
    this.#reads = reads;
    this.#context = context;
    this.#pending = pending;
    this.#pulled = new PulledResponses(context);
  }

  nextDeadline(): MonotonicMs {
    const dueAt = Math.min(this.#dueAt, this.#pulled.nextDeadline());
    return this.#gathered.size === 0 ? dueAt : Math.min(dueAt, this.#pace.next(this.#inFlight.size));
  }

  forward(request: OpenRequest, to: MemberId, now: MonotonicMs, effects: ClusterEffect[]): void {
    const number = this.#nextId ?? Math.floor(this.#context.random.next() * 2 ** 30) * 2 ** 20;
    this.#nextId = number + 1;
    const id = number + (this.#reads.canServeLocally(request) ? FIRST_REPLICA_ID : FIRST_PULLING_ID);
    this.count += 1;
    // Do not wait longer than the caller does.
    const deadline = Math.min(now + RESPONSE_TIMEOUT_MS, Math.max(request.deadline, now + FORMER_LEADER_GRACE_MS));
    this.#sent.set(id, { request, to, batch: this.#batch, deadline, extendsUntil: now + LARGE_WRITE_TIMEOUT_MS });
    this.#dueAt = Math.min(this.#dueAt, deadline);
    // Lease renewals get their own frame, which may overtake bulk data.
    const key = `${request.hops} ${to} ${request.request.kind === 'renewLease'}`;
    const frame = this.#gathered.getOrInsert(key, { to, hops: request.hops, requests: [], bytes: 0 });
    frame.requests.push({ id, request: request.request });
    frame.bytes += estimateSize(request.request);
    if (frame.bytes < FRAME_BYTES) return;
    this.#gathered.delete(key);
    this.#context.router.send(to, { kind: 'kvRequests', hops: frame.hops + 1, requests: frame.requests }, effects);
  }

  /** Sends the batched requests at the end of a turn. */
  flush(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#gathered.size === 0 || now < this.#pace.next(this.#inFlight.size)) return;
    this.#pace.onSent(now);
    this.#inFlight.add(this.#batch++);
    for (const { to, hops, requests } of this.#gathered.values())
      this.#context.router.send(
        to,
        { kind: 'kvRequests', hops: hops + 1, requests },
        effects,
        this.#context.router.periodicMode(to, now),
      );
    this.#gathered.clear();
  }

  onResponses(from: MemberId, responses: readonly NumberedResponse[], now: MonotonicMs): void {
    for (const { id, response } of responses) {
      const sent = this.#sent.get(id);
      if (sent === undefined || sent.to !== from) continue;
      this.#forget(id, sent);
      if (response.kind === 'refused' && response.code === 'NO_LEADER') this.#pending.retry(sent.request, now);
      else if (response.kind === 'readLocally' && id >= FIRST_REPLICA_ID)
        this.#reads.serveAt(sent.request, response.index, now);
      else this.#monotonic.respond(sent.request, response, now);
    }
  }

  onResponsePart(
    from: MemberId,
    part: Extract<PeerMessage, { kind: 'kvResponsePart' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { id, state } = part;
    const sent = this.#sent.get(id);
    if (sent?.to !== from) return this.#pulled.onPart(from, part, now, effects);
    if (state === 'preparing') {
      sent.deadline = Math.max(sent.deadline, now + RESPONSE_TIMEOUT_MS);
      if (sent.request.caller.kind === 'peer') announcePreparing(this.#context, sent.request.caller, effects);
      return;
    }
    this.#forget(id, sent);
    const { request } = sent;
    const done = (response: ForwardedResponse | undefined, at: MonotonicMs): void => {
      if (response !== undefined) this.#monotonic.respond(request, response, at);
      else if (request.request.kind !== 'item') this.#pending.retry(request, at);
      // The write must have been committed, because refusals are small and are never sent in parts.
      else this.#pending.respond(request.caller, committedWithoutResult('its response was lost between nodes'));
    };
    this.#pulled.add(from, { id, done }, now, effects);
  }

  /** Called when the member is unreachable or has lost its leadership. */
  onLost(to: MemberId, now: MonotonicMs): void {
    for (const sent of this.#sent.values()) {
      if (sent.to !== to) continue;
      sent.extendsUntil = now;
      sent.deadline = Math.min(sent.deadline, now + FORMER_LEADER_GRACE_MS);
      this.#dueAt = Math.min(this.#dueAt, sent.deadline);
    }
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#pulled.tick(now, effects);
    if (now < this.#dueAt) return;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const { backlog, links } = this.#context.ownMember.replica;
    for (const [id, sent] of this.#sent.entries()) {
      const isSlow = backlog.wasSlow(now) || now - links.lastAt(sent.to, now) < RESPONSE_TIMEOUT_MS;
      if (isSlow && sent.deadline <= now) sent.deadline = Math.min(sent.extendsUntil, now + FORMER_LEADER_GRACE_MS);
      const { request, deadline } = sent;
      if (deadline > now) {
        this.#dueAt = Math.min(this.#dueAt, deadline);
        continue;
      }
      this.#forget(id, sent);
      if (request.request.kind !== 'item') this.#pending.retry(request, now);
      else this.#pending.respond(request.caller, { kind: 'unknown', reason: 'the leader did not respond' });
    }
  }

  end(reason: string): void {
    this.#pulled.end();
    for (const { request } of this.#sent.values()) this.#pending.respond(request.caller, { kind: 'unknown', reason });
    this.#sent.clear();
    this.#gathered.clear();
    this.#inFlight.clear();
  }

  #forget(id: number, { batch }: Sent): void {
    this.#sent.delete(id);
    this.#inFlight.delete(batch);
  }
}
