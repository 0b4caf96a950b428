/** What the health rules know about each member: its gossip state, corrected by what the nodes have observed. */
import { formatEndpoint, parseEndpoint } from '../endpoint.ts';
import { frozenNodes, type HealthReport, type NodePort, parseHealthReport } from './health-report.ts';
import { nodeIdOf } from '../ids.ts';
import type { MemberStatus } from '../gossip/member.ts';
import { parseHostName } from '../node/node-location.ts';
import type { NodeView } from '../node/node-view.ts';
import {
  applicationState,
  TAG_ATTACHMENT,
  TAG_CLUSTER_ID,
  TAG_DRAINED,
  TAG_ENTITIES,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_HEALTH,
  TAG_HEALTH_PROBLEM,
  TAG_HOST,
  TAG_MIN_VOTERS,
  TAG_ROLE,
  TAG_SECRET,
  TAG_STORAGE,
  TAG_ZONE,
} from '../gossip/tags.ts';
import { type HeldSecrets, parseSecretTag } from '../security/secret-change.ts';
import { printable } from '../text/printed-text.ts';

export interface MemberFacts {
  readonly name: string;
  /** The gossip status. It is empty for a voter that is unknown to gossip. */
  readonly status: MemberStatus | '';
  readonly isVoter: boolean;
  /** Whether the member has the `voter` role, even if it currently has no vote. */
  readonly mayVote?: boolean;
  /** The minimum number of voters that the member's options declare. */
  readonly votersMin?: number;
  /** Whether the member has failed, and the cluster does not need it to return. See {@link markDispensable}. */
  readonly isDispensable?: boolean;
  /** Whether the member owns shards. {@link markDispensable} sets it. */
  readonly isOwner?: boolean;
  /** The host at which the member was last seen. */
  readonly host?: string;
  readonly gossipAddress?: string;
  readonly hostName?: string;
  readonly raftAddress?: string;
  readonly zone?: string;
  readonly secrets?: HeldSecrets;
  /** Whether an operator has removed the member, and it is still running. */
  readonly isRemoved?: boolean;
  /** The value of the `fn.storage` tag: `low`, `full` or empty. */
  readonly diskSpace: string;
  /** The value of the `fn.ailment` tag: `disk`, `loop` or empty. */
  readonly unfitReason: string;
  /**
   * Whether the member has just lost all its shards. Either it has been drained, or it has died and gossip has not
   * confirmed that yet.
   */
  readonly isDoubtful?: boolean;
  readonly isDrained?: boolean;
  readonly isApplicationDown?: boolean;
  /** Whether the application has not passed its check since the node started, or `awaitsEndpoint`. */
  readonly isApplicationStarting?: boolean;
  /** Whether the member needs an attached application and has none. */
  readonly isApplicationAbsent?: boolean;
  /** Whether the member takes no shards until the application that embeds it has published an endpoint. */
  readonly awaitsEndpoint?: boolean;
  /** Whether the member's entities cannot use their database. */
  readonly isDatabaseDown?: boolean;
  /** Whether the leader reports that this voter is not replicating the log. */
  readonly isStalled?: boolean;
  /** Whether the member has failed, although its process still accepts connections. */
  readonly isFrozen?: boolean;
  /** Whether the member owns shards without a lease, according to its status. {@link lacksLease} also asks its report. */
  readonly lacksLease?: boolean;
  /** The problems that this member has observed. */
  readonly report?: HealthReport | undefined;
}

/** A member as a node lists it, in its view or through the management API. */
export interface ListedMember extends Pick<MemberFacts, 'name' | 'status' | 'isVoter'> {
  readonly tag: (name: string) => string | undefined;
  /** What the caller knows better than the tags. */
  readonly known?: Partial<MemberFacts>;
}

/** The node that has listed the members. */
export interface Observer {
  readonly node: string;
  /** The leader, or an empty string while none is known. */
  readonly leader: string;
  readonly clusterId: string | undefined;
  /** The voters. Any that gossip does not know are added to the members. */
  readonly voters?: Iterable<string>;
}

