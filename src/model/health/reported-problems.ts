/** Describes the problems in the members' health reports. `NODE_PROBLEMS` has a row for each that concerns a node. */
import { type Finding, list, type Severity } from './finding.ts';
import {
  type HealthReport,
  type NodeList,
  type NodePort,
  RULE_PROBLEMS,
  type RuleProblem,
  SERVICES,
  type StoreProblem,
  type UnmetRule,
} from './health-report.ts';
import { isRunning, type MemberFacts } from './member-facts.ts';
import { selectorText } from '../node-selector.ts';
import { printable } from '../text/printed-text.ts';

/** The lines of `funkctl check` for reported problems, each with its text when there is none. */
export const REPORT_CHECKS = {
  network: 'no node reports an unreachable port',
  store: 'no quota or memory problem is reported',
  entities: 'no node reports unreachable entities',
  zones: 'no avoidable dependence on one zone is reported',
  placement: 'no unmet pin or avoid rule is reported',
} as const;
export type ReportCheck = keyof typeof REPORT_CHECKS;

export interface NodeProblem {
  /** The field of the `fn.health` tag that lists the affected nodes. */
  readonly field: NodeList;
  /** Selects among those nodes, if the field has several rows. */
  readonly applies?: (member: MemberFacts) => boolean;
  readonly check: ReportCheck;
  readonly severity: Severity;
  readonly text: (nodes: string, isOne: boolean, first: MemberFacts) => string;
  readonly advice: string;
  /** The gauge that the reporting node exports for each node in the field, with the label `peer`. */
  readonly metric?: { readonly name: string; readonly help: string };
}

export const NODE_PROBLEMS: readonly NodeProblem[] = [
  {
    field: 'noEntities',
    applies: ({ isDatabaseDown }) => isDatabaseDown === true,
    check: 'entities',
    severity: 'fault',
    text: (nodes) => `Entity calls fail: the entities on ${nodes} cannot use their database.`,
    advice:
      "Check that the database is reachable and writable, and that its synchronous standbys are running. The node's /readyz page has the error.",
  },
  {
    field: 'noEntities',
    applies: ({ isDatabaseDown }) => isDatabaseDown !== true,
    check: 'entities',
    severity: 'fault',
    text: (nodes, isOne) =>
      `Entity calls fail: ${nodes} ${isOne ? 'owns shards but runs' : 'own shards but run'} no entities.`,
    advice:
      'Call entities() on every shard owner, and start other nodes with --no-shards. If it is already called, check the database and the errors that it reports.',
    metric: {
      name: 'funknode_health_owner_without_entities',
      help: 'A shard owner that does not run the entities that this node runs; always 1.',
    },
  },
  {
    field: 'small',
    check: 'store',
    severity: 'warning',
    text: (nodes, isOne) => `${nodes} ${isOne ? 'has' : 'have'} too little memory for the stored data.`,
    advice:
      'Such a node is not promoted, and limits the quota if it is already a voter. Raise its memory limit, or set ' +
      '--quota-backend-bytes on it.',
    metric: {
      name: 'funknode_health_node_too_small',
      help: 'A node that has too little memory for the stored data; always 1. Only on the leader.',
    },
  },
  {
    field: 'sameZone',
    check: 'zones',
    severity: 'warning',
    text: (nodes, _isOne, { zone = '' }) =>
      `The loss of zone ${printable(zone)} would stop the cluster, because too many voters are in it: ${nodes}.`,
    advice:
      'Unless moves are paused or --auto-join is off, the leader moves votes to spare nodes in other zones. If there ' +
      'are none, start more nodes there.',
    metric: {
      name: 'funknode_health_voter_in_critical_zone',
      help: 'A voter in a zone whose loss would break the quorum, although there are three or more zones; always 1. Only on the leader.',
    },
  },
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
const NETWORK_ADVICE = 'Check the firewalls and routes between these nodes, and the addresses that they advertise.';
const DISCOVERED_ADVICE =
  'Nodes that cannot reach each other form separate clusters. Allow that port for TCP and UDP in the firewalls, and ' +
  'check that the nodes share a network. If they are meant to be separate, give them different cluster names.';

const STORE_FINDINGS: Readonly<Record<StoreProblem, Finding>> = {
  low: {
    severity: 'warning',
    text: 'The store uses more than 80% of its quota.',
    advice: "Delete keys, or raise --quota-backend-bytes and the voters' memory limits.",
  },
  full: {
    severity: 'fault',
    text: 'The store is full: writes that would exceed its quota are rejected.',
    advice: "Delete keys and compact the history, or raise --quota-backend-bytes and the voters' memory limits.",
  },
  alarm: {
    severity: 'fault',
    text: 'An etcd client has raised an alarm, so the store rejects writes.',
    advice: 'To clear it: etcdctl alarm disarm',
  },
};

/** Returns the findings for one line of `funkctl check`, or for all of them. */
export function reportedFindings(members: readonly MemberFacts[], only?: ReportCheck): Finding[] {
  const about = (check: ReportCheck, findings: readonly Finding[]): readonly Finding[] =>
    (only ?? check) === check ? findings : [];
  const storeProblems = new Set(members.flatMap(({ report }) => report?.store ?? []));
  const entityPorts = unreachableText(members, ({ service }) => service === 'entities');
  const otherPorts = unreachableText(members, ({ service }) => service !== 'entities');
  return [
    ...about(
      'store',
      [...storeProblems].map((problem) => STORE_FINDINGS[problem]),
    ),
    ...NODE_PROBLEMS.flatMap((problem) => about(problem.check, describe(problem, members))),
    ...about('entities', ifAny('fault', entityPorts && `Entity calls fail: ${entityPorts}`, NETWORK_ADVICE)),
    ...about('network', ifAny('warning', otherPorts, NETWORK_ADVICE)),
    ...about('network', ifAny('warning', discoveredText(members), DISCOVERED_ADVICE)),
    ...about('placement', ruleFindings(members.flatMap(({ report }) => report?.unmetRules ?? []))),
  ];
}

/** Describes the rules in the form that `funkctl shards set` accepts. */
export function ruleFindings(unmet: readonly UnmetRule[]): Finding[] {
  const format = ({ from, to, node }: UnmetRule): string =>
    `${from === to ? from : `${from}-${to}`}=${printable(selectorText(node) ?? node)}`;
  return RULE_PROBLEMS.flatMap((name): Finding[] => {
    const rules = [...new Set(unmet.filter(({ problem }) => problem === name).map(format))];
    if (rules.length === 0) return [];
    const { noun, predicate, advice } = RULE_TEXTS[name];
    return [
      { severity: 'warning', text: `The ${noun}${rules.length === 1 ? '' : 's'} ${list(rules)} ${predicate}.`, advice },
    ];
  });
}

function describe({ field, applies, severity, text, advice }: NodeProblem, members: readonly MemberFacts[]): Finding[] {
  const reported = new Set(members.flatMap(({ report }) => report?.[field] ?? []));
  const nodes = members.filter(
    (member) => isRunning(member) && reported.has(member.name) && applies?.(member) !== false,
  );
  const [first] = nodes;
  if (first === undefined) return [];
  return [{ severity, text: text(list(nodes.map(({ name }) => name)), nodes.length === 1, first), advice }];
}

function ifAny(severity: Severity, text: string, advice: string): Finding[] {
  return text === '' ? [] : [{ severity, text, advice }];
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
    discovered.map(({ node, address }) => `discovered ${node} at ${address} through mDNS, but cannot reach it`),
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
