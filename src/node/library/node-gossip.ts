/** Gives applications access to Serf's user events and queries (serf-wire.md 15, 16). */
import { callback, optional, signal, text, textOrBytes, booleanValue } from '../../base/arguments.ts';
import { guardListener } from '../../api/guarded-calls.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { toOwnBytes } from '../../base/bytes.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { GossipEvent, NetworkCoordinate, QueryParameters } from '../../model/gossip/gossip-request.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { NodeEvents } from '../../servers/events/node-events.ts';
import { type GeneratorStream, generatorStream } from '../../api/stream.ts';
import { RefusedError } from '../../api/handle-errors.ts';
import { type IncomingQuery, incomingQuery } from '../../servers/events/incoming-query.ts';
import { queryParameters } from '../../api/node-requests.ts';
import { signalOptions } from '../../api/shared-checks.ts';
import type { CallOptions, NodeHandle } from '../../api/node-handle.ts';
import { runQuery, type QueryAnswer, type QueryCounts } from '../../api/query-call.ts';

export type { IncomingQuery, QueryAnswer, QueryCounts };

export type UserEvent = Omit<Extract<GossipEvent, { kind: 'userEvent' }>, 'kind'>;

export type QueryOptions = Omit<QueryParameters, 'name' | 'payload'> & CallOptions;

const queryOptionsCheck = optional(optionFields({ signal: optional(signal), ...queryParameters }));

/** Sends and receives Serf's user events and queries, as `node.gossip`. Delivery is unordered and not guaranteed. */
export class NodeGossip {
  static {
    checkArguments(NodeGossip, {
      rejecting: {
        userEvent: {
          name: text,
          payload: optional(textOrBytes),
          options: optional(optionFields({ coalesce: optional(booleanValue) })),
        },
        roundTripMs: { from: text, to: optional(text) },
        coordinate: { node: text },
        forceLeave: { node: text, options: optional(optionFields({ prune: optional(booleanValue) })) },
      },
      throwing: {
        query: { name: text, payload: optional(textOrBytes), options: queryOptionsCheck },
        onEvent: { listener: callback },
        onQuery: { listener: callback },
        userEvents: { options: signalOptions },
        queries: { options: signalOptions },
      },
    });
  }

  readonly #handle: () => NodeHandle;
  readonly #events: NodeEvents;

  /** @internal Applications use `node.gossip`. */
  constructor(handle: () => NodeHandle, events: NodeEvents = new NodeEvents(handle)) {
    this.#events = events;
    this.#handle = handle;
  }

  /**
   * Sends an event to every member, including this one. A string payload is sent as UTF-8. The encoded name and payload
   * must not exceed 512 bytes in total. With `coalesce`, which defaults to true, receivers may drop the event in favor
   * of a newer one with the same name.
   *
   * Resolves when the event has been queued. A node that has just started first waits up to 5 s to reach its peers,
   * which would otherwise discard the event. If it rejects with `RefusedError`, nothing was sent.
   */
  async userEvent(
    name: string,
    payload: Uint8Array | string = '',
    {
      coalesce = true,
    }: {
      /** Allows receivers to drop the event in favor of a newer one with the same name. Default: true. */
      readonly coalesce?: boolean;
    } = {},
  ): Promise<void> {
    const outcome = await this.#handle().gossip({ kind: 'userEvent', name, payload: toOwnBytes(payload), coalesce });
    if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  }

  /**
   * Sends a query to the members that match the filters, including this one. Yields acks and responses as they arrive,
   * and returns their counts when the query times out. Breaking out of the loop cancels the query. Throws
   * `RefusedError` if the query could not be sent.
   *
   * ```ts
   * for await (const reply of node.gossip.query('load', '', { tags: new Map([['role', 'web']]) }))
   *   if (reply.kind === 'response') console.log(reply.from, new TextDecoder().decode(reply.payload));
   * ```
   */
  query(
    name: string,
    payload: Uint8Array | string = '',
    { signal, ...parameters }: QueryOptions = {},
  ): GeneratorStream<QueryAnswer, QueryCounts> {
    const query = { ...parameters, name, payload: toOwnBytes(payload) };
    return generatorStream((options: CallOptions) => runQuery(this.#handle(), query, options), signal && { signal });
  }

  /** Calls `listener` for every future user event. Returns a function that unsubscribes. */
  onEvent(listener: (event: UserEvent) => void): () => void {
    const guarded = guardListener('onEvent', listener);
    return this.#events.subscribe((event) => {
      const userEvent = userEventIn(event);
      if (userEvent !== undefined) guarded(userEvent);
    });
  }

  /** Calls `listener` for every future query that is addressed to this node. Returns a function that unsubscribes. */
  onQuery(listener: (query: IncomingQuery) => void): () => void {
    const guarded = guardListener('onQuery', listener);
    return this.#events.subscribe((event) => {
      const query = incomingQuery(event, this.#events.handle());
      if (query !== undefined) guarded(query);
    });
  }

  /**
   * Iterates over the user events that arrive after the first call to `next()`. The iteration ends when the node stops,
   * and throws the abort reason if `signal` is aborted. Up to 10,000 events are buffered for a slow consumer, after
   * which the oldest are dropped.
   */
  userEvents(options: CallOptions = {}): GeneratorStream<UserEvent> {
    return generatorStream((given) => this.#events.picked(userEventIn, given), options);
  }

  /**
   * Iterates over the queries that are addressed to this node, so that you can respond to them. It otherwise works like
   * {@link userEvents}.
   */
  queries(options: CallOptions = {}): GeneratorStream<IncomingQuery> {
    const pick = (event: NodeEvent): IncomingQuery | undefined => incomingQuery(event, this.#events.handle());
    return generatorStream((given) => this.#events.picked(pick, given), options);
  }

  /**
   * Estimates the round-trip time between two members in milliseconds, using Vivaldi network coordinates. `to` defaults
   * to this node. Rejects with `RefusedError` if either coordinate is not known yet, or if coordinates are disabled.
   */
  async roundTripMs(from: string, to?: string): Promise<number> {
    const outcome = await this.#handle().gossip({ kind: 'roundTrip', from, ...(to === undefined ? {} : { to }) });
    if (outcome.kind === 'roundTrip') return outcome.seconds * 1_000;
    throw new RefusedError(
      outcome.kind === 'refused' ? outcome.reason : 'this node does not estimate round-trip times',
    );
  }

  /** Returns a member's network coordinate, or undefined if it is not known yet or coordinates are disabled. */
  async coordinate(node: string): Promise<NetworkCoordinate | undefined> {
    const outcome = await this.#handle().gossip({ kind: 'coordinate', node });
    return outcome.kind === 'coordinate' ? outcome.coordinate : undefined;
  }

  /**
   * Marks a failed member as left throughout the cluster. With `prune`, it is also removed from the member list. If the
   * member is still alive, it refutes the change.
   */
  async forceLeave(
    node: string,
    {
      prune = false,
    }: {
      /** Also removes the member from the member lists immediately. Default: false. */
      readonly prune?: boolean;
    } = {},
  ): Promise<void> {
    const outcome = await this.#handle().gossip({ kind: 'forceLeave', node, prune });
    if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  }
}

function userEventIn(event: NodeEvent): UserEvent | undefined {
  return event.kind === 'userEvent' ? event : undefined;
}
