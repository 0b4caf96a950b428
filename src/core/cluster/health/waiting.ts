/** Determines what is blocking a node, which nodes it is waiting for, and what an operator can do about it. */
import type { MonotonicMs } from '../../../base/machine.ts';
import { parseHealthReport } from '../../../model/health/health-report.ts';
import { lockoutAdvice } from '../../../model/health/lockout.ts';
import type { ClusterId, MemberId, NodeId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import { formatNodesToStart } from '../../../model/node/node-location.ts';
import type { Waiting } from '../../../model/node/node-view.ts';
import { removedText } from '../../../model/cluster/removal.ts';
import { conflictAdvice } from '../identity/conflict-advice.ts';
import { holdsLog } from '../peers/peers.ts';
import { type EtcdStatus, type NodeStateInput, deriveNodeState } from './node-state.ts';
import { SLOW_SYNC_MS, slowDiskAdvice } from './slow-disk.ts';
import { waitingForData } from './waiting-for-data.ts';
import { findOtherInterface } from '../../../model/text/waiting-text.ts';
import { formatExactDuration } from '../../../model/text/durations.ts';

/** How long to wait before reporting a missing quorum. The first election may take this long. */
const QUORUM_TIMEOUT_MS = 1_000;
/**
 * How long to wait before reporting that this node has no shards. A new member normally gets its shards within a second
 * or two.
 */
const SHARDS_TIMEOUT_MS = 5_000;
/** A slow disk does not explain an election that has taken as long as this many syncs. */
const ELECTION_SYNCS_MAX = 30;
/** The maximum number of causes listed in an advice message. The rest are shown as a count. */
const CAUSES_MAX = 4;

/** Returns what the node is waiting for, or undefined if it is not waiting. */
export function deriveWaiting(input: NodeStateInput): Waiting | undefined {
  if (!input.isStarted || input.leavePhase !== undefined || input.kind === 'non-member') return undefined;
  if (input.etcd !== undefined && !input.isExcluded) return waitingForEtcd(input, input.etcd);
  if (input.clusterId === undefined) return waitingForMembers(input);
  if (input.isExcluded) {
    const advice = removedText({ node: nodeIdOf(input.self), by: '' });
    return { reason: 'members', nodes: [], since: input.stateSince, advice };
  }
  if (input.requiredVersion !== undefined) {
    const advice =
      "this version of funknode cannot read the cluster's log: " +
      `install version ${input.requiredVersion} or newer on this node`;
    return { reason: 'members', nodes: [], since: input.stateSince, advice };
  }
  if (input.conflict?.survivor === 'theirs') return waitingOnConflict(input);
  if (input.catchUp !== undefined) {
    const waiting = waitingForData(input.catchUp, input.holdsLease, input.now);
    // A new learner does not report its leader until it has received the entry that adds it.
    if (waiting !== undefined || input.leader === undefined) return waitingOnConflict(input) ?? waiting;
  }
  if (input.leader !== undefined)
    return waitingOnConflict(input) ?? waitingWhileIsolated(input) ?? waitingForShards(input);
  // An election with a split vote can take two election timeouts.
  if (input.now - input.leaderLostAt < Math.max(QUORUM_TIMEOUT_MS, 2 * (input.electionMs ?? 0)))
    return waitingOnConflict(input);
  const { voters } = input.configuration;
  const lockout = lockoutAdvice(input.healthTag?.(), voters.map(nodeIdOf));
  const alive = new Set(input.aliveOthers().map((other) => other.member));
  if (lockout !== undefined) return waitingWhileLockedOut(input, alive, lockout);
  const isDown = (member: MemberId): boolean =>
    member !== input.self && !(alive.has(member) && input.isResponsive(nodeIdOf(member)));
  const missing = voters.filter(isDown);
  if (voters.length === 0) return waitingWithoutVoters(input, input.clusterId);
  const nodes = missing.map(nodeIdOf);
  // Do not advise starting nodes that are already running as members of another cluster.
  const isElsewhere = (node: NodeId): boolean =>
    input.aliveOthers().some((other) => other.node === node && isOther(other.clusterId, input.clusterId));
  if (nodes.length > 0 && nodes.every(isElsewhere)) return waitingOnConflict(input);
  const needed = Math.floor(voters.length / 2) + 1 - (voters.length - nodes.length);
  if (needed <= 0) return waitingForElection(input, isDown);
  return { reason: 'quorum', nodes, since: input.leaderLostAt, ...quorumAdvice(input, nodes, needed) };
}

/** Correcting a clock or a secret is not enough if too many other voters are down. */
function waitingWhileLockedOut(input: NodeStateInput, alive: ReadonlySet<MemberId>, lockout: string): Waiting {
  const {
    configuration: { voters },
    leaderLostAt: since,
  } = input;
  const { otherSecret } = parseHealthReport(input.healthTag?.() ?? '');
  const absent = voters.filter((member) => member !== input.self && !alive.has(member)).map(nodeIdOf);
  const nodes = absent.filter((node) => !otherSecret.includes(node));
  const needed = Math.floor(voters.length / 2) + 1 - (voters.length - nodes.length);
  // Only a voter checks the secrets of all voters.
  const isUncertain = otherSecret.length > 0 && !voters.includes(input.self);
  if (nodes.length === 0 || needed <= 0 || isUncertain) return { reason: 'leader', nodes: [], since, advice: lockout };
  const quorum = quorumAdvice(input, nodes, needed);
  return { reason: 'quorum', nodes, since, ...quorum, advice: `${lockout}; besides, ${quorum.advice}` };
}

/**
 * Handles the case where gossip reports enough live voters but there is no leader. The election may be waiting for a
 * disk, the voters may have changed while this node was down, or their Raft messages may be blocked.
 */
function waitingForElection(input: NodeStateInput, isDown: (member: MemberId) => boolean): Waiting {
  const { configuration, leaderLostAt: since, syncMs = 0, dataDir } = input;
  const { voters, votersOutgoing, learners } = configuration;
  const nodes = voters.map(nodeIdOf);
  if (syncMs >= SLOW_SYNC_MS && input.now - since < ELECTION_SYNCS_MAX * syncMs)
    return {
      reason: 'leader',
      nodes,
      since,
      advice: `no leader has been elected yet; ${slowDiskAdvice(syncMs, dataDir)}`,
    };
  const missing = voters.filter(isDown).length;
  const alive = missing === 0 ? 'all voters' : `${voters.length - missing} of ${voters.length} voters`;
  const down = [...new Set([...voters, ...votersOutgoing, ...learners].filter(isDown).map(nodeIdOf))];
  if (down.length > 0) {
    const advice =
      `${alive} are alive, but this node has no leader; start ${formatNodesToStart(describeAll(input, down))} data, ` +
      'because the nodes that stopped last may have become the only voters; if that does not help, ' +
      'open the Raft port (TCP, 7947 by default) between the voters';
    return { reason: 'leader', nodes, since, advice };
  }
  if (nodes.length === 1) {
    const advice =
      `${describeAll(input, nodes)[0]}, the only voter, is alive but is not the leader; if this lasts over 10 ` +
      's, check its log, and open its Raft port (TCP, 7947 by default)';
    return { reason: 'leader', nodes, since, advice };
  }
  const advice =
    `${alive} are alive, but this node has no leader; if this lasts over 10 ` +
    's, open the Raft port (TCP, 7947 by default) between them, check their logs for a slow disk, ' +
    'and start any node that stopped after them';
  return { reason: 'leader', nodes, since, advice };
}

/** Returns true if this node is a member that should own shards, but the leader has not assigned it any for a while. */
export function isLeftOut(input: NodeStateInput): boolean {
  const { leader, stateSince, now, hasMap, isInMap, ownsShards } = input;
  const expectsShards = ownsShards && !isInMap && hasMap && leader !== undefined;
  if (!expectsShards || now - stateSince < SHARDS_TIMEOUT_MS) return false;
  return deriveNodeState(input) === 'Joining';
}

function waitingForShards(input: NodeStateInput): Waiting | undefined {
  const { leader, stateSince: since, now, hold } = input;
  if (leader !== undefined && input.isApplicationAbsent === true && now - since >= SHARDS_TIMEOUT_MS) {
    const advice =
      input.awaitsEndpoint === true
        ? 'this node takes no shards until its application has published an endpoint (waitForApp): ' +
          'call setEndpoint() once the server is listening, and before ready()'
        : 'no application is attached to this node, so it takes no shards: start the application';
    return { reason: 'shards', nodes: [], since, advice };
  }
  if (leader === undefined || !isLeftOut(input)) return undefined;
  const application =
    "this node's application is failing its health check (--app-check or entities), so its shards are on other nodes";
  const advice = input.isApplicationDown
    ? application
    : hold !== undefined && hold.until > now
      ? `this node failed to renew its lease ${hold.deaths} times ` +
        `in five minutes: the leader ${leader} will not assign it shards for another ` +
        `${formatExactDuration(Math.ceil((hold.until - now) / 1_000) * 1_000)} (--flap-hold)`
      : `the leader ${leader} has not assigned shards to this node ` +
        `yet${input.holdsLease ? '' : ', because it has no lease'}: check the log of ${input.locations.describe(leader)} for the cause`;
  return { reason: 'shards', nodes: [leader], since, advice };
}

/** Handles the case where the node knows its cluster's ID, but not its voters. */
function waitingWithoutVoters(input: NodeStateInput, clusterId: ClusterId): Waiting {
  const { aliveOthers, leaderLostAt: since, refusals } = input;
  const awaited = input.locations.awaitedBy(clusterId);
  if (awaited.length > 0) {
    const advice = `the cluster is waiting for its voters: start ${formatNodesToStart(describeAll(input, awaited))} data`;
    return { reason: 'leader', nodes: awaited, since, advice };
  }
  const others = aliveOthers().filter((other) => other.clusterId === clusterId);
  const nodes = others.map(({ node }) => node);
  if (others.length > 0 && !others.some(holdsLog)) {
    const advice =
      `only non-voting nodes of cluster ${clusterId} remain: start its voters with their ` +
      'data; if the data is lost, restore a backup (funknode restore --replace) or start an empty ' +
      'cluster with --bootstrap, which the remaining nodes will join';
    return { reason: 'leader', nodes, since, advice };
  }
  const advice =
    nodes.length === 0
      ? `no other node of this cluster is alive: start its voters${causes(refusals())}`
      : 'this node has not received the cluster state from a leader yet: a large state takes a while to ' +
        'transfer; if the cluster has no leader, run funkctl status on one of its voters to see what is missing';
  return { reason: 'leader', nodes, since, advice };
}

/**
 * Handles the case where this node is reachable over Raft but not over gossip, so the other nodes consider it dead and
 * do not assign it any shards.
 */
function waitingWhileIsolated(input: NodeStateInput): Waiting | undefined {
  const { isInMap, ownsShards, stateSince: since, now } = input;
  const isOverdueForShards = !isInMap && ownsShards && now - since >= QUORUM_TIMEOUT_MS;
  if (!isOverdueForShards || input.aliveOthers().length > 0) return undefined;
  const refusals = input.refusals();
  if (refusals.length === 0) return undefined;
  return { reason: 'members', nodes: [], since, advice: `no other node is gossiping with this one${causes(refusals)}` };
}

/** Formats the causes as `; a; b`, or as an empty string if there are none. */
function causes(texts: readonly string[]): string {
  const more = texts.length > CAUSES_MAX ? [`and ${texts.length - CAUSES_MAX} more`] : [];
  return [...texts.slice(0, CAUSES_MAX), ...more].map((text) => `; ${text}`).join('');
}

function waitingForEtcd(
  input: NodeStateInput,
  { where, isReachable, failure, refusal, spaceProblem }: EtcdStatus,
): Waiting | undefined {
  const since = Math.max(input.leaderLostAt, input.startedAt);
  if (spaceProblem !== undefined) return { reason: 'space', nodes: [], since, advice: spaceProblem };
  if (refusal !== undefined) {
    const advice = `etcd at ${where} is rejecting this node's requests, and nothing can be committed without it: ${refusal}`;
    return { reason: 'quorum', nodes: [], since, advice };
  }
  if (input.now - since < QUORUM_TIMEOUT_MS) return undefined;
  if (input.leader !== undefined) return waitingForGossip(input, input.leader, since);
  if (!isReachable) {
    const effect = input.holdsLease ? '' : '; this node cannot serve shards until etcd responds';
    const advice = `etcd at ${where} is not responding (${failure}): start it, or check --etcd-endpoints${effect}`;
    return { reason: 'quorum', nodes: [], since, advice };
  }
  const advice =
    'there is no leader: a new one can be elected when the previous ' +
    `leader's lease in etcd at ${where} expires (--etcd-lease)`;
  return { reason: 'leader', nodes: [], since, advice };
}

/**
 * Handles the case where etcd identifies a leader that is not a known gossip member. Gossip is the only source of the
 * leader's address.
 */
function waitingForGossip(input: NodeStateInput, leader: NodeId, since: MonotonicMs): Waiting | undefined {
  const isLeaderKnown = input.isLeader || input.aliveOthers().some(({ node }) => node === leader);
  if (isLeaderKnown || input.now - since < 3 * QUORUM_TIMEOUT_MS) return waitingOnConflict(input);
  const advice =
    `the leader ${leader} is not a known gossip member: ` +
    'specify a node of the cluster with --join, or use --zeroconf';
  return { reason: 'members', nodes: [leader], since, advice };
}

/**
 * Returns the advice for a lost quorum. If the node cannot see any others and does not use mDNS, its addresses for them
 * may be outdated, and they may be running elsewhere.
 */
function quorumAdvice(
  input: NodeStateInput,
  missing: readonly NodeId[],
  needed: number,
): Pick<Waiting, 'advice' | 'remedy'> {
  const more = needed === 1 ? 'one more voter is needed' : `${needed} more voters are needed`;
  const refusals = input.refusals();
  // A node is already running at that address, so starting it again would not help.
  if (refusals.length > 0)
    return { advice: `${more}, and other nodes refuse to gossip with this one${causes(refusals)}` };
  const needsLast = input.mayHaveShrunk === true && needed < missing.length;
  const start = formatNodesToStart(describeAll(input, missing), needsLast ? missing.length : needed);
  const why = needsLast ? `${more}, and the one that stopped last may have become the only voter` : more;
  const isAlone = !input.mayCreate && input.aliveOthers().length === 0;
  const moved = isAlone ? '; if they are running at new addresses, specify one with --join or use --zeroconf' : '';
  const isMajority = 2 * missing.length > input.configuration.voters.length;
  const cutOff = isMajority ? '; if they are running, this node is cut off from them: repair the network' : '';
  const remedy = `start ${start} data: ${why}${moved}`;
  const advice =
    `${remedy}${cutOff}; only if ${formatFatalLosses(missing, needed)} permanently lost, ` +
    'see funknode recover --help (a recovery can lose the latest writes)';
  return { advice, remedy };
}

function describeAll({ locations }: NodeStateInput, nodes: readonly NodeId[]): string[] {
  return nodes.map((node) => locations.describe(node));
}

/**
 * Returns a phrase such as `both are`, stating how many of the missing voters would have to be permanently lost to make
 * a quorum impossible. That is all of them if only one more voter is needed, and fewer if several are needed.
 */
function formatFatalLosses(missing: readonly NodeId[], needed: number): string {
  if (missing.length === 1) return 'it is';
  const losses = missing.length - needed + 1;
  if (losses === 1) return 'one is';
  return losses < missing.length ? `${losses} are` : losses === 2 ? 'both are' : 'all are';
}

function isOther(theirs: ClusterId | undefined, ours: ClusterId | undefined): boolean {
  return theirs !== undefined && theirs !== ours;
}

function waitingOnConflict({ conflict, clusterId, dataDir, locations }: NodeStateInput): Waiting | undefined {
  if (conflict === undefined || clusterId === undefined) return undefined;
  const { node, since } = conflict;
  const advice = conflictAdvice(conflict, { ours: clusterId, dataDir, locations });
  return { reason: 'conflict', nodes: [node], since, advice };
}

function waitingForMembers(input: NodeStateInput): Waiting | undefined {
  if (input.now - input.startedAt < QUORUM_TIMEOUT_MS * 3) return undefined;
  const outsiders = input.outsiders?.();
  if (outsiders !== undefined) return { reason: 'members', since: input.startedAt, ...outsiders };
  // The names of the missing nodes are unknown.
  return { reason: 'members', nodes: [], since: input.startedAt, advice: membersAdvice(input) };
}

function membersAdvice(input: NodeStateInput): string {
  const { kind, awaited, expect, initialNodes, mayCreate, unreached } = input;
  const failures = unreached();
  const misplaced = findOtherInterface(failures);
  if (misplaced !== undefined) return misplaced;
  const also = causes(failures);
  if (awaited !== undefined)
    return (
      `this node belonged to cluster ${awaited}, but cannot find any of its voters: ` +
      'start its voters with their data; if all data is lost, restore a backup ' +
      `(funknode restore --replace), because --bootstrap creates an empty cluster${also}`
    );
  if (kind === 'voter' && expect > 0) return `${expectedAdvice(input)}${also}`;
  if (kind === 'voter' && initialNodes.length > 0) return `${initialNodesAdvice(input)}${also}`;
  // Do not advise creating a cluster here, because if the address was mistyped, that would create a second cluster.
  if (failures.length > 0) return `no cluster was found through --join${also}`;
  if (kind !== 'voter')
    return 'no voter of this cluster has been found yet: start one, or check --join and --cluster-name';
  return mayCreate
    ? 'the node with the smallest id will create the cluster once new nodes stop appearing'
    : 'none of the nodes that responded belongs to a cluster: if there was one, start its voters ' +
        'with their data; if this is a new cluster, pass --bootstrap to one node';
}

/** Returns the advice for `--initial-cluster`, listing the initial members that are missing. */
function initialNodesAdvice({ self, initialNodes, aliveOthers }: NodeStateInput): string {
  const here = new Set([nodeIdOf(self), ...aliveOthers().map(({ node }) => node)]);
  const missing = initialNodes.filter((node) => !here.has(node));
  const needed = Math.floor(initialNodes.length / 2) + 1;
  if (initialNodes.length - missing.length >= needed)
    return 'enough of the nodes in --initial-cluster are present, and one of them will create the cluster';
  const count = `${needed} of the ${initialNodes.length} nodes in --initial-cluster are needed to create the cluster`;
  return `${count}, and these are missing: ${missing.join(', ')}; start them, or check their --name and --cluster-name`;
}

/** Returns the advice for a declared size, stating how many nodes are missing and which are present. */
function expectedAdvice({ self, expect, isZeroconf, aliveOthers }: NodeStateInput): string {
  const here = [nodeIdOf(self), ...aliveOthers().map(({ node }) => node)].sort();
  const missing = expect - here.length;
  if (missing <= 0) return `enough nodes are present (${here.join(', ')}), and one of them will create the cluster`;
  const present = `${here.length} of ${expect} expected nodes are present (${here.join(', ')})`;
  const more = missing === 1 ? 'one more node is needed' : `${missing} more nodes are needed`;
  if (!isZeroconf) return `${more}: ${present}; start the others, or check their --join and --cluster-name`;
  const found = here.length === 1 ? `this node has found no other, and ${expect} are expected` : present;
  return (
    `${more}: ${found}; start the others with the same --cluster-name and secret, if any. If they are running, the ` +
    'network may block multicast (mDNS, UDP port 5353): list their addresses with --join'
  );
}
