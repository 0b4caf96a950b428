/** Access to the key-value store of a node in this process, without a connection and with access to all keys. */
import type { ClusterId } from '../model/ids.ts';
import type { StoreRequest, StoreResponse, WatchOutcome, WatchRequest } from '../model/kv/store-request.ts';
import type { ListDelivery } from '../model/kv/item-list.ts';

/** `cluster` is the cluster to which the node belonged when it responded. */
export type OnStoreResponse = (response: StoreResponse, cluster: ClusterId | undefined) => void;

export interface SubmitOptions {
  /** How long the request may wait for a leader. The node's `clusterRequestTimeout` is the default and the maximum. */
  readonly leaderWaitMs?: number | undefined;
  /** If this is set, a large result may have lists that remain in the store, which the caller must release. */
  readonly delivery?: ListDelivery | undefined;
}

/** The bytes of a request must not be modified until its response has arrived, and those of responses and events never. */
export interface DirectStore {
  /**
   * Calls `onResponse` exactly once, and never synchronously. The node forwards what only the leader can serve. The
   * returned function stops a large read early. It has no effect on a write.
   */
  submit(request: StoreRequest, onResponse: OnStoreResponse, options?: SubmitOptions): () => void;
  /** Watches the node's copy of the keys, until the watch is closed or has an outcome other than `events`. */
  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): { close(): void };
}
