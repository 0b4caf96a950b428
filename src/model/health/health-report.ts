/**
 * The problems that one node has observed. A node publishes them in its `fn.health` tag, such as
 * `stalled=n3 raft=n3:7947`, so that every node can assess the whole cluster. A healthy node has no such tag.
 */
import { utf8 } from '../../base/bytes.ts';
import { isClusterId, isNodeId, type NodeId } from '../ids.ts';
import { formatLocation, type NodeLocation, parseLocation } from '../node/node-location.ts';
import { isRuleTarget } from '../shards/node-selector.ts';
import type { ShardRule } from '../shards/shard-settings.ts';
import type { JobName } from '../workloads/recipe-keys.ts';
import { TASK_SET_NAME } from '../workloads/task-sets.ts';

/** The ports that nodes use among themselves. */
export const SERVICES = {
  raft: { protocol: 'TCP', label: 'Raft' },
  gossip: { protocol: 'TCP', label: 'gossip' },
  ping: { protocol: 'UDP', label: 'gossip' },
  liveness: { protocol: 'UDP', label: 'liveness' },
  management: { protocol: 'TCP', label: 'management' },
  http: { protocol: 'TCP', label: 'HTTP' },
  etcd: { protocol: 'TCP', label: 'etcd API' },
  entities: { protocol: 'TCP', label: 'entities' },
} as const;
export type Service = keyof typeof SERVICES;
const SERVICE_NAMES = Object.keys(SERVICES) as readonly Service[];

export interface NodePort {
  readonly node: string;
  readonly service: Service;
  readonly port: number;
}

/** A shard owner, and a service that is routed to it but that it does not publish. */
export interface MissingEndpoint {
  readonly node: string;
  readonly service: string;
}

/** A shard owner, and a task set that other nodes run but that it does not. */
export interface MissingTasks {
  readonly node: string;
  readonly set: string;
}

/** A node that mDNS advertises with this cluster's name. */
export interface DiscoveredNode {
  readonly node: string;
  /** Its gossip address, as `host:port`. */
  readonly address: string;
}

/** Two running clusters with the same name that ignore each other, or have different secrets. */
export interface ClusterPair {
  readonly ours: string;
  readonly theirs: string;
  /** A gossip address in the other cluster, as `host:port`. */
  readonly address: string;
}

/** How well a node's own protocols work with a peer. */
export interface PeerContact {
  /** Whether this node is the leader, and the peer responds to its heartbeats. */
  readonly respondsToRaft: boolean;
  /** Whether this node is the leader, and the peer renews its lease. */
  readonly renewsLease: boolean;
  readonly missesGossipPings: boolean;
  readonly missesLivenessPings: boolean;
}

const STORE_PROBLEMS = ['low', 'full', 'alarm'] as const;
export type StoreProblem = (typeof STORE_PROBLEMS)[number];

/** The fields that list placement rules, each named after the reason why its rules cannot be met. */
export const RULE_PROBLEMS = ['noOwner', 'noStandby', 'pinAbsent', 'pinAvoided'] as const;
export type RuleProblem = (typeof RULE_PROBLEMS)[number];

export interface UnmetRule extends ShardRule {
  readonly problem: RuleProblem;
}

/** The fields that list nodes, in their order in the tag. */
const NODE_LISTS = [
  // From the leader: the voters that do not respond to it, or that lack entries committed several seconds ago.
  'stalled',
  // From the leader: the nodes that respond to it, although gossip considers them failed.
  'responsive',
  // From the leader: the nodes that have too little memory to become voters.
  'small',
  // The shard owners that do not host this node's entities, including this node if they are failing.
  'noEntities',
  // This node, if it owns shards and knows the leader, but has no lease.
  'noLease',
  // From the leader: the voters in a zone whose loss would break the quorum, although there are three or more zones.
  'sameZone',
  // From the leader: itself, if it is the only voter of a cluster that has had more, or is declared to have more.
  'lastVoter',
  // From the leader: the nodes that have failed several times recently.
  'flapping',
  // From the leader: itself, if its history is accumulating in a standalone etcd.
  'uncompacted',
  // This node, if its recent syncs or commits were slow, or if many of its recent requests have failed.
  'slowDisk',
  'slowWrites',
  'routingErrors',
  'storeErrors',
] as const;
export type NodeList = (typeof NODE_LISTS)[number];

/** The fields in which the leader lists queues and schedules. */
export const JOB_LISTS = ['stalledQueues', 'deadLetters', 'overdueSchedules', 'failingSchedules'] as const;
export type JobList = (typeof JOB_LISTS)[number];
export type JobProblems = Readonly<Partial<Record<JobList, readonly JobName[]>>>;

