/** The commands that show the state of one node. */
import type { ClusterMember, ManagementClient, NodeStatus } from '../../../src/client.ts';
import { isReplicating, isRunning } from '../../../src/model/health/member-facts.ts';
import { type ClusterFacts, diagnoseCluster, sentence } from '../../../src/model/health/verdict.ts';
import { NodeNames } from '../../../src/model/text/node-names.ts';
import { clusterFacts, listedMember } from '../cluster-facts.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { waitingText } from '../../../src/model/text/waiting-text.ts';
import { lacksClusterState, requireContact, warnIfStale } from '../any-node.ts';
import { withNodeOrOnlyCluster } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import { describeNodes, hostPairs, readMembers } from '../host-names.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printPairs } from '../output.ts';
import { pausesText, timingText } from './operations.ts';

/** `funkctl status`: shows the state of a node and its cluster. */
export async function showStatus(options: GlobalOptions): Promise<void> {
  const { status, yourAddress, members, owned } = await withNodeOrOnlyCluster(options, async (client) => {
    const response = await client.status();
    if (options.json) return { ...response, members: [], owned: new Map<string, number>() };
    const [members, owned] = await Promise.all([readMembers(client), readShardCounts(client, response.status)]);
    return { ...response, members, owned };
  });
  warnIfStale(status);
  if (options.json) return printJson({ ...status, yourAddress });
  const facts = clusterFacts(
    status,
    members.map((member) => listedMember(member)),
    owned,
  );
  printPairs([...statusPairs(withLocations(status, members), facts), ['Your IP', yourAddress]]);
}

async function readShardCounts(
  client: ManagementClient,
  { shardCount }: NodeStatus,
): Promise<ReadonlyMap<string, number>> {
  const response = shardCount === 0 ? undefined : await client.shardMap({ ownersOnly: true }).catch(() => undefined);
  return new Map(response?.map?.owners.map((owner) => [owner.nodeId, owner.shardCount]));
}

function withLocations(status: NodeStatus, members: readonly ClusterMember[]): NodeStatus {
  const features = status.features.map((feature) => ({ ...feature, lagging: describeNodes(feature.lagging, members) }));
  return { ...status, features, authorityWaitingFor: describeNodes(status.authorityWaitingFor, members) };
}

/** Returns the diagnosis, without the notices that have a line of their own. */
function problemPairs(status: NodeStatus, facts: ClusterFacts, names: NodeNames): [string, string][] {
  // Such a node has nothing to diagnose, except that it reaches no voter.
  if (facts.members.length === 0 || (status.kind === 'non-member' && lacksClusterState(status)))
    return status.problems.map((problem) => ['Problem', problem]);
  // The view of a removed node is stale, and the `Removed` line says what to do.
  if (status.isRemoved) return [];
  const shownBelow = status.waiting && names.inPlaceOfIds(sentence(status.waiting.advice));
  return diagnoseCluster(facts)
    .filter(({ problem, subjects }) => problem !== undefined || subjects !== undefined)
    .map(({ problem, text, advice }) => [
      problem === undefined ? 'Notice' : 'Problem',
      shownBelow && advice.startsWith(shownBelow) ? text : `${text} ${advice}`,
    ]);
}

const DISK_TEXTS: Readonly<Record<string, string>> = {
  low: 'nearly full: there is no space for the next log segment; free disk space',
  full: 'full: this node accepts no writes and cannot be the leader; free disk space',
};

const HEALTH_TEXTS: Readonly<Record<string, string>> = {
  disk: 'a write to the Raft log has been stalled for several seconds: check the disk; another voter, if there is one, takes over as leader',
  loop: 'the event loop is delayed because the machine is overloaded; another voter, if there is one, takes over as leader',
};

