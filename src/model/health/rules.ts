/** The rules that judge a cluster's health, for `funkctl`, the console, the log and the alerts. They write no English. */
import { groupBySecrets } from '../security/secret-change.ts';
import { selectorText } from '../shards/node-selector.ts';
import { shellOperand, shellWord } from '../text/printed-text.ts';
import { type JobName, recipePrefix } from '../workloads/recipe-keys.ts';
import {
  clockSpread,
  type ClusterFacts,
  type Limits,
  type NodeFacts,
  spareVoters,
  type Thresholds,
  votersOf,
} from './cluster-facts.ts';
import { type Condition, type Reason, type Severity, WORST_FIRST } from './finding.ts';
import {
  type HealthReport,
  JOB_LISTS,
  type JobList,
  type MissingTasks,
  type NodeList,
  RULE_PROBLEMS,
  TASK_LISTS,
  type TaskProblems,
  type UnmetRule,
} from './health-report.ts';
import {
  blockedPorts,
  isMissing,
  isReplicating,
  isRunning,
  isServing,
  lacksApplication,
  lacksLease,
  type MemberFacts,
  secretMismatches,
} from './member-facts.ts';
import { type ProblemName, PROBLEMS } from './problems.ts';

type Members = readonly MemberFacts[];
type Test = (member: MemberFacts) => boolean | undefined;

/** The states in which a node need not know a leader. */
const IN_TRANSITION: readonly string[] = ['Starting', 'Joining', 'Stopping'];

/** The defaults of `funkctl check`, except that the other tools trust a node to say when its certificate is overdue. */
const THRESHOLDS: Thresholds = {
  unserved: { warning: 1, critical: 1 },
  clock: { warning: 500, critical: 5_000 },
  loopDelay: { warning: 100, critical: 1_000 },
  certificate: { warning: 0, critical: 0 },
};

/** The problems that follow from a live member's own tags. */
const TAG_PROBLEMS: readonly (readonly [problem: ProblemName, applies: Test, reason?: Reason])[] = [
  ['DiskFull', ({ diskSpace }) => diskSpace === 'full'],
  ['DiskLow', ({ diskSpace }) => diskSpace === 'low'],
  ['DiskStalled', ({ diskSpace, unfitReason }) => unfitReason === 'disk' && diskSpace !== 'full'],
  ['ApplicationUnhealthy', (member) => member.isApplicationAbsent, 'notAttached'],
  ['ApplicationUnhealthy', (member) => member.awaitsEndpoint, 'noEndpoint'],
  ['ApplicationUnhealthy', (member) => member.isApplicationDown && !member.isApplicationAbsent, 'checkFailing'],
  ['ApplicationUnhealthy', isLoading, 'loading'],
];

/** The fields of the `fn.health` tag that list nodes with a problem. By default, only the running ones count. */
export const NODE_PROBLEMS: readonly (readonly [field: NodeList, problem: ProblemName, applies?: Test])[] = [
  ['noEntities', 'DatabaseDown', (member) => isRunning(member) && member.isDatabaseDown],
  ['noEntities', 'OwnerWithoutEntities', (member) => isRunning(member) && !member.isDatabaseDown],
  ['small', 'NodeTooSmall'],
  ['uncompacted', 'EtcdNotCompacted'],
  ['sameZone', 'ZoneLossStopsCluster'],
  ['flapping', 'NodeFlapping', ({ status }) => status !== 'left'],
  ['slowDisk', 'DiskSlow'],
  ['slowWrites', 'WritesSlow'],
  ['routingErrors', 'RoutedRequestsFailing'],
  ['storeErrors', 'StoreRequestsFailing'],
];

const JOB_PROBLEMS: Readonly<Record<JobList, readonly [ProblemName, subjectOf: (job: JobName) => string]>> = {
  stalledQueues: ['QueueStalled', queueSubject],
  deadLetters: ['DeadLetters', queueSubject],
  overdueSchedules: ['ScheduleOverdue', scheduleSubject],
  failingSchedules: ['ScheduleFailing', scheduleSubject],
};

