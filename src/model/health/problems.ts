/**
 * The catalog of problems that need an operator. A row gives a problem its severity and advice in `funkctl`, the console
 * and `/metrics`, and `npm run docs` generates its Prometheus alert and its line in the manual.
 */

/** The lines of `funkctl check` that have no thresholds or figures, each with its text when there is no problem. */
export const PLAIN_CHECKS = {
  replication: 'no running voter is behind the leader',
  network: 'no node reports an unreachable port',
  store: 'no quota or memory problem is reported',
  entities: 'no node reports unreachable entities',
  zones: 'no avoidable dependence on one zone is reported',
  placement: 'no unmet pin or avoid rule is reported',
  requests: 'no node reports failing or slow requests',
  jobs: 'no problem with a task, queue or schedule is reported',
  progress: 'no node is waiting',
} as const;
type MeasuredCheck =
  'voters' | 'shards' | 'nodes' | 'disk' | 'clocks' | 'loop' | 'certificates' | 'secret' | 'versions' | 'applications';

/** Stands for the affected node, task set, queue or schedule in a summary or a command. */
export const SUBJECT = '{subject}';

/** The names are label values in metrics and alerts, so they never change. */
export type ProblemName =
  | 'NoLeader'
  | 'NoQuorum'
  | 'NextLossStopsCluster'
  | 'NodeDown'
  | 'MemberDown'
  | 'NodeSilent'
  | 'NodeFlapping'
  | 'VoterNotReplicating'
  | 'Waiting'
  | 'SeveralClusters'
  | 'ClustersShareName'
  | 'ClusterStopped'
  | 'ShardsNotReassigned'
  | 'ShardsUnserved'
  | 'ApplicationsDown'
  | 'ApplicationUnhealthy'
  | 'OwnerWithoutEndpoint'
  | 'OwnerWithoutTasks'
  | 'OwnerWithoutEntities'
  | 'DatabaseDown'
  | 'EntitiesUnreachable'
  | 'PortUnreachable'
  | 'DiscoveredUnreachable'
  | 'RoutedRequestsFailing'
  | 'StoreRequestsFailing'
  | 'WritesSlow'
  | 'DiskFull'
  | 'DiskLow'
  | 'DiskStalled'
  | 'DiskSlow'
  | 'Late'
  | 'ClockSkew'
  | 'ClockBlocksTls'
  | 'SecretsDiffer'
  | 'SecretChangeUnfinished'
  | 'MixedVersions'
  | 'StoreFull'
  | 'HistoryFull'
  | 'StoreAlarm'
  | 'StoreNearlyFull'
  | 'HistoryNearlyFull'
  | 'EtcdNotCompacted'
  | 'NodeTooSmall'
  | 'ZoneLossStopsCluster'
  | 'PlacementRuleUnmet'
  | 'CertificateOverdue'
  | 'CertificateExpired'
  | 'TasksFailing'
  | 'TasksStalled'
  | 'TaskListsDiffer'
  | 'TasksUndeclared'
  | 'QueueStalled'
  | 'DeadLetters'
  | 'ScheduleOverdue'
  | 'ScheduleFailing';

export interface Problem {
  readonly severity: 'fault' | 'warning';
  readonly check: keyof typeof PLAIN_CHECKS | MeasuredCheck;
  readonly summary: string;
  readonly advice: string;
  /** A command that fixes the problem. It follows the advice, after a colon. */
  readonly command?: string;
  /** The name of the alert, if it differs from the problem's, or false if only `funkctl check` can find the problem. */
  readonly alert?: string | false;
  /** Whether a node can have the problem without the leader knowing. */
  readonly isNodeScoped?: true;
  /** Gives each subject its own alert, with this label. Otherwise, one alert lists them all. */
  readonly alertPer?: 'node' | 'peer' | 'set' | 'queue' | 'schedule';
  /** The problems that cause this one. It neither alerts nor is shown while the cluster has one of them. */
  readonly causes?: readonly ProblemName[];
  /** Like `causes`, for problems on the same node. */
  readonly localCauses?: readonly ProblemName[];
  /** Whether the alert fires despite a local cause, because it is more urgent, and may go to another receiver. */
  readonly alertsDespiteLocalCause?: true;
}