function statusPairs(status: NodeStatus, facts: ClusterFacts): [string, string][] {
  const names = new NodeNames(facts.members);
  const raftCount = status.voterCount + status.learnerCount;
  const { waiting } = status;
  const isUnknown = status.kind === 'non-member' && lacksClusterState(status);
  const ifKnown = (text: string): string => (isUnknown ? 'unknown' : text);
  return [
    ['Cluster name', printable(status.clusterName)],
    ['Cluster ID', status.clusterId === '' ? 'none yet' : printable(status.clusterId)],
    ['Created at', createdText(status.createdMs)],
    ['Node ID', printable(status.nodeId)],
    ...hostPairs(status.nodeId, names),
    ['State', `${status.state} for ${formatDuration(status.stateForMs)}`],
    ['Role', status.role],
    ['Leader ID', status.leaderId === '' ? ifKnown('none') : printable(status.leaderId)],
    ['Term', ifKnown(String(status.term))],
    ['Nodes', `${ifKnown(String(raftCount))} Raft, ${status.memberCount} Serf`],
    ...(status.voterCount === 0 ? [] : ([['Voters', votersText(status, facts, names)]] satisfies [string, string][])),
    ...sizePairs(status),
    ['Shards', ifKnown(shardsText(status))],
    ...(status.timing === null ? [] : ([['Timing', timingText(status.timing)]] satisfies [string, string][])),
    ...drainedPairs(status, names),
    // Omit features that are disabled only because they have not been needed yet.
    ...status.features
      .filter(({ isOn, lagging }) => isOn || lagging.length > 0)
      .map((feature): [string, string] => ['Feature', featureText(feature)]),
    ...(DISK_TEXTS[status.room] === undefined
      ? []
      : ([['Disk', DISK_TEXTS[status.room] ?? '']] satisfies [string, string][])),
    ...(HEALTH_TEXTS[status.ailment] === undefined
      ? []
      : ([['Health', HEALTH_TEXTS[status.ailment] ?? '']] satisfies [string, string][])),
    ...(status.certificateEndsInMs === 0
      ? []
      : ([['Certificate', certificateText(status)]] satisfies [string, string][])),
    ...(status.securing === null ? [] : ([['Secured', securingText(status.securing)]] satisfies [string, string][])),
    ...(status.authorityPhase === '' ? [] : ([['CA', caText(status)]] satisfies [string, string][])),
    ...(status.pauses.length === 0 ? [] : ([['Moves paused', pausesText(status.pauses)]] satisfies [string, string][])),
    ...(status.restartPermit === null
      ? []
      : ([['Restart permit', names.besideIds(permitText(status.restartPermit))]] satisfies [string, string][])),
    ...problemPairs(status, facts, names),
    ...(waiting === null ? [] : [waitingPair(status, waiting)]),
  ];
}

function certificateText({
  certificateEndsInMs: leftMs,
  certificateIsOverdue: isOverdue,
  expiringCa,
}: NodeStatus): string {
  if (expiringCa) return `its CA must be renewed: ${printable(expiringCa)}`;
  if (leftMs <= 0)
    return `expired ${formatDuration(-leftMs)} ago, so other nodes reject this node; its log shows why renewal failed`;
  const left = `expires in ${formatDuration(leftMs)}`;
  return isOverdue ? `${left}; renewal is overdue, see this node's log` : left;
}

function securingText({ notReady }: NonNullable<NodeStatus['securing']>): string {
  if (notReady.length === 0) return 'not yet, but all nodes are ready: finish with "funkctl secure"';
  return `not yet: ${printable(notReady.join('; '))}`;
}

function caText({ authorityPhase, authorityWaitingFor: nodes }: NodeStatus): string {
  if (nodes.length > 0) return `rotation in progress, waiting for ${nodes.map(printable).join(', ')}`;
  const command = 'funkctl certificate rotate-ca';
  if (authorityPhase !== 'signing') return `rotation in progress; continue it with "${command}"`;
  return `rotation in progress; the old CA is trusted until you run "${command} --drop-old"`;
}

function createdText(createdMs: number): string {
  if (createdMs === 0) return 'not known yet';
  return `${new Date(createdMs).toUTCString()} (${formatDuration(Date.now() - createdMs)} ago)`;
}

