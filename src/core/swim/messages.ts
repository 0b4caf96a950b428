/**
 * Inputs, effects and events of the SWIM core, and the hooks of the layer above.
 *
 * Everything in {@link SwimDelegate} is called synchronously inside `step` or `tick`, in protocol order: a member's
 * arrival is reported before the user message that came behind it in the same packet. The effects list is handed along, so
 * that a hook may send at once with `Swim.sendUserMessage`; a hook must not call `step` or `tick`.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { RequestId, StreamId } from '../../model/ids.ts';

export type SwimInput =
  /** Sockets are bound: this node enters its own table and begins to probe and gossip. Comes once, before all other inputs. */
  | { readonly kind: 'start'; readonly meta: Uint8Array }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array }
  /** A peer opened a TCP stream to us. */
  | { readonly kind: 'streamAccepted'; readonly stream: StreamId; readonly from: Endpoint }
  /** The stream of an `openStream` is open. */
  | { readonly kind: 'streamOpened'; readonly stream: StreamId }
  | { readonly kind: 'streamBytes'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** The peer closed its side, or the stream or its dial failed. The last input of this stream. */
  | { readonly kind: 'streamClosed'; readonly stream: StreamId; readonly error: string | undefined }
  /** Push/pull with each address; names are resolved already. Replied to with `joined`. */
  | { readonly kind: 'join'; readonly requestId: RequestId; readonly addresses: readonly Endpoint[] }
  /**
   * Replaces our metadata (Serf's tags) under the next incarnation, and our address if it has changed. The caller has checked that the metadata has
   * at most {@link META_BYTES_MAX}.
   */
  | { readonly kind: 'setMeta'; readonly meta: Uint8Array; readonly advertise?: Endpoint; readonly isDirect?: boolean }
  /** Spreads `dead` about this node, from this node. The reply `left` comes when that is spread, without other members at once, or at the time limit. */
  /** `isDirect`: send the leave to every present member, and reply without waiting for gossip. */
  | { readonly kind: 'leave'; readonly requestId: RequestId; readonly isDirect?: boolean }
  /** The answer to `askPort`. `isRefused`: the host has refused both; false when it was silent, too. */
  | { readonly kind: 'portAsked'; readonly ask: number; readonly isRefused: boolean }
  /** Another layer suspects a member: start a suspicion now, by the ordinary rules. */
  | { readonly kind: 'hint'; readonly node: string; readonly hint: 'suspect' };

export type SwimEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  /** Streams that we open have even ids. */
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** Closes after everything before it was sent. Later inputs of this stream are ignored. */
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** It stays open, and nothing is to be sent on it: silence is no failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /** Does a process hold the port? Sends the datagram, and opens a TCP connection if that was refused. Answered by `portAsked`. */
  | { readonly kind: 'askPort'; readonly ask: number; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: SwimOutcome };

export type SwimOutcome =
  /** How many addresses answered, and what the others failed with ("host:port: reason"). */
  | {
      readonly kind: 'joined';
      readonly count: number;
      readonly errors: readonly string[];
      /** At least one address gossips and refused us: it has another key, or is of another cluster. */
      readonly isRefused?: boolean;
    }
  /** `complete` is false if the leave timeout ended the spreading. */
  | { readonly kind: 'left'; readonly complete: boolean }
  | { readonly kind: 'refused'; readonly reason: string };

/** The state of a member, as gossip knows it (serf-wire.md 8). */
export type SwimMemberState = 'alive' | 'suspect' | 'dead' | 'left';

/** A row of the member table. A snapshot: a later change makes a new one. */
export interface SwimMember {
  readonly name: string;
  /** Four or sixteen bytes exactly as they came: peers compare them bytewise (serf-wire.md 3.2). */
  readonly addressBytes: Uint8Array;
  /** The same, readable and normalised, for sockets and display. */
  readonly address: Endpoint;
  readonly meta: Uint8Array;
  /** Six bytes: minimum, maximum, spoken, of memberlist and of the delegate protocol. */
  readonly versions: Uint8Array;
  readonly incarnation: number;
  readonly state: SwimMemberState;
  /** When `state` last changed. */
  readonly changedAt: MonotonicMs;
}

export type SwimEvent =
  /** New, or back from dead or left. Our own arrival at start included. */
  | { readonly kind: 'memberJoined'; readonly member: SwimMember }
  /** Its metadata changed. */
  | { readonly kind: 'memberUpdated'; readonly member: SwimMember }
  /** Dead or left: `member.state` says which. Ourselves when we leave, too. */
  | { readonly kind: 'memberLeft'; readonly member: SwimMember }
  | { readonly kind: 'memberSuspected'; readonly member: SwimMember; readonly by: string }
  /** A suspected member has refuted. */
  | { readonly kind: 'memberRefuted'; readonly member: SwimMember }
  /** Removed from the table, some time after it died or left. */
  | { readonly kind: 'memberRemoved'; readonly member: SwimMember }
  /** Another process at `theirs` claims the name `held.name`. Its claim was ignored. */
  | {
      readonly kind: 'nameConflict';
      readonly held: SwimMember;
      readonly theirs: Endpoint;
      readonly meta: Uint8Array;
      readonly incarnation: number;
    }
  /** Two live processes have the name `held.name`: the known one has answered a ping. */
  | { readonly kind: 'nameShared'; readonly held: SwimMember; readonly theirs: Endpoint }
  /** Whether the process at `theirs`, which claims our own name, answers pings under it. */
  | { readonly kind: 'nameTaken' | 'nameFree'; readonly theirs: Endpoint }
  /** A push/pull was not merged: versions do not fit, or the delegate refused it. */
  | { readonly kind: 'mergeRefused'; readonly reason: string; readonly peer: Endpoint }
  /** This node was suspected or declared dead, and refuted with a higher incarnation. */
  | { readonly kind: 'refuted'; readonly incarnation: number }
  | { readonly kind: 'pushPullFailed'; readonly peer: Endpoint; readonly reason: string }
  /** Only the TCP ping was answered: UDP to this member is probably filtered. */
  | { readonly kind: 'datagramsBlocked'; readonly member: SwimMember }
  /** A message of a peer was ignored. `reason` is one of a fixed set. */
  | { readonly kind: 'dropped'; readonly reason: string; readonly from: Endpoint | undefined };

/** One record of a push/pull or an alive message, before it is accepted. */
export interface SwimClaim {
  readonly name: string;
  readonly addressBytes: Uint8Array;
  readonly port: number;
  readonly meta: Uint8Array;
  /** Empty when the peer sent none. */
  readonly versions: Uint8Array;
  readonly incarnation: number;
  readonly state: SwimMemberState;
}

/** The failure of a request when the peer accepted the stream and closed it without an answer: it does not know this kind of request. */
export const CLOSED_UNANSWERED = 'connection closed without a response';

/** A request to one member on a stream of its own: a user message, answered by another one. */
export interface SwimRequest {
  readonly bytes: Uint8Array;
  /** The complete answer must have come by then. */
  readonly deadline: MonotonicMs;
  /** The deadline only applies to the connection; after that the peer has the TCP timeout for its answer. */
  readonly isPatient?: boolean;
  /** Size on the wire, encrypted and compressed. */
  readonly answerBytesMax: number;
  /** Exactly one of the two is called. `bytes` may share memory with the stream: copy to keep. */
  readonly client: {
    onAnswer(bytes: Uint8Array, now: MonotonicMs): void;
    onFailed(reason: string, now: MonotonicMs): void;
  };
}

/** The layer above. See the top of this file for when and how hooks are called. */
export interface SwimDelegate {
  onEvent(event: SwimEvent, now: MonotonicMs, effects: SwimEffect[]): void;
  /** A user message without its type byte, by UDP or TCP. `bytes` may share memory with the packet: copy to keep. */
  onUserMessage(bytes: Uint8Array, from: Endpoint, now: MonotonicMs, effects: SwimEffect[]): void;
  /**
   * The answer, without type byte, to a user message that came on a stream. Undefined if the message is not a request: then `onUserMessage` is called.
   */
  answerRequest(bytes: Uint8Array, from: Endpoint, now: MonotonicMs): Uint8Array | undefined;
  /** Opaque state for a push/pull; empty for none. `join`: the exchange was begun by a join call. */
  localState(join: boolean): Uint8Array;
  /** The peer's opaque state; called after its member list was merged, and only when it is not empty. */
  mergeRemoteState(bytes: Uint8Array, join: boolean, now: MonotonicMs, effects: SwimEffect[]): void;
  /** Whether `takeBroadcasts` would return any: otherwise the node does not wake up to gossip. */
  hasBroadcasts(): boolean;
  /**
   * User messages to fill a packet with, without type byte; each costs `overheadBytes` more than its length, together at
   * most `bytesMax`. The transmit is counted when it is taken.
   */
  takeBroadcasts(overheadBytes: number, bytesMax: number): readonly Uint8Array[];
  /** The payload of our UDP acks (Serf: the network coordinate); empty for none. */
  ackPayload(): Uint8Array;
  /** `node` answered a direct probe after `roundTripMs`; undefined if this process was paused meanwhile. */
  onAckPayload(node: string, payload: Uint8Array, roundTripMs: number | undefined): void;
  /** A reason to refuse the whole exchange, or undefined. Asked for join exchanges only, about the peer's list. */
  refuseMerge(members: readonly SwimClaim[]): string | undefined;
  /** A reason to ignore an alive message (gossiped or merged) altogether, or undefined. */
  refuseAlive(claim: SwimClaim): string | undefined;
  /**
   * Whether `claim`, from another address, may take over the name of `held`. If `held` is dead: at once, before the reclaim time. If it is present:
   * because it is the same node after a restart; then the higher incarnation counts, and no conflict is reported. If it is this node: because the
   * claim is of our former process, which we refute.
   */
  mayReclaim(held: SwimMember, claim: SwimClaim): boolean;
  /** Whether that member is a funknode: it knows what Serf agents do not. */
  isFunknode(name: string): boolean;
  /** `held` has not answered several direct pings: whether `claim`, from another address, may take over its name. */
  mayReplaceSilent(held: SwimMember, claim: SwimClaim): boolean;
}
