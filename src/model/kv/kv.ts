/**
 * The types of the key-value store, used by callers and by the state machine. The store has the same semantics as etcd.
 */
import type { Alarm } from './alarm.ts';

/**
 * The revision of the whole store. It increases with every write that changes something, and stays below 2^53. A new
 * cluster derives its first revision from the clock, unless `raiseTokens` is false.
 */
export type Revision = number;

/** A signed 64-bit integer as a decimal string, because a JavaScript number holds only 53 bits. */
export type LeaseId = string;
export const NO_LEASE: LeaseId = '0';

export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The revision at which the key was most recently created. */
  readonly createRevision: Revision;
  /** The revision at which the key was last modified. */
  readonly modRevision: Revision;
  /** The number of writes to the key since it was created, starting at 1. */
  readonly version: number;
  /** The lease that the key is attached to, if any. The key is deleted when the lease expires or is revoked. */
  readonly lease?: LeaseId;
}

/**
 * A single key if `rangeEnd` is empty, and otherwise all keys from `key` (inclusive) to `rangeEnd` (exclusive). A
 * `rangeEnd` of a single zero byte means that there is no upper bound.
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** Sorts after the binary text of every key. */
export const END_OF_KEYS = '\u0100';

export interface RangeQuery extends KeyRange {
  /** The maximum number of keys to return, or 0 for no limit. */
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
}

export type KvOperation =
  /** If `prevKv` is set, the previous value is returned. */
  | { readonly kind: 'put'; readonly key: Uint8Array; readonly value: Uint8Array; readonly prevKv: boolean }
  | ({ readonly kind: 'delete'; readonly prevKv: boolean } & KeyRange)
  | ({ readonly kind: 'range' } & RangeQuery);

export type KvRelation = 'equal' | 'notEqual' | 'less' | 'greater';

/**
 * A condition in a transaction. For a missing key, the revisions and the version are 0, and any comparison of the value
 * is false.
 */
export type KvCompare = { readonly key: Uint8Array; readonly relation: KvRelation } & (
  | { readonly target: 'version' | 'createRevision' | 'modRevision'; readonly operand: number }
  | { readonly target: 'value'; readonly operand: Uint8Array }
);

/**
 * Executes `success` if all `compares` are true, and `failure` otherwise. The operations are applied as a single write,
 * at a single revision.
 */
export interface KvTransaction {
  readonly kind: 'txn';
  readonly compares: readonly KvCompare[];
  readonly success: readonly KvOperation[];
  readonly failure: readonly KvOperation[];
}

export type KvMutation = Exclude<KvOperation, { kind: 'range' }> | KvTransaction;

/**
 * Extends {@link RangeQuery} with the options that etcd clients can use. Sorting and filters are applied before the
 * limit.
 */
export interface StoreQuery extends RangeQuery {
  /** The revision to read at. If it is 0 or absent, the latest revision is read. */
  readonly revision?: Revision;
  /** The sort order. If it is absent, results are sorted in ascending order by `target`, which defaults to the key. */
  readonly order?: 'ascend' | 'descend' | undefined;
  readonly target?: 'key' | 'version' | 'createRevision' | 'modRevision' | 'value';
  /** The revision filters. A filter that is 0 or absent does not apply. */
  readonly minModRevision?: Revision;
  readonly maxModRevision?: Revision;
  readonly minCreateRevision?: Revision;
  readonly maxCreateRevision?: Revision;
}

/**
 * Extends {@link KvOperation} with the options that etcd clients use to attach a key to a lease, keep a key's value or
 * lease, and nest transactions.
 */
export type StoreOperation =
  | {
      readonly kind: 'put';
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly prevKv: boolean;
      readonly lease?: LeaseId;
      readonly ignoreValue?: boolean;
      readonly ignoreLease?: boolean;
    }
  | Extract<KvOperation, { kind: 'delete' }>
  | ({ readonly kind: 'range' } & StoreQuery)
  | StoreTransaction;

