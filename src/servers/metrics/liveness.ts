/** Metrics for liveness pings. */
import type { Families } from './families.ts';

export function registerLiveness(families: Families): void {
  families.gauges(
    'funknode_liveness_peers',
    'Watched peers by liveness status.',
    ['state'],
    ({ stats: { liveness } }) => [
      ['alive', liveness.alive],
      ['dead', liveness.watched - liveness.alive],
    ],
  );
  families.counter(
    'funknode_liveness_checks_sent_total',
    'Liveness probes sent.',
    ({ stats }) => stats.liveness.checksSent,
  );
  families.counter(
    'funknode_liveness_echoes_received_total',
    'Liveness probes that were answered, on time or late.',
    ({ stats }) => stats.liveness.echoesReceived,
  );
  families.counter(
    'funknode_liveness_deaths_total',
    'Number of times a watched peer stopped responding.',
    ({ stats }) => stats.liveness.deaths,
  );
  families.counter(
    'funknode_liveness_dropped_total',
    "Packets that were neither a probe nor a reply to one of this node's probes.",
    ({ stats }) => stats.liveness.dropped,
  );
}
