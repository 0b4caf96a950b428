/**
 * Tracks this node's open queries, and which members have acknowledged or responded to each (serf-wire.md 16.1, 16.4).
 *
 * A query is spread by gossip, so there is no way to know which members it reached. It therefore ends at its deadline,
 * or when the caller closes it.
 */
import { assert } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Random, randomBelow } from '../../base/random.ts';
import { encodeFilter, type QueryFilter } from '../../wire/serf/filters.ts';
import {
  encodeSerfMessage,
  QUERY_FLAG_ACK,
  QUERY_FLAG_NO_BROADCAST,
  type Query,
  type QueryResponse,
} from '../../wire/serf/messages.ts';
import type { SerfConfig } from './config.ts';
import type { MemberRecords } from './member-records.ts';
import type { SendDirect } from './query-handler.ts';
import { formatExactDuration } from '../../model/text/durations.ts';

/**
 * The maximum number of open queries, which limits the memory used by queries that are never closed. Serf has no such
 * limit.
 */
const OPEN_QUERIES_MAX = 1_024;
/**
 * The number of responses accepted beyond the member count at the start of the query, to allow for members that join
 * later.
 */
const LATE_MEMBERS = 16;
/** The maximum number of members to which one query is resent. */
const RESENDS_MAX = 32;
/** The exclusive upper bound for query IDs, which are non-negative Go int32 values in Serf. */
const ID_BELOW = 2 ** 31;
export const RELAY_FACTOR_MAX = 5;
export const QUERY_TIMEOUT_MS_MAX = 3_600_000;

export interface OwnQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  readonly filters: readonly QueryFilter[];
  readonly wantsAck: boolean;
  /** Whether members rebroadcast the query. */
  readonly isSpread: boolean;
  /**
   * Whether every member should reply. Gossip can miss a healthy member, so halfway through the timeout the query is
   * resent directly to the silent ones. A member that already has it drops the duplicate.
   */
  readonly expectsAll?: boolean;
  readonly relayFactor: number;
  /** The timeout, or undefined for Serf's default. */
  readonly timeoutMs: number | undefined;
}

/** The callbacks for a query. `onEnd` is called exactly once, after all other calls. */
export interface QueryListener {
  onAck(from: string): void;
  /** The payload is a view of the packet, so it must be copied if it is retained. */
  onResponse(from: string, payload: Uint8Array): void;
  onEnd(counts: { readonly acks: number; readonly responses: number }): void;
}

/** Identifies one of this node's open queries. */
export type QueryKey = number;

export type Opened =
  | { readonly kind: 'opened'; readonly key: QueryKey; readonly query: Query; readonly bytes: Uint8Array }
  | { readonly kind: 'refused'; readonly reason: string };

interface OpenQuery {
  readonly lamportTime: number;
  readonly id: number;
  readonly bytes: Uint8Array;
  /** The members to which the query is resent if they are silent. */
  readonly expected: readonly string[];
  readonly listener: QueryListener;
  readonly responsesMax: number;
  readonly acks: Set<string>;
  readonly responses: Set<string>;
}

export interface PendingQueriesOptions {
  readonly config: SerfConfig;
  readonly memberRecords: MemberRecords;
  readonly random: Random;
  readonly send: SendDirect;
}

export class PendingQueries {
  readonly #config: SerfConfig;
  readonly #memberRecords: MemberRecords;
  readonly #random: Random;
  readonly #send: SendDirect;
  readonly #open: Map<QueryKey, OpenQuery> = new Map();
  /** The keys of the open queries, indexed by the Lamport time and ID that responses carry. */
  readonly #keys: Map<string, QueryKey> = new Map();
  readonly #deadlines: DeadlineHeap<QueryKey> = new DeadlineHeap();
  readonly #resends: DeadlineHeap<QueryKey> = new DeadlineHeap();
  #nextKey: QueryKey = 1;

  constructor({ config, memberRecords, random, send }: PendingQueriesOptions) {
    this.#config = config;
    this.#memberRecords = memberRecords;
    this.#random = random;
    this.#send = send;
  }