/** Builds the input of all health rules. */
export function buildMemberFacts(members: readonly ListedMember[], observer: Observer): MemberFacts[] {
  const { node, leader, clusterId, voters = [] } = observer;
  const unseenVoters = new Set(voters);
  const facts = members.map(({ name, status, isVoter, tag, known }): MemberFacts => {
    unseenVoters.delete(name);
    return { name, status, isVoter, ...factsFromTags(tag, clusterId), ...known };
  });
  for (const name of unseenVoters)
    facts.push({ name, status: name === node ? 'alive' : '', isVoter: true, diskSpace: '', unfitReason: '' });
  return applyReports(facts, node, leader);
}

/** Extracts the facts that a member publishes. A report from outside the given cluster is ignored. */
export function factsFromTags(
  tag: (name: string) => string | undefined,
  clusterId?: string,
): Omit<MemberFacts, 'name' | 'status' | 'isVoter'> {
  const isOurs = !clusterId || (tag(TAG_CLUSTER_ID) ?? clusterId) === clusterId;
  const report = isOurs ? tag(TAG_HEALTH) : undefined;
  const raftAddress = tag(TAG_EP_RAFT) ?? '';
  const host = parseEndpoint(raftAddress)?.host;
  const gossipAddress = tag(TAG_EP_SERF);
  const hostName = parseHostName(tag(TAG_HOST));
  const zone = tag(TAG_ZONE);
  const secrets = parseSecretTag(tag(TAG_SECRET));
  const votersMin = Number(tag(TAG_MIN_VOTERS));
  return {
    ...(isOurs && tag(TAG_ROLE) === 'voter' && { mayVote: true }),
    ...(votersMin > 0 && { votersMin }),
    ...(host !== undefined && { host, raftAddress }),
    ...(gossipAddress !== undefined && { gossipAddress }),
    ...(hostName !== undefined && { hostName }),
    ...(zone !== undefined && { zone }),
    ...(secrets !== undefined && { secrets }),
    diskSpace: tag(TAG_STORAGE) ?? '',
    unfitReason: tag(TAG_HEALTH_PROBLEM) ?? '',
    ...(tag(TAG_DRAINED) !== undefined && { isDrained: true }),
    ...(applicationState(tag) === 'down' && { isApplicationDown: true }),
    ...(applicationState(tag) === 'starting' && { isApplicationStarting: true }),
    ...(tag(TAG_ATTACHMENT) === 'absent' && { isApplicationAbsent: true }),
    ...(tag(TAG_ATTACHMENT) === 'starting' && { isApplicationStarting: true, awaitsEndpoint: true }),
    ...(tag(TAG_ENTITIES) === 'down' && { isDatabaseDown: true }),
    ...(report !== undefined && { report: parseHealthReport(report) }),
  };
}

/** Corrects the members, as `node` sees them in gossip, with their reports. The reports of dead members are dropped. */
function applyReports(members: readonly MemberFacts[], node: string, leader: string): MemberFacts[] {
  const running = members.filter(isRunning);
  const stalled = new Set(running.flatMap(({ report }) => report?.stalled ?? []));
  const responsive = new Set(running.flatMap(({ report }) => report?.responsive ?? []));
  // A node that follows a leader without being able to gossip with it knows that gossip is wrong about the leader. If
  // it cannot gossip with anyone, gossip is no evidence about any member.
  const own = running.find(({ name }) => name === node)?.report;
  const isGossipWrong = own?.unreachable.some((port) => port.node === leader && port.service === 'ping') === true;
  const lastSeen = new Map(
    running.flatMap(({ report }) => report?.lastSeen ?? []).map((one) => [one.node as string, one]),
  );
  const frozen = frozenNodes(running.flatMap(({ report }) => report ?? []));
  return members.map((member) => {
    const { name, status, report } = member;
    const location = status === '' ? lastSeen.get(name) : undefined;
    const isWorking = responsive.has(name) || (isGossipWrong && (name === leader || running.length === 1));
    return {
      ...member,
      ...(location && { host: location.gossip.host, gossipAddress: formatEndpoint(location.gossip) }),
      ...(location?.hostName && { hostName: location.hostName }),
      ...(status === 'failed' && isWorking && { status: 'alive' as const }),
      ...(status === 'failed' && !isWorking && frozen.has(name) && { isFrozen: true }),
      ...(report !== undefined && !isRunning(member) && { report: undefined }),
      ...(member.isVoter && name !== leader && stalled.has(name) && { isStalled: true }),
    };
  });
}

