/** Computes the findings of `funkctl check` as a pure function of the nodes' responses. */
import type { ClusterMember, NodeStatus } from '../../src/client.ts';
import { formatDuration, formatExactDuration } from '../../src/model/text/durations.ts';
import type { MemberStatus } from '../../src/model/member.ts';
import { type Finding, list } from '../../src/model/health/finding.ts';
import {
  buildMemberFacts,
  isMissing,
  isReplicating,
  isServing,
  lacksApplication,
  type ListedMember,
  markDispensable,
  type MemberFacts,
} from '../../src/model/health/member-facts.ts';
import { PLAIN_CHECKS, PROBLEMS } from '../../src/model/health/problems.ts';
import { TAG_CLUSTER_ID } from '../../src/model/tags.ts';
import * as rules from '../../src/model/health/verdict.ts';

/** The result of a check. The values are listed in the order of the standard monitoring plugin exit codes. */
export type Grade = 'ok' | 'warning' | 'critical' | 'unknown';
export const GRADES: readonly Grade[] = ['ok', 'warning', 'critical', 'unknown'];

export interface Limits {
  readonly warning: number;
  readonly critical: number;
}

export interface Thresholds {
  /** Without it, the health rules decide, which accept a cluster that has only ever had one voter. */
  readonly spareVoters?: Limits | undefined;
  readonly unserved: Limits;
  readonly clock: Limits;
  readonly loopDelay: Limits;
  /** With `scalesWithLifetime`, the limits are lower for short-lived certificates. */
  readonly certificate: Limits & { readonly scalesWithLifetime?: boolean };
  /** Whether to leave out the line about queues and schedules. */
  readonly ignoreJobs?: boolean;
}

export interface NodeReading {
  readonly status: NodeStatus;
  /** The node's own tags, which can be newer than those in gossip. */
  readonly tags?: ClusterMember['tags'] | undefined;
  /** How far the node's clock is ahead of the local clock, with an uncertainty of half of `roundTripMs`. */
  readonly aheadMs: number;
  readonly roundTripMs: number;
}

export interface ClusterReading {
  /** The node that listed the members and the owners. */
  readonly nodeId?: string;
  readonly members: readonly ClusterMember[];
  /** The readings, keyed by node ID. Nodes that did not respond are omitted. */
  readonly nodes: ReadonlyMap<string, NodeReading>;
  /** The owners in the active shard map. Empty until the first map exists. */
  readonly owners: readonly { readonly nodeId: string; readonly boot: number; readonly shardCount: number }[];
}

export interface CheckResult {
  readonly name: string;
  readonly grade: Grade;
  readonly text: string;
  /** The measured value, or undefined if the finding is not numeric. Durations are in milliseconds. */
  readonly value?: number;
}

interface Line extends CheckResult {
  /** The nodes to act on, unless the grade is `ok`. */
  readonly about?: readonly string[];
}

export function runChecks(reading: ClusterReading, thresholds: Thresholds): readonly CheckResult[] {
  const nodes = [...reading.nodes.values()];
  const owned = reading.owners.map(({ nodeId, shardCount }) => [nodeId, shardCount] as const);
  const members = markDispensable(memberFacts(reading), owned, leaderOf(nodes));
  const lines: Line[] = [
    checkVoters(nodes, members, thresholds.spareVoters),
    checkShards(reading, members, thresholds.unserved),
    checkNodes(reading, members),
    checkDisks(members),
    checkClocks(nodes, thresholds.clock),
    checkLoopDelay(nodes, members, thresholds.loopDelay),
    checkCertificates(nodes, thresholds.certificate),
    checkVersions(nodes),
    checkApplications(members),
    ...Object.entries(PLAIN_CHECKS).map(([name, healthy]) => toCheck(name, [], healthy)),
    checkWaiting(nodes),
  ];
  const found = rules.nodeFindings(members);
  return lines
    .filter(({ name }) => name !== 'jobs' || thresholds.ignoreJobs !== true)
    .map(({ about = [], ...line }) => {
      const own = found.filter(({ problem }) => problem !== undefined && PROBLEMS[problem].check === line.name);
      const named = [...(line.grade === 'ok' ? [] : about), ...rules.affectedNodes(own, members)];
      const machines = joinSentences(rules.machineSentences(named, members));
      const result = withFindings(line, own);
      return machines === '' ? result : { ...result, text: `${result.text}. ${machines}` };
    });
}

/** Adds the findings that belong on a line, unless it already states them. */
function withFindings(line: CheckResult, findings: readonly Finding[]): CheckResult {
  const missing = findings.filter(({ text }) => !line.text.includes(joinSentences([text])));
  if (missing.length === 0) return line;
  const added = toCheck(line.name, missing, '');
  const text = line.grade === 'ok' ? added.text : `${line.text}. ${added.text}`;
  return { ...line, grade: worstGrade([line, added]), text };
}

