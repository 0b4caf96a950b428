/**
 * Requests from applications and operators to the gossip layer, and their outcomes. They are plain values that can be
 * sent to another thread or process, and they work as in Serf (serf-wire.md 14 to 18).
 */

export interface QueryParameters {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The members that should respond. Default: all. */
  readonly nodes?: readonly string[];
  /** Regular expressions (RE2) by tag name; only members whose tags match respond. Default: no filter. */
  readonly tags?: ReadonlyMap<string, string>;
  /** Whether each member should acknowledge the query, even if it does not respond. Default: false. */
  readonly wantsAck?: boolean;
  /** The number of other members that also relay each response, from 0 to 5. Default: 0. */
  readonly relayFactor?: number;
  /**
   * How long to collect responses, in milliseconds. Default: as in Serf, `gossipInterval` × `queryTimeoutMult` ×
   * log10(members + 1).
   */
  readonly timeoutMs?: number;
}

export type KeyOperation = 'install' | 'use' | 'remove' | 'list';

export type GossipRequest =
  /**
   * Marks a failed member as left on all members. With `prune`, it is also removed immediately. If the member is still
   * alive, it refutes the change.
   */
  | { readonly kind: 'forceLeave'; readonly node: string; readonly prune: boolean }
  /** Broadcasts an event, which each member delivers once. This node delivers it immediately. */
  | { readonly kind: 'userEvent'; readonly name: string; readonly payload: Uint8Array; readonly coalesce: boolean }
  /**
   * Starts a query. Acks and responses arrive as events that carry the `query` number, and the outcome arrives when the
   * query completes.
   */
  | { readonly kind: 'query'; readonly query: number; readonly parameters: QueryParameters }
  /** Closes one of this node's queries before its timeout. */
  | { readonly kind: 'closeQuery'; readonly query: number }
  /**
   * Responds to a received query, identified by its `token`. The response is rejected if the deadline has passed, if it
   * is too large, or if the query has already received a response.
   */
  | { readonly kind: 'respond'; readonly token: number; readonly payload: Uint8Array }
  /**
   * Changes or lists the keyrings on all members, using Serf's internal queries. `key` is in base64, and is not used
   * for `list`.
   */
  | { readonly kind: 'keys'; readonly operation: KeyOperation; readonly key?: string; readonly relayFactor?: number }
  /** Estimates the round-trip time from network coordinates. `to` defaults to this node. */
  | { readonly kind: 'roundTrip'; readonly from: string; readonly to?: string }
  | { readonly kind: 'coordinate'; readonly node: string };

/**
 * A Vivaldi coordinate with height (Dabek et al. 2004; Ledlie et al. 2007), in seconds, as Serf computes and publishes
 * it.
 */
export interface NetworkCoordinate {
  readonly vec: readonly number[];
  readonly error: number;
  readonly adjustment: number;
  readonly height: number;
}

export interface KeysOutcome {
  readonly kind: 'keys';
  readonly members: number;
  readonly responses: number;
  readonly failures: number;
  /** The errors and other messages from members, keyed by member name. */
  readonly messages: ReadonlyMap<string, string>;
  /** The number of members that have each key, indexed by the key in base64. */
  readonly keys: ReadonlyMap<string, number>;
  readonly primaryKeys: ReadonlyMap<string, number>;
}

export type GossipOutcome =
  | { readonly kind: 'done' }
  | { readonly kind: 'queryEnded'; readonly acks: number; readonly responses: number }
  | KeysOutcome
  | { readonly kind: 'roundTrip'; readonly seconds: number }
  | { readonly kind: 'coordinate'; readonly coordinate: NetworkCoordinate | undefined }
  /** The request had no effect. `reason` is a human-readable message. */
  | { readonly kind: 'refused'; readonly reason: string };

/** Events for applications. They may originate from any member, including a plain Serf agent. */
export type GossipEvent =
  | {
      readonly kind: 'userEvent';
      readonly lamportTime: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly coalesce: boolean;
    }
  /** A query for the application. Respond with `token` before `deadline` (monotonic milliseconds). */
  | {
      readonly kind: 'queryAsked';
      readonly token: number;
      readonly lamportTime: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly source: string;
      readonly deadline: number;
    }
  /** Acks and responses to one of this node's queries. */
  | { readonly kind: 'queryAck'; readonly query: number; readonly from: string }
  | { readonly kind: 'queryResponse'; readonly query: number; readonly from: string; readonly payload: Uint8Array }
  | { readonly kind: 'queryEnded'; readonly query: number };
