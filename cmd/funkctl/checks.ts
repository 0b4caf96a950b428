/** Measures and grades the lines of `funkctl check`, as a pure function of the nodes' responses. */
import type { ClusterMember, NodeStatus } from '../../src/client.ts';
import { failedMemberFindings } from '../../src/model/health/absent-members.ts';
import { withoutSilentPeers } from '../../src/model/health/causes.ts';
import { type Finding, findingFor, list } from '../../src/model/health/finding.ts';
import {
  buildMemberFacts,
  isMissing,
  isReplicating,
  isServing,
  lacksApplication,
  markDispensable,
  type MemberFacts,
} from '../../src/model/health/member-facts.ts';
import { PLAIN_CHECKS } from '../../src/model/health/problems.ts';
import * as rules from '../../src/model/health/verdict.ts';
import { TAG_CLUSTER_ID } from '../../src/model/gossip/tags.ts';
import { formatDuration, formatExactDuration } from '../../src/model/text/durations.ts';
import {
  buildReport,
  type CheckReport,
  type CheckResult,
  type Grade,
  gradeFor,
  GRADES,
  type Line,
} from './check-report.ts';
import { certificateOf, listedMember } from './cluster-facts.ts';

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

export function runChecks(reading: ClusterReading, thresholds: Thresholds): CheckReport {
  const nodes = [...reading.nodes.values()];
  const leader = leaderOf(nodes);
  const owned = reading.owners.map(({ nodeId, shardCount }) => [nodeId, shardCount] as const);
  const members = withoutSilentPeers(markDispensable(memberFacts(reading), owned, leader));
  const idle = idleOwners(reading, members);
  const witness = chooseWitness(nodes);
  // With a standalone etcd, no node has a list of voters.
  const observer = witness ?? nodes.find(({ status }) => status.waiting)?.status;
  const facts: rules.ClusterFacts = {
    node: observer?.nodeId ?? '',
    // The state of one node says nothing about the cluster.
    state: witness === undefined ? 'Starting' : 'Operational',
    stateForMs: witness?.stateForMs ?? 0,
    leader,
    members,
    shardCount: owned.reduce((sum, [, count]) => sum + count, 0),
    unserved: idle.reduce((sum, { count }) => sum + count, 0),
    idleOwners: idle.map(({ nodeId }) => nodeId),
    isMoving: false,
    waiting: (leader === '' && observer?.waiting) || undefined,
    certificate: undefined,
    restarting: witness?.restartPermit?.nodeId,
  };
  const lines: Line[] = [
    checkVoters(witness, nodes, facts, thresholds.spareVoters),
    checkShards(facts, thresholds.unserved),
    checkNodes(reading, members),
    countFindings('disk', rules.diskFindings, members, 'all disks have free space'),
    checkClocks(nodes, thresholds.clock),
    checkLoopDelay(nodes, thresholds.loopDelay),
    checkCertificates(nodes, thresholds.certificate),
    checkVersions(nodes),
    countFindings('applications', rules.applicationFindings, members, 'no application check is failing'),
    ...Object.entries(PLAIN_CHECKS).map(([name, text]): Line => ({ name, grade: 'ok', text })),
    checkWaiting(nodes, facts),
  ].filter(({ name }) => name !== 'jobs' || thresholds.ignoreJobs !== true);
  return buildReport(lines, facts);
}

/** Builds the input for the health rules. A node's own status is preferred to its tags because it is more recent. */
export function memberFacts({ members, nodes, nodeId = '' }: Omit<ClusterReading, 'owners'>): MemberFacts[] {
  const leader = leaderOf([...nodes.values()]);
  const clusterId = members.find(({ name }) => name === nodeId)?.tags[TAG_CLUSTER_ID];
  const listed = members.map((member) => {
    const { status, tags = member.tags } = nodes.get(member.name) ?? {};
    // A leader before version 0.4.0 does not report a voter that has lost contact with it.
    const isStalled = member.raftState === 'Voter' && leader !== '' && status?.leaderId === '';
    const known = status && { diskSpace: status.room, unfitReason: status.ailment, ...(isStalled && { isStalled }) };
    return listedMember({ ...member, tags }, known);
  });
  return buildMemberFacts(listed, { node: nodeId, leader, clusterId });
}

/** Returns the status of the leader or, if there is none, of the node that reports the most voters as down. */
function chooseWitness(nodes: readonly NodeReading[]): NodeStatus | undefined {
  return nodes
    .map(({ status }) => status)
    .filter(({ voterCount }) => voterCount > 0)
    .sort((a, b) => Number(b.role === 'Leader') - Number(a.role === 'Leader') || b.votersDown - a.votersDown)[0];
}

