/** The tests and simulators that each core's mutants are run against, cheapest first. */

export interface MutantSuite {
  /** The core's step tests and scripts, relative to `test/`. */
  readonly steps: readonly string[];
  /** The step tests of the parent core, which owns this one. */
  readonly neighbours: readonly string[];
  /** The directories that these tests need besides `src/`, relative to `dist/`. */
  readonly folders: readonly string[];
  /** The simulator that runs this core on its own. */
  readonly core: 'raft' | 'sharding' | 'gossip';
}

const FOLDERS: readonly string[] = [
  'test/core/raft',
  'test/core/sharding',
  'test/core/swim',
  'test/core/cluster',
  'test/sim',
  'test/tools/mutants',
];

const OF_CLUSTER: readonly string[] = [
  'core/cluster/replica/replicated-state',
  'core/cluster/shards/sharding-driver',
  'core/cluster/replica/late-responses',
  'core/cluster/shards/shard-state-transfer',
  'core/cluster/replica/following',
];

export const NETS: Readonly<Record<string, MutantSuite>> = {
  raft: {
    steps: [
      'core/raft/leading',
      'core/raft/membership-change',
      'core/raft/edges',
      'core/raft/limits',
      'core/raft/turns',
      'core/raft/events',
      'core/raft/disruption',
      'core/raft/paper',
      'core/raft/scripts',
      'core/raft/quorum',
    ],
    neighbours: OF_CLUSTER,
    folders: FOLDERS,
    core: 'raft',
  },
  sharding: {
    steps: [
      'core/sharding/leases/holder',
      'core/sharding/leader',
      'core/sharding/cases',
      'core/sharding/placement/what-if',
      'core/sharding/placement/plan-report',
      'core/sharding/settings-change',
      'core/sharding/edges',
      'core/sharding/leases/flapping',
      'core/sharding/leases/restart-grace',
      'core/sharding/resizing',
      'core/sharding/leases/clock-rates',
      'core/sharding/placement/planner',
      'core/sharding/moving',
      'core/sharding/placement/spread',
    ],
    neighbours: OF_CLUSTER,
    folders: FOLDERS,
    core: 'sharding',
  },
  // This list excludes tests that read golden bytes from the source tree.
  swim: {
    steps: [
      'core/swim/broadcast-queue',
      'core/swim/member-updates',
      'core/swim/prober',
      'core/swim/push-pull',
      'core/swim/tombstones',
      'core/swim/last-word',
      'core/swim/networks',
      'core/swim/quiet',
      'core/swim/replay',
    ],
    neighbours: [],
    folders: FOLDERS,
    core: 'gossip',
  },
};

/** The parts whose mutants are run against their quick tests, each with its directory in `src/` and `test/`. */
export const QUICK_PARTS: Readonly<Record<string, string>> = {
  discovery: 'servers/discovery',
  management: 'servers/management',
  access: 'servers/access',
  metrics: 'servers/metrics',
  liveness: 'core/liveness',
};