/**
 * Marks the failed members that nobody has to restart or remove: those that are not frozen, have no vote, own no
 * shards, and are not needed to reach the cluster's declared size. `owned` has the number of shards for each owner.
 */
export function markDispensable(
  members: readonly MemberFacts[],
  owned: Iterable<readonly [string, number]>,
  leader: string,
): MemberFacts[] {
  const owners = new Set([...owned].flatMap(([node, shards]) => (shards > 0 ? [node] : [])));
  // A voter that is down is reported itself, and does not make the members that were replaced earlier necessary again.
  const eligible = members.filter((member) => member.mayVote === true && (isRunning(member) || member.isVoter)).length;
  // A node that does not follow the log cannot tell which of the eligible nodes vote.
  const areVotersKnown = leader !== '' || members.some(({ isVoter }) => isVoter);
  const isNeeded = ({ name, isVoter, mayVote, votersMin = 0 }: MemberFacts): boolean =>
    isVoter || owners.has(name) || (mayVote === true && (!areVotersKnown || eligible < votersMin));
  return members.map((member) => ({
    ...member,
    isOwner: owners.has(member.name),
    ...(member.status === 'failed' && !member.isFrozen && !isNeeded(member) && { isDispensable: true }),
  }));
}

export function memberFactsOf({ id, leader, clusterId, members, configuration }: NodeView): MemberFacts[] {
  const voters = new Set<string>([...configuration.voters, ...configuration.votersOutgoing].map(nodeIdOf));
  const listed = members.map(
    ({ name, status, tags }): ListedMember => ({
      name,
      status: name === id ? 'alive' : status,
      isVoter: voters.has(name),
      tag: (tag) => tags.get(tag),
    }),
  );
  return buildMemberFacts(listed, { node: id, leader: leader ?? '', clusterId, voters });
}

/** Returns `kitchen (10.0.0.3)` or `10.0.0.3`, or undefined if the member's machine is unknown. */
export function machineOf({ host, hostName }: Pick<MemberFacts, 'host' | 'hostName'>): string | undefined {
  return host && printable(hostName === undefined ? host : `${hostName} (${host})`);
}

/** Returns true if the member has failed, and someone has to restart or remove it. */
export function isMissing({ status, isDispensable }: MemberFacts): boolean {
  return status === 'failed' && isDispensable !== true;
}

export function isRunning({ status }: Pick<MemberFacts, 'status'>): boolean {
  return status === 'alive' || status === 'leaving';
}

/** Returns true if the member could acknowledge a write. */
export function isReplicating(member: MemberFacts): boolean {
  return isRunning(member) && member.isStalled !== true && member.diskSpace !== 'full' && member.unfitReason !== 'disk';
}

export function lacksApplication(member: Partial<MemberFacts>): boolean {
  return (
    member.isApplicationAbsent === true || member.isApplicationDown === true || member.isApplicationStarting === true
  );
}

/** Returns true if the member can serve the shards that it owns. */
export function isServing(member: MemberFacts): boolean {
  return isRunning(member) && !lacksApplication(member) && !lacksLease(member);
}

export function lacksLease(member: MemberFacts): boolean {
  return member.lacksLease === true || member.report?.noLease.includes(member.name) === true;
}

/** Returns the unreachable ports of running members. A machine that is off or frozen is no sign of a firewall. */
export function blockedPorts(members: readonly MemberFacts[], ofEntities: boolean): (NodePort & { from: string })[] {
  const running = new Set(members.filter(isRunning).map(({ name }) => name));
  return members
    .flatMap(({ name: from, report }) => report?.unreachable.map((port) => ({ ...port, from })) ?? [])
    .filter(({ node, service }) => running.has(node) && (service === 'entities') === ofEntities);
}

/** Returns the pairs of nodes that cannot communicate because of their secrets. Both nodes may report a pair. */
export function secretMismatches(members: readonly MemberFacts[]): (readonly [reporter: string, peer: string])[] {
  return members.flatMap(({ name, report }) => report?.otherSecret.map((peer) => [name, peer] as const) ?? []);
}

export function countUnserved(members: readonly MemberFacts[], owned: Iterable<readonly [string, number]>): number {
  const loading = new Map(members.filter(isServing).map(({ name, report }) => [name, report?.loading ?? 0]));
  return [...owned].reduce((sum, [node, shards]) => sum + Math.min(shards, loading.get(node) ?? shards), 0);
}