/** Returns the leader, or an empty string. If funkctl cannot reach it, a lease that it granted proves that it works. */
function leaderOf(nodes: readonly NodeReading[]): string {
  const all = nodes.map(({ status }) => status);
  const isUnsurveyed = (name: string): boolean => name !== '' && all.every(({ nodeId }) => nodeId !== name);
  const leader = all.find(({ role }) => role === 'Leader')?.nodeId;
  return leader ?? all.find(({ holdsLease, leaderId }) => holdsLease && isUnsurveyed(leaderId))?.leaderId ?? '';
}

/** Reports nodes that cannot make progress on their own, and clusters that share a name. */
function checkWaiting(nodes: readonly NodeReading[], { leader, members, node, waiting }: rules.ClusterFacts): Line {
  const name = 'progress';
  const waits = nodes.flatMap(({ status }) => (status.waiting ? [{ node: status.nodeId, ...status.waiting }] : []));
  const conflict = waits.find(({ reason }) => reason === 'conflict');
  if (conflict !== undefined) {
    const advice = `on ${conflict.node}: ${conflict.advice}`;
    const found =
      waiting?.reason === 'conflict' ? [] : rules.waitFindings({ node, members, waiting: { ...conflict, advice } });
    return { name, grade: 'critical', text: advice, found };
  }
  const [first, second] = waits;
  if (first === undefined) return { name, grade: 'ok', text: 'no node is waiting' };
  const text = `${list(waits.map((wait) => `${wait.node} is waiting for ${wait.reason}`))}.`;
  const finding = findingFor(
    'Waiting',
    text,
    waits.map((wait) => wait.node),
  );
  const found = [second === undefined ? { ...finding, advice: rules.sentence(first.advice) } : finding];
  const isReported =
    waiting !== undefined && waits.length === 1 && waiting.reason !== 'quorum' && waiting.reason !== 'leader';
  return { name, grade: leader === '' ? 'critical' : 'warning', text, found: isReported ? [] : found };
}

function above(value: number, { warning, critical }: Limits): Grade {
  return value >= critical ? 'critical' : value >= warning ? 'warning' : 'ok';
}

function below(value: number, { warning, critical }: Limits): Grade {
  return value < critical ? 'critical' : value < warning ? 'warning' : 'ok';
}

function checkVoters(
  witness: NodeStatus | undefined,
  nodes: readonly NodeReading[],
  facts: rules.ClusterFacts,
  limits: Limits | undefined,
): Line {
  const { leader, members } = facts;
  if (witness === undefined && nodes.some(({ status }) => status.role === 'Leader'))
    return { name: 'voters', grade: 'ok', text: 'a standalone etcd holds the votes' };
  if (witness === undefined) return { name: 'voters', grade: 'unknown', text: 'no node reported the list of voters' };
  const { voterCount } = witness;
  const votersDown = Math.max(witness.votersDown, members.filter((one) => one.isVoter && !isReplicating(one)).length);
  const spare = rules.toleratedFailures(voterCount, votersDown);
  const text =
    spare === 0 && votersDown === 0
      ? rules.noToleranceText(voterCount)
      : `${Math.max(0, spare)} of ${voterCount} voters can fail`;
  // An older leader does not report that it is the last voter.
  const hasShrunk = rules.redundancyFindings(facts).length > 0 || (witness.shrunkFrom > 2 && witness.minVoters !== 1);
  const grade = below(spare, limits ?? { warning: voterCount === 1 && !hasShrunk ? 0 : 1, critical: 0 });
  const isDegraded =
    limits === undefined && grade === 'ok' && members.some((one) => one.isVoter && one.status !== 'alive');
  if (leader === '') return { name: 'voters', grade: 'critical', text: 'there is no leader', value: spare };
  return { name: 'voters', grade: isDegraded ? 'warning' : grade, text, value: spare };
}

/** Returns the owners that do not serve all their shards, each with the number of those. */
function idleOwners(
  { owners, nodes }: ClusterReading,
  members: readonly MemberFacts[],
): { nodeId: string; count: number }[] {
  // The leader would have moved the shards of a node that had stopped renewing its lease.
  const hasLeader = leaderOf([...nodes.values()]) !== '';
  const presumed = new Set(members.filter((member) => hasLeader && isServing(member)).map(({ name }) => name));
  const loading = new Map(members.map(({ name, report }) => [name, report?.loading ?? 0]));
  const unhealthy = new Set(members.filter(lacksApplication).map(({ name }) => name));
  return owners.flatMap(({ nodeId, boot, shardCount }) => {
    const status = nodes.get(nodeId)?.status;
    const hasLease = status === undefined ? presumed.has(nodeId) : status.boot === boot && status.holdsLease;
    const count = hasLease && !unhealthy.has(nodeId) ? Math.min(shardCount, loading.get(nodeId) ?? 0) : shardCount;
    return count > 0 ? [{ nodeId, count }] : [];
  });
}

