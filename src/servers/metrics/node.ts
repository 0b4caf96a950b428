/** Metrics for the node's state and identity. */
import type { NodeRole, NodeState } from '../../model/node/node-state.ts';
import type { NodeView, Waiting } from '../../model/node/node-view.ts';
import { TAG_CLUSTER_ID, TAG_SERVICE_NAME, TAG_YIELDS } from '../../model/gossip/tags.ts';
import type { Families } from './families.ts';

const STATES: readonly NodeState[] = [
  'Invalid',
  'Starting',
  'Joining',
  'Voting',
  'Resharding',
  'Operational',
  'Draining',
  'Stopping',
];
const ROLES: readonly NodeRole[] = ['Unknown', 'Follower', 'Leader', 'NonVoter', 'NonMember'];
const WAITING_REASONS: readonly Waiting['reason'][] = [
  'quorum',
  'members',
  'leader',
  'conflict',
  'shards',
  'data',
  'space',
];

export function registerNode(families: Families): void {
  families.info('funknode_build_info', 'Build information; always 1.', ['version', 'node_version'], ({ version }) => [
    version,
    process.version,
  ]);
  families.info(
    'funknode_node_info',
    'Node and cluster identity; always 1. The cluster id is empty until the node belongs to a cluster.',
    ['node', 'cluster', 'cluster_id', 'kind'],
    ({ view }) => [view.id, view.clusterName, view.clusterId ?? '', view.kind],
  );
  families.gauge(
    'funknode_node_uptime_seconds',
    'Time since this node started.',
    ({ nowMs, tally }) => (nowMs - tally.since) / 1_000,
  );
  families.gauge(
    'funknode_node_cluster_created_timestamp_seconds',
    'Creation time of the cluster, as a Unix timestamp.',
    ({ view }) => (view.clusterCreatedMs === undefined ? undefined : view.clusterCreatedMs / 1_000),
  );
  families.gauge(
    'funknode_node_certificate_end_timestamp_seconds',
    "Earliest expiry time in this node's certificate chain, as a Unix timestamp. Absent unless the node is secured.",
    ({ certificate }) => certificate && certificate.endsAt / 1_000,
  );
  families.gauge(
    'funknode_node_certificate_overdue',
    "Whether a certificate in this node's chain has less than a quarter of its " +
      'lifetime left, and for a CA also less than 30 days: 1 or 0.',
    ({ certificate }) => certificate && Number(certificate.isOverdue),
  );
  registerStates(families);
  families.gauges(
    'funknode_node_role',
    "This node's role: 1 for the current role, 0 for the others.",
    ['role'],
    ({ view }) => ROLES.map((role) => [role, Number(role === view.role)]),
  );
  families.gauge(
    'funknode_node_lease_held',
    'Whether this node holds a lease to serve its shards: 1 or 0.',
    ({ view }) => Number(view.holdsLease),
  );
  families.gauge(
    'funknode_node_leader_known',
    'Whether this node knows which node is the leader: 1 or 0.',
    ({ view }) => Number(view.leader !== undefined),
  );
  families.gauges(
    'funknode_node_waiting',
    'What the node is waiting for: 1 for the current reason, 0 for the others.',
    ['reason'],
    ({ view }) => WAITING_REASONS.map((reason) => [reason, Number(view.waiting?.reason === reason)]),
  );
  families.gauge(
    'funknode_node_waiting_seconds',
    'How long the node has been waiting; 0 if it is not waiting.',
    ({ view, nowMs }) => (view.waiting === undefined ? 0 : Math.max(0, nowMs - view.waiting.since) / 1_000),
  );
  families.gauge(
    'funknode_node_other_clusters',
    'Other clusters with the same name that are visible in gossip. ' +
      'If above 0, all but one of the clusters must stop.',
    ({ view }) => otherClusters(view),
  );
  families.gauge(
    'funknode_node_cluster_stopped',
    "Whether this node's cluster has stopped in favor of another cluster with the same name: 1 or 0.",
    ({ view }) => Number(view.members.some(({ name, tags }) => name === view.id && tags.has(TAG_YIELDS))),
  );
  families.counters('funknode_node_events_total', 'Events recorded by this node, by kind.', ['kind'], ({ tally }) =>
    Object.entries(tally.eventCounts),
  );
}

export function otherClusters({ members, clusterName, clusterId }: NodeView): number {
  const ids = members
    .filter(({ status, tags }) => status === 'alive' && tags.get(TAG_SERVICE_NAME) === clusterName)
    .map(({ tags }) => tags.get(TAG_CLUSTER_ID));
  return new Set(ids.filter((id) => id !== undefined && id !== clusterId)).size;
}

function registerStates(families: Families): void {
  families.gauges(
    'funknode_node_state',
    "This node's state: 1 for the current state, 0 for the others.",
    ['state'],
    ({ view }) => STATES.map((state) => [state, Number(state === view.state)]),
  );
  families.gauge(
    'funknode_node_state_age_seconds',
    'How long the node has been in its current state.',
    ({ view, nowMs }) => Math.max(0, nowMs - view.stateSince) / 1_000,
  );
  families.counters(
    'funknode_node_state_entries_total',
    'Number of times this node entered each state.',
    ['state'],
    ({ tally }) => Object.entries(tally.stateEntries),
  );
  families.counters('funknode_node_state_seconds_total', 'Time spent in each state.', ['state'], ({ tally, nowMs }) =>
    Object.entries(tally.stateMs(nowMs)).map(([state, ms]) => [state, ms / 1_000]),
  );
}