const TASK_PROBLEMS: Readonly<Record<keyof TaskProblems, readonly [ProblemName, Reason?]>> = {
  failingTasks: ['TasksFailing'],
  avoidedTasks: ['TasksFailing', 'tasksMoved'],
  stalledTasks: ['TasksStalled'],
  oddTaskLists: ['TaskListsDiffer'],
  undeclaredTasks: ['TasksUndeclared'],
};

/** Returns every problem and notice, including those that another one explains, with the most severe first. */
export function findConditions(facts: ClusterFacts): Condition[] {
  const { members, survey, thresholds = THRESHOLDS } = facts;
  const statuses = survey?.nodes ?? [facts];
  const noLeader = leaderConditions(facts);
  // A node that is starting or cut off knows no leader, and its view says nothing about the shards or the majority.
  const isInformed = facts.leader !== '' || noLeader.length > 0;
  const redundancy = redundancyConditions(facts);
  const isRemovalShown = redundancy.some(({ reason }) => reason === 'removedVoter');
  const removed = isRemovalShown ? [] : namesOf(members, ({ isRemoved }) => isRemoved);
  return [
    ...noLeader,
    ...waitConditions(facts, statuses, noLeader.length > 0),
    ...(isInformed ? shardConditions(facts, thresholds.unserved) : []),
    ...(isInformed || spareVoters(facts) >= 0 ? gradeVoters(downVoterConditions(facts), facts) : []),
    ...memberConditions(facts),
    ...observedConditions(members).flatMap((one) => (survey ? inSurvey(one, thresholds) : one)),
    ...loopConditions(members, statuses, thresholds.loopDelay),
    ...gradeVoters(redundancy, facts),
    ...statuses.flatMap((status) => certificateConditions(status, thresholds.certificate)),
    ...clockConditions(facts, thresholds.clock),
    ...(new Set(statuses.map(({ version }) => version)).size > 1 ? [found('MixedVersions')] : []),
    ...(survey ? secretChangeConditions(members) : []),
    ...notice('removed', removed),
    ...stateNotices(facts),
  ].sort((a, b) => WORST_FIRST.indexOf(a.severity) - WORST_FIRST.indexOf(b.severity));
}

/** A survey has measured the clocks, and `--clock` decides instead of the nodes. */
function inSurvey(condition: Condition, { clock }: Thresholds): Condition[] {
  const { problem, aheadMs = 0 } = condition;
  if (problem === 'ClockSkew') return [];
  const isCritical = problem === 'ClockBlocksTls' && above(Math.abs(aheadMs), clock) === 'fault';
  return [isCritical ? { ...condition, severity: 'fault' } : condition];
}

/** If it is unknown which secret is the newer one, so is which nodes are behind. */
function secretChangeConditions(members: Members): Condition[] {
  const groups = groupBySecrets(members.filter(isRunning));
  const behind = groups.slice(0, -1).flatMap(({ nodes, step }) => (step === undefined ? [] : nodes));
  return groups.length > 1 ? [found('SecretChangeUnfinished', { nodes: behind })] : [];
}

function found(problem: ProblemName, fields: Partial<Condition> = {}): Condition {
  return { severity: PROBLEMS[problem].severity, problem, reason: problem, nodes: [], ...fields };
}

/** Returns a condition if there are any nodes. */
function about(problem: ProblemName, nodes: readonly string[], fields: Partial<Condition> = {}): Condition[] {
  return nodes.length === 0 ? [] : [found(problem, { nodes, ...fields })];
}

function notice(reason: Reason, nodes: readonly string[], fields: Partial<Condition> = {}): Condition[] {
  return nodes.length === 0 ? [] : [{ severity: 'notice', reason, nodes, ...fields }];
}

function namesOf(members: Members, matches: Test): string[] {
  return members.filter(matches).map(({ name }) => name);
}

function liveNames(members: Members, matches: Test): string[] {
  return namesOf(members, (member) => member.status === 'alive' && matches(member));
}

function isLoading({ report }: MemberFacts): boolean {
  return (report?.loading ?? 0) > 0;
}

