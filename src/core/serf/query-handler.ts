/**
 * Handles each query that reaches this node exactly once, including the node's own. A query is rebroadcast, and is
 * acknowledged if the sender requested acks. This class responds to Serf's internal queries and passes all others to
 * the application, which may respond once before the deadline (serf-wire.md 16, 17).
 *
 * Unlike Serf agents, this node sends responses and relayed messages only to the addresses of current members. A query
 * specifies its own response address, so anyone who can reach one node could otherwise make all nodes send their
 * responses to a third party.
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, shuffle } from '../../base/random.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { GossipEvent } from '../../model/gossip/gossip-request.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { decodeFilter } from '../../wire/serf/filters.ts';
import {
  decodeSerfMessage,
  encodeSerfMessage,
  QUERY_FLAG_ACK,
  type Query,
  type QueryResponse,
  type Relay,
  SERF_TYPE,
} from '../../wire/serf/messages.ts';
import { decodeConflictName, encodeQueryPayload } from '../../wire/serf/payloads.ts';
import type { SerfConfig } from './config.ts';
import type { KeyQueryHandler } from './key-query-handler.ts';
import { LamportClock } from './lamport-clock.ts';
import type { MemberRecord, MemberRecords } from './member-records.ts';
import { RecentRing, type RememberResult } from './recent-ring.ts';
import { compilePattern, FilterTooCostlyError, MATCH_STEPS_MAX, MatchBudget } from '../../base/pattern.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/** Sends one Serf message to one node, as a datagram. */
export type SendDirect = (to: Endpoint, message: Uint8Array) => void;

export interface QueryHandlerOptions {
  readonly config: SerfConfig;
  readonly memberRecords: MemberRecords;
  readonly random: Random;
  /** Delivers this node's response to its own query. */
  readonly respondToSelf: (response: QueryResponse) => void;
  /**
   * Returns true if the process at that address claims a member's name. Such a process may start a vote on the name,
   * even though it is not a member itself.
   */
  readonly isClaimant: (name: string, address: Endpoint) => boolean;
  readonly keys: KeyQueryHandler;
  /** Sends a response that is produced after the turn in which its query arrived. */
  readonly sendLater: SendDirect;
  /** Passes a query to the application. */
  readonly deliver: (event: GossipEvent & { readonly kind: 'queryAsked' }) => void;
  /** Called for a query that gets no response, because its filters were too costly to evaluate. */
  readonly onTooCostly: () => void;
}

/** The maximum number of queries that await the application's response. Beyond this, the oldest is dropped. */
const PENDING_MAX = 1_024;
/** The name prefix of Serf's internal queries, which are never delivered to applications. */
export const INTERNAL_PREFIX = '_serf_';

interface Pending {
  readonly query: Query;
  readonly deadline: MonotonicMs;
}

/** The minimum memberlist protocol version that a member needs in order to relay responses. */
const RELAY_PROTOCOL_MIN = 5;

const RECENT_BYTES_MAX: number = 4 * 1024 * 1024;
/** The approximate memory that one remembered query takes. */
const QUERY_ID_BYTES = 64;
/** One packet can hold hundreds of queries, so they share a budget for their filters, which refills in this time. */
const FILTER_REFILL_MS = 250;
/** The steps that a query gets even if others have exhausted that budget. An ordinary filter needs far fewer. */
const FILTER_STEPS_MIN = 50_000;
const FILTER_WARNING_INTERVAL_MS = 10_000;

export class QueryHandler {
  readonly clock: LamportClock = new LamportClock();
  readonly #config: SerfConfig;
  readonly #memberRecords: MemberRecords;
  readonly #random: Random;
  readonly #keys: KeyQueryHandler;
  readonly #sendLater: SendDirect;
  readonly #recent: RecentRing<number>;
  readonly #respondToSelf: QueryHandlerOptions['respondToSelf'];
  readonly #isClaimant: QueryHandlerOptions['isClaimant'];
  readonly #deliver: QueryHandlerOptions['deliver'];
  /** The queries that await a response, keyed by token, oldest first. */
  readonly #pending: Map<number, Pending> = new Map();
  #nextToken = 1;
  readonly #onTooCostly: () => void;
  #warnedAt: MonotonicMs = Number.NEGATIVE_INFINITY;
  #filterSteps: { readonly left: number; readonly at: MonotonicMs } = { left: 0, at: Number.NEGATIVE_INFINITY };