/**
 * Builds the input for the health rules, which are shared with `top` and the console. A node's own status is preferred
 * to its tags because it is more recent.
 */
export function memberFacts({ members, nodes, nodeId = '' }: Omit<ClusterReading, 'owners'>): MemberFacts[] {
  const leader = leaderOf([...nodes.values()]);
  const clusterId = members.find(({ name }) => name === nodeId)?.tags[TAG_CLUSTER_ID];
  const listed = members.map(({ name, serfState, raftState, tags }): ListedMember => {
    const { status, tags: ownTags = tags } = nodes.get(name) ?? {};
    const isVoter = raftState === 'Voter';
    // A leader before version 0.4.0 does not report a voter that has lost contact with it.
    const isStalled = isVoter && leader !== '' && status?.leaderId === '';
    const known = status && { diskSpace: status.room, unfitReason: status.ailment, ...(isStalled && { isStalled }) };
    return {
      name,
      status: serfState as MemberStatus | '',
      isVoter,
      tag: (tag) => ownTags[tag],
      ...(known && { known }),
    };
  });
  return buildMemberFacts(listed, { node: nodeId, leader, clusterId });
}

/** Returns the leader, or an empty string. If funkctl cannot reach it, a lease that it granted proves that it works. */
function leaderOf(nodes: readonly NodeReading[]): string {
  const all = nodes.map(({ status }) => status);
  const isUnsurveyed = (name: string): boolean => name !== '' && all.every(({ nodeId }) => nodeId !== name);
  const leader = all.find(({ role }) => role === 'Leader')?.nodeId;
  return leader ?? all.find(({ holdsLease, leaderId }) => holdsLease && isUnsurveyed(leaderId))?.leaderId ?? '';
}

function toCheck(name: string, found: readonly Finding[], healthy: string): CheckResult {
  return { name, grade: gradeFor(found), text: joinSentences(found) || healthy };
}

/** Reports nodes that cannot make progress on their own, and clusters that share a name. */
function checkWaiting(nodes: readonly NodeReading[]): Line {
  const hasLeader = leaderOf(nodes) !== '';
  const waits = nodes.flatMap(({ status: { nodeId, waiting } }) => (waiting ? [{ nodeId, ...waiting }] : []));
  const conflict = waits.find(({ reason }) => reason === 'conflict');
  if (conflict !== undefined)
    return {
      name: 'progress',
      grade: 'critical',
      text: `${rules.CONFLICT_TEXT} On ${conflict.nodeId}: ${conflict.advice}`,
      about: [conflict.nodeId],
    };
  if (waits.length === 0) return { name: 'progress', grade: 'ok', text: 'no node is waiting' };
  const text = `${list(waits.map(({ nodeId, reason }) => `${nodeId} is waiting for ${reason}`))}: see funkctl status there`;
  return {
    name: 'progress',
    grade: hasLeader ? 'warning' : 'critical',
    text,
    about: waits.map(({ nodeId }) => nodeId),
  };
}

/** Returns the grade for findings that do not have a configurable threshold. */
function gradeFor(found: readonly Finding[]): Grade {
  if (found.some(({ severity }) => severity === 'fault')) return 'critical';
  return found.some(({ severity }) => severity === 'warning') ? 'warning' : 'ok';
}

/** Joins the sentences and drops the final period, because the summary line separates findings with semicolons. */
function joinSentences(sentences: readonly (string | Finding)[]): string {
  return sentences
    .map((sentence) => (typeof sentence === 'string' ? sentence : sentence.text))
    .join(' ')
    .replace(/\.$/, '');
}

/** Returns the worst grade. `unknown` ranks below `warning` and `critical`, so that it cannot hide them. */
export function worstGrade(findings: readonly CheckResult[]): Grade {
  const order: readonly Grade[] = ['ok', 'unknown', 'warning', 'critical'];
  return findings.reduce<Grade>(
    (worst, { grade }) => (order.indexOf(grade) > order.indexOf(worst) ? grade : worst),
    'ok',
  );
}

function above(value: number, { warning, critical }: Limits): Grade {
  return value >= critical ? 'critical' : value >= warning ? 'warning' : 'ok';
}

function below(value: number, { warning, critical }: Limits): Grade {
  return value < critical ? 'critical' : value < warning ? 'warning' : 'ok';
}

/**
 * Checks the voters as the leader sees them. If there is no leader, it uses the view of the node that reports the most
 * voters as down.
 */
