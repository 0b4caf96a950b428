/** Writes the message for a condition. This is the last step of a diagnosis, so nothing parses what it writes. */
import { groupBySecrets } from '../security/secret-change.ts';
import { formatDuration } from '../text/durations.ts';
import { formatList } from '../text/lists.ts';
import type { NodeNames } from '../text/node-names.ts';
import { printable, shellOperand } from '../text/printed-text.ts';
import { rootCause } from './causes.ts';
import { type ClusterFacts, spareVoters, votersOf } from './cluster-facts.ts';
import { type Condition, type Finding, type Reason, subjectsOf } from './finding.ts';
import { SERVICES } from './health-report.ts';
import { clockOffsetText } from './lockout.ts';
import { blockedPorts, isRunning, machineOf, type MemberFacts, secretMismatches } from './member-facts.ts';
import { FIREWALL_ADVICE, type ProblemName, PROBLEMS, withSubject } from './problems.ts';

export interface RenderContext {
  readonly facts: ClusterFacts;
  readonly names: NodeNames;
  /** All conditions, if this one's message also covers those that it hides. */
  readonly all: readonly Condition[];
}

interface Context extends Condition, RenderContext {
  readonly details: readonly string[];
  /** The subjects as a list, in which nodes have the names that people know. */
  readonly who: string;
  /** The first subject, as an argument for a command. */
  readonly operand: string;
  /** Chooses between the singular and the plural, according to the number of nodes. */
  readonly number: (one: string, several: string) => string;
}

/** Without `advice`, the catalog's advice and command apply. */
interface Message {
  readonly text: string;
  readonly advice?: string;
  readonly command?: string;
}

type Writer = (context: Context) => Message | string;

/** The maximum number of names that are listed in one sentence. */
const NAMES_MAX = 4;
/** The maximum number of sentences about unreachable ports, because a partition affects many pairs of nodes. */
const SENTENCES_MAX = 6;
/** A node has not picked any of these at random, so the advice about random ports does not apply. */
const DEFAULT_PORTS: readonly number[] = [2379, 7946, 7947, 7948, 7949, 7950, 7951];
/** The problems whose sentence, or that of their cause, says how many more voters can fail. */
const COSTS_VOTER: readonly (ProblemName | undefined)[] = ['NodeDown', 'VoterNotReplicating', 'NextLossStopsCluster'];
const AVOID_ADVICE =
  "Check the spelling against the nodes' tags, add a suitable node, or run funkctl shards unset --avoid.";
const STATE_TEXTS: Readonly<Record<string, string>> = {
  Starting: 'is starting',
  Joining: 'is joining the cluster',
  Stopping: 'is leaving the cluster',
  Voting: 'has no lease yet, so it is not serving shards',
};

