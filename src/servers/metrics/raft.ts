/** Metrics for Raft. They have no samples on a node that does not store the log. */
import { boundedEntries } from './bounded-entries.ts';
import type { Families } from './families.ts';

/**
 * A safeguard on the number of label values. There are at most seven voters and one learner at a time, so it can only
 * be exceeded because of a bug.
 */
const FOLLOWERS_MAX = 16;

const HEALTH_PROBLEM_VALUES = { none: 0, loop: 1, disk: 2 } as const;

export function registerRaft(families: Families): void {
  families.gauge('funknode_raft_term', 'Current term.', ({ stats }) => stats.raft?.term);
  families.gauge('funknode_raft_is_leader', 'Whether this node is the leader: 1 or 0.', ({ stats }) =>
    stats.raft === undefined ? undefined : Number(stats.raft.isLeader),
  );
  families.gauge(
    'funknode_raft_commit_index',
    'Last log index known to be committed.',
    ({ stats }) => stats.raft?.commitIndex,
  );
  families.gauge('funknode_raft_applied_index', 'Last log index applied.', ({ stats }) => stats.raft?.appliedIndex);
  families.gauge(
    'funknode_raft_last_index',
    'Last log index on this node, whether or not it is durable.',
    ({ stats }) => stats.raft?.lastIndex,
  );
  families.gauge(
    'funknode_raft_durable_index',
    'Last log index that is durable on this node.',
    ({ stats }) => stats.raft?.durableIndex,
  );
  families.gauge(
    'funknode_raft_snapshot_index',
    'Last log index included in the latest snapshot.',
    ({ stats }) => stats.raft?.snapshotIndex,
  );
  families.gauge(
    'funknode_raft_log_bytes',
    'Size of the log entries after the latest snapshot.',
    ({ stats }) => stats.raft?.logBytes,
  );
  families.gauge(
    'funknode_raft_voters',
    'Voters in the latest configuration known to this node.',
    ({ stats }) => stats.raft?.voters,
  );
  families.gauge(
    'funknode_raft_learners',
    'Learners in the latest configuration known to this node.',
    ({ stats }) => stats.raft?.learners,
  );
  families.gauge(
    'funknode_raft_ailment',
    'Health problem that makes this node unfit to lead: 0 = none, ' +
      '1 = event loop lag, 2 = log write stalled for 5 s.',
    ({ stats, view }) => (stats.raft === undefined ? undefined : HEALTH_PROBLEM_VALUES[view.ailment ?? 'none']),
  );
  registerElectionsAndTraffic(families);
}

function registerElectionsAndTraffic(families: Families): void {
  families.counter(
    'funknode_raft_elections_started_total',
    'Elections started by this node, including those that ended in the pre-vote phase.',
    ({ stats }) => stats.raft?.electionsStarted,
  );
  families.counter(
    'funknode_raft_elections_won_total',
    'Elections this node won.',
    ({ stats }) => stats.raft?.electionsWon,
  );
  families.counter(
    'funknode_raft_step_downs_total',
    'Number of times this node lost leadership.',
    ({ stats }) => stats.raft?.stepDowns,
  );
  families.counter('funknode_raft_messages_sent_total', 'Raft messages sent.', ({ stats }) => stats.raft?.messagesSent);
  families.counter(
    'funknode_raft_messages_received_total',
    'Raft messages received.',
    ({ stats }) => stats.raft?.messagesReceived,
  );
  families.counter(
    'funknode_raft_messages_dropped_total',
    'Raft messages rejected before processing.',
    ({ stats }) => stats.raft?.messagesDropped,
  );
  families.counter(
    'funknode_raft_proposals_total',
    'Proposals accepted by this node as leader.',
    ({ stats }) => stats.raft?.proposals,
  );
  families.counter(
    'funknode_raft_proposals_refused_total',
    'Proposals rejected because this node was not the leader, had too many pending, or had a full disk.',
    ({ stats }) => stats.raft?.proposalsRefused,
  );
  families.gauges(
    'funknode_raft_follower_lag_entries',
    'Log entries that a voter or learner has not acknowledged. ' +
      'Until a peer first responds to this leader, all entries count as unacknowledged. Reported by the leader only.',
    ['peer'],
    ({ stats }) => boundedEntries(stats.raft?.lag ?? {}, FOLLOWERS_MAX),
  );
}