export const FIREWALL_ADVICE =
  'Check the firewalls and routes between these nodes, and the addresses that they advertise.';
const PORT_ADVICE = 'If another program has a default port, a node picks a random one: set a fixed port, and open it.';
const NETWORK_ADVICE = `${FIREWALL_ADVICE} ${PORT_ADVICE}`;
const KEYS_ADVICE =
  "Delete keys, or raise --quota-backend-bytes and the voters' memory limits. With --auto-compaction-retention, " +
  'deleted keys take space until the history is compacted.';
const HISTORY_REMEDY = {
  advice:
    'Deleting keys frees nothing. Shorten --auto-compaction-retention, or raise --quota-backend-bytes. To discard the history now',
  command: `etcdctl compact $(etcdctl get any -w fields | awk '/^"Revision"/ {print $3}')`,
};
const RETIRE_ADVICE = 'If the schedule is no longer in use';

const STOPPED: readonly ProblemName[] = ['NoLeader', 'NoQuorum', 'ClusterStopped'];
const NO_WRITES: readonly ProblemName[] = [...STOPPED, 'StoreFull', 'HistoryFull', 'StoreAlarm'];
/** The problems that cut off a node that is running, although the network works. */
const LOCKED_OUT: readonly ProblemName[] = ['ClockBlocksTls', 'SecretsDiffer'];
const DOWN: readonly ProblemName[] = ['NodeDown', 'MemberDown', 'NodeFlapping'];

