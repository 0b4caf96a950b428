/**
 * Requests to a standalone etcd and its answers, in the terms of its v3 API: keys are text, revisions safe integers, the node chooses the id of a
 * lease. The runtime sends requests and watches; every request gets one answer, in any order.
 */
import type { ClusterId, LogIndex } from '../../model/ids.ts';
import type { SnapshotMeta } from '../../model/log.ts';
import type { RaftEffect } from '../raft/messages.ts';

/** All keys from `from` up to, but without, `to`. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
}

export interface EtcdPut {
  readonly key: string;
  readonly value: Uint8Array;
  /** The key is deleted at the end of this lease. */
  readonly lease?: number;
}

export type EtcdGuard =
  /** True if the key was created at this revision; 0: if there is no such key. */
  | { readonly key: string; readonly createRevision: number }
  /** True if the key exists and has this value. */
  | { readonly key: string; readonly value: Uint8Array };

/** Each may be executed repeatedly, and late: it must be harmless then. */
export type EtcdRequest =
  | { readonly kind: 'grant'; readonly lease: number; readonly ttlSeconds: number }
  | { readonly kind: 'keepAlive'; readonly lease: number }
  | { readonly kind: 'revoke'; readonly lease: number }
  /** Writes everything if all guards are true, else nothing. */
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
      /** The state at this revision; by default the newest. */
      readonly revision?: number;
      /** The answer may be large: allow more time. */
      readonly isPage?: boolean;
    };

export interface EtcdKeyValue {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  /** 0 for none. */
  readonly lease: number;
}

export type EtcdAnswer =
  /** `ttlSeconds`: the rest of the lease; 0 if it does not exist. */
  | { readonly kind: 'lease'; readonly ttlSeconds: number }
  | { readonly kind: 'revoked' }
  /** `store`: identifies the etcd cluster that has answered. */
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly revision: number; readonly store: number }
  | {
      readonly kind: 'range';
      readonly kvs: readonly EtcdKeyValue[];
      readonly more: boolean;
      readonly revision: number;
      readonly store: number;
    }
  /** No answer, or an error. The request may have been executed, unless `isRefused`. */
  | { readonly kind: 'failed'; readonly reason: string; readonly isRefused: boolean };

export type EtcdEvent =
  | { readonly kind: 'put'; readonly kv: EtcdKeyValue }
  | { readonly kind: 'delete'; readonly key: string; readonly modRevision: number };

export type EtcdInput =
  | { readonly kind: 'etcdAnswer'; readonly id: number; readonly answer: EtcdAnswer }
  /** All changes of one or more revisions, in order; `revision`: the last one. */
  | {
      readonly kind: 'etcdEvents';
      readonly watch: number;
      readonly events: readonly EtcdEvent[];
      readonly revision: number;
    }
  /** `isCompacted`: etcd has deleted the history from which the watch would continue. `refusal`: why etcd does not let this node watch. */
  | {
      readonly kind: 'etcdWatchEnded';
      readonly watch: number;
      readonly isCompacted: boolean;
      readonly refusal?: string | undefined;
    };

/** Effects for the runtime. */
export type EtcdEffect =
  | { readonly kind: 'requestEtcd'; readonly id: number; readonly request: EtcdRequest }
  /** Report every change in `range` from `fromRevision` on. */
  | {
      readonly kind: 'watchEtcd';
      readonly watch: number;
      readonly range: KeyRange;
      readonly fromRevision: number;
    }
  | { readonly kind: 'unwatchEtcd'; readonly watch: number };

/** The effects of Raft, and those that only etcd needs. */
export type EtcdLogEffect =
  | RaftEffect
  | EtcdEffect
  /** The id of the cluster; comes before all entries. `isCreator`: this node has just created it. */
  | { readonly kind: 'belongs'; readonly clusterId: ClusterId; readonly isCreator: boolean }
  /** An image of the state through `meta.lastLog`, which replaces the present state. */
  | { readonly kind: 'image'; readonly meta: SnapshotMeta; readonly bytes: Uint8Array }
  /** etcd has an image of the state through that index, written by this or an earlier leader. */
  | { readonly kind: 'imageKept'; readonly index: LogIndex }
  /** The image of `keepImage` was not written completely. */
  | { readonly kind: 'imageGivenUp' };