/** Describes how many more voters can fail before the quorum is lost, or how many are missing if it is already lost. */
function votersText(status: NodeStatus, { members }: ClusterFacts, names: NodeNames): string {
  const { voterCount: count, votersDown: down, learnerCount, waiting } = status;
  if (waiting?.reason === 'quorum') return `${count}: ${waiting.nodes.length} missing, no majority`;
  const spare = Math.max(0, Math.floor((count - 1) / 2) - down);
  const broken = members.filter((member) => member.isVoter && !isReplicating(member));
  const which = broken.length === down ? ` (${broken.map(({ name }) => names.hostOf(name) ?? name).join(', ')})` : '';
  const state = broken.some(isRunning) ? 'cannot store writes' : `${down === 1 ? 'is' : 'are'} down`;
  const more = down === 0 ? '' : `${down} ${state}${which}, and `;
  const further = down === 0 ? '' : spare === 0 ? 'further ' : ' more';
  // A two-node cluster has only one voter, because with two voters the failure of either would stop the cluster.
  const advice =
    count === 1 && down === 0 && learnerCount === 1
      ? '; add a third node to get 3 voters and tolerate one failure'
      : '';
  return `${count}: ${more}${spare === 0 ? `no ${further}failure can be tolerated` : `${spare}${further} can fail`}${advice}`;
}

function sizePairs({ minVoters, shrunkFrom, voterCount }: NodeStatus): [string, string][] {
  const pairs: [string, string][] = minVoters === 0 ? [] : [['Min. voters', String(minVoters)]];
  const shrunk = `from ${shrunkFrom} voters to ${voterCount}, to keep the quorum while nodes were stopped; voters will be added again when nodes return`;
  return shrunkFrom === 0 ? pairs : [...pairs, ['Shrunk', shrunk]];
}

function drainedPairs({ drainedNodes, nodeId }: NodeStatus, names: NodeNames): [string, string][] {
  const nodes = drainedNodes.map((node) => (node === nodeId ? `${node} (this node)` : names.besideIds(node)));
  return nodes.length === 0 ? [] : [['Drained', nodes.join(', ')]];
}

function shardsText(status: NodeStatus): string {
  const hasClusterStopped = status.waiting?.reason === 'conflict' && !status.holdsLease;
  if (status.shardCount === 0) return hasClusterStopped ? 'none: this cluster has stopped' : 'no shard map yet';
  const lease = status.holdsLease ? '' : ', not served: this node has no lease';
  return `${status.shardCount}, ${status.shardsOwned} here${status.shardsOwned === 0 ? '' : lease}`;
}

/**
 * Describes a feature's status. The feature stays disabled while any node runs an older version, and once it is
 * enabled, such nodes cannot join the cluster.
 */
function featureText({ name, since, isOn, lagging }: NodeStatus['features'][number]): string {
  const nodes = lagging.map(printable).join(', ');
  const upgrade = `upgraded to version ${since} or newer: ${nodes}`;
  if (!isOn) return `${name}: off until these nodes are ${upgrade}`;
  return nodes === '' ? `${name}: on` : `${name}: on; these nodes cannot join until they are ${upgrade}`;
}

function permitText({ holder, nodeId }: NonNullable<NodeStatus['restartPermit']>): string {
  return `node ${printable(nodeId)}${holder === nodeId ? '' : `, by ${printable(holder)}`}`;
}

function waitingPair({ isRemoved }: NodeStatus, waiting: NonNullable<NodeStatus['waiting']>): [string, string] {
  return isRemoved ? ['Removed', printable(waiting.advice)] : ['Waiting for', waitingReasonText(waiting)];
}

/** Returns the text that the node logs, without the prefix that the row's label already provides. */
function waitingReasonText(waiting: NonNullable<NodeStatus['waiting']>): string {
  const text = waitingText(waiting, waiting.forMs);
  return printable(text.replace(/^waiting for /, '').replace(/^waiting /, 'members '));
}

/** `funkctl leader`: prints the ID of the leader, for scripts. */
export async function showLeader(options: GlobalOptions): Promise<void> {
  const { status } = await withNodeOrOnlyCluster(options, (client) => client.status());
  requireContact(status);
  const { nodeId, leaderId, term } = status;
  if (leaderId === '')
    throw new ExitError(
      EXIT_REFUSED,
      `node ${nodeId} reports that there is no leader; run "funkctl status" to see why`,
    );
  if (options.json) printJson({ leaderId, term });
  else printLine(leaderId);
}
