/**
 * Exposes five metrics under their clusterfunk names. They violate the Prometheus naming conventions, so they are
 * served separately at /metrics/clusterfunk.
 */
import type { Families } from './families.ts';

export function registerClusterfunk(families: Families): void {
  families.gauges('cf_cluster_cluster_size', 'Number of members known to this node.', ['node'], ({ view }) => [
    [view.id, view.members.filter(({ status }) => status === 'alive').length],
  ]);
  families.gauges('cf_cluster_shard_count', 'Shards owned by this node.', ['node'], ({ view, stats }) => [
    [view.id, stats.sharding.shardsOwned],
  ]);
  families.gauges('cf_cluster_log_index', 'Log index of the last shard map.', ['node'], ({ view, stats }) => [
    [view.id, stats.sharding.mapVersion],
  ]);
  families.counters(
    'cf_cluster_requests',
    'Number of requests, by destination node and method.',
    ['node', 'destination', 'method'],
    ({ view, stats }) =>
      stats.routing.requests.map(({ destination, method, count }) => [view.id, destination, method, count]),
  );
  families.gauge('cf_cluster_uptime', 'Nanoseconds since the cluster was created.', ({ view, wallMs }) =>
    view.clusterCreatedMs === undefined ? undefined : Math.max(0, wallMs - view.clusterCreatedMs) * 1e6,
  );
}