function distinct<T>(items: readonly T[]): T[] {
  return [...new Set(items)];
}

function above(value: number, { warning, critical }: Limits): Severity {
  return value >= critical ? 'fault' : value >= warning ? 'warning' : 'notice';
}

function below(value: number, { warning, critical }: Limits): Severity {
  return value < critical ? 'fault' : value < warning ? 'warning' : 'notice';
}

function leaderConditions(facts: ClusterFacts): Condition[] {
  const { node, leader, waiting, state, members } = facts;
  // If the leader's report names this node, then the cluster has a leader, and only this node is cut off from it.
  if (leader !== '' || members.some(({ name, isStalled }) => name === node && isStalled)) return [];
  if (waiting === undefined) {
    const isExpected = facts.isNonMember === true || IN_TRANSITION.includes(state);
    return isExpected ? [] : [found('NoLeader', { reason: 'election', forMs: facts.stateForMs })];
  }
  if (waiting.reason === 'conflict' || waiting.reason === 'space') return [];
  // A new learner does not know its leader until it has received the entry that adds it.
  if (waiting.reason === 'data' && facts.survey === undefined) return [];
  const stopped = new Set(namesOf(members, ({ status }) => status === 'left'));
  const mayBeRunning = waiting.reason === 'quorum' ? waiting.nodes.filter((name) => !stopped.has(name)) : [];
  // If the missing voters are a majority, a network that has cut this node off looks just the same.
  const reason = 2 * mayBeRunning.length > votersOf(facts).length ? 'noMajority' : 'waiting';
  return [found('NoLeader', { reason, source: facts, forMs: waiting.forMs })];
}

function waitConditions(facts: ClusterFacts, statuses: readonly NodeFacts[], isLeaderless: boolean): Condition[] {
  const waits = statuses.flatMap((source) =>
    source.waiting ? [{ reason: 'waiting', source, forMs: source.waiting.forMs } as const] : [],
  );
  const conflict = waits.find(({ source }) => source.waiting?.reason === 'conflict');
  // While a standalone etcd is full, every other wait follows from that.
  const space = waits.find(({ source }) => source.waiting?.reason === 'space');
  if (space !== undefined) return [found('StoreAlarm', space)];
  const nodes = waits.map(({ source }) => source.node);
  const fields = waits.length === 1 ? waits[0] : ({ reason: 'severalWaiting' } as const);
  return [
    ...(conflict || facts.hasRival ? [found('SeveralClusters', conflict)] : []),
    ...(facts.hasYielded ? [found('ClusterStopped')] : []),
    ...about('Waiting', nodes, { ...fields, severity: isLeaderless ? 'fault' : 'warning' }),
  ];
}

function shardConditions({ unserved, shardCount, isMoving, members }: ClusterFacts, limits: Limits): Condition[] {
  if (shardCount === 0)
    return liveNames(members, lacksApplication).length > 0 ? [found('ApplicationsDown', { reason: 'unassigned' })] : [];
  if (unserved === 0) return isMoving ? [{ severity: 'notice', reason: 'moving', nodes: [] }] : [];
  const details = namesOf(members, (member) => member.isOwner && (!isServing(member) || isLoading(member)));
  const fields = { reason: 'unserved', severity: above(unserved, limits), details } as const;
  const unready = liveNames(members, (one) => one.isOwner !== false && (lacksApplication(one) || isLoading(one)));
  if (unready.length > 0) return [found('ApplicationsDown', fields)];
  const nodes = liveNames(members, lacksLease);
  return [found(nodes.length > 0 ? 'ShardsUnserved' : 'ShardsNotReassigned', { ...fields, nodes })];
}

/** `--spare-voters` alone decides how severe the loss of voters is. */
function gradeVoters(conditions: Condition[], facts: ClusterFacts): Condition[] {
  const limits = facts.thresholds?.spareVoters;
  return limits ? conditions.map((one) => ({ ...one, severity: below(spareVoters(facts), limits) })) : conditions;
}

