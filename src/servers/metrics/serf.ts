/** Metrics for Serf members and Lamport clocks. */
import type { MemberStatus } from '../../model/gossip/member.ts';
import type { MemberView } from '../../model/node/node-view.ts';
import type { Families } from './families.ts';

export function registerSerf(families: Families): void {
  families.gauges(
    'funknode_serf_members',
    'Members by their Serf status, this node included.',
    ['status'],
    ({ view }) => Object.entries(countByStatus(view.members)),
  );
  families.gauge(
    'funknode_serf_member_clock',
    'Lamport clock for membership changes.',
    ({ stats }) => stats.serf.memberClock,
  );
  families.gauge('funknode_serf_event_clock', 'Lamport clock for user events.', ({ stats }) => stats.serf.eventClock);
  families.gauge('funknode_serf_query_clock', 'Lamport clock for queries.', ({ stats }) => stats.serf.queryClock);
  families.gauge(
    'funknode_serf_intents_queued',
    'Join and leave intents waiting to be gossiped; equal to the depth of the intent queue.',
    ({ stats }) => stats.serf.intentsQueued,
  );
  families.gauges(
    'funknode_serf_queue_depth',
    'Messages waiting to be gossiped, by queue.',
    ['queue'],
    ({ stats: { serf } }) => [
      ['intent', serf.intentsQueued],
      ['query', serf.queriesQueued],
      ['event', serf.eventsQueued],
    ],
  );
  families.counter(
    'funknode_serf_broadcasts_pruned_total',
    'Messages dropped because their queue was too long.',
    ({ stats }) => stats.serf.broadcastsPruned,
  );
  registerCoordinate(families);
  registerTags(families);
  families.counter(
    'funknode_serf_member_flaps_total',
    'Members that failed and rejoined within a minute.',
    ({ tally }) => tally.memberFlaps,
  );
}

function registerTags(families: Families): void {
  families.gauge(
    'funknode_serf_members_tags_incomplete',
    'Current members whose tags are too large for gossip and have not been fetched yet.',
    ({ view }) => view.members.filter(({ status, tagsComplete }) => status === 'alive' && !tagsComplete).length,
  );
  families.gauge(
    'funknode_serf_tag_sets_bytes',
    'Total size of the tag sets that this node stores for members whose tags are too large for gossip.',
    ({ stats }) => stats.serf.tags.setBytes,
  );
  families.counter(
    'funknode_serf_tag_sets_fetched_total',
    'Tag sets that were fetched because they are too large for gossip.',
    ({ stats }) => stats.serf.tags.fetched,
  );
  families.counter(
    'funknode_serf_tag_fetches_failed_total',
    'Failed tag set requests; they are retried.',
    ({ stats }) => stats.serf.tags.failed,
  );
  families.counter(
    'funknode_serf_tag_sets_refused_total',
    'Fetched tag sets that did not match their digest in gossip; these also count as failed requests.',
    ({ stats }) => stats.serf.tags.refused,
  );
  families.counter(
    'funknode_serf_tag_sets_answered_total',
    'Tag sets served to other members.',
    ({ stats }) => stats.serf.tags.answered,
  );
}

function registerCoordinate(families: Families): void {
  families.gauge(
    'funknode_serf_coordinate_error',
    "Relative error of this node's network coordinate: 1.5 means no estimate, and near 0 means converged.",
    ({ stats }) => stats.serf.coordinate?.error,
  );
  families.gauge(
    'funknode_serf_coordinate_adjustment_seconds',
    "Adjustment that this node's coordinate adds to every estimate, for latency that distance cannot model.",
    ({ stats }) => secondsOf(stats.serf.coordinate?.adjustmentMs),
  );
  families.gauge(
    'funknode_serf_coordinate_moved_seconds',
    "How far this node's coordinate moved in its last update.",
    ({ stats }) => secondsOf(stats.serf.coordinate?.movedMs),
  );
  families.counter(
    'funknode_serf_coordinates_rejected_total',
    'Acks rejected because of an invalid coordinate or round-trip time.',
    ({ stats }) => stats.serf.coordinate?.rejected,
  );
  families.counter(
    'funknode_serf_coordinate_resets_total',
    "Number of times this node's coordinate became invalid and was reset.",
    ({ stats }) => stats.serf.coordinate?.resets,
  );
}

function secondsOf(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}

function countByStatus(members: readonly MemberView[]): Record<MemberStatus, number> {
  const counts: Record<MemberStatus, number> = { none: 0, alive: 0, leaving: 0, left: 0, failed: 0 };
  for (const member of members) counts[member.status] += 1;
  return counts;
}