  /**
   * Registers the query and returns the message that the caller must send. `lamportTime` is the current value of the
   * query clock.
   */
  openQuery(ownQuery: OwnQuery, lamportTime: number, listener: QueryListener, now: MonotonicMs): Opened {
    const problem = this.#validate(ownQuery);
    if (problem !== undefined) return { kind: 'refused', reason: problem };
    const self = this.#memberRecords.get(this.#config.swim.name);
    if (self === undefined)
      return { kind: 'refused', reason: 'gossip has not started on this node yet: try again later' };
    const timeoutMs = ownQuery.timeoutMs ?? this.defaultTimeoutMs();
    const query: Query = {
      kind: 'query',
      lamportTime,
      id: randomBelow(this.#random, ID_BELOW),
      name: ownQuery.name,
      payload: ownQuery.payload.length === 0 ? undefined : ownQuery.payload,
      address: self.addressBytes,
      port: self.address.port,
      sourceNode: self.name,
      filters: ownQuery.filters.length === 0 ? undefined : ownQuery.filters.map(encodeFilter),
      flags: (ownQuery.wantsAck ? QUERY_FLAG_ACK : 0) | (ownQuery.isSpread ? 0 : QUERY_FLAG_NO_BROADCAST),
      relayFactor: ownQuery.relayFactor,
      timeoutNs: Math.round(timeoutMs * 1e6),
    };
    const bytes = encodeSerfMessage(query);
    if (bytes.length > this.#config.queryBytesMax) {
      return { kind: 'refused', reason: `query exceeds limit of ${this.#config.queryBytesMax} bytes` };
    }
    const key = this.#nextKey;
    this.#nextKey += 1;
    const alive = this.#memberRecords.withStatus('alive');
    const responsesMax = alive.length + LATE_MEMBERS;
    const expected = ownQuery.expectsAll ? alive.map(({ name }) => name).filter((name) => name !== self.name) : [];
    const { id } = query;
    this.#open.set(key, {
      lamportTime,
      id,
      bytes,
      expected,
      listener,
      responsesMax,
      acks: new Set(),
      responses: new Set(),
    });
    this.#keys.set(`${lamportTime} ${id}`, key);
    this.#deadlines.set(key, now + timeoutMs);
    if (expected.length > 0) this.#resends.set(key, now + timeoutMs / 2);
    return { kind: 'opened', key, query, bytes };
  }

  /** Returns the default query timeout. With Serf's settings, it is gossip interval * 16 * ceil(log10(n + 1)). */
  defaultTimeoutMs(): number {
    const alive = this.#memberRecords.withStatus('alive').length;
    const { swim, queryTimeoutMult } = this.#config;
    return swim.gossipIntervalMs * queryTimeoutMult * Math.max(1, Math.ceil(Math.log10(alive + 1)));
  }

  /** Returns true if the response belongs to an open query and is the first of its kind from its sender. */
  onResponse(response: QueryResponse): boolean {
    const key = this.#keys.get(`${response.lamportTime} ${response.id}`);
    const open = key === undefined ? undefined : this.#open.get(key);
    if (open === undefined) return false;
    const isAck = (response.flags & QUERY_FLAG_ACK) !== 0;
    const responders = isAck ? open.acks : open.responses;
    if (responders.has(response.from) || responders.size >= open.responsesMax) return false;
    responders.add(response.from);
    if (isAck) open.listener.onAck(response.from);
    else open.listener.onResponse(response.from, response.payload ?? EMPTY_BYTES);
    return true;
  }

  /** Ends the query before its deadline. Returns true if it was open. */
  close(key: QueryKey): boolean {
    const open = this.#open.get(key);
    if (open === undefined) return false;
    this.#open.delete(key);
    this.#keys.delete(`${open.lamportTime} ${open.id}`);
    this.#deadlines.delete(key);
    this.#resends.delete(key);
    open.listener.onEnd({ acks: open.acks.size, responses: open.responses.size });
    return true;
  }

  tick(now: MonotonicMs): void {
    for (let key = this.#deadlines.popDue(now); key !== undefined; key = this.#deadlines.popDue(now)) this.close(key);
    for (let key = this.#resends.popDue(now); key !== undefined; key = this.#resends.popDue(now)) this.#resend(key);
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#deadlines.next(), this.#resends.next());
  }

  check(): void {
    assert(this.#open.size === this.#keys.size, 'every open query must be in the index used to match responses');
    assert(this.#open.size <= OPEN_QUERIES_MAX, 'the number of open queries must not exceed its limit');
    for (const { acks, responses, responsesMax } of this.#open.values())
      assert(
        acks.size <= responsesMax && responses.size <= responsesMax,
        'the number of responses must not exceed its limit',
      );
  }

  #resend(key: QueryKey): void {
    const open = this.#open.get(key);
    assert(open !== undefined, 'only an open query may be resent');
    const silent = open.expected.filter((name) => !open.acks.has(name) && !open.responses.has(name));
    for (const name of silent.slice(0, RESENDS_MAX)) {
      const member = this.#memberRecords.get(name);
      if (member?.status === 'alive') this.#send(member.address, open.bytes);
    }
  }

  #validate({ relayFactor, timeoutMs }: OwnQuery): string | undefined {
    if (!Number.isInteger(relayFactor) || relayFactor < 0 || relayFactor > RELAY_FACTOR_MAX)
      return `relayFactor is ${relayFactor}; it must be a whole number from 0 to ${RELAY_FACTOR_MAX}`;
    if (timeoutMs !== undefined && !(timeoutMs > 0 && timeoutMs <= QUERY_TIMEOUT_MS_MAX))
      return `the timeout is ${formatExactDuration(timeoutMs)}; it must be above 0 and at most ${formatExactDuration(QUERY_TIMEOUT_MS_MAX)}`;
    if (this.#open.size >= OPEN_QUERIES_MAX) return `this node already has ${OPEN_QUERIES_MAX} open queries`;
    return undefined;
  }
}