function checkVoters(
  nodes: readonly NodeReading[],
  members: readonly MemberFacts[],
  limits: Limits | undefined,
): CheckResult {
  const leader = leaderOf(nodes);
  const hasLeader = leader !== '';
  const all = nodes.map(({ status }) => status).filter(({ voterCount }) => voterCount > 0);
  const [first] = all.toSorted(
    (a, b) => Number(b.role === 'Leader') - Number(a.role === 'Leader') || b.votersDown - a.votersDown,
  );
  if (first === undefined && nodes.some(({ status }) => status.role === 'Leader'))
    return { name: 'voters', grade: 'ok', text: 'a standalone etcd holds the votes' };
  if (first === undefined) return { name: 'voters', grade: 'unknown', text: 'no node reported the list of voters' };
  const { voterCount } = first;
  const votersDown = Math.max(first.votersDown, members.filter((one) => one.isVoter && !isReplicating(one)).length);
  const spare = rules.toleratedFailures(voterCount, votersDown);
  const redundancy = rules.redundancyFindings({ members, leader });
  const down = members.filter(({ isVoter, status }) => isVoter && status !== 'alive').map(({ name }) => name);
  // A node that has lost quorum knows which voters are missing before gossip detects their failure.
  const missing = !hasLeader && first.waiting?.reason === 'quorum' ? first.waiting.nodes : spare < 0 ? down : [];
  const sentences: (string | Finding)[] = [];
  if (missing.length > 0) sentences.push(rules.noQuorumText(missing, voterCount));
  else {
    if (!hasLeader) sentences.push(first.waiting ? 'No leader.' : rules.NO_LEADER_TEXT);
    if (votersDown > 0)
      sentences.push(...rules.downVoterFindings(down, spare, { leader: first.leaderId, members }), ...redundancy);
    else if (spare === 0) sentences.push(rules.noToleranceText(voterCount));
  }
  const machines = rules.onMachines(down, members);
  const removal = spare < 0 ? '' : rules.removalAdvice(down, leader);
  if (!hasLeader && first.waiting) sentences.push(rules.sentence(first.waiting.advice));
  else if (machines !== '')
    sentences.push(`Restart ${down.length === 1 ? 'the voter' : 'the voters'}${machines}.${removal}`);
  const text = joinSentences(sentences) || `${Math.max(0, spare)} of ${voterCount} voters can fail`;
  // An older leader does not report that it is the last voter.
  const hasShrunk = redundancy.length > 0 || (first.shrunkFrom > 2 && first.minVoters !== 1);
  const wanted = { warning: voterCount === 1 && !hasShrunk ? 0 : 1, critical: 0 };
  const grade = below(spare, limits ?? wanted);
  const isDegraded = limits === undefined && grade === 'ok' && down.length > 0;
  return { name: 'voters', grade: !hasLeader ? 'critical' : isDegraded ? 'warning' : grade, text, value: spare };
}

function checkShards({ owners, nodes }: ClusterReading, members: readonly MemberFacts[], limits: Limits): CheckResult {
  if (owners.length === 0)
    return { ...toCheck('shards', rules.unassignedFindings(members), 'there is no shard map'), value: 0 };
  // The leader would have moved the shards of a node that had stopped renewing its lease.
  const hasLeader = leaderOf([...nodes.values()]) !== '';
  const presumed = new Set(members.filter((member) => hasLeader && isServing(member)).map(({ name }) => name));
  const loading = new Map(members.map(({ name, report }) => [name, report?.loading ?? 0]));
  const unhealthy = new Set(members.filter(lacksApplication).map(({ name }) => name));
  const idle = owners.flatMap(({ nodeId, boot, shardCount }) => {
    const status = nodes.get(nodeId)?.status;
    const hasLease = status === undefined ? presumed.has(nodeId) : status.boot === boot && status.holdsLease;
    const count = hasLease && !unhealthy.has(nodeId) ? Math.min(shardCount, loading.get(nodeId) ?? 0) : shardCount;
    return count > 0 ? [{ nodeId, count }] : [];
  });
  const unserved = idle.reduce((sum, { count }) => sum + count, 0);
  const total = owners.reduce((sum, { shardCount }) => sum + shardCount, 0);
  const text =
    unserved === 0
      ? 'all shards are served'
      : `${rules.unservedText(unserved, total)} They are owned by ${list(idle.map((owner) => owner.nodeId))}`;
  return { name: 'shards', grade: above(unserved, limits), text, value: unserved };
}

function checkNodes({ members, nodes }: ClusterReading, facts: readonly MemberFacts[]): CheckResult {
  const failed = rules.failedMemberFindings(facts);
  const silent = members
    .filter(
      ({ name, serfState, managementAddress }) => serfState === 'alive' && managementAddress !== '' && !nodes.has(name),
    )
    .map(({ name }) => name);
  const pending = silent.length === 0 ? [] : [`${list(silent)} did not respond to funkctl.`];
  const responding = nodes.size === 1 ? '1 node responds' : `${nodes.size} nodes respond`;
  const dispensable = facts.filter(({ isDispensable }) => isDispensable).length;
  const note = `, and ${dispensable} failed ${dispensable === 1 ? 'member is' : 'members are'} no longer needed`;
  return {
    name: 'nodes',
    grade: silent.length > 0 ? 'warning' : gradeFor(failed),
    text: joinSentences([...failed, ...pending]) || `${responding}${dispensable === 0 ? '' : note}`,
    value: facts.filter(isMissing).length + silent.length,
  };
}

