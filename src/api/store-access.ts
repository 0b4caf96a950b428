/**
 * What the server for clients of etcd asks of the node in its thread. Callbacks in place of promises: a node answers some ten thousand requests a second.
 * The bytes of requests must not change before the answer; those of answers and events never, since the store holds them.
 */
import type { AuthView } from '../model/auth.ts';
import type { Revision } from '../model/kv.ts';
import type { StoreAnswer, StoreRequest, WatchOutcome, WatchRequest } from '../model/store-request.ts';
import type { ReportFailure } from '../model/contained-failures.ts';

export type StoreWatchOutcome =
  | WatchOutcome
  /** The watch has ended, because its client has lost the right to it. Only for stores that one caller uses. */
  | { readonly kind: 'refused'; readonly reason: string };

export interface StoreAccess {
  /** Exactly one answer, never within this call. The node forwards to the leader what only that can answer. */
  ask(request: StoreRequest, answered: (answer: StoreAnswer) => void): void;
  /** Outcomes come in order, never within this call. */
  watch(request: WatchRequest, listener: (outcome: StoreWatchOutcome) => void): StoreWatch;
  /** `listener` is called after each turn that has answered requests or brought events. Returns the function that ends this. */
  onTurn(listener: () => void): () => void;
  /** The revision that this node has applied, without asking a leader. */
  readonly revision: Revision;
  /** Users, roles and tokens as this node has them: the same object until they change. */
  readonly auth: AuthView;
  /** Called after each change of `auth`. Returns the function that ends this. */
  onAuthChange(listener: () => void): () => void;
  /** For a wrapper of this store that fails while it handles a request. */
  readonly reportFailure?: ReportFailure;
}

export interface StoreWatch {
  /** The watch has been given all events up to this revision. */
  readonly progress: Revision;
  /** For a client that does not read: nothing is collected for it until `resume`, and nothing is lost. What the node was about to give still comes. */
  pause(): void;
  resume(): void;
  close(): void;
}
