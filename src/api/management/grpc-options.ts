/** The gRPC options for the management server and its clients. */
import type { ChannelOptions } from '@grpc/grpc-js';

/**
 * The maximum size of a request message. A key-value request is at most 1.5 MiB, and several requests can share one
 * message.
 */
export const REQUEST_BYTES_MAX: number = 4 * 1024 * 1024;
/**
 * The store enforces its own limit on result sizes. A lower limit here would turn the response to a committed write
 * into an error.
 */
const KV_RESPONSE_BYTES_MAX: number = 1024 * 1024 * 1024;
/** The maximum size of a response message. A shard map with a million shards and their epochs takes less than 10 MB. */
export const RESPONSE_BYTES_MAX: number = 16 * 1024 * 1024;

/** If a health check has this header, the response has it too, with the node's cluster ID if it has one. */
export const CLUSTER_ID_KEY = 'funk-cluster-id';
/** The header in the same response that says whether the node knows of a leader: `true` or `false`. */
export const HAS_LEADER_KEY = 'funk-has-leader';
/** The same response has the cluster's creation time and the node's time in Unix milliseconds, and the Raft term. */
export const CREATED_KEY = 'funk-cluster-created';
export const NOW_KEY = 'funk-now';
export const TERM_KEY = 'funk-term';

export const CHANNEL_OPTIONS: ChannelOptions = {
  ...keepaliveOptions({ timeMs: 10_000, timeoutMs: 3_000 }),
  'grpc.max_send_message_length': REQUEST_BYTES_MAX,
  'grpc.max_receive_message_length': RESPONSE_BYTES_MAX,
  // By default, channels to the same address share a connection. A dedicated connection can be closed without affecting
  // other channels.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Connect to nodes directly, even if the environment specifies an HTTP proxy.
  'grpc.enable_http_proxy': 0,
};

/** The channel options for key-value clients, whose range requests may return the whole store. */
export const KV_CHANNEL_OPTIONS: ChannelOptions = {
  ...CHANNEL_OPTIONS,
  'grpc.max_receive_message_length': KV_RESPONSE_BYTES_MAX,
};

export const SERVER_OPTIONS: ChannelOptions = {
  // These pings only free the resources of a vanished client, so they are rare, and allow for any link.
  ...keepaliveOptions({ timeMs: 60_000, timeoutMs: 20_000 }),
  'grpc.max_receive_message_length': REQUEST_BYTES_MAX,
  'grpc.max_send_message_length': KV_RESPONSE_BYTES_MAX,
  'grpc.max_concurrent_streams': 128,
  // Idle connections are closed.
  'grpc.max_connection_idle_ms': 10 * 60_000,
  'grpc.keepalive_permit_without_calls': 1,
};

export function keepaliveOptions(keepalive: { readonly timeMs: number; readonly timeoutMs: number }): ChannelOptions {
  return { 'grpc.keepalive_time_ms': keepalive.timeMs, 'grpc.keepalive_timeout_ms': keepalive.timeoutMs };
}
