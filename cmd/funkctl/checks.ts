/** Turns the nodes' responses into the facts that the health rules judge, and measures the lines of `funkctl check`. */
import type { ClusterMember, NodeStatus } from '../../src/client.ts';
import {
  clockSpread,
  type ClusterFacts,
  spareVoters,
  type Thresholds,
  votersOf,
} from '../../src/model/health/cluster-facts.ts';
import {
  buildMemberFacts,
  countUnserved,
  isMissing,
  isReplicating,
  isRunning,
  markDispensable,
  type MemberFacts,
} from '../../src/model/health/member-facts.ts';
import { PLAIN_CHECKS, type ProblemName } from '../../src/model/health/problems.ts';
import { findConditions } from '../../src/model/health/rules.ts';
import { listNodes, noToleranceText, versionsText } from '../../src/model/health/sentences.ts';
import { TAG_CLUSTER_ID, TAG_ROLE } from '../../src/model/gossip/tags.ts';
import { groupBySecrets } from '../../src/model/security/secret-change.ts';
import { formatDuration, formatExactDuration } from '../../src/model/text/durations.ts';
import { NodeNames } from '../../src/model/text/node-names.ts';
import { buildReport, type CheckReport, type Line } from './check-report.ts';
import { certificateOf, listedMember } from './cluster-facts.ts';

export interface CheckOptions extends Thresholds {
  /** Whether to leave out the line about tasks, queues and schedules. */
  readonly ignoreJobs?: boolean;
}

export interface NodeReading {
  readonly status: NodeStatus;
  /** The node's own tags, which can be newer than those in gossip. */
  readonly tags?: ClusterMember['tags'] | undefined;
  readonly aheadMs: number;
  readonly roundTripMs: number;
}

export interface ClusterReading {
  /** The node that listed the members and the owners. */
  readonly nodeId?: string;
  readonly members: readonly ClusterMember[];
  /** The readings, keyed by node ID. Nodes that did not respond are omitted. */
  readonly nodes: ReadonlyMap<string, NodeReading>;
  /**
   * The nodes that this machine cannot reach, although nothing shows that they are down. They have a reading if the
   * connected node has forwarded the call.
   */
  readonly remote?: ReadonlySet<string>;
  /** The owners in the active shard map. Empty until the first map exists. */
  readonly owners: readonly { readonly nodeId: string; readonly boot: number; readonly shardCount: number }[];
}

export function runChecks(reading: ClusterReading, options: CheckOptions): CheckReport {
  const facts = surveyFacts(reading, options);
  const all = findConditions(facts);
  const names = new NodeNames(facts.members);
  const affected = (...problems: ProblemName[]): number =>
    all.reduce((sum, { problem, nodes }) => sum + (problem && problems.includes(problem) ? nodes.length : 0), 0);
  const lines: Line[] = [
    votersLine(facts),
    {
      name: 'shards',
      text: facts.shardCount === 0 ? 'there is no shard map' : 'all shards are served',
      value: facts.unserved,
    },
    nodesLine(facts, reading, names),
    { name: 'disk', text: 'all disks have free space', value: affected('DiskFull', 'DiskLow', 'DiskStalled') },
    clocksLine(facts, names),
    loopLine(facts, names),
    certificatesLine(facts, names),
    ...secretLines(facts, reading, names),
    {
      name: 'versions',
      text: versionsText(facts),
      value: new Set(facts.survey.nodes.map(({ version }) => version)).size,
    },
    { name: 'applications', text: 'no application check is failing', value: affected('ApplicationUnhealthy') },
    ...Object.entries(PLAIN_CHECKS).map(([name, text]) => ({ name, text })),
  ];
  return buildReport(
    lines.filter(({ name }) => name !== 'jobs' || !options.ignoreJobs),
    all,
    facts,
  );
}

type SurveyFacts = ClusterFacts & Required<Pick<ClusterFacts, 'survey'>>;

