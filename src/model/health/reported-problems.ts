/** Describes the problems in the members' health reports. `NODE_PROBLEMS` has a row for each that concerns a node. */
import { type Finding, findingAbout, findingFor, list } from './finding.ts';
import {
  type HealthReport,
  type NodeList,
  type NodePort,
  RULE_PROBLEMS,
  type RuleProblem,
  SERVICES,
  JOB_LISTS,
  type JobList,
  type UnmetRule,
} from './health-report.ts';
import { isRunning, type MemberFacts, machineOf } from './member-facts.ts';
import { selectorText } from '../shards/node-selector.ts';
import { printable, shellOperand, shellWord } from '../text/printed-text.ts';
import { type JobName, recipePrefix } from '../workloads/recipe-keys.ts';
import { FIREWALL_ADVICE, type ProblemName, PROBLEMS, withSubject } from './problems.ts';

export interface NodeProblem {
  /** The field of the `fn.health` tag that lists the affected nodes. */
  readonly field: NodeList;
  readonly problem: ProblemName;
  /** Selects among those nodes. Default: the running ones. */
  readonly applies?: (member: MemberFacts) => boolean;
  /** Default: the problem's summary. */
  readonly text?: (nodes: string, isOne: boolean, first: MemberFacts) => string;
  /** The gauge that the reporting node exports for each node in the field, with the label `peer`. */
  readonly metric?: { readonly name: string; readonly help: string };
}

export const NODE_PROBLEMS: readonly NodeProblem[] = [
  {
    field: 'noEntities',
    applies: (member) => isRunning(member) && member.isDatabaseDown === true,
    problem: 'DatabaseDown',
    text: (nodes) => `Entity calls fail: the entities on ${nodes} cannot use their database.`,
  },
  {
    field: 'noEntities',
    applies: (member) => isRunning(member) && member.isDatabaseDown !== true,
    problem: 'OwnerWithoutEntities',
    text: (nodes, isOne) =>
      `Entity calls fail: ${nodes} ${isOne ? 'owns shards but runs' : 'own shards but run'} no entities.`,
    metric: {
      name: 'funknode_health_owner_without_entities',
      help: 'A shard owner that does not run the entities that this node runs; always 1.',
    },
  },
  {
    field: 'small',
    problem: 'NodeTooSmall',
    text: (nodes, isOne) => `${nodes} ${isOne ? 'has' : 'have'} too little memory for the stored data.`,
    metric: {
      name: 'funknode_health_node_too_small',
      help: 'A node that has too little memory for the stored data; always 1. Only on the leader.',
    },
  },
  {
    field: 'sameZone',
    problem: 'ZoneLossStopsCluster',
    text: (nodes, _isOne, member) =>
      member.zone
        ? `The loss of zone ${printable(member.zone)} would stop the cluster, because too many voters are in it: ${nodes}.`
        : `The loss of host ${machineOf(member) ?? 'unknown'} would stop the cluster, because too many voters run on it: ${nodes}.`,
    metric: {
      name: 'funknode_health_voter_in_critical_zone',
      help: 'A voter in a zone whose loss would break the quorum, although there are three or more zones; always 1. Only on the leader.',
    },
  },
  { field: 'flapping', problem: 'NodeFlapping', applies: ({ status }) => status !== 'left' },
  { field: 'slowDisk', problem: 'DiskSlow' },
  { field: 'slowWrites', problem: 'WritesSlow' },
  { field: 'routingErrors', problem: 'RoutedRequestsFailing' },
  { field: 'storeErrors', problem: 'StoreRequestsFailing' },
];

const AVOID_ADVICE =
  "Check the spelling against the nodes' tags, add a suitable node, or run funkctl shards unset --avoid.";

const RULE_TEXTS: Readonly<Record<RuleProblem, Readonly<Record<'noun' | 'predicate' | 'advice', string>>>> = {
  noOwner: {
    noun: 'avoid rule',
    predicate: 'cannot be met: no available node is allowed, so shards are placed on avoided nodes',
    advice: AVOID_ADVICE,
  },
  noStandby: {
    noun: 'avoid rule',
    predicate: 'cannot be met: too few available nodes are allowed, so shards lack standbys',
    advice: AVOID_ADVICE,
  },
  pinAbsent: {
    noun: 'pin',
    predicate: 'cannot be met: the node is not accepting shards, so they are placed elsewhere',
    advice: 'Check that the node is running and is neither drained nor excluded, or run funkctl shards unset --pin.',
  },
  pinAvoided: {
    noun: 'pin',
    predicate: 'cannot be met without breaking an avoid rule, so that rule is ignored for the pinned shards',
    advice: 'Remove the pin or the avoid rule with funkctl shards unset.',
  },
};

/** The maximum number of sentences about unreachable ports, because a partition affects many pairs of nodes. */
const SENTENCES_MAX = 6;