  constructor({
    config,
    memberRecords,
    random,
    keys,
    sendLater,
    respondToSelf,
    isClaimant,
    deliver,
    onTooCostly,
  }: QueryHandlerOptions) {
    this.#respondToSelf = respondToSelf;
    this.#isClaimant = isClaimant;
    this.#deliver = deliver;
    this.#onTooCostly = onTooCostly;
    this.#config = config;
    this.#memberRecords = memberRecords;
    this.#random = random;
    this.#keys = keys;
    this.#sendLater = sendLater;
    this.#recent = new RecentRing<number>({
      times: config.recentQueryTimes,
      bytesMax: RECENT_BYTES_MAX,
      bytesOf: () => QUERY_ID_BYTES,
      keyOf: (id) => id,
    });
  }

  /** Handles the query if it is new and its filters match this node. */
  onQuery(query: Query, now: MonotonicMs, send: SendDirect): RememberResult {
    this.clock.witness(query.lamportTime);
    const result = this.#recent.remember(query.lamportTime, this.clock.time, query.id);
    if (result !== 'new') return result;
    const self = this.#memberRecords.get(this.#config.swim.name);
    if (self !== undefined && this.#isAddressed(query, self, now)) this.#reply(query, now, send);
    return result;
  }

  #isAddressed({ filters }: Query, self: MemberRecord, now: MonotonicMs): boolean {
    const { left, at } = this.#filterSteps;
    const refilled = left + (MATCH_STEPS_MAX * (now - at)) / FILTER_REFILL_MS;
    const budget = new MatchBudget(Math.min(MATCH_STEPS_MAX, Math.max(FILTER_STEPS_MIN, refilled)));
    try {
      return matchesFilters(filters ?? [], self, budget);
    } catch (error) {
      if (!(error instanceof FilterTooCostlyError)) throw error;
      if (now - this.#warnedAt >= FILTER_WARNING_INTERVAL_MS) {
        this.#warnedAt = now;
        this.#onTooCostly();
      }
      return false;
    } finally {
      this.#filterSteps = { left: budget.left, at: now };
    }
  }

  /** Ignores queries with an earlier Lamport time from now on. */
  forgetBefore(lamportTime: number): void {
    this.#recent.forgetBefore(lamportTime);
  }

  /** Forwards another member's response to the sender of a query. Returns false if the relay message is unusable. */
  onRelay(relay: Relay, send: SendDirect): boolean {
    const target = this.#memberRecords.atBytes(relay.address, relay.port);
    const isResponse = relay.message[0] === SERF_TYPE.queryResponse;
    const isSmall = relay.message.length <= this.#config.queryResponseBytesMax;
    if (target === undefined || !isResponse || !isSmall) return false;
    if (!this.#isSelf(target)) {
      send(target.address, relay.message);
      return true;
    }
    // Serf agents may choose the sender of the query itself as a relay.
    const response = decodeSerfMessage(relay.message);
    if (response.kind !== 'queryResponse') return false;
    this.#respondToSelf(response);
    return true;
  }

  /**
   * Sends the application's response to the query with this `token`. Each query accepts only one response. Returns an
   * error message on failure, and undefined otherwise.
   */
  respond(token: number, payload: Uint8Array, now: MonotonicMs, send: SendDirect): string | undefined {
    const pending = this.#pending.get(token);
    if (pending === undefined) return 'the query is unknown, was already answered, or has expired';
    if (now > pending.deadline) {
      this.#pending.delete(token);
      return `the query's deadline passed ${formatExactDuration(Math.ceil(now - pending.deadline))} ago`;
    }
    const problem = this.#respond(pending.query, { flags: 0, payload }, send);
    if (problem === undefined) this.#pending.delete(token);
    return problem;
  }

  check(): void {
    this.#recent.check();
    assert(this.#pending.size <= PENDING_MAX, 'the number of unanswered queries must not exceed its limit');
  }

  #reply(query: Query, now: MonotonicMs, send: SendDirect): void {
    if ((query.flags & QUERY_FLAG_ACK) !== 0) this.#respond(query, { flags: QUERY_FLAG_ACK, payload: undefined }, send);
    if (query.name.startsWith(INTERNAL_PREFIX)) {
      if (this.#keys.onQuery(query, (payload) => this.#respond(query, { flags: 0, payload }, this.#sendLater))) return;
      const payload = this.#internalResponse(query);
      if (payload !== undefined) this.#respond(query, { flags: 0, payload }, send);
    } else this.#deliverQuery(query, now);
  }

  #deliverQuery(query: Query, now: MonotonicMs): void {
    const token = this.#nextToken;
    this.#nextToken += 1;
    const deadline = now + query.timeoutNs / 1e6;
    for (const [old, { deadline: over }] of this.#pending) {
      if (over >= now && this.#pending.size < PENDING_MAX) break;
      this.#pending.delete(old);
    }
    this.#pending.set(token, { query, deadline });
    const { lamportTime, name, sourceNode: source } = query;
    // Copy the payload, because the event outlives the packet.
    const payload = query.payload?.slice() ?? EMPTY_BYTES;
    this.#deliver({ kind: 'queryAsked', token, lamportTime, name, payload, source, deadline });
  }

  #respond(
    query: Query,
    reply: { readonly flags: number; readonly payload: Uint8Array | undefined },
    send: SendDirect,
  ): string | undefined {
    const requester = this.#memberRecords.atBytes(query.address, query.port);
    const claimant = requester === undefined ? this.#claimantOf(query) : undefined;
    if (requester === undefined && claimant === undefined)
      return `the response address given by ${query.sourceNode} does not belong to any member`;
    const { lamportTime, id } = query;
    const from = this.#config.swim.name;
    const response: QueryResponse = { kind: 'queryResponse', lamportTime, id, from, ...reply };
    const message = encodeSerfMessage(response);
    const { queryResponseBytesMax } = this.#config;
    if (message.length > queryResponseBytesMax) return `response exceeds limit of ${queryResponseBytesMax} bytes`;
    if (claimant !== undefined) send(claimant, message);
    else if (requester !== undefined && this.#isSelf(requester)) this.#respondToSelf(response);
    else if (requester !== undefined) {
      send(requester.address, message);
      this.#relay(query, message, requester, send);
    }
    return undefined;
  }

  /**
   * Returns the address of a process that has started a vote on its name. Only one of two processes with the same name
   * is a member, but the other must also receive the votes.
   */
  #claimantOf({ name, sourceNode, address, port }: Query): Endpoint | undefined {
    const host = formatIpAddress(address);
    if (name !== '_serf_conflict' || host === undefined) return undefined;
    const endpoint = { host, port };
    return this.#isClaimant(sourceNode, endpoint) ? endpoint : undefined;
  }

  /** Also sends the response through other members, in case the direct path is blocked (serf-wire.md 16.3). */
  #relay(query: Query, message: Uint8Array, requester: MemberRecord, send: SendDirect): void {
    if (query.relayFactor === 0 || this.#memberRecords.count < query.relayFactor + 1) return;
    const { address, port } = query;
    const wrapped = encodeSerfMessage({ kind: 'relay', address, port, zone: '', node: query.sourceNode, message });
    if (wrapped.length > this.#config.queryResponseBytesMax) return;
    const helpers = this.#memberRecords
      .withStatus('alive')
      .filter(
        (member) => !this.#isSelf(member) && member !== requester && (member.versions[1] ?? 0) >= RELAY_PROTOCOL_MIN,
      );
    for (const helper of shuffle(this.#random, helpers).slice(0, query.relayFactor)) send(helper.address, wrapped);
  }

  /** Returns the response to an internal query, or undefined if it needs nothing beyond the acknowledgement. */
  #internalResponse(query: Query): Uint8Array | undefined {
    switch (query.name) {
      case '_serf_conflict':
        return this.#voteOnName(query.payload);
      default:
        return undefined;
    }
  }

  /**
   * Returns this node's vote in a name conflict, which is its record for the member with that name. A node does not
   * vote on its own name.
   */
  #voteOnName(payload: Uint8Array | undefined): Uint8Array | undefined {
    const name = payload === undefined ? undefined : decodeConflictName(payload);
    if (name === undefined || name === this.#config.swim.name) return undefined;
    const record = this.#memberRecords.get(name);
    if (record === undefined) return encodeQueryPayload({ kind: 'conflictResponse', member: undefined });
    // Include only the gossiped tags. A larger set would not fit in a response, and the vote is about the address.
    const { status, gossipedTags: tags, versions, addressBytes: address } = record;
    const member = { name, address, port: record.address.port, status, tags, versions };
    return encodeQueryPayload({ kind: 'conflictResponse', member });
  }

  #isSelf(record: MemberRecord): boolean {
    return record.name === this.#config.swim.name;
  }
}

/** Returns true if all filters match. A filter that cannot be decoded matches no node (serf-wire.md 13.6). */
function matchesFilters(filters: readonly Uint8Array[], self: MemberRecord, budget: MatchBudget): boolean {
  return filters.every((bytes) => {
    const filter = decodeFilter(bytes);
    switch (filter.kind) {
      case 'nodes':
        return filter.names.includes(self.name);
      case 'tag':
        return compilePattern(filter.expression, budget)?.(self.tags.get(filter.tag) ?? '') ?? false;
      default:
        return false;
    }
  });
}
