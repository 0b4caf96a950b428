/**
 * Metrics for the requests that the application's routers forward to shard owners. The values can be up to a second
 * old.
 */
import type { Families } from './families.ts';
import { IS_FAILURE } from '../../routing/shared/route-failures.ts';
import type { RoutingStats } from '../../model/node/node-stats.ts';

export function registerRouting(families: Families): void {
  families.counters(
    'funknode_routing_requests_total',
    'Requests delivered to a node, including this one, by service, destination and method; ' +
      'each retry is counted separately. The series of a departed node end within two minutes.',
    ['service', 'destination', 'method'],
    ({ stats }) =>
      stats.routing.requests.map(({ service, destination, method, count }) => [service, destination, method, count]),
  );
  families.counters(
    'funknode_routing_refusals_total',
    'Requests that were not delivered to any node, by service and reason.',
    ['service', 'reason'],
    ({ stats }) => refusalSamples(stats.routing),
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

/** Starts every reason at 0, because `rate` misses the value with which a counter first appears. */
function refusalSamples({ requests, refusals }: RoutingStats): (readonly [string, string, number])[] {
  const services = new Set([...requests, ...refusals].map(({ service }) => service));
  return [
    ...[...services].flatMap((service) => Object.keys(IS_FAILURE).map((reason) => [service, reason, 0] as const)),
    ...refusals.map(({ service, reason, count }) => [service, reason, count] as const),
  ];
}