/** The fields that list task sets, each with the node whose process has the problem, or else with the leader. */
export const TASK_LISTS = ['failingTasks', 'avoidedTasks', 'stalledTasks', 'oddTaskLists', 'undeclaredTasks'] as const;
export type TaskProblems = Readonly<Record<(typeof TASK_LISTS)[number], readonly MissingTasks[]>>;

export interface HealthReport extends Readonly<Record<NodeList, readonly string[]>> {
  readonly jobs: JobProblems;
  readonly tasks: TaskProblems;
  readonly unreachable: readonly NodePort[];
  readonly noEndpoint: readonly MissingEndpoint[];
  readonly noTasks: readonly MissingTasks[];
  /** The nodes that respond to mDNS queries, but that this node cannot join. */
  readonly discovered: readonly DiscoveredNode[];
  readonly otherClusters: readonly ClusterPair[];
  /** Where the voters that are down last ran. Gossip does not tell that to a node that has started since. */
  readonly lastSeen: readonly NodeLocation[];
  /** The number of shards that this node's application has failed to load, or has been loading for a while. */
  readonly loading: number;
  /** How far this node's clock is ahead of most of its peers' clocks. It is negative if the clock is behind. */
  readonly minutesAhead: number;
  /** From the leader, whose quota is the one in force. */
  readonly store: StoreProblem | undefined;
  /** Whether most of the used quota is history. It is reported only together with `store`. */
  readonly isMostlyHistory: boolean;
  /** From the leader. */
  readonly unmetRules: readonly UnmetRule[];
}

/** The maximum length of each list in a tag. */
const ITEMS_MAX = 8;
/** The maximum length of a tag's value. The lists are shortened until they fit. */
const TAG_BYTES_MAX = 1_024;
/** The maximum encoded length of a job's namespace, and of its name. */
const NAME_BYTES_MAX = 80;
const ADDRESS = /^[\w.:[\]-]{1,255}:\d{1,5}$/;

/** Returns the value of the tag, or undefined if there is nothing to report. */
export function formatHealthReport(report: HealthReport): string | undefined {
  for (let itemsMax = ITEMS_MAX; ; itemsMax--) {
    const text = formatFields(report, itemsMax);
    if (itemsMax === 1 || utf8(text ?? '').length <= TAG_BYTES_MAX) return text;
  }
}

function formatFields(report: HealthReport, itemsMax: number): string | undefined {
  const portsOf = (name: Service): string[] =>
    report.unreachable.filter(({ service }) => service === name).map(({ node, port }) => `${node}:${port}`);
  const rulesWith = (name: RuleProblem): string[] =>
    report.unmetRules.filter(({ problem }) => problem === name).map(({ from, to, node }) => `${from}-${to}:${node}`);
  const field = (name: string, items: readonly string[]): string[] =>
    items.length === 0 ? [] : [`${name}=${[...new Set(items)].sort().slice(0, itemsMax).join()}`];
  const fields = [
    ...field('store', report.store === undefined ? [] : [report.store]),
    ...field('history', report.store !== undefined && report.isMostlyHistory ? ['1'] : []),
    ...JOB_LISTS.flatMap((name) => field(name, (report.jobs[name] ?? []).map(formatJob))),
    ...NODE_LISTS.flatMap((name) => field(name, report[name])),
    ...field(
      'noEndpoint',
      report.noEndpoint.map(({ node, service }) => formatJob({ namespace: node, name: service })),
    ),
    ...field('noTasks', report.noTasks.map(formatTaskSet)),
    ...TASK_LISTS.flatMap((name) => field(name, report.tasks[name].map(formatTaskSet))),
    ...field('loading', report.loading > 0 ? [String(report.loading)] : []),
    ...field('clock', report.minutesAhead ? [String(report.minutesAhead)] : []),
    ...SERVICE_NAMES.flatMap((name) => field(name, portsOf(name))),
    ...RULE_PROBLEMS.flatMap((name) => field(name, rulesWith(name))),
    ...field(
      'clusters',
      report.otherClusters.map(({ ours, theirs, address }) => `${ours}@${theirs}@${address}`),
    ),
    ...field(
      'lastSeen',
      report.lastSeen.map((location) => formatLocation(location).replaceAll(' ', '@')),
    ),
    ...field(
      'discovered',
      report.discovered.filter(isWellFormed).map(({ node, address }) => `${node}@${address}`),
    ),
  ];
  return fields.length === 0 ? undefined : fields.join(' ');
}

