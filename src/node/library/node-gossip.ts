/** Serf's user events and queries (serf-wire.md 15, 16), for applications. */
import { callback, fields, optional, signal, text, textOrBytes, yesOrNo } from '../../base/arguments.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { toOwnBytes } from '../../base/bytes.ts';
import type { GossipEvent, NetworkCoordinate, QueryParameters } from '../../model/gossip-request.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { eventFeed } from '../../servers/events/event-feed.ts';
import { RefusedError } from '../../api/handle-errors.ts';
import { type IncomingQuery, incomingQuery } from '../../servers/events/incoming-query.ts';
import { queryParameters } from '../../api/node-requests.ts';
import { signalOptions } from '../../api/shared-checks.ts';
import type { CallOptions, NodeHandle } from '../../api/node-handle.ts';
import { askQuery, type QueryAnswer, type QueryCounts } from '../../api/query-call.ts';

export type { IncomingQuery, QueryAnswer, QueryCounts };

export type UserEvent = Omit<Extract<GossipEvent, { kind: 'userEvent' }>, 'kind'>;

export type QueryOptions = Omit<QueryParameters, 'name' | 'payload'> & CallOptions;

const asking = optional(fields({ signal: optional(signal), ...queryParameters }));

export class NodeGossip {
  static {
    checkArguments(NodeGossip, {
      rejecting: {
        userEvent: {
          name: text,
          payload: optional(textOrBytes),
          options: optional(fields({ coalesce: optional(yesOrNo) })),
        },
        roundTripMs: { from: text, to: optional(text) },
        coordinate: { node: text },
        forceLeave: { node: text, options: optional(fields({ prune: optional(yesOrNo) })) },
      },
      throwing: {
        query: { name: text, payload: optional(textOrBytes), options: asking },
        onEvent: { listener: callback },
        onQuery: { listener: callback },
        userEvents: { options: signalOptions },
        queries: { options: signalOptions },
      },
    });
  }

  readonly #handle: () => NodeHandle;

  constructor(handle: () => NodeHandle) {
    this.#handle = handle;
  }

  /**
   * Sends an event to every member, this one included. Text is sent as UTF-8; name and payload have 512 bytes at most, as encoded. With `coalesce`
   * (true unless given) receivers may drop it in favour of a newer one of the same name. Resolves when it is queued; rejects with
   * RefusedError: nothing was sent.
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
   * Sends a query to the members that pass the filters, this one included. Yields acks and responses as they come, and returns their counts when
   * the time of the query is up. Leaving the loop ends the query. Throws RefusedError when nothing was sent.
   *
   * ```ts
   * for await (const answer of node.gossip.query('load', '', { tags: new Map([['role', 'web']]) }))
   *   if (answer.kind === 'response') console.log(answer.from, new TextDecoder().decode(answer.payload));
   * ```
   */
  query(
    name: string,
    payload: Uint8Array | string = '',
    { signal, ...parameters }: QueryOptions = {},
  ): AsyncGenerator<QueryAnswer, QueryCounts, undefined> {
    const options = signal === undefined ? {} : { signal };
    return askQuery(this.#handle(), { ...parameters, name, payload: toOwnBytes(payload) }, options);
  }

  /** Calls `listener` for every user event from now on. Returns the function that ends it. */
  onEvent(listener: (event: UserEvent) => void): () => void {
    return this.#handle().subscribe((event) => {
      const userEvent = userEventIn(event);
      if (userEvent !== undefined) listener(userEvent);
    });
  }

  /** Calls `listener` for every query from now on that is addressed to this node. Returns the function that ends it. */
  onQuery(listener: (query: IncomingQuery) => void): () => void {
    const handle = this.#handle();
    return handle.subscribe((event) => {
      const query = incomingQuery(event, handle);
      if (query !== undefined) listener(query);
    });
  }

  /**
   * User events to iterate over, from the first `next()` on. Ends when the node stops; throws the reason of an aborted `signal`. For a slow reader
   * 10,000 events are kept, then the oldest are dropped.
   */
  userEvents(options: CallOptions = {}): AsyncGenerator<UserEvent, void, undefined> {
    return eventFeed(this.#handle, userEventIn, options);
  }

  /** Queries addressed to this node, to iterate over and to answer; otherwise as {@link userEvents}. */
  queries(options: CallOptions = {}): AsyncGenerator<IncomingQuery, void, undefined> {
    return eventFeed(this.#handle, incomingQuery, options);
  }

  /**
   * The round trip between two members in milliseconds, estimated from network coordinates (Vivaldi); `to` is this node unless given.
   * Rejects with RefusedError while the coordinate of one is not known, or when coordinates are disabled.
   */
  async roundTripMs(from: string, to?: string): Promise<number> {
    const outcome = await this.#handle().gossip({ kind: 'roundTrip', from, ...(to === undefined ? {} : { to }) });
    if (outcome.kind === 'roundTrip') return outcome.seconds * 1_000;
    throw new RefusedError(
      outcome.kind === 'refused' ? outcome.reason : 'this node does not estimate round-trip times',
    );
  }

  /** The network coordinate of a member; undefined while it is not known, or when coordinates are disabled. */
  async coordinate(node: string): Promise<NetworkCoordinate | undefined> {
    const outcome = await this.#handle().gossip({ kind: 'coordinate', node });
    return outcome.kind === 'coordinate' ? outcome.coordinate : undefined;
  }

  /** Declares a failed member to have left, everywhere; with `prune` it is removed from the member list. A member that is alive refutes it. */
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
