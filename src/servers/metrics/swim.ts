/** Metrics for the SWIM failure detector and the gossip transport. */
import { boundedEntries } from './bounded-entries.ts';
import type { Families } from './families.ts';

/** The reasons for dropped packets come from a fixed set, so this limit is only a safeguard. */
const REASONS_MAX = 48;

export function registerSwim(families: Families): void {
  families.gauges('funknode_swim_members', 'Members by SWIM state.', ['state'], ({ stats: { swim } }) => [
    ['alive', swim.membersAlive],
    ['suspect', swim.membersSuspect],
    ['dead', swim.membersDead],
    ['left', swim.membersLeft],
  ]);
  families.gauge(
    'funknode_swim_health_score',
    "Lifeguard's local health multiplier: 0 is healthy, and higher values mean that this node is slow to respond.",
    ({ stats }) => stats.swim.healthScore,
  );
  families.gauge(
    'funknode_swim_incarnation',
    'Incarnation number of this node; it increases with every refuted suspicion.',
    ({ stats }) => stats.swim.incarnation,
  );
  families.gauge(
    'funknode_swim_broadcasts_queued',
    'Updates waiting to be gossiped.',
    ({ stats }) => stats.swim.broadcastsQueued,
  );
  families.gauge(
    'funknode_swim_encryption_keys',
    'Keys in the gossip keyring; 0 when gossip is not encrypted.',
    ({ stats }) => stats.swim.encryptionKeys,
  );
  families.counter('funknode_swim_probes_total', 'Probe rounds started.', ({ stats }) => stats.swim.probes);
  families.counter(
    'funknode_swim_probe_failures_total',
    'Probe rounds that ended without a response.',
    ({ stats }) => stats.swim.probesFailed,
  );
  families.counter(
    'funknode_swim_indirect_probes_total',
    'Indirect probes that this node requested from other members.',
    ({ stats }) => stats.swim.indirectProbes,
  );
  families.counter(
    'funknode_swim_suspicions_total',
    'Number of times a member was marked as suspect.',
    ({ stats }) => stats.swim.suspicions,
  );
  families.counter(
    'funknode_swim_refutations_total',
    'Number of times this node refuted a suspicion about itself.',
    ({ stats }) => stats.swim.refutations,
  );
  families.histogram('funknode_swim_probe_seconds', 'Round-trip time of direct probes.', ({ stats: { swim } }) => ({
    sum: swim.roundTrips.sum / 1_000,
    count: swim.roundTrips.count,
    buckets: swim.roundTrips.buckets.map(({ le, count }) => ({ le: le / 1_000, count })),
  }));
  registerTransport(families);
}

function registerTransport(families: Families): void {
  families.counter(
    'funknode_swim_push_pulls_total',
    'Full state syncs (push/pull) started by this node.',
    ({ stats }) => stats.swim.pushPulls,
  );
  families.counter(
    'funknode_swim_push_pull_failures_total',
    'Full state syncs (push/pull) that failed or were refused by either side.',
    ({ stats }) => stats.swim.pushPullsFailed,
  );
  families.counter(
    'funknode_swim_packets_sent_total',
    'Gossip packets sent over UDP.',
    ({ stats }) => stats.swim.packetsSent,
  );
  families.counter(
    'funknode_swim_packets_received_total',
    'Gossip packets received over UDP.',
    ({ stats }) => stats.swim.packetsReceived,
  );
  families.counter('funknode_swim_sent_bytes_total', 'Bytes of gossip sent.', ({ stats }) => stats.swim.bytesSent);
  families.counter(
    'funknode_swim_received_bytes_total',
    'Bytes of gossip received.',
    ({ stats }) => stats.swim.bytesReceived,
  );
  families.counter(
    'funknode_swim_streams_opened_total',
    'TCP streams opened for gossip.',
    ({ stats }) => stats.swim.streamsOpened,
  );
  families.counters(
    'funknode_swim_dropped_total',
    'Gossip messages that were malformed or rejected.',
    ['reason'],
    ({ stats }) => boundedEntries(stats.swim.dropped, REASONS_MAX),
  );
}
