/** Metrics for what works in the cluster. They use the same observations as `funkctl check`. */
import { type HealthReport, parseHealthReport, SERVICES } from '../../model/health/health-report.ts';
import { countUnserved, isReplicating, memberFactsOf, shardCountsOf } from '../../model/health/member-facts.ts';
import { NODE_PROBLEMS } from '../../model/health/reported-problems.ts';
import type { NodeView } from '../../model/node-view.ts';
import { storeProblem } from '../../model/health/store-problem.ts';
import { TAG_HEALTH } from '../../model/tags.ts';
import type { Families } from './families.ts';

export function registerHealth(families: Families): void {
  families.gauge(
    'funknode_health_voters_replicating',
    'Voters that respond to the leader, keep up with the log and can write to their disks. Only on a Raft leader.',
    ({ view }) =>
      view.role === 'Leader' && view.configuration.voters.length > 0
        ? memberFactsOf(view).filter((member) => member.isVoter && isReplicating(member)).length
        : undefined,
  );
  families.gauge(
    'funknode_health_shards_unserved',
    'Shards whose owner is down, has no lease or no application, or is not loading them in time. Only on the leader.',
    ({ view }) => (view.role === 'Leader' ? countUnserved(memberFactsOf(view), shardCountsOf(view)) : undefined),
  );
  families.gauge(
    'funknode_health_store_used_ratio',
    'The share of the quota that is used, including the history if it counts toward the quota.',
    ({ stats: { kv } }) => (kv.bytesMax ? (kv.chargedBytes ?? kv.bytes) / kv.bytesMax : 0),
  );
  families.gauge(
    'funknode_health_store_full',
    'Whether the store has no space for a request of the maximum size, or an etcd alarm is raised: 1 or 0. Only on the leader.',
    ({ view, stats }) => (view.role === 'Leader' ? Number((storeProblem(stats.kv) ?? 'low') !== 'low') : undefined),
  );
  families.gauges(
    'funknode_health_port_unreachable',
    'A port on a peer that this node cannot reach; always 1.',
    ['peer', 'protocol', 'port', 'purpose'],
    ({ view }) =>
      ownReport(view).unreachable.map(({ node, service, port }) => {
        const { protocol, label } = SERVICES[service];
        return [node, protocol, String(port), label, 1];
      }),
  );
  families.gauges(
    'funknode_health_discovered_unreachable',
    'A node that responds to mDNS queries, but whose gossip address this node cannot reach; always 1.',
    ['peer', 'address'],
    ({ view }) => ownReport(view).discovered.map(({ node, address }) => [node, address, 1]),
  );
  families.gauge(
    'funknode_health_placement_rule_unmet',
    'Whether a pin or an avoid rule cannot be met: 1 or 0. Only on the leader.',
    ({ view }) => (view.role === 'Leader' ? Number(ownReport(view).unmetRules.length > 0) : undefined),
  );
  for (const { field, metric } of NODE_PROBLEMS)
    if (metric !== undefined)
      families.gauges(metric.name, metric.help, ['peer'], ({ view }) =>
        ownReport(view)[field].map((node) => [node, 1]),
      );
}

function ownReport({ id, members }: NodeView): HealthReport {
  return parseHealthReport(members.find(({ name }) => name === id)?.tags.get(TAG_HEALTH) ?? '');
}