function surveyFacts(reading: ClusterReading, thresholds: Thresholds): SurveyFacts {
  const statuses = [...reading.nodes.values()].map(({ status }) => status);
  const leader = leaderOf(reading);
  const owned = reading.owners.map(({ nodeId, shardCount }) => [nodeId, shardCount] as const);
  const members = markDispensable(memberFacts(reading), owned, leader);
  // The cluster's state comes from the leader or, if there is none, from the node that reports the most voters as down.
  const [source] = statuses
    .filter(({ voterCount }) => voterCount > 0)
    .sort((a, b) => Number(b.role === 'Leader') - Number(a.role === 'Leader') || b.votersDown - a.votersDown);
  // With a standalone etcd, no node has a list of voters.
  const observer = source ?? statuses.find(({ waiting }) => waiting);
  const isSilent = ({ name, serfState, managementAddress }: ClusterMember): boolean =>
    serfState === 'alive' && managementAddress !== '' && !reading.nodes.has(name) && !reading.remote?.has(name);
  const nodes = [...reading.nodes.values()].map(({ status, aheadMs, roundTripMs }) => ({
    node: status.nodeId,
    waiting: status.waiting ?? undefined,
    certificate: certificateOf(status),
    loopDelayMs: Math.round(status.loopDelayMs),
    version: status.version,
    aheadMs,
    roundTripMs,
  }));
  return {
    node: observer?.nodeId ?? '',
    // The state of one node says nothing about the cluster.
    state: source === undefined ? 'Starting' : 'Operational',
    stateForMs: source?.stateForMs ?? 0,
    leader,
    members,
    shardCount: owned.reduce((sum, [, count]) => sum + count, 0),
    unserved: countUnserved(members, owned),
    isMoving: false,
    waiting: observer?.waiting ?? undefined,
    certificate: undefined,
    restarting: source?.restartPermit?.nodeId,
    survey: { nodes, silent: reading.members.filter(isSilent).map(({ name }) => name) },
    thresholds,
  };
}

/** A node's own status is preferred to its tags and to the leader's report, because it is more recent. */
export function memberFacts(reading: ClusterReading): MemberFacts[] {
  const { members, nodes, owners, nodeId = '' } = reading;
  const leader = leaderOf(reading);
  const clusterId = members.find(({ name }) => name === nodeId)?.tags[TAG_CLUSTER_ID];
  const boots = new Map(owners.filter(({ shardCount }) => shardCount > 0).map((owner) => [owner.nodeId, owner.boot]));
  const listed = members.map((member) => {
    const { status, tags = member.tags } = nodes.get(member.name) ?? {};
    // A leader would have moved the shards of a node that funkctl cannot reach, if it had stopped renewing its lease.
    const hasLease = status ? status.holdsLease && status.boot === boots.get(member.name) : leader !== '';
    return listedMember(
      { ...member, tags },
      {
        lacksLease: boots.has(member.name) && !hasLease,
        // `--loop-delay` judges the delay that the node has measured, in place of the node's own verdict.
        ...(status && { diskSpace: status.room, unfitReason: status.ailment === 'loop' ? '' : status.ailment }),
        ...(member.raftState === 'Voter' && leader !== '' && status?.leaderId === '' && { isStalled: true }),
      },
    );
  });
  return buildMemberFacts(listed, { node: nodeId, leader, clusterId });
}

/** Returns the leader, or an empty string. If funkctl cannot reach it, a lease that it granted proves that it works. */
function leaderOf({ nodes }: ClusterReading): string {
  const all = [...nodes.values()].map(({ status }) => status);
  const leader = all.find(({ role }) => role === 'Leader')?.nodeId;
  return (
    leader ?? all.find(({ holdsLease, leaderId }) => holdsLease && leaderId && !nodes.has(leaderId))?.leaderId ?? ''
  );
}

function votersLine(facts: ClusterFacts): Line {
  const name = 'voters';
  const voters = votersOf(facts);
  const value = spareVoters(facts);
  if (facts.leader === '')
    return { name, text: 'no responding node knows a leader', isUnknown: true, ...(voters.length > 0 && { value }) };
  if (voters.length === 0) return { name, text: 'a standalone etcd holds the votes' };
  if (value === 0 && voters.every(isReplicating))
    return { name, text: noToleranceText(voters.length).slice(0, -1), value };
  return { name, text: `${Math.max(0, value)} of ${voters.length} voters can fail`, value };
}