function downVoterConditions({ members, restarting }: ClusterFacts): Condition[] {
  const down = members.filter((member) => member.isVoter && !isRunning(member));
  const successorOf = (voter: MemberFacts): string[] => liveNames(members, (member) => replaces(member, voter));
  const reasonOf = (voter: MemberFacts): Reason => {
    if (successorOf(voter).length > 0) return 'replaced';
    if (voter.name === restarting) return 'restarting';
    return voter.status === 'left' ? 'stopped' : voter.isFrozen ? 'frozen' : 'failed';
  };
  // A failure is more urgent than anything that someone has done on purpose.
  return (['failed', 'frozen', 'replaced', 'restarting', 'stopped'] as const).flatMap((reason) => {
    const voters = down.filter((voter) => reasonOf(voter) === reason);
    const nodes = voters.map(({ name }) => name);
    if (reason !== 'replaced') return about('NodeDown', nodes, { reason });
    return voters.map((voter) => found('NodeDown', { reason, nodes: [voter.name], details: successorOf(voter) }));
  });
}

/** Two nodes cannot listen at one address. Another host name suggests that the address was reassigned instead. */
function replaces(member: MemberFacts, voter: MemberFacts): boolean {
  const isSameHost = (member.hostName ?? voter.hostName) === (voter.hostName ?? member.hostName);
  const isSame = (key: 'raftAddress' | 'gossipAddress'): boolean =>
    member[key] !== undefined && member[key] === voter[key];
  return member.mayVote === true && !member.isVoter && isSameHost && (isSame('raftAddress') || isSame('gossipAddress'));
}

/** Reports a cluster that has a leader, but no voter to spare. One that has only ever had one voter is healthy. */
function redundancyConditions(facts: ClusterFacts): Condition[] {
  const voters = votersOf(facts);
  const spare = spareVoters(facts);
  if (facts.leader === '' || voters.length === 0) return [];
  const broken = voters.filter((voter) => !isReplicating(voter));
  const nodes = broken.map(({ name }) => name);
  // A leader proves that a majority is running, whatever gossip says.
  if (spare < 0 && broken.some(isRunning)) return [found('NoQuorum', { details: nodes })];
  const wasRedundant = voters.length > 1 || voters.some(({ name, report }) => report?.lastVoter.includes(name));
  if (below(spare, facts.thresholds?.spareVoters ?? { warning: Number(wasRedundant), critical: 0 }) === 'notice')
    return [];
  if (spare > 0) return [found('NextLossStopsCluster', { nodes, reason: 'fewSpareVoters' })];
  const isRemovalToBlame = broken.length === 0 && facts.members.some(({ isRemoved }) => isRemoved);
  return [found('NextLossStopsCluster', isRemovalToBlame ? { reason: 'removedVoter' } : { nodes })];
}

function memberConditions(facts: ClusterFacts): Condition[] {
  // Once writes stop, these disks lead the list of faults. The critical alert for that is `NoQuorum`.
  const blockers: ProblemName[] = spareVoters(facts) < 0 ? ['DiskFull', 'DiskStalled'] : [];
  // The `nodes` line of `funkctl check` covers the voters too, whatever `--spare-voters` accepts.
  const missing = facts.members.filter((one) => isMissing(one) && (!one.isVoter || facts.survey !== undefined));
  const frozen = namesOf(missing, (one) => one.isFrozen);
  const failed = namesOf(missing, (one) => !one.isFrozen);
  return [
    ...about('MemberDown', failed),
    ...about('MemberDown', frozen, { reason: 'frozen' }),
    ...about('NodeSilent', facts.survey?.silent ?? []),
    ...TAG_PROBLEMS.flatMap(([problem, test, reason = problem]) =>
      about(problem, liveNames(facts.members, test), {
        reason,
        ...(blockers.includes(problem) && { severity: 'fault' }),
      }),
    ),
  ];
}

