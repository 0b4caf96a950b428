/**
 * The inputs, effects and events of the SWIM core, and the hooks that the layer above provides.
 *
 * All {@link SwimDelegate} hooks are called synchronously inside `step` or `tick`, in protocol order. For example, a
 * member's arrival is reported before a user message that follows it in the same packet. Hooks receive the list of
 * effects, so that they can send immediately with `Swim.sendUserMessage`. A hook must not call `step` or `tick`.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { RequestId, StreamId } from '../../model/ids.ts';

export type SwimInput =
  /**
   * Adds this node to its own table, and starts probing and gossip. This input is sent once, after the sockets are
   * bound and before all other inputs.
   */
  | { readonly kind: 'start'; readonly meta: Uint8Array }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array }
  /** A peer has opened a TCP stream to this node. */
  | { readonly kind: 'streamAccepted'; readonly stream: StreamId; readonly from: Endpoint }
  /** The stream requested by `openStream` is open. */
  | { readonly kind: 'streamOpened'; readonly stream: StreamId }
  | { readonly kind: 'streamBytes'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /**
   * The peer has closed its side, or the stream or the connection attempt has failed. This is the last input for the
   * stream.
   */
  | { readonly kind: 'streamClosed'; readonly stream: StreamId; readonly error: string | undefined }
  /** Performs a push/pull with each address. Host names must already be resolved. The reply is `joined`. */
  | { readonly kind: 'join'; readonly requestId: RequestId; readonly addresses: readonly Endpoint[] }
  /**
   * Replaces this node's metadata (Serf's tags), and its address if that has changed, and increments its incarnation.
   * The caller must have checked that the metadata is at most {@link META_BYTES_MAX} bytes long.
   */
  | { readonly kind: 'setMeta'; readonly meta: Uint8Array; readonly advertise?: Endpoint; readonly isDirect?: boolean }
  /**
   * Broadcasts this node's own `dead` message. The reply `left` is sent when the broadcast completes or times out, or
   * immediately if there are no other members. With `isDirect`, the message is also sent directly to every current
   * member, and the reply does not wait for gossip.
   */
  | { readonly kind: 'leave'; readonly requestId: RequestId; readonly isDirect?: boolean }
  /** The result of `tryPort`. `isRefused` is false unless the host has refused everything that was sent. */
  | { readonly kind: 'portTried'; readonly sequence: number; readonly isRefused: boolean }
  /** Declares a member dead without notifying other members, which may know another process by the same name. */
  | { readonly kind: 'evict'; readonly node: string }
  /**
   * This node leads the cluster, and a member whose lease ends at `until` has fallen silent (`silence-checks.ts`).
   * Without `until`, that is no longer so.
   */
  | { readonly kind: 'silence'; readonly node: string; readonly until: MonotonicMs | undefined };

export type SwimEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  /** Streams that this node opens have even IDs. */
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** Closes the stream after all earlier data has been sent. Later inputs for the stream are ignored. */
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** Keeps the stream open even while it is idle, so that inactivity is not treated as a failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /**
   * Checks whether a process is listening on the port. It opens a TCP connection, but with `bytes`, only after that
   * datagram has been refused. The result is reported with `portTried`.
   */
  | {
      readonly kind: 'tryPort';
      readonly sequence: number;
      readonly to: Endpoint;
      readonly bytes: Uint8Array | undefined;
    }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: SwimOutcome };

export type SwimOutcome =
  /** Reports the number of addresses that responded, and an error for each of the others ("host:port: reason"). */
  | {
      readonly kind: 'joined';
      readonly count: number;
      readonly errors: readonly string[];
      /**
       * Whether at least one address responded but rejected this node, because it uses a different key or belongs to
       * another cluster.
       */
      readonly isRefused?: boolean;
    }
  /** `complete` is false if the leave timed out before the broadcast had finished. */
  | { readonly kind: 'left'; readonly complete: boolean }
  | { readonly kind: 'refused'; readonly reason: string };

/** The state of a member according to gossip (serf-wire.md 8). */
export type SwimMemberState = 'alive' | 'suspect' | 'dead' | 'left';