function checkDisks(members: readonly MemberFacts[]): CheckResult {
  const found = rules.diskFindings(members);
  const value = members.flatMap((member) => rules.diskFindings([member])).length;
  return { name: 'disk', grade: gradeFor(found), text: joinSentences(found) || 'all disks have free space', value };
}

function checkClocks(nodes: readonly NodeReading[], limits: Limits): Line {
  const ahead = nodes.toSorted((a, b) => a.aheadMs - b.aheadMs);
  const slow = ahead[0];
  const fast = ahead.at(-1);
  if (slow === undefined || fast === undefined || slow === fast)
    return { name: 'clocks', grade: 'ok', text: 'there is no other node to compare with', value: 0 };
  // Subtract the part of the difference that network latency could account for.
  const apart = Math.max(0, Math.round(fast.aheadMs - slow.aheadMs - (fast.roundTripMs + slow.roundTripMs) / 2));
  const text =
    apart === 0
      ? 'no measurable difference'
      : `the clock on ${fast.status.nodeId} is ${formatDuration(apart)} ahead of the clock on ${slow.status.nodeId}`;
  return {
    name: 'clocks',
    grade: above(apart, limits),
    text,
    value: apart,
    about: [fast.status.nodeId, slow.status.nodeId],
  };
}

function checkLoopDelay(nodes: readonly NodeReading[], members: readonly MemberFacts[], limits: Limits): Line {
  const worst = nodes.toSorted((a, b) => b.status.loopDelayMs - a.status.loopDelayMs)[0];
  const delay = Math.round(worst?.status.loopDelayMs ?? 0);
  const where = worst === undefined ? '' : `, on ${worst.status.nodeId}`;
  const largest = `the largest event loop delay is ${formatExactDuration(delay)}${where}`;
  const overload = joinSentences(rules.overloadFindings(members));
  const text = overload === '' ? largest : `${overload} (${largest})`;
  return { name: 'loop', grade: above(delay, limits), text, value: delay, about: worst ? [worst.status.nodeId] : [] };
}

function checkCertificates(nodes: readonly NodeReading[], limits: Thresholds['certificate']): Line {
  const results = nodes
    .filter(({ status }) => status.certificateEndsInMs !== 0)
    .map(({ status }) => checkCertificate(status, limits))
    .sort((a, b) => a.value - b.value);
  const [first] = results;
  if (first === undefined) return { name: 'certificates', grade: 'ok', text: 'the nodes do not use certificates' };
  const [worst = first] = results.toSorted((a, b) => GRADES.indexOf(b.grade) - GRADES.indexOf(a.grade));
  return { ...worst, value: first.value };
}

function checkCertificate(status: NodeStatus, limits: Thresholds['certificate']): Required<Line> {
  const { nodeId: node, certificateEndsInMs: leftMs, certificateIsOverdue: isOverdue, expiringCa } = status;
  const isScaled = limits.scalesWithLifetime === true && status.certificateLifetimeMs > 0;
  const lifetimeMs = isScaled ? status.certificateLifetimeMs : Number.POSITIVE_INFINITY;
  const grade = below(leftMs, {
    warning: Math.min(limits.warning, lifetimeMs / 4),
    critical: Math.min(limits.critical, lifetimeMs / 12),
  });
  const found = rules.certificateFindings({ node, certificate: { leftMs, isOverdue, expiringCa } });
  const text = joinSentences(found) || `the next certificate to expire is on ${node}, in ${formatDuration(leftMs)}`;
  return {
    name: 'certificates',
    grade: grade === 'ok' && isOverdue ? 'warning' : grade,
    text,
    value: leftMs,
    about: [node],
  };
}

function checkVersions(nodes: readonly NodeReading[]): CheckResult {
  const versions = [...new Set(nodes.map(({ status }) => status.version || 'an older version'))].sort();
  const grade = versions.length > 1 ? 'warning' : 'ok';
  return { name: 'versions', grade, text: `nodes run ${versions.join(', ')}`, value: versions.length };
}

function checkApplications(members: readonly MemberFacts[]): CheckResult {
  const found = rules.applicationFindings(members);
  const text = joinSentences(found) || 'no application check is failing';
  const value = members.flatMap((member) => rules.applicationFindings([member])).length;
  return { name: 'applications', grade: gradeFor(found), text, value };
}