function nodesLine(
  { members, survey: { nodes, silent } }: SurveyFacts,
  reading: ClusterReading,
  names: NodeNames,
): Line {
  const responding = nodes.length === 1 ? '1 node responds' : `${nodes.length} nodes respond`;
  const dispensable = members.filter(({ isDispensable }) => isDispensable).length;
  const note = `, and ${dispensable} failed ${dispensable === 1 ? 'member is' : 'members are'} no longer needed`;
  const value = members.filter(isMissing).length + silent.length;
  const aside = remoteText(reading, names);
  const isUnknown = [...(reading.remote ?? [])].some((node) => !reading.nodes.has(node));
  const text = `${responding}${dispensable === 0 ? '' : note}`;
  return { name: 'nodes', text, value, isUnknown, ...(aside && { aside }) };
}

function remoteText({ remote = new Set(), nodes }: ClusterReading, names: NodeNames): string {
  const all = [...remote].sort();
  if (all.length === 0) return '';
  const unread = all.filter((node) => !nodes.has(node));
  const start = `this machine cannot reach ${listNodes(all, names)}`;
  if (unread.length === 0) return `${start}, so the connected node forwarded the calls`;
  return `${start}, and knows ${listNodes(unread, names)} only from gossip`;
}

/** Says whether the next step of a change is safe. A node that cannot report its secrets is unknown, not wrong. */
function secretLines({ members }: SurveyFacts, reading: ClusterReading, names: NodeNames): Line[] {
  const name = 'secret';
  const [group] = groupBySecrets(members.filter(isRunning));
  if (group === undefined) return [];
  const funknodes = new Set(reading.members.filter(({ tags }) => TAG_ROLE in tags).map((member) => member.name));
  // A spare that a step has cut off looks like one that has failed, and that the cluster no longer needs.
  const mayBeCutOff = (one: MemberFacts): boolean =>
    one.status === 'failed' && one.secrets !== undefined && one.secrets.ids.join() !== group.ids.join();
  const isExpected = (one: MemberFacts): boolean =>
    one.isVoter || (funknodes.has(one.name) && (isRunning(one) || isMissing(one) || mayBeCutOff(one)));
  const unknown = members.filter((one) => isExpected(one) && !(isRunning(one) && one.secrets)).map((one) => one.name);
  const except = unknown.length === 0 ? '' : `, apart from ${listNodes(unknown, names)}, whose secret is unknown`;
  if (group.ids.length === 1) return [{ name, text: `all nodes have the same secret${except}` }];
  const state = group.step === undefined ? 'have the same two secrets' : `have done step ${group.step} of the change`;
  if (unknown.length === 0)
    return [{ name, text: `all nodes ${state}, so the next step is safe once all clients have` }];
  const why = 'a node reports no secret while it is down, is older than 0.12.0, or has joined with a token';
  const text = `the next step may not be safe: check FUNKNODE_SECRET on ${listNodes(unknown, names)} (${why}); the others ${state}`;
  return [{ name, text, isUnknown: true }];
}

function clocksLine(facts: ClusterFacts, names: NodeNames): Line {
  const spread = clockSpread(facts);
  if (spread === undefined) return { name: 'clocks', text: 'there is no other node to compare with', value: 0 };
  const value = Math.abs(spread.aheadMs);
  const apart = `the largest difference is ${formatDuration(value)}, on ${names.nameOf(spread.odd)}`;
  return { name: 'clocks', text: value === 0 ? 'no measurable difference' : apart, value };
}

function loopLine({ survey }: SurveyFacts, names: NodeNames): Line {
  const [worst] = survey.nodes.toSorted((a, b) => (b.loopDelayMs ?? 0) - (a.loopDelayMs ?? 0));
  const value = worst?.loopDelayMs ?? 0;
  const where = worst === undefined ? '' : `, on ${names.nameOf(worst.node)}`;
  return { name: 'loop', text: `the largest event loop delay is ${formatExactDuration(value)}${where}`, value };
}

function certificatesLine({ survey }: SurveyFacts, names: NodeNames): Line {
  const [next] = survey.nodes
    .flatMap(({ node, certificate }) => (certificate ? [{ node, ...certificate }] : []))
    .sort((a, b) => a.leftMs - b.leftMs);
  if (next === undefined) return { name: 'certificates', text: 'the nodes do not use certificates' };
  const text = `the next certificate to expire is on ${names.nameOf(next.node)}, in ${formatDuration(next.leftMs)}`;
  return { name: 'certificates', text, value: next.leftMs };
}