/** A problem without an entry is described by its summary in the catalog. */
const WRITERS: Readonly<Record<Reason, Writer> & Partial<Record<ProblemName, Writer>>> = {
  healthy: ({ facts }) => {
    const voters = votersOf(facts).length;
    const spare = spareVoters(facts);
    const text = `Operational: ${facts.shardCount === 0 ? 'there are no shards yet' : 'every shard is served'}.`;
    if (voters === 0) return text;
    if (spare > 0) return `${text} The cluster can tolerate ${spare} voter ${spare === 1 ? 'failure' : 'failures'}.`;
    return {
      text: `${text} ${noToleranceText(voters)}`,
      advice: 'With three voters, the cluster can tolerate one failure.',
    };
  },
  nonMember: ({ who }) => ({
    text: `${who} is a non-member, so it does not track the leader or the shard map.`,
    advice: 'Connect to a voter to see the health of the cluster.',
  }),
  moving: () => 'Shards are moving to other owners.',
  lostShards: ({ who, number }) => ({
    text: `${who} ${number('has lost all its', 'have lost all their')} shards to other nodes.`,
    advice: 'The event history shows the cause',
    command: 'funkctl events --kind map',
  }),
  drained: ({ who, number, operand }) => ({
    text: `${who} ${number('is drained: it serves', 'are drained: they serve')} no shards.`,
    advice: 'To end a drain',
    command: `funkctl undrain ${operand}`,
  }),
  removed: removedMessage,
  paused: ({ details: [holder, reason] }) => ({
    text: `${holder} has paused voluntary shard moves and voter changes: ${reason}.`,
    advice: 'The pause expires automatically. To end it now',
    command: 'funkctl resume --all',
  }),
  ownState: ({ who, facts }) => `${who} ${STATE_TEXTS[facts.state]}.`,

  election: () => ({
    text: 'No leader: an election is in progress, and shards are not served until it completes.',
    advice: 'Elections usually take a second or two. If this persists, check that a majority of voters are running.',
  }),
  noMajority: ({ facts: { node, waiting }, names }) => {
    const self = names.nameOf(node);
    const cutOff = `If they are running, ${self} is cut off and the cluster may still work: repair the network.`;
    return {
      text: `No quorum: ${self} cannot reach ${listNodes(waiting?.nodes ?? [], names)}, and serves nothing.`,
      advice: names.inPlaceOfIds(
        waiting?.remedy ? `${cutOff} Otherwise, ${waiting.remedy}.` : sentence(waiting?.advice ?? ''),
      ),
    };
  },
  waiting: (context) => {
    const { problem, names, facts, source: { node, waiting } = facts } = context;
    // That advice says "this node", which is not obvious in a report about all nodes.
    const where = problem === 'SeveralClusters' && facts.survey !== undefined ? `on ${node}: ` : '';
    return { text: waitText(context), advice: names.inPlaceOfIds(sentence(`${where}${waiting?.advice}`)) };
  },
  severalWaiting: ({ nodes, names, facts }) => {
    const waits = facts.survey?.nodes.filter(({ node }) => nodes.includes(node)) ?? [];
    return `${list(waits.map(({ node, waiting }) => `${names.nameOf(node)} is waiting for ${waiting?.reason}`))}.`;
  },
  NoQuorum: ({ details, names }) => `Nothing can be written, because ${listNodes(details, names)} cannot store writes.`,
  NextLossStopsCluster: ({ nodes, facts }) => {
    const voters = votersOf(facts).length;
    const working = voters - Math.floor((voters - 1) / 2) + spareVoters(facts);
    const text = nodes.length > 0 ? `Only ${working} of ${voters} voters can store writes.` : noToleranceText(voters);
    const advice = `${PROBLEMS.NextLossStopsCluster.advice} To keep a single voter, give it --min-voters 1.`;
    return voters > 1 ? text : { text, advice };
  },
  removedVoter: (context) => {
    const message = removedMessage(context);
    return { ...message, text: `${message.text} ${noToleranceText(votersOf(context.facts).length)}` };
  },
  fewSpareVoters: ({ facts }) => ({
    text: `Only ${spareVoters(facts)} of ${votersOf(facts).length} voters can fail.`,
    advice: 'Repair any voter that is not working, or add nodes.',
  }),

  failed: (context) => ({
    text: `${located(context)} down or unreachable.`,
    ...withRemoval(
      context,
      `Start ${context.number('it', 'them')}, or repair the network.`,
      `If ${context.number('it', 'one')} will not return, revoke its membership and any certificate`,
    ),
  }),
  frozen: (context) => ({
    text: `${located(context)} accepting connections but not responding.`,
    advice: `Resume ${context.number('its process', 'each process')}, or kill it before you start the node again.`,
  }),
  stopped: (context) => ({
    text: `${located(context)} down after a graceful stop.`,
    advice: `Start ${context.number('it', 'them')} again.`,
  }),
  restarting: (context) => ({
    text: `${located(context)} down for a planned restart.`,
    advice: 'If it does not return soon, start it.',
  }),
  replaced: (context) => ({
    text: `${located(context, context.details.slice(0, 1))} a new node in place of the voter ${context.who}, as after a reinstall.`,
    ...withRemoval(context, 'The leader normally moves the vote to it.', 'To do that now'),
  }),
  MemberDown: (context) => ({
    text: `${located(context)} not responding.`,
    advice: `Start ${context.number('it', 'them')}, or repair the network. To remove a member that will not return`,
    command: `funkctl force-leave ${context.operand}`,
  }),
  VoterNotReplicating: ({ who, nodes, number }) =>
    `${number('A voter is', `${nodes.length} voters are`)} not replicating the log: ${who}.`,

  unassigned: (context) =>
    withApplications('No shards are served, because no node has a healthy application.', context),
  unserved: (context) => {
    const { facts, details, names } = context;
    const owners = details.length === 0 ? '' : ` They are owned by ${listNodes(details, names)}.`;
    return withApplications(
      `${count(facts.unserved)} of ${count(facts.shardCount)} shards are not served.${owners}`,
      context,
    );
  },
  notAttached: ({ who, number }) => ({
    text: `No application is attached to ${who}, so ${number('it takes', 'they take')} no shards.`,
    advice: "Start the application. If it is running, the node's log says why it was detached.",
  }),
  noEndpoint: ({ who }) => ({
    text: `The application on ${who} has not published its endpoint yet, so it takes no shards.`,
    advice: "Unless it is still warming up, its start has failed. See the application's log.",
  }),
  checkFailing: ({ who }) => `The application check is failing on ${who}.`,
  loading: ({ who }) => ({
    text: `The application has not loaded all its shards on ${who}.`,
    advice: "Its onAcquire hook is slow or failing. See the application's log.",
  }),
  OwnerWithoutEndpoint: ({ who, number, details: [service = ''] }) =>
    `Requests for ${printable(service)} fail: ${who} ${number('owns shards but does', 'own shards but do')} not publish its endpoint.`,
  OwnerWithoutTasks: ({ who, number, details }) =>
    `Some tasks are not running: ${who} ${number('owns shards but does', 'own shards but do')} not run the task set${details.length === 1 ? '' : 's'} ${list(details)}.`,
  TasksFailing: ({ who, nodes, names }) => `Tasks of ${who} keep failing on ${listNodes(nodes, names)}.`,
  tasksMoved: ({ who, nodes, names }) => ({
    text: `The tasks of ${who} kept failing on ${listNodes(nodes, names)}, so they have moved to other processes.`,
    advice: "See the application's log there for the error. They are tried there again later, or when it restarts.",
  }),
  TasksStalled: ({ who, nodes, names }) => `Tasks of ${who} have stalled on ${listNodes(nodes, names)}.`,
  TaskListsDiffer: ({ who, nodes, names }) =>
    `The processes have different keys for ${who}, and the list on ${listNodes(nodes, names)} has not changed for a minute.`,
  OwnerWithoutEntities: ({ who, number }) =>
    `Entity calls fail: ${who} ${number('owns shards but runs', 'own shards but run')} no entities.`,
  DatabaseDown: ({ who }) => `Entity calls fail: the entities on ${who} cannot use their database.`,

  EntitiesUnreachable: (context) => portMessage('Entity calls fail: ', context),
  PortUnreachable: (context) => portMessage('', context),
  DiscoveredUnreachable: ({ facts, nodes, names }) =>
    byReporter(
      facts.members.flatMap(({ name, report }) =>
        (report?.discovered ?? [])
          .filter(({ node }) => nodes.includes(node))
          .map(({ node, address }) => {
            const note = address.endsWith(':7946') ? '' : ' (another program may have its default gossip port, 7946)';
            return [
              name,
              `discovered ${names.nameOf(node)} at ${address} through mDNS, but cannot reach it${note}`,
            ] as const;
          }),
      ),
      names,
    ),
  ClustersShareName: ({ facts, subjects: [ours, ...others] = [] }) => {
    const pairs = facts.members.flatMap(({ report }) => report?.otherClusters ?? []);
    const where = others.map((id) => `${id} (at ${pairs.findLast(({ theirs }) => theirs === id)?.address})`);
    return `${withSubject(PROBLEMS.ClustersShareName.summary, list([`${ours} (this one)`, ...where]))}.`;
  },

  DiskFull: ({ who }) => `The disk on ${who} is full: the node accepts no writes and cannot be the leader.`,
  DiskLow: ({ who }) => `The disk on ${who} is nearly full: there is no space for the next log segment.`,
  DiskStalled: ({ who }) => `Disk writes are stalling for several seconds on ${who}.`,
  Late: ({ who }) => `An overloaded machine is slowing down ${who}.`,
  StoreFull: () => 'The store is full: writes that would exceed its quota are rejected.',
  HistoryFull: () => 'The store is full, mostly with history: writes that would exceed its quota are rejected.',
  NodeTooSmall: ({ who, number }) => `${who} ${number('has', 'have')} too little memory for the stored data.`,
  ZoneLossStopsCluster: ({ who, nodes, facts }) => {
    const member: Partial<MemberFacts> = facts.members.find(({ name }) => name === nodes[0]) ?? {};
    return member.zone
      ? `The loss of zone ${printable(member.zone)} would stop the cluster, because too many voters are in it: ${who}.`
      : `The loss of host ${machineOf(member) ?? 'unknown'} would stop the cluster, because too many voters run on it: ${who}.`;
  },
  ClockSkew: ({ who, aheadMs = 0 }) => `The clock on ${who} is ${clockOffsetText(aheadMs)}.`,
  ClockBlocksTls: ({ who, aheadMs = 0 }) =>
    `The clock on ${who} is ${clockOffsetText(aheadMs)}, so certificates are rejected between them.`,
  SecretsDiffer: secretsDifferText,
  SecretChangeUnfinished: secretStepsText,
  MixedVersions: ({ facts }) => `The ${versionsText(facts)}.`,
  CertificateOverdue: certificateMessage,
  CertificateExpired: certificateMessage,
  expiring: ({ who, source }) =>
    `The certificate for ${who}, or its CA, expires in ${formatDuration(source?.certificate?.leftMs ?? 0)}.`,

  noOwner: unmetRule(
    'avoid rule',
    ': no available node is allowed, so shards are placed on avoided nodes',
    AVOID_ADVICE,
  ),
  noStandby: unmetRule('avoid rule', ': too few available nodes are allowed, so shards lack standbys', AVOID_ADVICE),
  pinAbsent: unmetRule(
    'pin',
    ': the node is not accepting shards, so they are placed elsewhere',
    'Check that the node is running and is neither drained nor excluded, or run funkctl shards unset --pin.',
  ),
  pinAvoided: unmetRule(
    'pin',
    ' without breaking an avoid rule, so that rule is ignored for the pinned shards',
    'Remove the pin or the avoid rule with funkctl shards unset.',
  ),
};