function loopConditions(members: Members, statuses: readonly NodeFacts[], limits: Limits): Condition[] {
  const late = statuses.filter(
    ({ loopDelayMs }) => loopDelayMs !== undefined && above(loopDelayMs, limits) !== 'notice',
  );
  const isCritical = late.some(({ loopDelayMs = 0 }) => loopDelayMs >= limits.critical);
  const nodes = [...liveNames(members, ({ unfitReason }) => unfitReason === 'loop'), ...late.map(({ node }) => node)];
  return about('Late', distinct(nodes), isCritical ? { severity: 'fault' } : {});
}

export function certificateConditions(
  source: NodeFacts,
  limits: Thresholds['certificate'] = THRESHOLDS.certificate,
): Condition[] {
  if (source.certificate === undefined) return [];
  const { leftMs, isOverdue, lifetimeMs } = source.certificate;
  const fields = { nodes: [source.node], source };
  if (leftMs <= 0) return [found('CertificateExpired', fields)];
  const spanMs = (limits.scalesWithLifetime && lifetimeMs) || Number.POSITIVE_INFINITY;
  const severity = below(leftMs, {
    warning: Math.min(limits.warning, spanMs / 4),
    critical: Math.min(limits.critical, spanMs / 12),
  });
  if (isOverdue) return [found('CertificateOverdue', severity === 'fault' ? { ...fields, severity } : fields)];
  return severity === 'notice' ? [] : [found('CertificateOverdue', { ...fields, severity, reason: 'expiring' })];
}

function clockConditions(facts: ClusterFacts, limits: Limits): Condition[] {
  const spread = clockSpread(facts);
  const severity = above(Math.abs(spread?.aheadMs ?? 0), limits);
  return spread && severity !== 'notice'
    ? [found('ClockSkew', { severity, nodes: [spread.odd], aheadMs: spread.aheadMs })]
    : [];
}

function stateNotices(facts: ClusterFacts): Condition[] {
  const { node, state, leader, members } = facts;
  const doubtful = liveNames(members, (one) => one.isDoubtful && !one.isDrained && !one.isApplicationDown);
  const drained = liveNames(members, ({ isDrained }) => isDrained);
  const isChanging = IN_TRANSITION.includes(state) || (state === 'Voting' && leader !== '');
  return [
    ...notice('nonMember', facts.isNonMember && leader === '' && !facts.waiting && !isChanging ? [node] : []),
    ...notice('lostShards', doubtful),
    ...notice('drained', state === 'Draining' ? distinct([...drained, node]) : drained),
    ...notice('ownState', isChanging ? [node] : [], { forMs: facts.stateForMs }),
  ];
}

/** Returns the problems in the members' health reports, which gossip alone does not show. */
export function observedConditions(members: Members): Condition[] {
  const stalled = about(
    'VoterNotReplicating',
    liveNames(members, ({ isStalled }) => isStalled),
  );
  const reports = members.flatMap(({ report }) => report ?? []);
  if (reports.length === 0) return stalled;
  const running = new Set(namesOf(members, isRunning));
  const noEndpoint = reports.flatMap((report) => report.noEndpoint).filter(({ node }) => running.has(node));
  const noTasks = reports.flatMap((report) => report.noTasks).filter(({ node }) => running.has(node));
  const nodesIn = (items: readonly { readonly node: string }[]): string[] =>
    distinct(items.map(({ node }) => node)).sort();
  const clusters = distinct(
    reports.flatMap((report) => report.otherClusters.flatMap(({ ours, theirs }) => [ours, theirs])),
  );
  return [
    ...stalled,
    ...members.flatMap(({ name, report }) => {
      const problem = report?.untimely.includes(name) ? 'ClockBlocksTls' : 'ClockSkew';
      return report?.minutesAhead ? found(problem, { nodes: [name], aheadMs: report.minutesAhead * 60_000 }) : [];
    }),
    ...about('SecretsDiffer', distinct(secretMismatches(members).flat()).sort()),
    ...(clusters.length > 0 ? [found('ClustersShareName', { subjects: clusters })] : []),
    ...distinct(reports.flatMap(storeProblems)).map((problem) => found(problem)),
    ...NODE_PROBLEMS.flatMap(([field, problem, applies = isRunning]) => {
      const listed = new Set(reports.flatMap((report) => report[field]));
      return about(
        problem,
        namesOf(members, (member) => listed.has(member.name) && applies(member)),
      );
    }),
    ...distinct(noEndpoint.map(({ service }) => service)).flatMap((name) =>
      about('OwnerWithoutEndpoint', nodesIn(noEndpoint.filter(({ service }) => service === name)), { details: [name] }),
    ),
    ...about('OwnerWithoutTasks', nodesIn(noTasks), { details: distinct(noTasks.map(({ set }) => set)).sort() }),
    ...about('EntitiesUnreachable', blockedEnds(members, true)),
    ...about('PortUnreachable', blockedEnds(members, false)),
    ...about('DiscoveredUnreachable', nodesIn(reports.flatMap(({ discovered }) => discovered))),
    ...placementConditions(reports.flatMap(({ unmetRules }) => unmetRules)),
    ...taskConditions(reports, running),
    ...JOB_LISTS.flatMap((field) => {
      const [problem, subjectOf] = JOB_PROBLEMS[field];
      const subjects = distinct(reports.flatMap(({ jobs }) => jobs[field] ?? []).map(subjectOf));
      return subjects.length === 0 ? [] : [found(problem, { subjects })];
    }),
  ];
}

