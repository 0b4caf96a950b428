/** Metrics for what works in the cluster. They use the same observations as `funkctl check`. */
import { type HealthReport, type NodeList, parseHealthReport, SERVICES } from '../../model/health/health-report.ts';
import { isReplicating } from '../../model/health/member-facts.ts';
import { findConditions } from '../../model/health/rules.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { storeProblem } from '../../model/health/store-problem.ts';
import { ownHttpAddress, TAG_HEALTH, TAG_EP_METRICS } from '../../model/gossip/tags.ts';
import type { Families, Reading } from './families.ts';
import { type ClusterFacts, spareVoters } from '../../model/health/cluster-facts.ts';
import { clusterFactsOf, nameSamples, problemSamples } from './problems.ts';

/** The fields of a node's report for which it exports a gauge with the label `peer`. */
const PEER_GAUGES: readonly (readonly [field: NodeList, name: string, help: string])[] = [
  [
    'noEntities',
    'funknode_health_owner_without_entities',
    'A shard owner that does not run the entities that this node runs; always 1.',
  ],
  [
    'small',
    'funknode_health_node_too_small',
    'A node that has too little memory for the stored data; always 1. Only on the leader.',
  ],
  [
    'sameZone',
    'funknode_health_voter_in_critical_zone',
    'A voter in a zone whose loss would break the quorum, although there are three or more zones; always 1. Only on the leader.',
  ],
];

export function registerHealth(families: Families): void {
  const factsOf = oncePerScrape(clusterFactsOf);
  const reportOf = oncePerScrape(({ view }) => ownReport(view));
  registerProblems(families, factsOf);
  families.gauge(
    'funknode_health_voters_replicating',
    'Voters that respond to the leader, keep up with the log and can write to their disks. Only on a Raft leader.',
    (reading) =>
      reading.view.role === 'Leader' && reading.view.configuration.voters.length > 0
        ? factsOf(reading).members.filter((member) => member.isVoter && isReplicating(member)).length
        : undefined,
  );
  families.gauge(
    'funknode_health_shards_unserved',
    'Shards whose owner is down, has no lease or no healthy application, or is not loading them in time. Only on the leader.',
    (reading) => (reading.view.role === 'Leader' ? factsOf(reading).unserved : undefined),
  );
  families.gauge(
    'funknode_health_store_used_ratio',
    'The share of the quota that is used, including the history if it counts toward the quota.',
    ({ stats: { kv } }) => (kv.bytesMax ? (kv.chargedBytes ?? kv.bytes) / kv.bytesMax : 0),
  );
  families.gauge(
    'funknode_health_store_full',
    'Whether the store has no space for the write that it last rejected or almost none at all, or an etcd alarm is raised: 1 or 0. Only on the leader.',
    ({ view, stats }) => (view.role === 'Leader' ? Number((storeProblem(stats.kv) ?? 'low') !== 'low') : undefined),
  );
  families.gauges(
    'funknode_health_port_unreachable',
    'A port on a peer that this node cannot reach; always 1.',
    ['peer', 'protocol', 'port', 'purpose'],
    (reading) =>
      reportOf(reading).unreachable.map(({ node, service, port }) => {
        const { protocol, label } = SERVICES[service];
        return [node, protocol, String(port), label, 1];
      }),
  );
  families.gauges(
    'funknode_health_discovered_unreachable',
    'A node that responds to mDNS queries, but whose gossip address this node cannot reach; always 1.',
    ['peer', 'address'],
    (reading) => reportOf(reading).discovered.map(({ node, address }) => [node, address, 1]),
  );
  families.gauge(
    'funknode_health_placement_rule_unmet',
    'Whether a pin or an avoid rule cannot be met: 1 or 0. Only on the leader.',
    (reading) => (reading.view.role === 'Leader' ? Number(reportOf(reading).unmetRules.length > 0) : undefined),
  );
  for (const [field, name, help] of PEER_GAUGES)
    families.gauges(name, help, ['peer'], (reading) => reportOf(reading)[field].map((node) => [node, 1]));
}

function registerProblems(families: Families, factsOf: (reading: Reading) => ClusterFacts): void {
  const conditionsOf = oncePerScrape((reading) => findConditions(factsOf(reading)));
  families.gauges(
    'funknode_health_problem',
    'A current problem, with at most 8 subjects; always 1. The scope is node if only this node can know it, and otherwise cluster.',
    ['problem', 'severity', 'scope', 'subject'],
    (reading) => problemSamples(conditionsOf(reading), reading.view.id),
  );
  families.gauges(
    'funknode_health_subject_host',
    'The host name that stands for a generated ID in alerts, for this node and for the subjects of problems; always 1.',
    ['subject', 'host_name'],
    (reading) => nameSamples(conditionsOf(reading), factsOf(reading)),
  );
  families.gauge(
    'funknode_health_view_rank',
    "How reliable this node's view of the cluster is: 3 on the leader, 2 if it knows the leader, 1 if not, and 0 on a non-member.",
    ({ view }) => {
      if (view.kind === 'non-member') return 0;
      if (view.leader === undefined) return 1;
      return view.role === 'Leader' ? 3 : 2;
    },
  );
  families.gauge(
    'funknode_health_spare_voters',
    'The number of additional voter failures that the cluster can tolerate. It is negative without a quorum.',
    (reading) => (reading.view.configuration.voters.length > 0 ? spareVoters(factsOf(reading)) : undefined),
  );
  families.gauge(
    'funknode_health_targets_running',
    'Live members that publish a metrics endpoint.',
    ({ view }) =>
      view.members.filter(
        ({ status, tags }) => status === 'alive' && (ownHttpAddress(tags) !== undefined || tags.has(TAG_EP_METRICS)),
      ).length,
  );
}

function oncePerScrape<T>(compute: (reading: Reading) => T): (reading: Reading) => T {
  let last: { readonly reading: Reading; readonly value: T } | undefined;
  return (reading) => {
    if (last?.reading !== reading) last = { reading, value: compute(reading) };
    return last.value;
  };
}

function ownReport({ id, members }: NodeView): HealthReport {
  return parseHealthReport(members.find(({ name }) => name === id)?.tags.get(TAG_HEALTH) ?? '');
}
