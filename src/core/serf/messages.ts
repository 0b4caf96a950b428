/** Inputs, effects and events of the Serf core. */
import type { Endpoint } from '../../model/endpoint.ts';
import type { GossipEvent, GossipOutcome, GossipRequest } from '../../model/gossip-request.ts';
import type { RequestId, StreamId } from '../../model/ids.ts';
import type { Member } from '../../model/member.ts';
import type { NameClaim } from '../../model/name-claim.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';

/** What this process says of itself to another one with the same name. */
export type OwnClaim = Pick<NameClaim, 'clusterName' | 'dataId' | 'stage' | 'lastIndex' | 'term'>;

export const NO_CLAIM: OwnClaim = { clusterName: '', dataId: '', stage: 0, lastIndex: 0, term: 0 };

/** A request with the id of its one reply. */
type Numbered<Request> = Request extends unknown ? Request & { readonly requestId: RequestId } : never;

export type SerfInput =
  /** Sockets are bound: this node enters its own table with these tags and begins to gossip. Comes once, before all other inputs. */
  | {
      readonly kind: 'start';
      readonly tags: ReadonlyMap<string, string>;
      /** The Lamport times of an earlier run: older events and queries are not handled again. */
      readonly times?: LamportTimes;
    }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array }
  /** A peer opened a TCP stream to us. */
  | { readonly kind: 'streamAccepted'; readonly stream: StreamId; readonly from: Endpoint }
  /** The stream of an `openStream` is open. */
  | { readonly kind: 'streamOpened'; readonly stream: StreamId }
  | { readonly kind: 'streamBytes'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** The peer closed its side, or the stream or its dial failed. The last input of this stream. */
  | { readonly kind: 'streamClosed'; readonly stream: StreamId; readonly error: string | undefined }
  /** The answer to `askPort`: whether the host has refused both. */
  | { readonly kind: 'portAsked'; readonly ask: number; readonly isRefused: boolean }
  /** Push/pull with each address; the reply says how many succeeded. The runtime has resolved names already. */
  | {
      readonly kind: 'join';
      readonly requestId: RequestId;
      readonly addresses: readonly Endpoint[];
      /** Also deliver the older user events that the joined members remember. */
      readonly replay?: boolean;
    }
  /** Replaces all tags of this node and spreads them, with its new address if it has moved. They must have passed `checkTags`. */
  | {
      readonly kind: 'setTags';
      readonly tags: ReadonlyMap<string, string>;
      readonly advertise?: Endpoint;
      /** Also sends the change directly to every member, except in large clusters. */
      readonly isUrgent?: boolean;
    }
  /** Graceful leave: leave intent, broadcast, propagation delay. The reply comes at the end, or at the time limit. */
  | { readonly kind: 'leave'; readonly requestId: RequestId }
  | Numbered<GossipRequest>
  /** The keyring file of the effect `saveKeyring` with this number was written, or why not. */
  | { readonly kind: 'keyringSaved'; readonly save: number; readonly error: string | undefined }
  /**
   * The liveness checker suspects a member: start a suspicion of it now, by the rules of SWIM.
   */
  | { readonly kind: 'hint'; readonly node: string; readonly hint: 'suspect' };

export type SerfEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** Closes after everything before it was sent. */
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** It stays open, and nothing is to be sent on it: silence is no failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /** Sends the datagram, and opens a TCP connection if that was refused; answered by `portAsked`. */
  | { readonly kind: 'askPort'; readonly ask: number; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: SerfOutcome }
  | { readonly kind: 'notify'; readonly event: SerfEvent }
  /** Write these keys (base64, the primary first) to the keyring file, in the order of the effects; answered by `keyringSaved`. */
  | { readonly kind: 'saveKeyring'; readonly save: number; readonly keys: readonly string[] };

export type SerfOutcome =
  | {
      readonly kind: 'joined';
      readonly count: number;
      readonly errors: readonly string[];
      /** At least one address gossips and refused us: it has another key, or is of another cluster. */
      readonly isRefused?: boolean;
    }
  | { readonly kind: 'left' }
  | GossipOutcome;

export type SerfEvent =
  | GossipEvent
  | {
      readonly kind: 'memberJoined' | 'memberLeft' | 'memberFailed' | 'memberUpdated' | 'memberReaped';
      readonly member: Member;
    }
  /** Two live processes have the same name (memberlist's conflict). At most once in 30 s per name and address. */
  | { readonly kind: 'nameConflict'; readonly name: string; readonly ours: Endpoint; readonly theirs: Endpoint }
  /**
   * Another live process has our name and wins the conflict: this one must stop, without leaving the cluster. `isCopy`: one of the two runs
   * from a copy of the other's data.
   */
  | { readonly kind: 'nameLost'; readonly reason: string; readonly isCopy: boolean }
  /** The merge of a push/pull was refused by the `mergeFilter`. */
  | { readonly kind: 'mergeRefused'; readonly reason: string }
  /** A broadcast queue grows faster than gossip sends it; `dropped` entries were deleted. */
  | {
      readonly kind: 'queueDeep';
      readonly queue: 'intent' | 'query' | 'event';
      readonly depth: number;
      readonly dropped: number;
    }
  /** The keyring was changed on request of a member or of this node; it has `keys` keys. */
  | { readonly kind: 'keysChanged'; readonly operation: 'install' | 'use' | 'remove'; readonly keys: number }
  /** The keyring was changed but not written to disk: the change would be lost at a restart. */
  | { readonly kind: 'keyringNotSaved'; readonly reason: string }
  /** The complete tags of a member could not be fetched. At most once in 30 s; `unwarned` counts those left out since the last one. */
  | { readonly kind: 'tagsMissing'; readonly node: string; readonly reason: string; readonly unwarned: number }
  | { readonly kind: 'dropped'; readonly reason: string; readonly from: Endpoint | undefined };