export function writeFinding(condition: Condition, base: RenderContext): Finding {
  const { severity, problem, reason, forMs } = condition;
  const { text, advice, command } = messageFor(condition, base);
  const machines = machineSentences(condition, base);
  const subjects = subjectsOf(condition);
  return {
    severity,
    reason,
    text: [text, ...toleranceSentences(condition, base)].join(' '),
    // A command stays at the end, where it can be copied.
    advice: (command === undefined ? [advice, ...machines] : [...machines, `${advice}: ${command}`]).join(' ').trim(),
    ...(command !== undefined && { command }),
    ...(problem !== undefined && { problem }),
    ...((problem !== undefined || subjects.length > 0) && { subjects }),
    ...(forMs !== undefined && { forMs }),
  };
}

function messageFor(condition: Condition, base: RenderContext): Message & { readonly advice: string } {
  const { problem, reason, nodes, subjects, details = [] } = condition;
  const who = subjects ? list(subjects) : listNodes(nodes, base.names);
  const operand = subjects?.[0] ?? shellOperand(base.names.nameOf(nodes[0] ?? ''));
  const number = (one: string, several: string): string => (nodes.length === 1 ? one : several);
  const { summary = '', advice = '', command } = problem === undefined ? {} : PROBLEMS[problem];
  const written =
    WRITERS[reason]?.({ ...condition, ...base, details, who, operand, number }) ?? `${withSubject(summary, who)}.`;
  const message = typeof written === 'string' ? { text: written } : written;
  if (message.advice !== undefined) return { ...message, advice: message.advice };
  return { ...message, advice, ...(command && { command: withSubject(command, operand) }) };
}