/** Returns one condition for each problem of each set. */
function taskConditions(reports: readonly HealthReport[], running: ReadonlySet<string>): Condition[] {
  const failing = reports.flatMap(({ tasks }) => tasks.failingTasks);
  return TASK_LISTS.flatMap((field) => {
    const [problem, reason = problem] = TASK_PROBLEMS[field];
    // Tasks stay in an avoided process if they fail in all others too.
    const hasMoved = ({ node, set }: MissingTasks): boolean =>
      !failing.some((one) => one.node === node && one.set === set);
    const items = reports
      .flatMap(({ tasks }) => tasks[field])
      .filter((item) => running.has(item.node) && (reason !== 'tasksMoved' || hasMoved(item)));
    return distinct(items.map(({ set }) => set).sort()).map((set) => {
      const nodes = distinct(items.filter((item) => item.set === set).map(({ node }) => node)).sort();
      return found(problem, { reason, subjects: [shellOperand(set)], nodes: field === 'undeclaredTasks' ? [] : nodes });
    });
  });
}

function storeProblems({ store, isMostlyHistory }: HealthReport): ProblemName[] {
  if (store === 'full') return [isMostlyHistory ? 'HistoryFull' : 'StoreFull'];
  if (store === 'low') return [isMostlyHistory ? 'HistoryNearlyFull' : 'StoreNearlyFull'];
  return store === 'alarm' ? ['StoreAlarm'] : [];
}

/** Attributes each blocked link to the end that has more of them, so that one firewall yields one subject. */
function blockedEnds(members: Members, ofEntities: boolean): string[] {
  const links = blockedPorts(members, ofEntities);
  const counts = new Map<string, number>();
  for (const { from, node } of links) for (const end of [from, node]) counts.set(end, (counts.get(end) ?? 0) + 1);
  return distinct(
    links.map(({ from, node }) => ((counts.get(from) ?? 0) > (counts.get(node) ?? 0) ? from : node)),
  ).sort();
}

/** The details have the form that `funkctl shards set` accepts. */
export function placementConditions(unmet: readonly UnmetRule[]): Condition[] {
  const format = ({ from, to, node }: UnmetRule): string =>
    `${from === to ? from : `${from}-${to}`}=${selectorText(node) ?? node}`;
  return RULE_PROBLEMS.flatMap((reason) => {
    const details = distinct(unmet.filter(({ problem }) => problem === reason).map(format));
    return details.length === 0 ? [] : [found('PlacementRuleUnmet', { reason, details })];
  });
}

function queueSubject({ namespace, name }: JobName): string {
  return `${shellOperand(namespace)} ${namespace.startsWith('-') ? shellWord(name) : shellOperand(name)}`;
}

function scheduleSubject({ namespace, name }: JobName): string {
  return shellOperand(recipePrefix(namespace, 'schedule', name).slice(0, -1));
}
