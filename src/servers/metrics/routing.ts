/**
 * Metrics for the requests that the application's routers forward to shard owners. The values can be up to a second
 * old.
 */
import type { Families } from './families.ts';

export function registerRouting(families: Families): void {
  families.counters(
    'funknode_routing_requests_total',
    'Requests delivered to a node, including this one, by service, destination and method; ' +
      'each retry is counted separately.',
    ['service', 'destination', 'method'],
    ({ stats }) =>
      stats.routing.requests.map(({ service, destination, method, count }) => [service, destination, method, count]),
  );
  families.counters(
    'funknode_routing_refusals_total',
    'Requests that were not delivered to any node, by service and reason.',
    ['service', 'reason'],
    ({ stats }) => stats.routing.refusals.map(({ service, reason, count }) => [service, reason, count]),
  );
  families.counter(
    'funknode_routing_retries_total',
    'Requests that were retried because no application had received them.',
    ({ stats }) => stats.routing.retries,
  );
  families.gauge(
    'funknode_routing_waiting',
    'Requests waiting for their shard to have a reachable owner.',
    ({ stats }) => stats.routing.waiting,
  );
  families.gauge(
    'funknode_routing_connections',
    'Open gRPC connections from routers to shard owners.',
    ({ stats }) => stats.routing.connections,
  );
  families.histogram(
    'funknode_routing_wait_seconds',
    'Time that requests spent waiting for an owner, observed once per wait.',
    ({ stats }) => stats.routing.waits,
  );
}