export const PROBLEMS: Readonly<Record<ProblemName, Problem>> = {
  NoLeader: {
    severity: 'fault',
    check: 'voters',
    summary: 'There is no leader',
    advice:
      'Start a majority of the voters, or the standalone etcd. On any node, funkctl status shows what is missing.',
    causes: ['ClusterStopped'],
  },
  NoQuorum: {
    severity: 'fault',
    check: 'voters',
    summary: 'Too few voters can store writes',
    advice: 'Repair the voters that are down, cut off or unable to write to their disks.',
  },
  NextLossStopsCluster: {
    severity: 'warning',
    check: 'voters',
    summary: 'The loss of one more voter would stop the cluster',
    advice: 'Repair any voter that is not working. If the cluster has fewer than three voters, add nodes.',
    causes: STOPPED,
    localCauses: ['NodeDown', 'VoterNotReplicating', 'DiskFull', 'DiskStalled'],
    alertsDespiteLocalCause: true,
  },
  NodeDown: {
    severity: 'warning',
    check: 'voters',
    summary: `The voter ${SUBJECT} is down or cut off`,
    advice: 'Restart it. If it will not return, revoke its membership and any certificate',
    command: `funkctl node rm ${SUBJECT}`,
    alertPer: 'node',
    causes: STOPPED,
    localCauses: ['NodeFlapping', 'SecretsDiffer'],
  },
  MemberDown: {
    severity: 'warning',
    check: 'nodes',
    summary: `The member ${SUBJECT} is not responding`,
    advice: 'Restart or replace it. To remove a member that will not return',
    command: `funkctl force-leave ${SUBJECT}`,
    alert: 'NodeDown',
    alertPer: 'node',
    causes: STOPPED,
    localCauses: ['NodeDown', 'NodeFlapping', 'SecretsDiffer'],
  },
  NodeSilent: {
    severity: 'warning',
    check: 'nodes',
    summary: `${SUBJECT} did not respond to funkctl`,
    advice: 'Check that the node is running, and that this machine can reach its management port.',
    alert: false,
    causes: STOPPED,
    localCauses: [...LOCKED_OUT, 'NodeFlapping', 'VoterNotReplicating', 'PortUnreachable'],
  },
  NodeFlapping: {
    severity: 'warning',
    check: 'nodes',
    summary: `${SUBJECT} has failed repeatedly`,
    advice: "Look for crashes in the node's log, and check its memory limit and its network.",
    alertPer: 'node',
    localCauses: ['SecretsDiffer'],
  },
  VoterNotReplicating: {
    severity: 'warning',
    check: 'replication',
    summary: `The voter ${SUBJECT} is not replicating the log`,
    advice:
      "Unless it is still catching up, check the voter's process, its disk and its Raft connection to the leader.",
    alertPer: 'node',
    causes: STOPPED,
    localCauses: [...LOCKED_OUT, 'PortUnreachable', 'DiskFull', 'DiskStalled', 'DiskSlow'],
  },
  Waiting: {
    severity: 'warning',
    check: 'progress',
    summary: `${SUBJECT} cannot make progress on its own`,
    advice: 'On that node, funkctl status shows the reason and the remedy.',
    isNodeScoped: true,
    alertPer: 'node',
    causes: [...STOPPED, 'SeveralClusters', 'ApplicationsDown'],
    localCauses: [
      ...LOCKED_OUT,
      ...DOWN,
      'PortUnreachable',
      'VoterNotReplicating',
      'DiskFull',
      'ApplicationUnhealthy',
      'NodeTooSmall',
    ],
  },
  SeveralClusters: {
    severity: 'fault',
    check: 'progress',
    summary: 'Another cluster has the same name',
    advice: 'All but one of the clusters must stop. funkctl status shows which, and how to move their nodes.',
    isNodeScoped: true,
  },
  ClustersShareName: {
    severity: 'warning',
    check: 'progress',
    summary: `The clusters ${SUBJECT} have the same name, and both keep serving`,
    advice:
      'If both are intended, restore a backup of one with its own --cluster-name. To keep only this one, stop ' +
      "the other's nodes, run funknode recover rejoin DATA_DIR --yes on each, and start them with --join and " +
      "this cluster's secret, if it has one.",
  },
  ClusterStopped: {
    severity: 'fault',
    check: 'progress',
    summary: 'A cluster has yielded to another with the same name',
    advice: 'It serves no shards and accepts no writes. funkctl status shows how to move its nodes.',
    isNodeScoped: true,
  },
  ShardsNotReassigned: {
    severity: 'fault',
    check: 'shards',
    summary: 'Shards are not served, because their owners are down',
    advice: "Reassigning them takes a second or two. If this persists, see the leader's log.",
    causes: STOPPED,
  },
  ShardsUnserved: {
    severity: 'fault',
    check: 'shards',
    summary: `Shards are not served, because there is no lease on ${SUBJECT}`,
    advice: "Check the owners' CPU time and their connection to the leader.",
    isNodeScoped: true,
    causes: STOPPED,
  },
  ApplicationsDown: {
    severity: 'fault',
    check: 'shards',
    summary: 'No healthy application serves some of the shards',
    advice: 'Check the applications on their owners.',
    causes: [...STOPPED, 'DatabaseDown', 'OwnerWithoutEntities'],
  },
  ApplicationUnhealthy: {
    severity: 'warning',
    check: 'applications',
    summary: `The application on ${SUBJECT} is absent or unhealthy`,
    advice: "See the node's log for the result of the check, or for the error of its entities.",
    alertPer: 'node',
    causes: [...STOPPED, 'ApplicationsDown', 'DatabaseDown'],
  },
  OwnerWithoutEndpoint: {
    severity: 'fault',
    check: 'requests',
    summary: `${SUBJECT} owns shards but does not publish a service that is routed to it`,
    advice:
      "See the application's log for a failed start. Call setEndpoint() on every shard owner, set waitForApp so that " +
      'a node takes no shards until then, and start other nodes with --no-shards.',
    causes: [...STOPPED, 'ApplicationsDown'],
  },
  OwnerWithoutTasks: {
    severity: 'fault',
    check: 'applications',
    summary: `${SUBJECT} owns shards but does not run a task set that other nodes run`,
    advice:
      'Let a process that declares the set accept shards, and remove pins that put its shards elsewhere. A colocated set ' +
      'must be declared by every shard owner. If the log reports too few shards, run funkctl shards resize.',
    causes: [...STOPPED, 'ApplicationsDown'],
  },
  OwnerWithoutEntities: {
    severity: 'fault',
    check: 'entities',
    summary: `${SUBJECT} owns shards but runs no entities`,
    advice:
      'Call entities() on every shard owner, and start other nodes with --no-shards. If it is already called, check ' +
      'the database and the errors that it reports.',
    alertPer: 'peer',
  },
  DatabaseDown: {
    severity: 'fault',
    check: 'entities',
    summary: `The entities on ${SUBJECT} cannot use their database`,
    advice:
      'Check that the database is reachable and writable, and that its synchronous standbys are running. ' +
      "The node's /readyz page has the error.",
    alert: 'OwnerWithoutEntities',
    causes: NO_WRITES,
  },
  EntitiesUnreachable: {
    severity: 'fault',
    check: 'entities',
    summary: `Entity calls to or from ${SUBJECT} are blocked`,
    advice: NETWORK_ADVICE,
  },
  PortUnreachable: {
    severity: 'warning',
    check: 'network',
    summary: `Traffic to or from ${SUBJECT} is blocked`,
    advice: NETWORK_ADVICE,
    // Among the nodes that Prometheus scrapes, one may still report the ports of a member that another knows to be down.
    localCauses: ['NodeDown', 'MemberDown', 'SecretsDiffer'],
  },
  DiscoveredUnreachable: {
    severity: 'warning',
    check: 'network',
    summary: `Nodes have discovered ${SUBJECT} through mDNS, but cannot connect`,
    advice:
      'Nodes that cannot reach each other cannot be in one cluster. Allow the gossip port for TCP and UDP in the ' +
      `firewalls, and check that the nodes share a network. ${PORT_ADVICE} ` +
      'If they are meant to be separate, give them different cluster names.',
    localCauses: [...DOWN, 'PortUnreachable'],
  },
  RoutedRequestsFailing: {
    severity: 'fault',
    check: 'requests',
    summary: `Routed requests are failing on ${SUBJECT}`,
    advice: "The console's Routing view and funknode_routing_refusals_total show the reason.",
    causes: [...STOPPED, 'ApplicationsDown', 'ShardsUnserved', 'ShardsNotReassigned', 'OwnerWithoutEndpoint'],
  },
  StoreRequestsFailing: {
    severity: 'fault',
    check: 'requests',
    summary: `Key-value requests are failing on ${SUBJECT}`,
    advice: "The clients' errors give the reason. Check the load on the store, and the voters' disks and CPU time.",
    causes: NO_WRITES,
  },
  WritesSlow: {
    severity: 'warning',
    check: 'requests',
    summary: 'Writes are slow',
    advice: 'Check the load on the store, and the network between the voters.',
    causes: [...STOPPED, 'DiskSlow', 'DiskStalled', 'Late'],
  },
  DiskFull: {
    severity: 'warning',
    check: 'disk',
    summary: `The disk on ${SUBJECT} is full`,
    advice: 'Free up disk space, and the node recovers. It cannot restart while the disk is full.',
    alertPer: 'node',
  },
  DiskLow: {
    severity: 'warning',
    check: 'disk',
    summary: `The disk on ${SUBJECT} has no space for another log segment`,
    advice: 'Free up disk space.',
    alertPer: 'node',
  },
  DiskStalled: {
    severity: 'warning',
    check: 'disk',
    summary: `Disk writes are stalling on ${SUBJECT}`,
    advice: 'Check the disk. If the leader is affected, another voter takes over when one is available.',
    localCauses: ['DiskSlow'],
  },
  DiskSlow: {
    severity: 'warning',
    check: 'disk',
    summary: `Disk syncs are slow on ${SUBJECT}`,
    advice: 'Move --data-dir to a faster disk, or reduce the load on that disk.',
  },
  Late: {
    severity: 'warning',
    check: 'loop',
    summary: `The event loop is lagging on ${SUBJECT}`,
    advice: 'Free up CPU capacity. If the leader is affected, another voter takes over when one is available.',
    isNodeScoped: true,
    alertPer: 'node',
  },
  ClockSkew: {
    severity: 'warning',
    check: 'clocks',
    summary: `The clock on ${SUBJECT} differs from the other nodes' clocks`,
    advice: 'Synchronize the clocks with NTP. Schedules, delayed jobs, entity calls and certificates depend on them.',
    alertPer: 'node',
    localCauses: ['ClockBlocksTls'],
  },
  ClockBlocksTls: {
    severity: 'warning',
    check: 'clocks',
    summary: `The clock on ${SUBJECT} is so wrong that certificates are rejected`,
    advice: 'Synchronize the clocks with NTP. The node then recovers automatically.',
    alertPer: 'node',
  },
  SecretsDiffer: {
    severity: 'warning',
    check: 'secret',
    summary: `Different secrets keep ${SUBJECT} from communicating`,
    advice: "Restart each node that has missed a step, or has a wrong secret, with the others' FUNKNODE_SECRET.",
  },
  SecretChangeUnfinished: {
    severity: 'warning',
    check: 'secret',
    summary: "Some nodes have not done the current step of the secret's change",
    advice: 'Do not start the next step until all nodes have restarted with the same FUNKNODE_SECRET.',
    alert: false,
    causes: ['SecretsDiffer'],
  },
  MixedVersions: {
    severity: 'warning',
    check: 'versions',
    summary: 'The nodes run different versions',
    advice: 'Finish the upgrade.',
    alert: false,
  },
  StoreFull: { severity: 'fault', check: 'store', summary: 'The store is full', advice: KEYS_ADVICE },
  HistoryFull: {
    severity: 'fault',
    check: 'store',
    summary: 'The store is full, mostly with history',
    ...HISTORY_REMEDY,
    alert: 'StoreFull',
  },
  StoreAlarm: {
    severity: 'fault',
    check: 'store',
    summary: 'An etcd client or a standalone etcd has raised an alarm, so the store rejects writes',
    advice: 'To clear it',
    command: 'etcdctl alarm disarm',
    alert: 'StoreFull',
  },
  StoreNearlyFull: {
    severity: 'warning',
    check: 'store',
    summary: 'The store uses more than 80% of its quota',
    advice: KEYS_ADVICE,
  },
  HistoryNearlyFull: {
    severity: 'warning',
    check: 'store',
    summary: 'The store uses more than 80% of its quota, mostly for history',
    ...HISTORY_REMEDY,
    alert: 'StoreNearlyFull',
  },
  EtcdNotCompacted: {
    severity: 'warning',
    check: 'store',
    summary: 'The history in the standalone etcd keeps growing, and will fill it',
    advice:
      'The leader compacts only an etcd that has no other keys, and only if its user may read all keys and compact. ' +
      "Set etcd's --auto-compaction-retention, or shorten it.",
  },
  NodeTooSmall: {
    severity: 'warning',
    check: 'store',
    summary: `There is too little memory for the stored data on ${SUBJECT}`,
    advice:
      'Such a node is not promoted, and limits the quota if it is already a voter. Raise its memory limit, or set ' +
      '--quota-backend-bytes on it.',
  },
  ZoneLossStopsCluster: {
    severity: 'warning',
    check: 'zones',
    summary: 'The loss of one zone would stop the cluster',
    advice:
      'Unless moves are paused or --auto-join is off, the leader moves votes to spare nodes in other zones. If there ' +
      'are none, start more nodes there.',
  },
  PlacementRuleUnmet: {
    severity: 'warning',
    check: 'placement',
    summary: 'A pin or an avoid rule cannot be met',
    advice: 'funkctl status shows the rule and the remedy.',
  },
  CertificateOverdue: {
    severity: 'warning',
    check: 'certificates',
    summary: `The certificate for ${SUBJECT}, or its CA, has not been renewed`,
    advice: "Renew the certificate that funkctl check names. With the built-in CA, see the node's log for the cause.",
    isNodeScoped: true,
    alertPer: 'node',
  },
  CertificateExpired: {
    severity: 'fault',
    check: 'certificates',
    summary: `The certificate for ${SUBJECT}, or its CA, has expired`,
    advice: "Renew the certificate that funkctl check names. With the built-in CA, see the node's log for the cause.",
    isNodeScoped: true,
    alert: 'CertificateOverdue',
    alertPer: 'node',
  },
  TasksFailing: {
    severity: 'warning',
    check: 'jobs',
    summary: `Tasks of ${SUBJECT} keep failing`,
    advice: "The application's log has their errors. To list those that are failing now",
    command: `funkctl tasks ls --failing ${SUBJECT}`,
    alertPer: 'set',
    causes: NO_WRITES,
  },
  TasksStalled: {
    severity: 'warning',
    check: 'jobs',
    summary: `Tasks of ${SUBJECT} have stalled`,
    advice: 'They made no progress for stallAfterMs, or ignore their signal. To list them',
    command: `funkctl tasks ls --failing ${SUBJECT}`,
    alertPer: 'set',
    causes: NO_WRITES,
  },
  TaskListsDiffer: {
    severity: 'warning',
    check: 'jobs',
    summary: `The processes have different keys for ${SUBJECT}`,
    advice:
      'Call setKeys() with the same list in every process, or use a stored set. To list the tasks that run nowhere',
    command: `funkctl tasks ls --failing ${SUBJECT}`,
    alertPer: 'set',
    causes: STOPPED,
  },
  TasksUndeclared: {
    severity: 'warning',
    check: 'jobs',
    summary: `The stored tasks of ${SUBJECT} run nowhere, because no live process declares the set`,
    advice: 'Start a process that calls runTasks() for it. If the set is not in use, delete its tasks, or pause it',
    command: `funkctl tasks pause ${SUBJECT}`,
    alertPer: 'set',
    causes: [...STOPPED, 'ApplicationsDown'],
  },
  QueueStalled: {
    severity: 'warning',
    check: 'jobs',
    summary: `Jobs are waiting without progress in queue ${SUBJECT}`,
    advice: 'Start the workers. If they are running, look for jobs that hang.',
    alertPer: 'queue',
    causes: [...NO_WRITES, 'ApplicationsDown'],
  },
  DeadLetters: {
    severity: 'warning',
    check: 'jobs',
    summary: `There are new dead letters in queue ${SUBJECT}`,
    advice: "The console's Queues view shows the error. Fix it, and retry them",
    command: `funkctl queues retry --all ${SUBJECT}`,
    alertPer: 'queue',
  },
  ScheduleOverdue: {
    severity: 'warning',
    check: 'jobs',
    summary: `A run is overdue for ${SUBJECT}`,
    advice: `Start a process that runs the schedule, or end the previous run if it hangs. A missed run is reported until the next one. ${RETIRE_ADVICE}`,
    command: `funkctl kv del ${SUBJECT}/next`,
    alertPer: 'schedule',
    causes: [...NO_WRITES, 'ApplicationsDown'],
  },
  ScheduleFailing: {
    severity: 'warning',
    check: 'jobs',
    summary: `The latest run has failed for ${SUBJECT}`,
    advice: `The console's Schedules view shows the error, and a successful run ends this. ${RETIRE_ADVICE}`,
    command: `funkctl kv del ${SUBJECT}/next`,
    alertPer: 'schedule',
    causes: NO_WRITES,
  },
};

/** The severities as `funkctl check` and the alerts name them. */
export const GRADE_OF = { fault: 'critical', warning: 'warning', notice: 'ok', healthy: 'ok' } as const;

export function withSubject(template: string, subject: string): string {
  return template.split(SUBJECT).join(subject);
}