function toleranceSentences({ problem, severity, nodes }: Condition, { facts, all }: RenderContext): string[] {
  const roots = all.filter((one) => COSTS_VOTER.includes(one.problem)).map((one) => rootCause(one, all));
  const hidesLoss =
    severity === 'warning' && roots.some((root) => root.problem === problem && root.nodes.includes(nodes[0] ?? ''));
  if (problem === 'NextLossStopsCluster' || !(hidesLoss || COSTS_VOTER.includes(problem))) return [];
  const spare = spareVoters(facts);
  if (spare <= 0) return ['The cluster cannot tolerate another voter failure.'];
  return [`The cluster can tolerate ${spare} more voter ${spare === 1 ? 'failure' : 'failures'}.`];
}

/** Says where the live nodes of a problem run, unless their names say so or the whole cluster is on one machine. */
function machineSentences({ problem, nodes }: Condition, { facts: { members }, names, all }: RenderContext): string[] {
  if (problem === undefined || all.length === 0) return [];
  const affected = new Set(nodes.filter((node) => names.nameOf(node) === node));
  const known = members.filter(({ name, status, host }) => affected.has(name) && status === 'alive' && host);
  if (known.length === 0 || new Set(members.flatMap(({ host }) => host ?? [])).size < 2) return [];
  return [`${list(known.map((one) => `${one.name} runs on ${machineOf(one)}`))}.`];
}