/** A condition in a transaction. With a `rangeEnd`, it must hold for every key in the range. */
export type StoreCompare =
  | (KvCompare & { readonly rangeEnd?: Uint8Array })
  | {
      readonly key: Uint8Array;
      readonly rangeEnd?: Uint8Array;
      readonly relation: KvRelation;
      readonly target: 'lease';
      readonly operand: LeaseId;
    };

/**
 * A transaction that may contain others. As in etcd, the conditions of nested transactions are evaluated before
 * anything is written.
 */
export interface StoreTransaction {
  readonly kind: 'txn';
  readonly compares: readonly StoreCompare[];
  readonly success: readonly StoreOperation[];
  readonly failure: readonly StoreOperation[];
  /** Set on an outermost transaction that exceeds the default operation limit. */
  readonly isLarge?: true;
}

export interface Lease {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  /** The remaining TTL when a leader last recorded it. The next leader counts down from this value. */
  readonly remainingMs: number;
}

/**
 * Limits how much history is kept. History that exceeds any of the limits is compacted. 0 means no limit, except for
 * `revisions`, where it means that no history is kept.
 *
 * The time to read a key at an old revision grows with the number of writes to that key since then. For example,
 * 100,000 writes add a few milliseconds.
 */
export interface HistoryLimits {
  readonly revisions: number;
  /** The maximum age, measured by the timestamps in the log. */
  readonly ageMs: number;
  /** The maximum total size of the keys and values that were written. */
  readonly bytes: number;
}

/** The history retention that an operator has chosen, with the same meaning as in etcd. */
export interface AutoCompaction {
  readonly mode: 'periodic' | 'revision';
  /** Milliseconds in `periodic` mode, and a number of revisions in `revision` mode. 0 disables compaction. */
  readonly retention: number;
}

export interface KvEvent {
  readonly kind: 'put' | 'delete';
  /** The key and its value. For a deletion, it contains the key, and `modRevision` is the revision that deleted it. */
  readonly kv: KeyValue;
  /**
   * The previous value. It is absent if the key did not exist, if that revision has been compacted, or if it was not
   * requested.
   */
  readonly prev?: KeyValue;
}

/**
 * Identifies a request within a session. `seq` is the client's sequence number for the request, which is the same in
 * every attempt. The client has received the replies to all requests numbered below `ackedBelow`. See Ongaro's
 * dissertation, section 6.3.
 */
export interface SessionMark {
  readonly session: number;
  readonly seq: number;
  readonly ackedBelow: number;
  /**
   * Up to 16 unacknowledged writes that this one must follow. Unless they reach the leader first, it is rejected as
   * `BUSY`. Default: none.
   */
  readonly after?: readonly WriteId[];
}

/** Identifies a write by its session and its sequence number. */
export interface WriteId {
  readonly session: number;
  readonly seq: number;
}

/** The maximum number of writes that a pipelined write follows directly. */
export const EARLIER_WRITES_MAX = 16;
/** The maximum size of an encoded request from `node.kv`, and the default limit for etcd clients. */
export const KV_REQUEST_BYTES_MAX: number = 1_536 * 1024;
/** The maximum number of comparisons in a transaction, and of operations in each of its branches. */
export const KV_TXN_PARTS_MAX = 128;

/** Returns the mark with each of its session IDs translated. */
export function mapSessions(mark: SessionMark, translate: (session: number) => number): SessionMark {
  const own = translate(mark.session);
  const after = mark.after?.map(({ session, seq }) => ({
    session: session === mark.session ? own : translate(session),
    seq,
  }));
  return { ...mark, session: own, ...(after && { after }) };
}

/**
 * The consistency level for a read. A `linearizable` read reflects every write that was acknowledged before the read
 * started. A `stale` read returns the state of the node that received it, but never an older one than that node has
 * already returned.
 */
export type KvConsistency = 'linearizable' | 'stale';

