/**
 * Lists the files that `.ci/run` runs after `npm test`, with the `full` budget and a fixed seed. Files start in the
 * order given here, so slow ones come first. Tests with latency limits or long waits belong only in the soak.
 */

/** Simulations and storage crash tests. They should take about three minutes on two cores. */
export const GATE_SIMULATIONS: readonly string[] = [
  'sim/sim',
  'sim/schedule',
  'io/storage/disk-log-crash',
  'io/storage/beginning-crash',
];

/** Tests with real processes. They should take about six minutes, two at a time. */
export const GATE_PROCESSES: readonly string[] = [
  'examples/matrix',
  'compat/rolling-upgrade',
  'compat/surface',
  'compat/data-sets',
  'install/loading',
  'e2e/lost-writes',
  'e2e/shard-writers',
  'e2e/secured',
  'e2e/backup',
  'entities/real-nodes',
  'peers/etcdctl',
  'peers/serf-cli',
  'cmd/funkctl',
  'cmd/funkctl-credentials',
  'cmd/funkctl-endpoint',
  'cmd/funkctl-keys',
  'cmd/funkctl-local-node',
  'cmd/funkctl-removal',
  'cmd/funkctl-status',
  'cmd/help',
  'tools/runner',
];