/** A node has not picked any of these at random, so the advice about random ports does not apply. */
const DEFAULT_PORTS: readonly number[] = [2379, 7946, 7947, 7948, 7949, 7950, 7951];

const JOB_PROBLEMS: Readonly<Record<JobList, readonly [ProblemName, subjectOf: (job: JobName) => string]>> = {
  stalledQueues: ['QueueStalled', queueSubject],
  deadLetters: ['DeadLetters', queueSubject],
  overdueSchedules: ['ScheduleOverdue', scheduleSubject],
  failingSchedules: ['ScheduleFailing', scheduleSubject],
};

export function reportedFindings(members: readonly MemberFacts[]): Finding[] {
  const reports = members.flatMap(({ report }) => report ?? []);
  if (reports.length === 0) return [];
  const discovered = [...new Set(reports.flatMap((report) => report.discovered.map(({ node }) => node)))];
  return [
    ...clusterFindings(reports),
    ...storeFindings(reports),
    ...NODE_PROBLEMS.flatMap((problem) => describe(problem, members)),
    ...endpointFindings(members, reports),
    ...taskFindings(members, reports),
    ...portFindings('EntitiesUnreachable', 'Entity calls fail: ', members, ({ service }) => service === 'entities'),
    ...portFindings('PortUnreachable', '', members, ({ service }) => service !== 'entities'),
    ...(discovered.length > 0 ? [findingFor('DiscoveredUnreachable', discoveredText(members), discovered)] : []),
    ...ruleFindings(reports.flatMap(({ unmetRules }) => unmetRules)),
    ...JOB_LISTS.flatMap((field) => jobFindings(field, reports)),
  ];
}

function clusterFindings(reports: readonly HealthReport[]): Finding[] {
  const pairs = new Map(reports.flatMap(({ otherClusters }) => otherClusters).map((pair) => [pair.theirs, pair]));
  const [first] = pairs.values();
  if (first === undefined) return [];
  const others = [...pairs.values()].map(({ theirs, address }) => `${theirs} (at ${address})`);
  const text = summarize('ClustersShareName', [`${first.ours} (this one)`, ...others]);
  return [findingAbout('ClustersShareName', text, [first.ours, ...pairs.keys()])];
}

function storeFindings(reports: readonly HealthReport[]): Finding[] {
  const problems = reports.flatMap(({ store, isMostlyHistory }): ProblemName[] => {
    if (store === 'full') return [isMostlyHistory ? 'HistoryFull' : 'StoreFull'];
    if (store === 'low') return [isMostlyHistory ? 'HistoryNearlyFull' : 'StoreNearlyFull'];
    return store === 'alarm' ? ['StoreAlarm'] : [];
  });
  return [...new Set(problems)].map((problem) => {
    const isFull = problem === 'StoreFull' || problem === 'HistoryFull';
    const effect = isFull ? ': writes that would exceed its quota are rejected' : '';
    return findingFor(problem, `${PROBLEMS[problem].summary}${effect}.`);
  });
}

function endpointFindings(members: readonly MemberFacts[], reports: readonly HealthReport[]): Finding[] {
  const running = new Set(members.filter(isRunning).map(({ name }) => name));
  const missing = reports.flatMap(({ noEndpoint }) => noEndpoint).filter(({ node }) => running.has(node));
  return [...new Set(missing.map(({ service }) => service))].map((service) => {
    const nodes = [...new Set(missing.filter((one) => one.service === service).map(({ node }) => node))].sort();
    const predicate = nodes.length === 1 ? 'owns shards but does' : 'own shards but do';
    const text = `Requests for ${printable(service)} fail: ${list(nodes)} ${predicate} not publish its endpoint.`;
    return findingFor('OwnerWithoutEndpoint', text, nodes);
  });
}

function taskFindings(members: readonly MemberFacts[], reports: readonly HealthReport[]): Finding[] {
  const running = new Set(members.filter(isRunning).map(({ name }) => name));
  const missing = reports.flatMap(({ noTasks }) => noTasks).filter(({ node }) => running.has(node));
  if (missing.length === 0) return [];
  const nodes = [...new Set(missing.map(({ node }) => node))].sort();
  const sets = [...new Set(missing.map(({ set }) => set))].sort();
  const predicate = nodes.length === 1 ? 'owns shards but does' : 'own shards but do';
  const text = `Tasks are left out: ${list(nodes)} ${predicate} not run the task set${sets.length === 1 ? '' : 's'} ${list(sets)}.`;
  return [findingFor('OwnerWithoutTasks', text, nodes)];
}

function jobFindings(field: JobList, reports: readonly HealthReport[]): Finding[] {
  const [problem, subjectOf] = JOB_PROBLEMS[field];
  const subjects = [...new Set(reports.flatMap(({ jobs }) => jobs[field] ?? []).map(subjectOf))];
  return subjects.length === 0 ? [] : [findingAbout(problem, summarize(problem, subjects), subjects)];
}

