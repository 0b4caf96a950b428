/**
 * The problems that one node has observed. A node publishes them in its `fn.health` tag, such as
 * `stalled=n3 raft=n3:7947`, so that every node can assess the whole cluster. A healthy node has no such tag.
 */
import { utf8 } from '../../base/bytes.ts';
import { isClusterId, isNodeId } from '../ids.ts';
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
  // This node, if its clock is so wrong that it and its peers reject each other's certificates.
  'untimely',
  // The running peers that do not accept this node's secret, or whose secret this node does not accept.
  'otherSecret',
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

/** One item of a field. Either function returns undefined for an item that is malformed. */
interface Codec<Item> {
  format(item: Item): string | undefined;
  parse(text: string): Item | undefined;
}

/** One property of a report, which takes one or more fields of the tag. */
interface Property<Value> {
  format(value: Value): (readonly [name: string, items: readonly string[]])[];
  parse(itemsOf: (name: string) => readonly string[]): Value;
}

const JOB: Codec<JobName> = {
  format: ({ namespace, name }) => `${encodeName(namespace)}/${encodeName(name)}`,
  parse(text) {
    try {
      const [namespace = '', name] = text.split('/').map(decodeURIComponent);
      return name === undefined ? undefined : { namespace, name };
    } catch {
      return undefined;
    }
  },
};
const NODE: Codec<string> = { format: (node) => node, parse: (text) => (isNodeId(text) ? text : undefined) };
const TASK_SET: Codec<MissingTasks> = nodeWith('set', (set) => TASK_SET_NAME.test(set));
const NODE_FIELDS = Object.fromEntries(NODE_LISTS.map((name) => [name, list(name, NODE)]));

/** The properties, in their order in the tag. */
const PROPERTIES: { readonly [Key in keyof HealthReport]: Property<HealthReport[Key]> } = {
  store: single<StoreProblem | undefined>('store', undefined, (text) => STORE_PROBLEMS.find((one) => one === text)),
  isMostlyHistory: {
    format: (isSet) => [['history', isSet ? ['1'] : []]],
    parse: (itemsOf) => itemsOf('history').length > 0,
  },
  jobs: lists(JOB_LISTS, JOB),
  ...(NODE_FIELDS as Record<NodeList, Property<readonly string[]>>),
  noEndpoint: list('noEndpoint', nodeWith('service')),
  noTasks: list('noTasks', TASK_SET),
  tasks: lists(TASK_LISTS, TASK_SET),
  loading: single('loading', 0, (text) => (/^\d{1,5}$/.test(text) ? Number(text) : undefined)),
  minutesAhead: single('clock', 0, (text) => (/^-?\d{1,9}$/.test(text) ? Number(text) : undefined)),
  unreachable: grouped(SERVICE_NAMES, (service) => ({
    format: (item) => (item.service === service ? `${item.node}:${item.port}` : undefined),
    parse(text) {
      const [, node = '', port] = /^([^:]+):(\d{1,5})$/.exec(text) ?? [];
      return isNodeId(node) ? { node, service, port: Number(port) } : undefined;
    },
  })),
  unmetRules: grouped(RULE_PROBLEMS, (problem) => ({
    format: (rule) => (rule.problem === problem ? `${rule.from}-${rule.to}:${rule.node}` : undefined),
    parse(text) {
      const [, from, to, node = ''] = /^(\d{1,5})-(\d{1,5}):(.+)$/.exec(text) ?? [];
      return isRuleTarget(node) ? { problem, from: Number(from), to: Number(to), node } : undefined;
    },
  })),
  otherClusters: list('clusters', joined({ ours: isClusterId, theirs: isClusterId, address: isAddress })),
  lastSeen: list('lastSeen', {
    format: (location) => formatLocation(location).replaceAll(' ', '@'),
    parse: (text) => parseLocation(text.replaceAll('@', ' ')),
  }),
  // Anyone on the link can advertise any name and host.
  discovered: list('discovered', joined({ node: isNodeId, address: isAddress })),
};
const KEYS = Object.keys(PROPERTIES) as readonly (keyof HealthReport)[];