/** The requests of `node.kv` and `funk.v1.Kv`, which are a subset of `StoreRequest`. */
export type KvRequest =
  | { readonly kind: 'mutate'; readonly mutation: KvMutation; readonly session: SessionMark | undefined }
  | { readonly kind: 'read'; readonly query: RangeQuery; readonly consistency: KvConsistency }
  | { readonly kind: 'openSession' }
  | { readonly kind: 'closeSession'; readonly session: number };

export type KvResult =
  | { readonly kind: 'put'; readonly prev: KeyValue | undefined }
  | { readonly kind: 'delete'; readonly deleted: number; readonly prevs: readonly KeyValue[] }
  /** `count` is the number of keys in the range, regardless of the limit. */
  | { readonly kind: 'range'; readonly kvs: readonly KeyValue[]; readonly more: boolean; readonly count: number }
  | { readonly kind: 'txn'; readonly succeeded: boolean; readonly results: readonly KvResult[] }
  | { readonly kind: 'session'; readonly session: number };

/** The state machine's reply to a command. */
export type KvReply =
  /** `revision` is the store's revision after the write, or at the time of the read. */
  | {
      readonly kind: 'done';
      readonly revision: Revision;
      readonly result: KvResult;
      /** Only the node's own servers receive this field. */
      readonly lists?: PinnedLists;
    }
  /** The command was rejected. Nothing has changed, unless the code is `REPLY_GONE`. */
  | { readonly kind: 'refused'; readonly code: KvStateRefusal; readonly reason: string };

export type KvStateRefusal =
  /** The session is unknown or has expired. An earlier attempt may or may not have taken effect. */
  | 'SESSION_EXPIRED'
  /** The client has already acknowledged the reply. */
  | 'SESSION_STALE'
  /** The session has too many unacknowledged replies. The client must acknowledge some first. */
  | 'SESSION_WINDOW'
  | 'SESSIONS_FULL'
  /** An earlier attempt took effect, but its reply was too large to be stored. */
  | 'REPLY_GONE'
  | 'INVALID'
  | 'NO_SPACE';

/** The reasons for which a node rejects a request before it reaches the log. */
export type KvRefusal = 'NO_LEADER' | 'BUSY' | 'TOO_LARGE' | 'STORAGE_FULL' | 'NOT_A_MEMBER' | 'STOPPED';

export interface KvStats {
  readonly revision: Revision;
  readonly keys: number;
  /** The total size of all keys and values. */
  readonly bytes: number;
  /** The limit on `bytes`. Writes that would exceed it are rejected. */
  readonly bytesMax?: number;
  /** The size of the superseded and deleted versions that the history retains. */
  readonly historyBytes?: number;
  /** The size that counts toward `bytesMax`. It includes the history if `--auto-compaction-retention` is set. */
  readonly chargedBytes?: number;
  /** If this node, as the leader, has recently rejected a write because of the quota, the space that it needed. */
  readonly rejectedBytes?: number | undefined;
  readonly sessions: number;
  /** The alarms that etcd clients have raised. It is absent if there are none. */
  readonly alarms?: readonly Alarm[];
}

/** Returns the reason for rejecting a write at the store's size limit, as opposed to a lower quota or a full disk. */
export function sizeLimitReason(bytesMax: number): string {
  return `the store may hold ${bytesMax} bytes`;
}

export interface ItemList<Item> {
  readonly length: number;
  /**
   * Returns at least one item and at most `countMax`, starting at position `from`. It stops after the item that reaches
   * `bytesMax`. The items' bytes are valid only until the node's next turn. Throws {@link ListExpiredError}.
   */
  read(from: number, countMax: number, bytesMax: number): readonly Item[];
}

/**
 * The key-value pairs of a large read, which remain in the store until the caller has sent them. The `kvs` of the
 * corresponding range results are empty.
 */
export interface PinnedLists {
  listOf(result: KvResult): ItemList<KeyValue> | undefined;
  /** Lets the store free the pairs. The caller must call it when it no longer needs them. */
  release(): void;
}