/** Parses a tag from any member. Unknown fields and malformed items are ignored. */
export function parseHealthReport(text: string): HealthReport {
  const fields = new Map(text.split(' ').map((field) => field.split('=', 2) as [string, string | undefined]));
  const items = (name: string): string[] => [...new Set(fields.get(name)?.split(',', ITEMS_MAX))];
  const taskSets = (name: string): MissingTasks[] =>
    items(name)
      .flatMap(parseJob)
      .flatMap(({ namespace: node, name: set }) => (isNodeId(node) && TASK_SET_NAME.test(set) ? [{ node, set }] : []));
  const lists = Object.fromEntries(NODE_LISTS.map((name) => [name, items(name).filter(isNodeId)]));
  return {
    unreachable: SERVICE_NAMES.flatMap((service) =>
      items(service).flatMap((item) => {
        const [, node = '', port] = /^([^:]+):(\d{1,5})$/.exec(item) ?? [];
        return isNodeId(node) ? [{ node, service, port: Number(port) }] : [];
      }),
    ),
    noEndpoint: items('noEndpoint')
      .flatMap(parseJob)
      .flatMap(({ namespace: node, name: service }) => (isNodeId(node) ? [{ node, service }] : [])),
    noTasks: taskSets('noTasks'),
    tasks: Object.fromEntries(TASK_LISTS.map((name) => [name, taskSets(name)])) as Record<
      keyof TaskProblems,
      MissingTasks[]
    >,
    discovered: items('discovered')
      .map((item) => item.split('@'))
      .map(([node = '', address = '']) => ({ node, address }))
      .filter(isWellFormed),
    lastSeen: items('lastSeen').flatMap((item) => parseLocation(item.replaceAll('@', ' ')) ?? []),
    otherClusters: items('clusters')
      .map((item) => item.split('@'))
      .map(([ours = '', theirs = '', address = '']) => ({ ours, theirs, address }))
      .filter(({ ours, theirs, address }) => isClusterId(ours) && isClusterId(theirs) && ADDRESS.test(address)),
    unmetRules: RULE_PROBLEMS.flatMap((problem) =>
      items(problem).flatMap((item) => {
        const [, from, to, node = ''] = /^(\d{1,5})-(\d{1,5}):(.+)$/.exec(item) ?? [];
        return isRuleTarget(node) ? [{ problem, from: Number(from), to: Number(to), node }] : [];
      }),
    ),
    ...(lists as Record<NodeList, NodeId[]>),
    loading: Number(items('loading').find((item) => /^\d{1,5}$/.test(item)) ?? 0),
    minutesAhead: Number(items('clock').find((item) => /^-?\d{1,9}$/.test(item)) ?? 0),
    store: STORE_PROBLEMS.find((problem) => problem === fields.get('store')),
    isMostlyHistory: fields.has('history'),
    jobs: Object.fromEntries(JOB_LISTS.map((name) => [name, items(name).flatMap(parseJob)])),
  };
}

/** Returns the nodes that respond to nothing, although the kernel accepts connections for their process. */
export function frozenNodes(reports: readonly HealthReport[]): Set<string> {
  const ports = reports.flatMap(({ unreachable }) => unreachable);
  const frozen = new Set(ports.filter(({ service }) => service === 'ping').map(({ node }) => node));
  for (const { node, service } of ports) if (service === 'raft' || service === 'gossip') frozen.delete(node);
  for (const node of reports.flatMap(({ responsive }) => responsive)) frozen.delete(node);
  return frozen;
}

function formatTaskSet({ node, set }: MissingTasks): string {
  return formatJob({ namespace: node, name: set });
}

function formatJob({ namespace, name }: JobName): string {
  return `${encodeName(namespace)}/${encodeName(name)}`;
}

function encodeName(name: string): string {
  let encoded = '';
  for (const character of name) {
    const longer = encoded + (/\p{L}/u.test(character) ? character : encodeURIComponent(character));
    if (utf8(longer).length > NAME_BYTES_MAX) return `${encoded}...`;
    encoded = longer;
  }
  return encoded;
}

function parseJob(item: string): JobName[] {
  try {
    const [namespace = '', name] = item.split('/').map(decodeURIComponent);
    return name === undefined ? [] : [{ namespace, name }];
  } catch {
    return [];
  }
}

/** Anyone on the link can advertise any name and host. */
function isWellFormed({ node, address }: DiscoveredNode): boolean {
  return isNodeId(node) && ADDRESS.test(address);
}
