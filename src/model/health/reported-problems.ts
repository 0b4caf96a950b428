/** Describes the problems in the members' health reports. */
import { type Finding, list } from './finding.ts';
import { type HealthReport, type NodePort, SERVICES, type StoreProblem } from './health-report.ts';
import { isRunning, type MemberFacts } from './member-facts.ts';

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

export function networkFindings(members: readonly MemberFacts[]): Finding[] {
  const text = unreachableText(members, ({ service }) => service !== 'entities');
  const found: Finding[] = text === '' ? [] : [{ severity: 'warning', text, advice: NETWORK_ADVICE }];
  const discovered = discoveredText(members);
  if (discovered !== '') found.push({ severity: 'warning', text: discovered, advice: DISCOVERED_ADVICE });
  return found;
}

export function entityFindings(members: readonly MemberFacts[]): Finding[] {
  const found: Finding[] = [];
  const failing = reportedNodes(members, 'noEntities');
  const cutOff = failing.filter((node) => members.some(({ name, isDatabaseDown }) => name === node && isDatabaseDown));
  const missing = failing.filter((node) => !cutOff.includes(node));
  if (cutOff.length > 0)
    found.push({
      severity: 'fault',
      text: `Entity calls fail: the entities on ${list(cutOff)} cannot use their database.`,
      advice:
        "Check that the database is reachable and writable, and that its synchronous standbys are running. The node's /readyz page has the error.",
    });
  if (missing.length > 0)
    found.push({
      severity: 'fault',
      text: `Entity calls fail: ${list(missing)} ${missing.length === 1 ? 'owns shards but runs' : 'own shards but run'} no entities.`,
      advice:
        'Call entities() on every shard owner, and start other nodes with --no-shards. If it is already called, check the database and the errors that it reports.',
    });
  const text = unreachableText(members, ({ service }) => service === 'entities');
  if (text !== '') found.push({ severity: 'fault', text: `Entity calls fail: ${text}`, advice: NETWORK_ADVICE });
  return found;
}

export function storeFindings(members: readonly MemberFacts[]): Finding[] {
  const problems = new Set(members.flatMap(({ report }) => report?.store ?? []));
  const found = [...problems].map((problem) => STORE_FINDINGS[problem]);
  const small = reportedNodes(members, 'small');
  if (small.length > 0)
    found.push({
      severity: 'warning',
      text: `${list(small)} ${small.length === 1 ? 'has' : 'have'} too little memory for the stored data.`,
      advice:
        'Such a node is not promoted, and limits the quota if it is already a voter. Raise its memory limit, or set ' +
        '--quota-backend-bytes on it.',
    });
  return found;
}

function reportedNodes(members: readonly MemberFacts[], field: 'small' | 'noEntities'): string[] {
  const names = new Set(members.flatMap(({ report }) => report?.[field] ?? []));
  return members.filter((member) => isRunning(member) && names.has(member.name)).map(({ name }) => name);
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
