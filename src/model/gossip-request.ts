/**
 * Requests of applications and operators to the gossip layer, and their outcomes: plain values that can be sent to another thread or process. They
 * work as in Serf (serf-wire.md 14 to 18).
 */

export interface QueryParameters {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The members that are to respond. Default: all. */
  readonly nodes?: readonly string[];
  /** Regular expressions (RE2) by tag name; only members whose tags match respond. Default: no filter. */
  readonly tags?: ReadonlyMap<string, string>;
  /** Makes each member acknowledge the query, even if it sends no response. Default: false. */
  readonly wantsAck?: boolean;
  /** The number of other members through which each response is also relayed, from 0 to 5. Default: 0. */
  readonly relayFactor?: number;
  /**
   * How long to collect responses, in milliseconds. Default: as in Serf, `gossipInterval` × `queryTimeoutMult` ×
   * log10(members + 1).
   */
  readonly timeoutMs?: number;
}

export type KeyOperation = 'install' | 'use' | 'remove' | 'list';

export type GossipRequest =
  /** Changes a failed member to a left one, on all members; `prune` also removes it at once. A live member refutes it. */
  | { readonly kind: 'forceLeave'; readonly node: string; readonly prune: boolean }
  /** Spread to every member, and delivered once on each; on this node at once. */
  | { readonly kind: 'userEvent'; readonly name: string; readonly payload: Uint8Array; readonly coalesce: boolean }
  /** Acks and responses come as events with the number `query`; the outcome comes at the end of the query. */
  | { readonly kind: 'query'; readonly query: number; readonly parameters: QueryParameters }
  /** Ends a query of this node early. */
  | { readonly kind: 'closeQuery'; readonly query: number }
  /** Responds to a query that came as an event, by its `token`. Refused after its deadline, if it is too long, and the second time. */
  | { readonly kind: 'respond'; readonly token: number; readonly payload: Uint8Array }
  /** Changes or lists the keyrings of all members, by Serf's internal queries. `key` in base64; not for `list`. */
  | { readonly kind: 'keys'; readonly operation: KeyOperation; readonly key?: string; readonly relayFactor?: number }
  /** Estimated from network coordinates; `to` is this node by default. */
  | { readonly kind: 'roundTrip'; readonly from: string; readonly to?: string }
  | { readonly kind: 'coordinate'; readonly node: string };

/** Vivaldi with heights (Dabek et al. 2004; Ledlie et al. 2007), in seconds, as Serf computes and publishes it. */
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
  /** Errors and remarks of members, by name. */
  readonly messages: ReadonlyMap<string, string>;
  /** Number of members with each key (base64). */
  readonly keys: ReadonlyMap<string, number>;
  readonly primaryKeys: ReadonlyMap<string, number>;
}

export type GossipOutcome =
  | { readonly kind: 'done' }
  | { readonly kind: 'queryEnded'; readonly acks: number; readonly responses: number }
  | KeysOutcome
  | { readonly kind: 'roundTrip'; readonly seconds: number }
  | { readonly kind: 'coordinate'; readonly coordinate: NetworkCoordinate | undefined }
  /** Nothing was done; `reason` is for people. */
  | { readonly kind: 'refused'; readonly reason: string };

/** Events for applications. Their origin may be any member, also a plain Serf agent. */
export type GossipEvent =
  | {
      readonly kind: 'userEvent';
      readonly lamportTime: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly coalesce: boolean;
    }
  /** A query for the application. Respond with `token` until `deadline` (monotonic ms). */
  | {
      readonly kind: 'queryAsked';
      readonly token: number;
      readonly lamportTime: number;
      readonly name: string;
      readonly payload: Uint8Array;
      readonly source: string;
      readonly deadline: number;
    }
  /** Answers to a query of this node. */
  | { readonly kind: 'queryAck'; readonly query: number; readonly from: string }
  | { readonly kind: 'queryResponse'; readonly query: number; readonly from: string; readonly payload: Uint8Array }
  | { readonly kind: 'queryEnded'; readonly query: number };