/** Returns the value of the tag, or undefined if there is nothing to report. */
export function formatHealthReport(report: HealthReport): string | undefined {
  const shown: HealthReport = { ...report, isMostlyHistory: report.store !== undefined && report.isMostlyHistory };
  const fieldsOf = <Key extends keyof HealthReport>(key: Key) => PROPERTIES[key].format(shown[key]);
  const fields = KEYS.flatMap(fieldsOf).filter(([, items]) => items.length > 0);
  if (fields.length === 0) return undefined;
  for (let itemsMax = ITEMS_MAX; ; itemsMax--) {
    const text = fields
      .map(([name, items]) => `${name}=${[...new Set(items)].sort().slice(0, itemsMax).join()}`)
      .join(' ');
    if (itemsMax === 1 || utf8(text).length <= TAG_BYTES_MAX) return text;
  }
}

/** Parses a tag from any member. Unknown fields and malformed items are ignored. */
export function parseHealthReport(text: string): HealthReport {
  const fields = new Map(text.split(' ').map((field) => field.split('=', 2) as [string, string | undefined]));
  const itemsOf = (name: string): string[] => [...new Set(fields.get(name)?.split(',', ITEMS_MAX))];
  const report: Partial<HealthReport> = Object.fromEntries(KEYS.map((key) => [key, PROPERTIES[key].parse(itemsOf)]));
  return report as HealthReport;
}

/** Returns the nodes that respond to nothing, although the kernel accepts connections for their process. */
export function frozenNodes(reports: readonly HealthReport[]): Set<string> {
  const ports = reports.flatMap(({ unreachable }) => unreachable);
  const frozen = new Set(ports.filter(({ service }) => service === 'ping').map(({ node }) => node));
  for (const { node, service } of ports) if (service === 'raft' || service === 'gossip') frozen.delete(node);
  for (const node of reports.flatMap(({ responsive }) => responsive)) frozen.delete(node);
  return frozen;
}

/** A list whose items are spread over several fields. Each field's codec formats only the items that belong in it. */
function grouped<Name extends string, Item>(
  names: readonly Name[],
  codecOf: (name: Name) => Codec<Item>,
): Property<readonly Item[]> {
  return {
    format: (items) => names.map((name) => [name, items.flatMap((item) => codecOf(name).format(item) ?? [])]),
    parse: (itemsOf) => names.flatMap((name) => itemsOf(name).flatMap((text) => codecOf(name).parse(text) ?? [])),
  };
}

function list<Item>(name: string, codec: Codec<Item>): Property<readonly Item[]> {
  return grouped([name], () => codec);
}

/** A record with one list for each field. */
function lists<Name extends string, Item>(names: readonly Name[], codec: Codec<Item>) {
  return {
    format: (record: Partial<Record<Name, readonly Item[]>>) =>
      names.flatMap((name) => list(name, codec).format(record[name] ?? [])),
    parse: (itemsOf: (name: string) => readonly string[]) =>
      Object.fromEntries(names.map((name) => [name, list(name, codec).parse(itemsOf)])) as Record<
        Name,
        readonly Item[]
      >,
  };
}

/** A field with one value, which is left out if it is `absent`. */
function single<Value>(name: string, absent: Value, parse: (text: string) => Value | undefined): Property<Value> {
  return {
    format: (value) => [[name, value ? [String(value)] : []]],
    parse: (itemsOf) =>
      itemsOf(name)
        .map(parse)
        .find((value) => value !== undefined) ?? absent,
  };
}

/** A record whose values are joined with `@`. Each has a check. */
function joined<Key extends string>(checks: Record<Key, (text: string) => boolean>): Codec<Record<Key, string>> {
  const keys = Object.keys(checks) as Key[];
  const isValid = (item: Record<Key, string>): boolean => keys.every((key) => checks[key](item[key]));
  return {
    format: (item) => (isValid(item) ? keys.map((key) => item[key]).join('@') : undefined),
    parse(text) {
      const parts = text.split('@');
      return [Object.fromEntries(keys.map((key, at) => [key, parts[at] ?? ''])) as Record<Key, string>].find(isValid);
    },
  };
}

/** A node and a name, in the form of a job. */
function nodeWith<Key extends string>(
  key: Key,
  isValid = (_name: string) => true,
): Codec<Record<Key | 'node', string>> {
  return {
    format: (item) => JOB.format({ namespace: item.node, name: item[key] }),
    parse(text) {
      const { namespace: node = '', name = '' } = JOB.parse(text) ?? {};
      return isNodeId(node) && isValid(name) ? ({ node, [key]: name } as Record<Key | 'node', string>) : undefined;
    },
  };
}

function isAddress(text: string): boolean {
  return ADDRESS.test(text);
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