/** A snapshot of a row in the member table. Later changes do not affect it. */
export interface SwimMember {
  readonly name: string;
  /**
   * The 4 or 16 address bytes exactly as they were received, because peers compare them byte by byte (serf-wire.md
   * 3.2).
   */
  readonly addressBytes: Uint8Array;
  /** The address in normalized text form, for sockets and display. */
  readonly address: Endpoint;
  readonly meta: Uint8Array;
  /**
   * Six bytes that hold the minimum, maximum and current versions of the memberlist protocol, followed by those of the
   * delegate protocol.
   */
  readonly versions: Uint8Array;
  readonly incarnation: number;
  readonly state: SwimMemberState;
  /** The time at which `state` last changed. */
  readonly changedAt: MonotonicMs;
}

export type SwimEvent =
  /** A member is new, or has returned after it was dead or had left. This includes this node at startup. */
  | { readonly kind: 'memberJoined'; readonly member: SwimMember }
  /** A member's metadata has changed. */
  | { readonly kind: 'memberUpdated'; readonly member: SwimMember }
  /** A member has died or left, as shown by `member.state`. This includes this node when it leaves. */
  | { readonly kind: 'memberLeft'; readonly member: SwimMember }
  | { readonly kind: 'memberSuspected'; readonly member: SwimMember; readonly by: string }
  /** A suspected member has refuted the suspicion. */
  | { readonly kind: 'memberRefuted'; readonly member: SwimMember }
  /** A member has been removed from the table, some time after it died or left. */
  | { readonly kind: 'memberRemoved'; readonly member: SwimMember }
  /** Another process at `theirs` claims the name `held.name`. Its claim was ignored. */
  | {
      readonly kind: 'nameConflict';
      readonly held: SwimMember;
      readonly theirs: Endpoint;
      readonly meta: Uint8Array;
      readonly incarnation: number;
    }
  /** Two live processes have the name `held.name`, because the known one has responded to a ping. */
  | { readonly kind: 'nameShared'; readonly held: SwimMember; readonly theirs: Endpoint }
  /**
   * Reports whether the process at `theirs`, which claims this node's name, responds to pings addressed to that name.
   */
  | { readonly kind: 'nameTaken' | 'nameFree'; readonly theirs: Endpoint }
  /** A push/pull was not merged, because the versions are incompatible or the delegate rejected it. */
  | { readonly kind: 'mergeRefused'; readonly reason: string; readonly peer: Endpoint }
  /** This node was suspected or declared dead, and has refuted that with a higher incarnation. */
  | { readonly kind: 'refuted'; readonly incarnation: number }
  | { readonly kind: 'pushPullFailed'; readonly peer: Endpoint; readonly reason: string }
  /** Only the TCP ping got a response, so UDP to this member is probably filtered. */
  | { readonly kind: 'datagramsBlocked'; readonly member: SwimMember }
  /** A message from a peer was ignored. `reason` comes from a fixed set. */
  | { readonly kind: 'dropped'; readonly reason: string; readonly from: Endpoint | undefined };

/** A record from a push/pull or an alive message that has not been accepted yet. */
export interface SwimClaim {
  readonly name: string;
  readonly addressBytes: Uint8Array;
  readonly port: number;
  readonly meta: Uint8Array;
  /** The protocol versions, which are empty if the peer did not send any. */
  readonly versions: Uint8Array;
  readonly incarnation: number;
  readonly state: SwimMemberState;
}

/**
 * The error for a request whose stream the peer accepted but closed without responding, which means that it does not
 * support this kind of request.
 */
export const CLOSED_WITHOUT_RESPONSE = 'connection closed without a response';

/** A request to one member on a dedicated stream. Both the request and its response are user messages. */
export interface SwimRequest {
  readonly bytes: Uint8Array;
  /** The time by which the complete response must have arrived. */
  readonly deadline: MonotonicMs;
  /** If true, the deadline applies only to connecting, after which the peer has the TCP timeout to respond. */
  readonly renewsDeadline?: boolean;
  /** The maximum size of the response on the wire, after compression and encryption. */
  readonly responseBytesMax: number;
  /**
   * Exactly one of the two callbacks is called. `bytes` may share memory with the stream, so it must be copied if it is
   * retained.
   */
  readonly client: {
    onResponse(bytes: Uint8Array, now: MonotonicMs): void;
    onFailed(reason: string, now: MonotonicMs): void;
  };
}

