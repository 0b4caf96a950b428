/** Limits of requests to the key-value store. etcd's limits are 1.5 MiB for a request and 128 operations in a transaction. */

/** Size of an encoded request; with its envelope it fits a command of 2 MiB. */
export const KV_REQUEST_BYTES_MAX: number = 1_536 * 1024;
/**
 * For keys, values and their overhead, once there is history: then every member takes as much. A member that installs a snapshot of it needs three times the
 * memory for some seconds.
 */
export const KV_BYTES_MAX: number = 512 * 1024 * 1024;
export const KV_KEY_BYTES_MAX: number = 16 * 1024;
/** Compares, and operations of either branch, of one transaction. */
export const KV_TXN_PARTS_MAX = 128;
/** Requests in one entry of the log. */
export const KV_BATCH_ITEMS_MAX = 1_024;
/** As in etcd: some 285 years. */
export const LEASE_SECONDS_MAX = 9_000_000_000;
/** Leases in one request that writes down what is left of them. */
export const LEASE_CHECKPOINTS_MAX = 1_000;
/** The results of one transaction, counted as the quota counts keys and values. In a larger store, the limit is the size of the store. */
export const KV_RESULT_BYTES_MAX: number = 64 * 1024 * 1024;
/** Keys that the comparisons and operations of one request may examine together. A full store has fewer keys. */
export const KV_SCANNED_KEYS_MAX = 10_000_000;
/** The name of a new user or role. */
export const AUTH_NAME_BYTES_MAX = 128;
