/** gRPC options of the management server and its clients. */
import type { ChannelOptions } from '@grpc/grpc-js';

/** A request to the key-value store has 1.5 MiB at most; several may share a message. */
export const REQUEST_BYTES_MAX: number = 4 * 1024 * 1024;
/** The store limits its results itself. A lower limit here would turn the response to a committed write into an error. */
const KV_RESPONSE_BYTES_MAX: number = 1024 * 1024 * 1024;
/** A shard map of a million shards with epochs is below 10 MB. */
export const RESPONSE_BYTES_MAX: number = 16 * 1024 * 1024;

const KEEPALIVE: ChannelOptions = keepaliveOptions({ timeMs: 10_000, timeoutMs: 3_000 });

export const CHANNEL_OPTIONS: ChannelOptions = {
  ...KEEPALIVE,
  'grpc.max_send_message_length': REQUEST_BYTES_MAX,
  'grpc.max_receive_message_length': RESPONSE_BYTES_MAX,
  // By default channels to one address share a connection. One of its own can be closed without harm to other channels.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Nodes are reached directly, whatever HTTP proxy the environment names.
  'grpc.enable_http_proxy': 0,
};

/** For the key-value store: a range may return the whole store. */
export const KV_CHANNEL_OPTIONS: ChannelOptions = {
  ...CHANNEL_OPTIONS,
  'grpc.max_receive_message_length': KV_RESPONSE_BYTES_MAX,
};

export const SERVER_OPTIONS: ChannelOptions = {
  ...KEEPALIVE,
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
