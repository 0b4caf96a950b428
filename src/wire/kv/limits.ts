/**
 * The limits for requests to the key-value store. etcd's limits are 1.5 MiB per request and 128 operations per
 * transaction.
 */

export { KV_REQUEST_BYTES_MAX, KV_TXN_PARTS_MAX } from '../../model/kv/kv.ts';

/**
 * The highest limit that `--max-request-bytes` can set, which is also the highest that etcd recommends. Such a request
 * must fit in a command, a log entry and a peer frame.
 */
export const LARGE_REQUEST_BYTES_MAX: number = 10 * 1024 * 1024;
/**
 * The maximum total size of keys, values and their overhead. It applies once the store keeps history, which implies
 * that every member supports this size.
 */
export const KV_BYTES_MAX: number = 512 * 1024 * 1024;
/** The limit that replaces {@link KV_BYTES_MAX} once the `large-store` feature is enabled. */
export const KV_LARGE_BYTES_MAX: number = 2 * 1024 * 1024 * 1024;
/** In a request from `node.kv`, a longer key requires the `long-keys` feature. */
export const SHORT_KEY_BYTES_MAX: number = 16 * 1024;
/** The highest limit that `--max-txn-ops` can set. */
export const LARGE_TXN_PARTS_MAX = 65_536;
/**
 * The maximum number of operations, results and keys in a peer's frame, which take far more memory than bytes. It is
 * twice what the largest transaction has. Larger responses are sent in chunks.
 */
export const FRAME_ITEMS_MAX = 400_000;
/** The maximum number of requests in one log entry. */
export const KV_BATCH_ITEMS_MAX = 1_024;
/** The maximum lease TTL, which is about 285 years, as in etcd. */
export const LEASE_SECONDS_MAX = 9_000_000_000;
/** The maximum number of leases in one checkpoint. */
export const LEASE_CHECKPOINTS_MAX = 1_000;
/**
 * The maximum size of a transaction's results, measured in the same way as the quota. If the store itself is larger
 * than this, the store's size is used as the limit instead.
 */
export const KV_RESULT_BYTES_MAX: number = 64 * 1024 * 1024;
/**
 * The maximum total number of keys that one request's comparisons and operations may examine. This is more than the
 * number of keys in a full store.
 */
export const KV_SCANNED_KEYS_MAX = 10_000_000;
/** The maximum length of a new user or role name. */
export const AUTH_NAME_BYTES_MAX = 128;