function queueSubject({ namespace, name }: JobName): string {
  return `${shellOperand(namespace)} ${namespace.startsWith('-') ? shellWord(name) : shellOperand(name)}`;
}

function scheduleSubject({ namespace, name }: JobName): string {
  return shellOperand(recipePrefix(namespace, 'schedule', name).slice(0, -1));
}

function summarize(problem: ProblemName, subjects: readonly string[]): string {
  return `${withSubject(PROBLEMS[problem].summary, list(subjects))}.`;
}

/** Describes the rules in the form that `funkctl shards set` accepts. */
export function ruleFindings(unmet: readonly UnmetRule[]): Finding[] {
  const format = ({ from, to, node }: UnmetRule): string =>
    `${from === to ? from : `${from}-${to}`}=${printable(selectorText(node) ?? node)}`;
  return RULE_PROBLEMS.flatMap((name): Finding[] => {
    const rules = [...new Set(unmet.filter(({ problem }) => problem === name).map(format))];
    if (rules.length === 0) return [];
    const { noun, predicate, advice } = RULE_TEXTS[name];
    const text = `The ${noun}${rules.length === 1 ? '' : 's'} ${list(rules)} ${predicate}.`;
    return [{ ...findingFor('PlacementRuleUnmet', text), advice }];
  });
}

function describe(
  { field, applies = isRunning, problem, text }: NodeProblem,
  members: readonly MemberFacts[],
): Finding[] {
  const reported = new Set(members.flatMap(({ report }) => report?.[field] ?? []));
  const nodes = members.filter((member) => reported.has(member.name) && applies(member));
  const [first] = nodes;
  if (first === undefined) return [];
  const names = nodes.map(({ name }) => name);
  return [findingFor(problem, text?.(list(names), nodes.length === 1, first) ?? summarize(problem, names), names)];
}

/** Attributes each blocked link to the end that has more of them, so that one firewall yields one subject. */
function portFindings(
  problem: ProblemName,
  opening: string,
  members: readonly MemberFacts[],
  matches: (port: NodePort) => boolean,
): Finding[] {
  const links = members.flatMap(({ name, report }) =>
    (report?.unreachable ?? []).filter(matches).map(({ node }) => [name, node] as const),
  );
  if (links.length === 0) return [];
  const counts = new Map<string, number>();
  for (const end of links.flat()) counts.set(end, (counts.get(end) ?? 0) + 1);
  const running = new Set(members.filter(isRunning).map(({ name }) => name));
  const suspects = links.map(([from, to]) =>
    running.has(to) && (counts.get(from) ?? 0) > (counts.get(to) ?? 0) ? from : to,
  );
  const finding = findingFor(problem, opening + unreachableText(members, matches), [...new Set(suspects)].sort());
  const ports = members.flatMap(({ report }) => report?.unreachable.filter(matches) ?? []);
  return [ports.every(({ port }) => DEFAULT_PORTS.includes(port)) ? { ...finding, advice: FIREWALL_ADVICE } : finding];
}

/** Returns sentences such as `n1, n2 cannot reach n3 on TCP port 7947 (Raft).` */
function unreachableText(members: readonly MemberFacts[], matches: (port: NodePort) => boolean): string {
  return groupByReporters(members, ({ unreachable }) => {
    const ports = unreachable.filter(matches);
    return [...new Set(ports.map(({ node }) => node))].map((target) => {
      const texts = ports.filter(({ node }) => node === target).map(portText);
      return `cannot reach ${target} on ${texts.join(', ')}`;
    });
  });
}

function discoveredText(members: readonly MemberFacts[]): string {
  return groupByReporters(members, ({ discovered }) =>
    discovered.map(({ node, address }) => {
      const note = address.endsWith(':7946') ? '' : ' (another program may have its default gossip port, 7946)';
      return `discovered ${node} at ${address} through mDNS, but cannot reach it${note}`;
    }),
  );
}

/** Returns one sentence for each predicate, whose subject is the members that report it. */
function groupByReporters(members: readonly MemberFacts[], predicatesOf: (report: HealthReport) => string[]): string {
  const reporters = new Map<string, string[]>();
  for (const { name, report } of members)
    for (const what of report === undefined ? [] : predicatesOf(report))
      reporters.set(what, [...(reporters.get(what) ?? []), name]);
  const sentences = [...reporters]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([what, names]) => `${list(names)} ${what}.`);
  const more = sentences.length > SENTENCES_MAX ? ['Other nodes are also affected.'] : [];
  return [...sentences.slice(0, SENTENCES_MAX), ...more].join(' ');
}

function portText({ service, port }: NodePort): string {
  const { protocol, label } = SERVICES[service];
  return `${protocol} port ${port} (${label})`;
}
