/**
 * Metrics for the management, discovery, HTTP and Serf agent RPC servers. Servers that are not running have no samples.
 */
import { boundedEntries } from './bounded-entries.ts';
import type { Families } from './families.ts';

/** Methods and codes come from fixed sets, so this limit is only a safeguard. */
const METHOD_CODES_MAX = 400;
const REASONS_MAX = 32;

export function registerServices(families: Families): void {
  families.counters(
    'funknode_node_internal_errors_total',
    'Unexpected errors that caused a single request or event to fail. Each indicates a bug; see the log for the stack trace.',
    ['entry_point'],
    ({ servers }) => servers.failures ?? [],
  );
  families.counter(
    'funknode_node_reload_failures_total',
    'Reloads in which new settings, keys or certificates were rejected. ' +
      'The previous values stay in effect; see the log for the cause.',
    ({ servers }) => servers.reloadFailures,
  );
  registerListeners(families);
  registerManagement(families);
  registerSerfRpc(families);
  families.gauge(
    'funknode_discovery_nodes',
    'Other nodes in this cluster that are currently visible through mDNS.',
    ({ servers }) => servers.discovery?.found,
  );
  families.counters(
    'funknode_discovery_dropped_total',
    'mDNS packets and records that were ignored.',
    ['reason'],
    ({ servers }) => boundedEntries(servers.discovery?.dropped ?? {}, REASONS_MAX),
  );
  families.gauge(
    'funknode_http_connections',
    'Open connections to the HTTP port.',
    ({ servers }) => servers.http?.connections,
  );
  families.gauge(
    'funknode_http_token_end_timestamp_seconds',
    'Expiry time of the token that this scrape presented, as a Unix timestamp. Absent without a token.',
    ({ tokenExpiresAt }) => tokenExpiresAt && tokenExpiresAt / 1_000,
  );
  families.counters(
    'funknode_http_requests_total',
    'HTTP requests served, by path (known paths only) and status code.',
    ['path', 'code'],
    ({ servers }) => (servers.http?.requests ?? []).map(({ path, code, count }) => [path, code, count]),
  );
  families.counters(
    'funknode_http_garbage_total',
    'Connections to the HTTP port that did not use HTTP or exceeded the connection limit.',
    ['reason'],
    ({ servers }) => boundedEntries(servers.http?.garbage ?? {}, REASONS_MAX),
  );
}

function registerListeners(families: Families): void {
  families.gauges('funknode_node_connections', 'Open incoming connections.', ['listener'], ({ servers }) =>
    (servers.listeners ?? []).map(({ listener, open }) => [listener, open]),
  );
  families.gauges(
    'funknode_node_connections_limit',
    'Maximum number of connections for a listener, given the file descriptor limit.',
    ['listener'],
    ({ servers }) => (servers.listeners ?? []).map(({ listener, limit }) => [listener, limit]),
  );
  families.counters(
    'funknode_node_connections_dropped_total',
    'Connections closed because a listener was full: either a new one was refused or an idle one was evicted.',
    ['listener', 'reason'],
    ({ servers }) =>
      (servers.listeners ?? []).flatMap(({ listener, refused, evicted }) => [
        [listener, 'refused', refused] as const,
        [listener, 'evicted', evicted] as const,
      ]),
  );
}

function registerSerfRpc(families: Families): void {
  families.gauge('funknode_serf_rpc_connections', 'Open Serf RPC connections.', ({ servers }) => servers.serfRpc?.open);
  families.counter(
    'funknode_serf_rpc_connections_accepted_total',
    'Serf RPC connections accepted.',
    ({ servers }) => servers.serfRpc?.accepted,
  );
  families.counter(
    'funknode_serf_rpc_requests_total',
    'Serf RPC requests received.',
    ({ servers }) => servers.serfRpc?.requests,
  );
  families.counter(
    'funknode_serf_rpc_records_lost_total',
    'Event stream and monitor records dropped because clients read too slowly.',
    ({ servers }) => servers.serfRpc?.recordsLost,
  );
  families.counter(
    'funknode_serf_rpc_wrong_keys_total',
    'Serf RPC authentication attempts with an invalid key.',
    ({ servers }) => servers.serfRpc?.wrongKeys,
  );
  families.counters(
    'funknode_serf_rpc_connections_cut_total',
    'Serf RPC connections closed by the node.',
    ['reason'],
    ({ servers }) => boundedEntries(servers.serfRpc?.cut ?? {}, REASONS_MAX),
  );
}

function registerManagement(families: Families): void {
  families.counters(
    'funknode_management_requests_total',
    'Management calls completed, by full method name and status.',
    ['method', 'code'],
    ({ servers }) =>
      (servers.management?.requests ?? [])
        .slice(0, METHOD_CODES_MAX)
        .map(({ method, code, count }) => [method, code, count]),
  );
  families.counter(
    'funknode_management_forwarded_total',
    'Management calls forwarded to another node.',
    ({ servers }) => servers.management?.forwarded,
  );
  families.gauge(
    'funknode_management_streams',
    'Open streams that watch the node or its health.',
    ({ servers }) => servers.management?.streams,
  );
  families.gauge(
    'funknode_management_connections',
    'Open connections to the management port.',
    ({ servers }) => servers.management?.connections,
  );
  families.countersSharingGaugeName(
    'funknode_management_connections_total',
    'Connections to the management port, by outcome.',
    ['outcome'],
    ({ servers: { management } }) =>
      management === undefined
        ? []
        : [
            ['accepted', management.connectionsAccepted],
            ['refused', management.connectionsRefused],
            ['malformed', management.connectionsMalformed],
          ],
  );
}
