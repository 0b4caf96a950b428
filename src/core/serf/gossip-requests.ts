/**
 * Handles this node's gossip requests other than joining and leaving: user events, queries, responses, keys and
 * coordinates. Each request gets exactly one reply, and intermediate results are delivered as events (serf-wire.md 15
 * to 17).
 */
import { unreachable } from '../../base/assert.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { GossipEvent, GossipOutcome, QueryParameters } from '../../model/gossip/gossip-request.ts';
import type { RequestId } from '../../model/ids.ts';
import type { QueryFilter } from '../../wire/serf/filters.ts';
import type { UserEvent } from '../../wire/serf/messages.ts';
import type { PendingQueries, OwnQuery, QueryKey, QueryListener } from './pending-queries.ts';
import type { Broadcasts } from './broadcasts.ts';
import type { Coordinates } from './coordinates.ts';
import { distance } from './vivaldi.ts';
import { requestKeys } from './key-requests.ts';
import type { SerfInput } from './messages.ts';
import { INTERNAL_PREFIX, type QueryHandler, type SendDirect } from './query-handler.ts';
import { compilePattern, FilterTooCostlyError, MatchBudget, TAG_FILTERS_MAX } from '../../base/pattern.ts';
import type { UserEvents } from './user-events.ts';

type Request = Extract<
  SerfInput,
  { kind: 'userEvent' | 'query' | 'closeQuery' | 'respond' | 'keys' | 'roundTrip' | 'coordinate' }
>;

export interface GossipRequestsHost {
  readonly queries: QueryHandler;
  readonly userEvents: UserEvents;
  readonly pendingQueries: PendingQueries;
  readonly broadcasts: Broadcasts;
  /** The network coordinates, or undefined if they are disabled. */
  readonly coordinates: Coordinates | undefined;
  readonly selfName: string;
  readonly send: SendDirect;
  /** Returns the names of the current members, including this node. */
  presentNames(): readonly string[];
  /** Returns the tags of the same members. */
  presentTags(): readonly ReadonlyMap<string, string>[];
  notify(event: GossipEvent): void;
  reply(requestId: RequestId, outcome: GossipOutcome): void;
}

/** The only internal query that callers may send. Its acknowledgements show which members are reachable. */
const PING = `${INTERNAL_PREFIX}ping`;

export class GossipRequests {
  readonly #host: GossipRequestsHost;
  /** The callers' open queries, keyed by the number that the caller assigned. */
  readonly #callers: Map<number, QueryKey> = new Map();

  constructor(host: GossipRequestsHost) {
    this.#host = host;
  }

