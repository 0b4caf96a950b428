/** Metrics for the shard map, shard leases and map changes. */
import type { Families } from './families.ts';

export function registerSharding(families: Families): void {
  families.gauge(
    'funknode_sharding_shards',
    'Number of shards in the cluster.',
    ({ stats }) => stats.sharding.shardCount,
  );
  families.gauge(
    'funknode_sharding_shards_owned',
    'Shards that this node serves, without the new set of a resize.',
    ({ stats }) => stats.sharding.shardsOwned,
  );
  families.gauge(
    'funknode_sharding_shards_loading',
    'Shards that are assigned to this node in the active map but that the application is still loading.',
    ({ stats }) => stats.sharding.shardsLoading,
  );
  families.gauge(
    'funknode_sharding_shards_failing',
    'Loading shards that the application has failed to load at least once.',
    ({ stats }) => stats.sharding.shardsFailing,
  );
  families.gauge('funknode_sharding_owners', 'Nodes that own shards in the active map.', ({ view }) =>
    view.shardMap === undefined ? 0 : view.shardMap.owners.length,
  );
  families.gauge(
    'funknode_sharding_map_version',
    'Log index at which the active map was proposed.',
    ({ stats }) => stats.sharding.mapVersion,
  );
  families.gauge(
    'funknode_sharding_map_committed_index',
    'Epoch that the commit of the active map assigned.',
    ({ stats }) => stats.sharding.mapCommittedAt,
  );
  families.gauge(
    'funknode_sharding_map_pending',
    'Whether a proposed map is waiting to become active: 1 or 0.',
    ({ view }) => Number(view.pendingVersion !== undefined),
  );
  families.histogram(
    'funknode_sharding_reshard_duration_seconds',
    'Time from the first proposal of a change until its map became active, as observed by this node.',
    ({ tally }) => tally.reshardSeconds,
  );
  registerCoordination(families);
  registerHandOver(families);
  registerLoad(families);
}

function registerLoad(families: Families): void {
  families.counter(
    'funknode_sharding_load_total',
    'Load reported to this node by routers, entities and the application.',
    ({ stats }) => stats.sharding.loadReported ?? 0,
  );
  families.gauges(
    'funknode_sharding_owner_load',
    "Smoothed load per second of each owner's shards. Only the leader exports it, while shards are placed by load.",
    ['owner'],
    ({ stats }) => stats.sharding.load?.nodes.map(({ node, load }) => [node, load] as const) ?? [],
  );
  families.gauges(
    'funknode_sharding_hot_shard_load',
    'Smoothed load per second of the ten hottest shards. Only the leader exports it, while shards are placed by load.',
    ['shard'],
    ({ stats }) => stats.sharding.load?.hottest.map(({ shard, load }) => [String(shard), load] as const) ?? [],
  );
}

function registerHandOver(families: Families): void {
  families.counter(
    'funknode_sharding_states_sent_total',
    'Shards whose state this node handed to their next owner.',
    ({ stats }) => stats.sharding.statesSent,
  );
  families.counter(
    'funknode_sharding_states_arrived_total',
    'Shards whose state this node received from their previous owner.',
    ({ stats }) => stats.sharding.statesArrived,
  );
  families.counter(
    'funknode_sharding_states_delivered_total',
    'Shards delivered to the application with the state from their previous owner.',
    ({ stats }) => stats.sharding.statesDelivered,
  );
  families.counter(
    'funknode_sharding_states_dropped_total',
    'Shard state handoffs dropped because they were late, too large, or for a different map version.',
    ({ stats }) => stats.sharding.statesDropped,
  );
}

function registerCoordination(families: Families): void {
  families.counter(
    'funknode_sharding_proposals_total',
    'Maps proposed by this node as leader.',
    ({ stats }) => stats.sharding.proposals,
  );
  families.counter(
    'funknode_sharding_commits_total',
    'Maps committed by this node as leader.',
    ({ stats }) => stats.sharding.commits,
  );
  families.counter(
    'funknode_sharding_proposals_voided_total',
    'Proposed maps superseded by a newer one while this node was the leader.',
    ({ stats }) => stats.sharding.proposalsVoided,
  );
  families.counter(
    'funknode_sharding_shards_moved_total',
    'Shards that changed owner while this node was the leader; sum over all nodes for the cluster total.',
    ({ stats }) => stats.sharding.shardsMoved,
  );
  families.counter(
    'funknode_sharding_grants_given_total',
    'Lease renewals that this node granted as leader.',
    ({ stats }) => stats.sharding.grantsGiven,
  );
  families.counter(
    'funknode_sharding_grants_refused_total',
    'Lease renewals that this node refused as leader.',
    ({ stats }) => stats.sharding.grantsRefused,
  );
  families.counter(
    'funknode_sharding_renewals_sent_total',
    'Lease renewals requested by this node.',
    ({ stats }) => stats.sharding.renewalsSent,
  );
  families.counter(
    'funknode_sharding_lease_losses_total',
    "Number of times this node's lease expired.",
    ({ stats }) => stats.sharding.leaseLosses,
  );
  families.counter(
    'funknode_sharding_holders_gone_total',
    'Nodes that let their lease expire without releasing it while this node was the leader.',
    ({ stats }) => stats.sharding.holdersGone,
  );
  families.counter(
    'funknode_sharding_acknowledgements_overdue_total',
    'Lease holders that did not acknowledge a map in time while this node was the leader.',
    ({ stats }) => stats.sharding.acknowledgementsOverdue,
  );
}