function waitText({ facts, names, source: { node, waiting } = facts }: Context): string {
  const { reason, nodes = [] } = waiting ?? {};
  const self = names.nameOf(node);
  const awaited = listNodes(nodes, names);
  if (reason === 'conflict') return 'Another cluster has the same name. This requires manual intervention.';
  if (reason === 'space') return 'Nothing can be written, because the standalone etcd is full.';
  if (reason === 'leader')
    return `No leader${awaited && `; waiting for ${awaited}`}. ${self} serves no shards, and its view may be stale.`;
  if (reason !== 'quorum') return `${self} is waiting for ${reason === 'members' ? 'other members' : reason}.`;
  if (nodes.length === 0) return 'etcd is not responding or rejects requests, so no shards are served.';
  const share = `${nodes.length} of ${Math.max(votersOf(facts).length, nodes.length)} voters`;
  return `No quorum: ${share} ${nodes.length === 1 ? 'is' : 'are'} missing: ${awaited}. No shards are served, and nothing can be written.`;
}

/** Returns `kitchen (10.0.0.3) is`, `n3 on kitchen (10.0.0.3) is`, `n2, n3 are` and so on, depending on what is known. */
function located({ facts, names, nodes: own }: Context, nodes: readonly string[] = own): string {
  const members = new Map(facts.members.map((member) => [member.name, member]));
  const texts = nodes.map((node) => {
    const member: Partial<MemberFacts> = members.get(node) ?? {};
    const name = names.nameOf(node);
    const machine = machineOf(member);
    if (machine === undefined) return name;
    return name !== node ? machine : member.hostName === undefined ? `${name} (${machine})` : `${name} on ${machine}`;
  });
  return `${list(texts)} ${nodes.length === 1 ? 'is' : 'are'}`;
}

/** A removal needs a leader, and without one, a voter that is down may have the only current data. */
function withRemoval({ facts, operand }: Context, advice: string, when: string): Omit<Message, 'text'> {
  return facts.leader === '' ? { advice } : { advice: `${advice} ${when}`, command: `funkctl node rm ${operand}` };
}

function removedMessage(context: Context): Message {
  const nodes = context.facts.members.filter(({ isRemoved }) => isRemoved).map(({ name }) => name);
  const [was, it] = nodes.length === 1 ? ['was', 'it'] : ['were', 'them'];
  return {
    text: `${located(context, nodes)} running, but ${was} removed from the cluster.`,
    advice: `Stop the removed ${nodes.length === 1 ? 'node' : 'nodes'} if the removal was meant to last, or add ${it} back`,
    command: `funkctl node add ${shellOperand(context.names.nameOf(nodes[0] ?? ''))}`,
  };
}

/** Adds what is wrong with the applications, because the conditions that say so are hidden. */
function withApplications(text: string, { problem, facts, names, all }: Context): Message | string {
  const hidden = problem === 'ApplicationsDown' ? all.filter((one) => one.problem === 'ApplicationUnhealthy') : [];
  const messages = hidden.map((one) => messageFor(one, { facts, names, all }));
  return messages[0] ? { ...messages[0], text: [text, ...messages.map((one) => one.text)].join(' ') } : text;
}

function certificateMessage({ who, problem, source }: Context): Message | string {
  const { leftMs = 0, expiringCa } = source?.certificate ?? {};
  const hasExpired = problem === 'CertificateExpired';
  if (expiringCa)
    return {
      text: `The certificate for ${who} depends on a CA that ${hasExpired ? 'has expired' : 'expires soon'}: ${expiringCa}.`,
      advice: 'Renew the CA, and update --ca-file and --cert-file.',
    };
  const when = hasExpired ? 'has expired, and other nodes reject this node' : `expires in ${formatDuration(leftMs)}`;
  return `The certificate for ${who} ${when}. It has not been renewed.`;
}