  onRequest(request: Request, now: MonotonicMs): void {
    const { requestId } = request;
    switch (request.kind) {
      case 'userEvent':
        this.#respond(requestId, this.#sendEvent(request));
        break;
      case 'query':
        this.#query(request, now);
        break;
      case 'closeQuery': {
        const key = this.#callers.get(request.query);
        const isClosed = key !== undefined && this.#host.pendingQueries.close(key);
        this.#respond(requestId, isClosed ? undefined : 'no such query is open');
        break;
      }
      case 'respond':
        this.#respond(requestId, this.#host.queries.respond(request.token, request.payload, now, this.#host.send));
        break;
      case 'keys':
        requestKeys(request, {
          members: this.#host.presentNames(),
          openQuery: (ownQuery, listener) => this.openQuery(ownQuery, listener, now),
          close: (key) => this.#host.pendingQueries.close(key),
          reply: (outcome) => this.#host.reply(requestId, outcome),
        });
        break;
      case 'roundTrip':
        this.#host.reply(requestId, this.#roundTrip(request));
        break;
      case 'coordinate':
        this.#host.reply(requestId, {
          kind: 'coordinate',
          coordinate: this.#host.coordinates?.of(request.node),
        });
        break;
      default:
        unreachable(request);
    }
  }

  /**
   * Sends a query to all members, including this node. It is also used for internal queries, such as the vote in a name
   * conflict.
   */
  openQuery(ownQuery: OwnQuery, listener: QueryListener, now: MonotonicMs): QueryKey | string {
    const { pendingQueries, queries, broadcasts, send } = this.#host;
    const opened = pendingQueries.openQuery(ownQuery, queries.clock.time, listener, now);
    if (opened.kind === 'refused') return opened.reason;
    if (ownQuery.isSpread) broadcasts.add('query', opened.bytes, { isOwn: true });
    queries.onQuery(opened.query, now, send);
    return opened.key;
  }

  /** Delivers a user event to the application. */
  deliverEvent({ lamportTime, name, payload, coalesce }: UserEvent): void {
    // Copy the payload, because the event outlives the packet.
    this.#host.notify({ kind: 'userEvent', lamportTime, name, payload: payload?.slice() ?? EMPTY_BYTES, coalesce });
  }

  #roundTrip({ from, to }: Request & { readonly kind: 'roundTrip' }): GossipOutcome {
    const { coordinates, selfName } = this.#host;
    if (coordinates === undefined) return { kind: 'refused', reason: 'network coordinates are disabled on this node' };
    const ends = [from, to ?? selfName];
    const [a, b] = ends.map((name) => coordinates.of(name));
    if (a !== undefined && b !== undefined) return { kind: 'roundTrip', seconds: distance(a, b) };
    const unknown = a === undefined ? from : ends[1];
    return {
      kind: 'refused',
      reason: `the coordinate for "${unknown}" is not known yet: it becomes available after the first pings`,
    };
  }

  #sendEvent({ name, payload, coalesce }: Request & { readonly kind: 'userEvent' }): string | undefined {
    const created = this.#host.userEvents.create(name, payload, coalesce);
    if (typeof created === 'string') return created;
    this.#host.broadcasts.add('event', created.bytes, { isOwn: true });
    this.deliverEvent(created.event);
    return undefined;
  }

  #query({ requestId, query, parameters }: Request & { readonly kind: 'query' }, now: MonotonicMs): void {
    const { notify, reply } = this.#host;
    const problem =
      validateQuery(parameters) ??
      validateFilters(parameters, this.#host) ??
      (this.#callers.has(query) ? `query ${query} is already open` : undefined);
    if (problem !== undefined) return this.#respond(requestId, problem);
    const opened = this.openQuery(
      toOwnQuery(parameters),
      {
        onAck: (from) => notify({ kind: 'queryAck', query, from }),
        onResponse: (from, payload) => notify({ kind: 'queryResponse', query, from, payload: payload.slice() }),
        onEnd: ({ acks, responses }) => {
          this.#callers.delete(query);
          notify({ kind: 'queryEnded', query });
          reply(requestId, { kind: 'queryEnded', acks, responses });
        },
      },
      now,
    );
    if (typeof opened === 'string') this.#respond(requestId, opened);
    else this.#callers.set(query, opened);
  }

  #respond(requestId: RequestId, problem: string | undefined): void {
    this.#host.reply(requestId, problem === undefined ? { kind: 'done' } : { kind: 'refused', reason: problem });
  }
}

function validateQuery({ name, payload }: QueryParameters): string | undefined {
  if (name === '') return 'a query needs a name';
  if (name.startsWith(INTERNAL_PREFIX) && (name !== PING || payload.length > 0))
    return `query names that start with ${INTERNAL_PREFIX} are reserved by Serf`;
  return undefined;
}

/** A member cannot tell the sender that a filter is too costly, so the sender tries it on all members' tags first. */
function validateFilters({ tags }: QueryParameters, host: GossipRequestsHost): string | undefined {
  if (tags === undefined || tags.size === 0) return undefined;
  if (tags.size > TAG_FILTERS_MAX) return `a query may filter by at most ${TAG_FILTERS_MAX} tags`;
  const budget = new MatchBudget();
  const members = host.presentTags();
  try {
    for (const [tag, expression] of tags) {
      const matches = compilePattern(expression, budget);
      if (matches === undefined) return `the filter for tag ${tag} is not a valid regular expression: ${expression}`;
      for (const value of new Set(members.map((held) => held.get(tag) ?? ''))) matches(value);
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof FilterTooCostlyError)) throw error;
    return error.message;
  }
}

function toOwnQuery(parameters: QueryParameters): OwnQuery {
  const { name, payload, nodes, tags, wantsAck = false, relayFactor = 0, timeoutMs } = parameters;
  const filters: QueryFilter[] = [...(tags ?? [])].map(([tag, expression]) => ({ kind: 'tag', tag, expression }));
  if (nodes !== undefined && nodes.length > 0) filters.unshift({ kind: 'nodes', names: nodes });
  const expectsAll = name === PING && wantsAck && filters.length === 0;
  return { name, payload, filters, wantsAck, isSpread: true, expectsAll, relayFactor, timeoutMs };
}
