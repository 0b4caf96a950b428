/**
 * Requests to a standalone etcd and its responses, modeled on its v3 API. Keys are strings, revisions are safe
 * integers, and the node chooses lease IDs. The runtime sends the requests and runs the watches. Every request gets
 * exactly one response, in any order.
 */
import type { ClusterId, LogIndex } from '../../model/ids.ts';
import type { SnapshotMeta } from '../../model/cluster/log.ts';
import type { RaftEffect } from '../raft/messages.ts';

/** The keys from `from` (inclusive) to `to` (exclusive). As in etcd, a `to` of `\0` means that there is no end. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
}

export interface EtcdPut {
  readonly key: string;
  readonly value: Uint8Array;
  /** The lease to attach the key to. The key is deleted when the lease expires. */
  readonly lease?: number;
}

export type EtcdGuard =
  /** Succeeds if the key was created at this revision. A revision of 0 requires the key not to exist. */
  | { readonly key: string; readonly createRevision: number }
  /** Succeeds if the key exists and has this value. */
  | { readonly key: string; readonly value: Uint8Array };

/** A request may be executed late or more than once, so it must be safe in both cases. */
export type EtcdRequest =
  | { readonly kind: 'grant'; readonly lease: number; readonly ttlSeconds: number }
  | { readonly kind: 'keepAlive'; readonly lease: number }
  | { readonly kind: 'revoke'; readonly lease: number }
  /** Discards the history of all of etcd's keys before the revision. */
  | { readonly kind: 'compact'; readonly revision: number }
  /** Performs all writes if every guard succeeds, and none otherwise. */
  | {
      readonly kind: 'txn';
      readonly guards: readonly EtcdGuard[];
      readonly puts: readonly EtcdPut[];
      readonly deletes: readonly KeyRange[];
    }
  /** A linearizable read of the first `limit` keys, in order. */
  | {
      readonly kind: 'range';
      readonly range: KeyRange;
      readonly limit: number;
      /** The revision to read at. Defaults to the latest. */
      readonly revision?: number;
      /** Whether to use a longer timeout, because the response may be large. */
      readonly isPage?: boolean;
    };

export interface EtcdKeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The lease ID, or 0 if the key has no lease. */
  readonly lease: number;
}

export type EtcdResponse =
  /** `ttlSeconds` is the lease's remaining time, or 0 if the lease does not exist. */
  | { readonly kind: 'lease'; readonly ttlSeconds: number }
  | { readonly kind: 'revoked' | 'compacted' }
  /** `store` identifies the etcd cluster that responded. */
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly revision: number; readonly store: number }
  | {
      readonly kind: 'range';
      readonly kvs: readonly EtcdKeyValue[];
      readonly more: boolean;
      readonly revision: number;
      readonly store: number;
    }
  /** The request failed or did not get a response. It may still have been executed, unless `isRefused` is true. */
  | { readonly kind: 'failed'; readonly reason: string; readonly isRefused: boolean };

export type EtcdEvent =
  | { readonly kind: 'put'; readonly kv: EtcdKeyValue }
  | { readonly kind: 'delete'; readonly key: string; readonly modRevision: number };

export type EtcdInput =
  | { readonly kind: 'etcdResponse'; readonly id: number; readonly response: EtcdResponse }
  /** All changes in one or more revisions, in order. `revision` is the last of them. */
  | {
      readonly kind: 'etcdEvents';
      readonly watch: number;
      readonly events: readonly EtcdEvent[];
      readonly revision: number;
    }
  /**
   * `isCompacted` is true if etcd has compacted the revision that the watch would resume from. `refusal` is set to the
   * reason if etcd rejected the watch.
   */
  | {
      readonly kind: 'etcdWatchEnded';
      readonly watch: number;
      readonly isCompacted: boolean;
      readonly refusal?: string | undefined;
    };

/** Effects for the runtime. */
export type EtcdEffect =
  | { readonly kind: 'requestEtcd'; readonly id: number; readonly request: EtcdRequest }
  /** Starts a watch that reports every change in `range` from `fromRevision` onward. */
  | {
      readonly kind: 'watchEtcd';
      readonly watch: number;
      readonly range: KeyRange;
      readonly fromRevision: number;
    }
  | { readonly kind: 'unwatchEtcd'; readonly watch: number };

/** Raft's effects, plus those that only the etcd backend needs. */
export type EtcdLogEffect =
  | RaftEffect
  | EtcdEffect
  /** Reports the cluster ID, before any entries. `isCreator` is true if this node has just created the cluster. */
  | { readonly kind: 'belongs'; readonly clusterId: ClusterId; readonly isCreator: boolean }
  /** A state image up to `meta.lastLog`, which replaces the current state. */
  | { readonly kind: 'image'; readonly meta: SnapshotMeta; readonly bytes: Uint8Array }
  /** etcd has a state image up to this index, written by the current leader or an earlier one. */
  | { readonly kind: 'imageKept'; readonly index: LogIndex }
  /** The image passed to `keepImage` was not written completely. */
  | { readonly kind: 'imageGivenUp' };