function checkShards({ shardCount, unserved, leader, members }: rules.ClusterFacts, limits: Limits): Line {
  const name = 'shards';
  if (shardCount === 0) {
    const found = rules.unassignedFindings(members);
    return { name, grade: gradeFor(found), text: 'there is no shard map', value: 0, found: leader === '' ? found : [] };
  }
  const text = unserved === 0 ? 'all shards are served' : `${unserved} of ${shardCount} shards are not served`;
  // Without a leader, the health rules do not look at the shards.
  const found = unserved > 0 && leader === '' ? [{ ...findingFor('ShardsUnserved', `${text}.`), advice: '' }] : [];
  return { name, grade: above(unserved, limits), text, value: unserved, found };
}

function checkNodes({ members, nodes }: ClusterReading, facts: readonly MemberFacts[]): Line {
  const silent = members
    .filter(
      ({ name, serfState, managementAddress }) => serfState === 'alive' && managementAddress !== '' && !nodes.has(name),
    )
    .map(({ name }) => name);
  const found = failedMemberFindings(facts.filter(({ isVoter }) => isVoter));
  const advice = 'Check that the node is running, and that this machine can reach its management port.';
  if (silent.length > 0)
    found.push({ ...findingFor('MemberDown', `${list(silent)} did not respond to funkctl.`, silent), advice });
  const responding = nodes.size === 1 ? '1 node responds' : `${nodes.size} nodes respond`;
  const dispensable = facts.filter(({ isDispensable }) => isDispensable).length;
  const note = `, and ${dispensable} failed ${dispensable === 1 ? 'member is' : 'members are'} no longer needed`;
  const value = facts.filter(isMissing).length + silent.length;
  return {
    name: 'nodes',
    grade: value > 0 ? 'warning' : 'ok',
    text: `${responding}${dispensable === 0 ? '' : note}`,
    value,
    found,
  };
}

/** Returns a line that counts the members' findings, which also grade it. */
function countFindings(
  name: string,
  find: (members: readonly MemberFacts[]) => readonly Finding[],
  members: readonly MemberFacts[],
  healthy: string,
): Line {
  return { name, grade: 'ok', text: healthy, value: members.flatMap((member) => find([member])).length };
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

function checkLoopDelay(nodes: readonly NodeReading[], limits: Limits): Line {
  const worst = nodes.toSorted((a, b) => b.status.loopDelayMs - a.status.loopDelayMs)[0];
  const delay = Math.round(worst?.status.loopDelayMs ?? 0);
  const where = worst === undefined ? '' : `, on ${worst.status.nodeId}`;
  const text = `the largest event loop delay is ${formatExactDuration(delay)}${where}`;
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

function checkCertificate(status: NodeStatus, limits: Thresholds['certificate']): Line & { readonly value: number } {
  const { nodeId: node, certificateEndsInMs: leftMs, certificateIsOverdue: isOverdue } = status;
  const isScaled = limits.scalesWithLifetime === true && status.certificateLifetimeMs > 0;
  const lifetimeMs = isScaled ? status.certificateLifetimeMs : Number.POSITIVE_INFINITY;
  const grade = below(leftMs, {
    warning: Math.min(limits.warning, lifetimeMs / 4),
    critical: Math.min(limits.critical, lifetimeMs / 12),
  });
  const found = rules.certificateFindings({ node, certificate: certificateOf(status) });
  const text = `the next certificate to expire is on ${node}, in ${formatDuration(leftMs)}`;
  return {
    name: 'certificates',
    grade: grade === 'ok' && isOverdue ? 'warning' : grade,
    text,
    value: leftMs,
    about: [node],
    found,
  };
}

function checkVersions(nodes: readonly NodeReading[]): CheckResult {
  const versions = [...new Set(nodes.map(({ status }) => status.version || 'an older version'))].sort();
  const grade = versions.length > 1 ? 'warning' : 'ok';
  return { name: 'versions', grade, text: `nodes run ${versions.join(', ')}`, value: versions.length };
}
