/** Inputs, effects and events of the Serf core. */
import type { Endpoint } from '../../model/endpoint.ts';
import type { GossipEvent, GossipOutcome, GossipRequest } from '../../model/gossip/gossip-request.ts';
import type { RequestId, StreamId } from '../../model/ids.ts';
import type { Member } from '../../model/gossip/member.ts';
import type { NameClaim } from '../../model/gossip/name-claim.ts';
import type { SwimInput } from '../swim/messages.ts';
import type { LamportTimes } from '../../wire/serf/snapshot-file.ts';

/** The information that this process sends about itself to another process with the same name. */
export type OwnClaim = Pick<NameClaim, 'clusterName' | 'dataId' | 'stage' | 'lastIndex' | 'term' | 'cluster'>;

export const NO_CLAIM: OwnClaim = { clusterName: '', dataId: '', stage: 0, lastIndex: 0, term: 0 };

/** A request together with the ID that its reply will carry. */
type WithRequestId<Request> = Request extends unknown ? Request & { readonly requestId: RequestId } : never;

export type SerfInput =
  /**
   * Adds this node to its own member table with these tags, and starts gossip. This input is sent once, after the
   * sockets are bound and before all other inputs.
   */
  | {
      readonly kind: 'start';
      readonly tags: ReadonlyMap<string, string>;
      /** The Lamport times from an earlier run. Older events and queries are not handled again. */
      readonly times?: LamportTimes;
    }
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
  /** The result of `tryPort`. `isRefused` is true if the host refused everything that was sent. */
  | { readonly kind: 'portTried'; readonly sequence: number; readonly isRefused: boolean }
  /**
   * Performs a push/pull with each address, and replies with the number that succeeded. The runtime has already
   * resolved any host names.
   */
  | {
      readonly kind: 'join';
      readonly requestId: RequestId;
      readonly addresses: readonly Endpoint[];
      /** Whether to also deliver past user events that the other members still have in their buffers. */
      readonly replay?: boolean;
    }
  /**
   * Replaces and broadcasts all of this node's tags, together with its new address if that has changed. The tags must
   * have passed `checkTags`.
   */
  | {
      readonly kind: 'setTags';
      readonly tags: ReadonlyMap<string, string>;
      readonly advertise?: Endpoint;
      /** Sends the change directly to every member even under a storm of changes, except in large clusters. */
      readonly isUrgent?: boolean;
    }
  /**
   * Leaves gracefully by broadcasting a leave intent and waiting for it to propagate. The reply is sent on completion
   * or timeout.
   */
  | { readonly kind: 'leave'; readonly requestId: RequestId }
  | WithRequestId<GossipRequest>
  /** The result of the `saveKeyring` effect with this number. `error` is set if the file could not be written. */
  | { readonly kind: 'keyringSaved'; readonly save: number; readonly error: string | undefined }
  /** This node's relation to other clusters has changed, so some members may have become strangers. */
  | { readonly kind: 'reviewMembers' }
  | Extract<SwimInput, { readonly kind: 'silence' }>;

export type SerfEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'openStream'; readonly stream: StreamId; readonly to: Endpoint }
  | { readonly kind: 'sendStream'; readonly stream: StreamId; readonly bytes: Uint8Array }
  /** Closes the stream after all earlier data has been sent. */
  | { readonly kind: 'closeStream'; readonly stream: StreamId }
  /** Keeps the stream open even while it is idle, so that inactivity is not treated as a failure. */
  | { readonly kind: 'holdStream'; readonly stream: StreamId }
  /**
   * Sends the datagram, and opens a TCP connection if the datagram is refused. The result is reported with `portTried`.
   */
  | {
      readonly kind: 'tryPort';
      readonly sequence: number;
      readonly to: Endpoint;
      readonly bytes: Uint8Array | undefined;
    }
  | { readonly kind: 'reply'; readonly requestId: RequestId; readonly outcome: SerfOutcome }
  | { readonly kind: 'notify'; readonly event: SerfEvent }
  /**
   * Writes these keys to the keyring file in base64, with the primary key first. Writes must happen in the order of the
   * effects. The result is reported with `keyringSaved`.
   */
  | { readonly kind: 'saveKeyring'; readonly save: number; readonly keys: readonly string[] };

export type SerfOutcome =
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
  | { readonly kind: 'left' }
  | GossipOutcome;

export type SerfEvent =
  | GossipEvent
  | {
      readonly kind: 'memberJoined' | 'memberLeft' | 'memberFailed' | 'memberUpdated' | 'memberReaped';
      readonly member: Member;
    }
  /**
   * Two live processes have the same name, which memberlist calls a conflict. This is reported at most once every 30 s
   * per name and address.
   */
  | { readonly kind: 'nameConflict'; readonly name: string; readonly ours: Endpoint; readonly theirs: Endpoint }
  /**
   * Another live process has this node's name and has won the conflict, so this process must stop without leaving the
   * cluster. `isCopy` is true if one of the two runs from a copy of the other's data.
   */
  | { readonly kind: 'nameLost'; readonly reason: string; readonly isCopy: boolean }
  /** The `mergeFilter` has rejected a push/pull. */
  | { readonly kind: 'mergeRefused'; readonly reason: string }
  /**
   * A broadcast queue is growing faster than gossip drains it. `dropped` is the number of entries that were deleted.
   */
  | {
      readonly kind: 'queueDeep';
      readonly queue: 'intent' | 'query' | 'event';
      readonly depth: number;
      readonly dropped: number;
    }
  /**
   * The keyring was changed at the request of this node or another member. `keys` is the number of keys that it
   * contains.
   */
  | { readonly kind: 'keysChanged'; readonly operation: 'install' | 'use' | 'remove'; readonly keys: number }
  /** A change of the keyring was rejected, because it could not be written to disk. */
  | { readonly kind: 'keyringNotSaved'; readonly reason: string }
  /**
   * A member's complete tags could not be fetched. This is reported at most once every 30 s, and `unwarned` is the
   * number of reports suppressed since the last one.
   */
  | { readonly kind: 'tagsMissing'; readonly node: string; readonly reason: string; readonly unwarned: number }
  /** A user event or query was dropped, because it is older than the buffer that detects duplicates. */
  | { readonly kind: 'tooOld'; readonly buffer: 'event' | 'query' }
  /** A query was ignored, because this node could not afford to evaluate its filters. */
  | { readonly kind: 'filterTooCostly' }
  | { readonly kind: 'dropped'; readonly reason: string; readonly from: Endpoint | undefined };