/** The hooks of the layer above. The comment at the top of this file describes when and how they are called. */
export interface SwimDelegate {
  onEvent(event: SwimEvent, now: MonotonicMs, effects: SwimEffect[]): void;
  /**
   * Handles a user message that arrived over UDP or TCP, without its type byte. `bytes` may share memory with the
   * packet, so it must be copied if it is retained.
   */
  onUserMessage(bytes: Uint8Array, from: Endpoint, now: MonotonicMs, effects: SwimEffect[]): void;
  /**
   * Returns the response, without a type byte, to a user message that arrived on a stream. Returns undefined if the
   * message is not a request, in which case `onUserMessage` is called.
   */
  respondToRequest(bytes: Uint8Array, from: Endpoint, now: MonotonicMs): Uint8Array | undefined;
  /** Returns the opaque state for a push/pull, which may be empty. `join` is true if a join started the exchange. */
  localState(join: boolean): Uint8Array;
  /**
   * Merges the peer's opaque state. It is called after the peer's member list has been merged, and only if the state is
   * not empty.
   */
  mergeRemoteState(bytes: Uint8Array, join: boolean, now: MonotonicMs, effects: SwimEffect[]): void;
  /**
   * Returns true if `takeBroadcasts` would return any messages. The node wakes up to gossip only if there is something
   * to send.
   */
  hasBroadcasts(): boolean;
  /**
   * Returns user messages, without type bytes, to fill a packet. Each costs its length plus `overheadBytes`, and the
   * total must not exceed `bytesMax`. Taking a message counts as a transmission.
   */
  takeBroadcasts(overheadBytes: number, bytesMax: number): readonly Uint8Array[];
  /** Returns the payload of this node's UDP acks, which may be empty. In Serf, it is the network coordinate. */
  ackPayload(): Uint8Array;
  /**
   * Called when `node` has responded to a direct probe. `roundTripMs` is undefined if this process was paused in the
   * meantime.
   */
  onAckPayload(node: string, payload: Uint8Array, roundTripMs: number | undefined): void;
  /**
   * Returns a reason to reject the whole exchange because of the peer's member list, or undefined to accept it. It is
   * called only for joins.
   */
  refuseMerge(members: readonly SwimClaim[]): string | undefined;
  /**
   * Returns the part of a peer's member list to merge, or a reason to ignore the peer. It is called for every
   * push/pull. `dialed` is the peer's address if this node started the exchange.
   */
  filterState?(members: readonly SwimClaim[], dialed: Endpoint | undefined): readonly SwimClaim[] | string;
  /** Returns true if datagrams and pings from this address must have no effect. */
  isIgnored?(address: Endpoint): boolean;
  /** Returns a reason to ignore a gossiped or merged alive message entirely, or undefined to accept it. */
  refuseAlive(claim: SwimClaim): string | undefined;
  /**
   * Returns true if `claim`, which comes from another address, may take over the name of `held`. If it returns true,
   * the effect depends on `held`:
   *
   * - If `held` is dead, the claim takes over immediately, without waiting for the reclaim time.
   * - If `held` is alive or suspect, the claim is from the same node after a restart. The higher incarnation wins, and
   *   no conflict is reported.
   * - If `held` is this node, the claim is from an earlier run, and is refuted.
   */
  mayReclaim(held: SwimMember, claim: SwimClaim): boolean;
  /** Returns the duration of the member's lease, or 0. A suspicion lasts at least that long. */
  leaseMsOf?(name: string): number;
  /** Returns true if the member is a funknode, which supports extensions that Serf agents do not. */
  isFunknode(name: string): boolean;
  /**
   * Returns true if `claim`, which comes from another address, may take over the name of `held` after `held` has failed
   * to respond to several direct pings.
   */
  mayReplaceSilent(held: SwimMember, claim: SwimClaim): boolean;
}
