/**
 * The interface that the etcd API server uses to access the node, from within the node's thread. It uses callbacks
 * instead of promises because a node serves tens of thousands of requests per second.
 *
 * The bytes of a request must not be modified until the response arrives. The bytes of responses and events must never
 * be modified, because they are shared with the store.
 */
import type { AuthView } from '../model/security/auth.ts';
import type { ClusterId } from '../model/ids.ts';
import type { Reader } from '../model/kv/item-list.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { StoreResponse, StoreRequest, WatchOutcome, WatchRequest } from '../model/kv/store-request.ts';
import type { ReportFailure } from '../model/node/contained-failures.ts';

export type StoreWatchOutcome =
  | WatchOutcome
  /**
   * The watch was canceled because its client no longer has the required permission. This is reported only by stores
   * that serve a single caller.
   */
  | { readonly kind: 'refused'; readonly reason: string };

export interface StoreAccess {
  /**
   * Submits a request. `onResponse` is called exactly once, and never synchronously. The node forwards requests that
   * only the leader can serve. `reader` lets a large read stop early, and return lists instead of copies.
   */
  submit(request: StoreRequest, onResponse: (response: StoreResponse) => void, reader?: Reader): void;
  /** Starts a watch. `listener` receives the outcomes in order, and is never called synchronously. */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): StoreWatch;
  /**
   * Calls `listener` after each turn that produced responses or events. Returns a function that removes the listener.
   */
  onTurn(listener: () => void): () => void;
  /** The revision that this node has applied. Reading it does not contact the leader. */
  readonly revision: Revision;
  /** Whether `revision` may be older than it was before this node restarted, in which case it must not be shown. */
  readonly isReplaying?: boolean;
  /** The same as in the node's view, but cheap enough to read for every request. */
  readonly supersededBy?: ClusterId | undefined;
  /** This node's view of users, roles and tokens. The same object is returned until they change. */
  readonly auth: AuthView;
  /** Calls `listener` after each change to `auth`. Returns a function that removes the listener. */
  onAuthChange(listener: () => void): () => void;
  /** Lets a wrapper of this store report a failure that occurs while it handles a request. */
  readonly reportFailure?: ReportFailure;
}

export interface StoreWatch {
  /** The revision up to which the watch has received all events. */
  readonly progress: Revision;
  /**
   * Pauses the watch while its client is not reading. Events are not buffered during the pause, but none are lost: the
   * watch catches up after `resume`. Events that were already pending are still delivered.
   */
  pause(): void;
  resume(): void;
  close(): void;
}
