/**
 * The entry point for `funknode/testing`. Its `startCluster` function runs a cluster inside the test process, without
 * sockets or files.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { ConfigError } from './config/config-error.ts';
export { NotReadyError } from './node/library/node-ready.ts';
export { NotRunningError } from './node/node-runner.ts';
export type { NodeSetup, TestClusterOptions, TestNodeOptions } from './testing/cluster-options.ts';
export type { TriggeredRun, TriggerOptions } from './testing/schedules.ts';
export { startCluster, type TestCluster } from './testing/test-cluster.ts';
