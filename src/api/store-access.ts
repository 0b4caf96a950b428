/**
 * The interface through which the etcd API server accesses the node, in the node's thread. It uses callbacks instead of
 * promises because a node serves tens of thousands of requests per second.
 *
 * The bytes of a request must not be modified until the response arrives. The bytes of responses and events must never
 * be modified, because the store holds them.
 */
import type { AuthView } from '../model/auth.ts';
import type { Revision } from '../model/kv.ts';
import type { StoreAnswer, StoreRequest, WatchOutcome, WatchRequest } from '../model/store-request.ts';
import type { ReportFailure } from '../model/contained-failures.ts';

export type StoreWatchOutcome =
  | WatchOutcome
  /**
   * The watch was canceled because its client lost permission for it. Only stores that serve a single caller report
   * this.
   */
  | { readonly kind: 'refused'; readonly reason: string };

export interface StoreAccess {
  /**
   * Submits a request. `answered` is called exactly once, and never synchronously. The node forwards requests that only
   * the leader can serve.
   */
  ask(request: StoreRequest, answered: (answer: StoreAnswer) => void): void;
  /** Starts a watch. `listener` receives the outcomes in order, and is never called synchronously. */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): StoreWatch;
  /**
   * Calls `listener` after each turn that produced responses or events. Returns a function that removes the listener.
   */
  onTurn(listener: () => void): () => void;
  /** The revision that this node has applied. Reading it does not contact the leader. */
  readonly revision: Revision;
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
   * Pauses the watch for a client that is not reading. No events are buffered until `resume` is called, and none are
   * lost. Events that were already pending are still delivered.
   */
  pause(): void;
  resume(): void;
  close(): void;
}