/** Starts with the node that is cut off from the most others. */
function secretsDifferText({ nodes, facts, names }: Context): string {
  const pairs = secretMismatches(facts.members);
  const peersOf = (node: string): string[] =>
    nodes.filter((other) => other !== node && pairs.some((pair) => pair.includes(node) && pair.includes(other)));
  const [odd = ''] = nodes.toSorted((a, b) => peersOf(b).length - peersOf(a).length);
  const text = `${names.nameOf(odd)} cannot communicate with ${listNodes(peersOf(odd), names)}, because their secrets differ.`;
  const [first, second] = groupBySecrets(facts.members.filter(isRunning));
  return first?.step === undefined || second === undefined ? text : `${text} ${secretStepsText({ facts, names })}`;
}

function secretStepsText({ facts, names }: Pick<Context, 'facts' | 'names'>): string {
  const groups = groupBySecrets(facts.members.filter(isRunning));
  const [{ nodes = [], step = undefined } = {}] = groups;
  if (step !== undefined)
    return `${listNodes(nodes, names)} ${nodes.length === 1 ? 'has' : 'have'} not done step ${step + 1} of the secret's change.`;
  const ids = [...new Set(groups.flatMap((group) => group.ids))];
  const lettersOf = (own: readonly string[]): string =>
    own.map((id) => String.fromCharCode(65 + ids.indexOf(id))).join();
  const parts = groups.slice(0, NAMES_MAX).map((one) => `${lettersOf(one.ids)} on ${listNodes(one.nodes, names)}`);
  return `The nodes' secrets differ, with a letter for each secret: ${parts.join(' and ')}.`;
}

function unmetRule(noun: string, why: string, advice: string): Writer {
  return ({ details }) => ({
    text: `The ${noun}${details.length === 1 ? '' : 's'} ${list(details.map(printable))} cannot be met${why}.`,
    advice,
  });
}

/** Writes sentences such as `n1, n2 cannot reach n3 on TCP port 7947 (Raft).` */
function portMessage(opening: string, { problem, facts, names }: Context): Message {
  const ports = blockedPorts(facts.members, problem === 'EntitiesUnreachable');
  const links = new Map<string, readonly [string, string]>();
  for (const { from, node, service, port } of ports) {
    const earlier = links.get(`${from} ${node}`)?.[1];
    const start = earlier === undefined ? `cannot reach ${names.nameOf(node)} on` : `${earlier},`;
    links.set(`${from} ${node}`, [
      from,
      `${start} ${SERVICES[service].protocol} port ${port} (${SERVICES[service].label})`,
    ]);
  }
  const text = opening + byReporter([...links.values()], names);
  return ports.every(({ port }) => DEFAULT_PORTS.includes(port)) ? { text, advice: FIREWALL_ADVICE } : { text };
}

/** Writes one sentence for each predicate, whose subject is the nodes that report it. */
function byReporter(reports: readonly (readonly [node: string, predicate: string])[], names: NodeNames): string {
  const reporters = new Map<string, string[]>();
  for (const [node, what] of reports) reporters.set(what, [...(reporters.get(what) ?? []), node]);
  const sentences = [...reporters]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([what, nodes]) => `${listNodes(nodes, names)} ${what}.`);
  const more = sentences.length > SENTENCES_MAX ? ['Other nodes are also affected.'] : [];
  return [...sentences.slice(0, SENTENCES_MAX), ...more].join(' ');
}

export function noToleranceText(voters: number): string {
  return `The loss of ${voters === 1 ? 'the only voter' : `one of ${voters} voters`} would stop the cluster.`;
}

export function versionsText({ survey }: ClusterFacts): string {
  return `nodes run ${[...new Set(survey?.nodes.map(({ version }) => version))].sort().join(', ')}`;
}

function list(items: readonly string[]): string {
  return formatList(items, NAMES_MAX);
}

export function listNodes(nodes: readonly string[], names: NodeNames): string {
  return list(nodes.map((node) => names.nameOf(node)));
}

/** Formats a number with commas as thousands separators, regardless of the machine's locale. */
function count(amount: number): string {
  return String(amount).replace(/\B(?=(?:\d{3})+$)/g, ',');
}

/** Turns a node's advice into a sentence. It starts in lowercase because other messages embed it. */
function sentence(text: string): string {
  return text && `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
