/**
 * Diagnoses a cluster. `funkctl status`, `check`, `top` and the console show the causes, and `/metrics` exports all
 * problems for the alerts.
 */
import { downVoterFindings, failedMemberFindings, removedFindings } from './absent-members.ts';
import { presentCauses, withoutSilentPeers, worstFirst } from './causes.ts';
import { type Finding, findingFor, list } from './finding.ts';
import { isReplicating, isRunning, isServing, lacksApplication, type MemberFacts } from './member-facts.ts';
import { reportedFindings } from './reported-problems.ts';
import { formatDuration } from '../text/durations.ts';
import { shellOperand } from '../text/printed-text.ts';
import { firstRemedy } from '../text/waiting-text.ts';
import type { ProblemName } from './problems.ts';

/** One node's view of its cluster. */
export interface ClusterFacts {
  readonly node: string;
  readonly state: string;
  readonly stateForMs: number;
  /** The leader, or an empty string while none is known. */
  readonly leader: string;
  /**
   * Whether the node is a non-member. A non-member does not track the leader, so an empty `leader` does not mean that
   * the cluster has none.
   */
  readonly isNonMember?: boolean;
  readonly members: readonly MemberFacts[];
  readonly shardCount: number;
  /** The number of shards whose owner is down, or has no lease or no healthy application. */
  readonly unserved: number;
  /** The owners of those shards, if the caller knows them better than the members' reports. */
  readonly idleOwners?: readonly string[];
  /** Whether a new shard map has been proposed. */
  readonly isMoving: boolean;
  readonly waiting:
    | {
        readonly reason: string;
        readonly nodes: readonly string[];
        readonly forMs: number;
        readonly advice: string;
      }
    | undefined;
  /** The status of the node's certificate, or undefined if it has none. */
  readonly certificate:
    | { readonly leftMs: number; readonly isOverdue: boolean; readonly expiringCa?: string | undefined }
    | undefined;
  /** The active pauses on voluntary moves. The list is absent or empty if there are none. */
  readonly pauses?: readonly { readonly holder: string; readonly reason: string }[];
  /** The node that holds the restart permit, if there is one. */
  readonly restarting?: string | undefined;
}

/**
 * How long a member's status is treated as uncertain. Gossip takes several seconds to confirm that a member is dead.
 */
export const FAILURE_CONFIRMATION_MS = 15_000;

/** Returns every problem and notice, including those that another one explains, with the most severe first. */
export function findProblems(facts: ClusterFacts): Finding[] {
  const redundancy = redundancyFindings(facts);
  const removed = removedFindings(facts.members).filter(({ text }) => !redundancy[0]?.text.includes(text));
  return worstFirst([
    ...(isCutOff(facts) ? [] : [...waitFindings(facts), ...leaderFindings(facts)]),
    ...shardFindings(facts),
    ...voterFindings(facts),
    ...memberFindings(facts),
    ...nodeFindings(facts.members),
    ...redundancy,
    ...certificateFindings(facts),
    ...removed,
    ...drainFindings(facts),
    ...ownFindings(facts),
  ]);
}

/** Returns the findings for people: at least one, with the most severe first. Pauses come last. */
export function diagnoseCluster(facts: ClusterFacts): readonly [Finding, ...Finding[]] {
  return withState(present(findProblems({ ...facts, members: withoutSilentPeers(facts.members) }), facts), facts);
}

/** Like {@link diagnoseCluster}, but for scripts, which look for consequences too, and need IDs. */
export function allFindings(facts: ClusterFacts): readonly Finding[] {
  return withState(findProblems(facts), facts);
}

function withState([worst, ...others]: readonly Finding[], facts: ClusterFacts): readonly [Finding, ...Finding[]] {
  // A pause must not hide the finding that the cluster is healthy, because the operator who requested the pause needs
  // to see it.
  const pauses = pauseFindings(facts);
  return worst === undefined ? [healthyFinding(facts), ...pauses] : [worst, ...others, ...pauses];
}

/** Returns the findings that no other one explains, in the same order and with host names. */
export function present(findings: readonly Finding[], facts: Pick<ClusterFacts, 'members'>): Finding[] {
  return presentCauses(findings, facts.members, toleranceText(spareVoters(facts)));
}

/**
 * Returns the number of additional voter failures that the cluster can tolerate. The result is negative if there is no
 * majority.
 */
export function spareVoters({ members }: Pick<ClusterFacts, 'members'>): number {
  const voters = members.filter(({ isVoter }) => isVoter);
  return toleratedFailures(voters.length, voters.filter((voter) => !isReplicating(voter)).length);
}

export function toleratedFailures(voters: number, down: number): number {
  return Math.floor((voters - 1) / 2) - down;
}

/** Returns the problems that the members publish. `funkctl check` puts each on the line that the catalog names. */
export function nodeFindings(members: readonly MemberFacts[]): Finding[] {
  return [
    ...diskFindings(members),
    ...observedFindings(members),
    ...overloadFindings(members),
    ...applicationFindings(members),
  ];
}

/** Reports a cluster that has a leader, but no voter to spare. One that has only ever had one voter is healthy. */
export function redundancyFindings({ members, leader }: Pick<ClusterFacts, 'members' | 'leader'>): Finding[] {
  const voters = members.filter(({ isVoter }) => isVoter);
  const spare = spareVoters({ members });
  if (leader === '' || voters.length === 0 || spare > 0) return [];
  const broken = voters.filter((voter) => !isReplicating(voter));
  const names = broken.map(({ name }) => name);
  // A leader proves that a majority is running, whatever gossip says.
  if (spare < 0 && broken.some(isRunning))
    return [findingFor('NoQuorum', `Nothing can be written, because ${list(names)} cannot store writes.`)];
  if (voters.length === 1 && !voters.some(({ name, report }) => report?.lastVoter.includes(name))) return [];
  const working = `Only ${voters.length - broken.length} of ${voters.length} voters can store writes.`;
  const found = findingFor('NextLossStopsCluster', broken.length > 0 ? working : noToleranceText(voters.length), names);
  const [removed] = broken.length > 0 ? [] : removedFindings(members);
  if (removed !== undefined) return [{ ...found, text: `${removed.text} ${found.text}`, advice: removed.advice }];
  if (voters.length > 1) return [found];
  return [{ ...found, advice: `${found.advice} To keep a single voter, give it --min-voters 1.` }];
}

/** Returns the problems that the nodes have observed and gossip alone does not show. */
function observedFindings(members: readonly MemberFacts[]): Finding[] {
  return [...replicationFindings(members), ...reportedFindings(members)];
}

/** Formats the observed problems with their advice and machines, for the log and the status. */
export function observedProblems(members: readonly MemberFacts[]): string[] {
  return present(observedFindings(withoutSilentPeers(members)), { members }).map(
    ({ text, advice }) => `${text} ${advice}`,
  );
}

/** Returns true if this node has no leader although the cluster has one, whose report names this node. */
function isCutOff({ node, leader, members }: ClusterFacts): boolean {
  return leader === '' && members.some(({ name, isStalled }) => name === node && isStalled);
}

function replicationFindings(members: readonly MemberFacts[]): Finding[] {
  const nodes = liveNames(members, ({ isStalled }) => isStalled === true);
  if (nodes.length === 0) return [];
  const who = nodes.length === 1 ? 'A voter is' : `${nodes.length} voters are`;
  const text = `${who} not replicating the log: ${list(nodes)}. ${toleranceText(spareVoters({ members }))}`;
  return [findingFor('VoterNotReplicating', text, nodes)];
}

function toleranceText(spare: number): string {
  return spare <= 0
    ? 'The cluster cannot tolerate another voter failure.'
    : `The cluster can tolerate ${spare} more voter ${spare === 1 ? 'failure' : 'failures'}.`;
}

export function waitFindings({
  node,
  waiting,
  members,
}: Pick<ClusterFacts, 'node' | 'waiting' | 'members'>): Finding[] {
  if (waiting === undefined) return [];
  const { reason, nodes, forMs, advice } = waiting;
  const toFindings = (problem: ProblemName, text: string): Finding[] => [
    { ...findingFor(problem, text, problem === 'Waiting' ? [node] : []), advice: sentence(advice), forMs },
  ];
  switch (reason) {
    case 'quorum': {
      if (nodes.length === 0) return toFindings('NoLeader', 'etcd is not responding, so no shards are served.');
      const voters = members.filter(({ isVoter }) => isVoter).length;
      const mayBeRunning = nodes.filter((name) => members.find((one) => one.name === name)?.status !== 'left');
      if (2 * mayBeRunning.length <= voters) {
        const share = `${nodes.length} of ${Math.max(voters, nodes.length)} voters ${are(nodes)} missing`;
        return toFindings(
          'NoLeader',
          `No quorum: ${share}: ${list(nodes)}. No shards are served, and nothing can be written.`,
        );
      }
      // The missing voters are a majority. From here, a network that has cut this node off looks just the same.
      const text = `No quorum: ${node} cannot reach ${list(nodes)}, and serves nothing.`;
      const cutOff = `If they are running, ${node} is cut off and the cluster may still work: repair the network.`;
      return [{ ...findingFor('NoLeader', text), advice: `${cutOff} Otherwise, ${firstRemedy(advice)}.`, forMs }];
    }
    case 'conflict':
      return toFindings('SeveralClusters', CONFLICT_TEXT);
    case 'leader':
      return toFindings(
        'NoLeader',
        `No leader${nodes.length === 0 ? '' : `; waiting for ${list(nodes)}`}. ${node} serves no shards, and its view may be stale.`,
      );
    case 'members':
      return toFindings('Waiting', `${node} is waiting for other members.`);
    default:
      // A newer node may report other reasons.
      return toFindings('Waiting', `${node} is waiting for ${reason}.`);
  }
}

const CONFLICT_TEXT = 'Another cluster has the same name. This requires manual intervention.';
const NO_LEADER_TEXT = 'No leader: an election is in progress, and shards are not served until it completes.';

function leaderFindings({ node, leader, waiting, state, stateForMs, isNonMember }: ClusterFacts): Finding[] {
  const isStartingOrStopping = state === 'Starting' || state === 'Joining' || state === 'Stopping';
  if (leader !== '' || waiting !== undefined || isStartingOrStopping) return [];
  if (isNonMember === true) {
    const text = `${node} is a non-member, so it does not track the leader or the shard map.`;
    return [{ severity: 'notice', text, advice: 'Connect to a voter to see the health of the cluster.' }];
  }
  const advice =
    'Elections usually take a second or two. If this persists, check that a majority of voters are running.';
  return [{ ...findingFor('NoLeader', NO_LEADER_TEXT), advice, forMs: stateForMs }];
}

function shardFindings({ unserved, idleOwners, shardCount, leader, isMoving, members }: ClusterFacts): Finding[] {
  if (shardCount === 0) return leader === '' ? [] : unassignedFindings(members);
  if (unserved > 0 && leader !== '') {
    const isIdle = (member: MemberFacts): boolean => !isServing(member) || (member.report?.loading ?? 0) > 0;
    const idle =
      idleOwners ?? members.filter((member) => member.isOwner === true && isIdle(member)).map(({ name }) => name);
    const owned = idle.length === 0 ? '' : ` They are owned by ${list(idle)}.`;
    const text = `${count(unserved)} of ${count(shardCount)} shards are not served.${owned}`;
    const leaseless = liveNames(members, ({ name, report }) => report?.noLease.includes(name) === true);
    const owners = members.filter(({ isOwner }) => isOwner !== false);
    const unready = liveNames(owners, (member) => lacksApplication(member) || (member.report?.loading ?? 0) > 0);
    if (unready.length > 0) return [findingFor('ApplicationsDown', text)];
    return [findingFor(leaseless.length > 0 ? 'ShardsUnserved' : 'ShardsNotReassigned', text, leaseless)];
  }
  return isMoving ? [{ severity: 'notice', text: 'Shards are moving to other owners.', advice: '' }] : [];
}

/** Explains a missing shard map, if the nodes are waiting for their applications. */
export function unassignedFindings(members: readonly MemberFacts[]): Finding[] {
  if (liveNames(members, lacksApplication).length === 0) return [];
  return [findingFor('ApplicationsDown', 'No shards are served, because no node has a healthy application.')];
}

function voterFindings(facts: ClusterFacts): Finding[] {
  const spare = spareVoters(facts);
  // Loss of quorum is reported separately. While there is a leader, no other finding reports these voters.
  return spare < 0 && facts.leader === '' ? [] : downVoterFindings(facts, toleranceText(spare));
}

function memberFindings({ members }: ClusterFacts): Finding[] {
  const found = failedMemberFindings(members.filter(({ isVoter }) => !isVoter));
  const doubtful = liveNames(members, (one) => one.isDoubtful === true && !one.isDrained && !one.isApplicationDown);
  if (doubtful.length > 0) {
    const text = `${list(doubtful)} ${doubtful.length === 1 ? 'has lost all its' : 'have lost all their'} shards to other nodes.`;
    found.push({ severity: 'notice', text, advice: 'The event history shows the cause: funkctl events --kind map' });
  }
  return found;
}

/** Returns a finding about the live members that match, if there are any. */
function about(
  members: readonly MemberFacts[],
  problem: ProblemName,
  matches: (member: MemberFacts) => boolean,
  text: (nodes: string, isOne: boolean) => string,
): Finding[] {
  const nodes = liveNames(members, matches);
  return nodes.length === 0 ? [] : [findingFor(problem, text(list(nodes), nodes.length === 1), nodes)];
}

export function diskFindings(members: readonly MemberFacts[]): Finding[] {
  const found = [
    ...about(
      members,
      'DiskFull',
      ({ diskSpace }) => diskSpace === 'full',
      (nodes) => `The disk on ${nodes} is full: the node accepts no writes and cannot be the leader.`,
    ),
    ...about(
      members,
      'DiskLow',
      ({ diskSpace }) => diskSpace === 'low',
      (nodes) => `The disk on ${nodes} is nearly full: there is no space for the next log segment.`,
    ),
    ...about(
      members,
      'DiskStalled',
      ({ unfitReason, diskSpace }) => unfitReason === 'disk' && diskSpace !== 'full',
      (nodes) => `Disk writes are stalling for several seconds on ${nodes}.`,
    ),
  ];
  // Once writes stop, these disks lead the list of faults. The critical alert for that is `NoQuorum`.
  if (spareVoters({ members }) >= 0) return found;
  return found.map((finding) => (finding.problem === 'DiskLow' ? finding : { ...finding, severity: 'fault' }));
}

function overloadFindings(members: readonly MemberFacts[]): Finding[] {
  return about(
    members,
    'Late',
    ({ unfitReason }) => unfitReason === 'loop',
    (nodes) => `An overloaded machine is slowing down ${nodes}.`,
  );
}

export function applicationFindings(members: readonly MemberFacts[]): Finding[] {
  const absent = about(
    members,
    'ApplicationUnhealthy',
    ({ isApplicationAbsent }) => isApplicationAbsent === true,
    (nodes, isOne) => `No application is attached to ${nodes}, so ${isOne ? 'it takes' : 'they take'} no shards.`,
  );
  const starting = about(
    members,
    'ApplicationUnhealthy',
    ({ awaitsEndpoint }) => awaitsEndpoint === true,
    (nodes) => `The application on ${nodes} has not published its endpoint yet, so it takes no shards.`,
  );
  const failing = about(
    members,
    'ApplicationUnhealthy',
    (member) => member.isApplicationDown === true && !member.isApplicationAbsent,
    (nodes) => `The application check is failing on ${nodes}.`,
  );
  const loading = about(
    members,
    'ApplicationUnhealthy',
    ({ report }) => (report?.loading ?? 0) > 0,
    (nodes) => `The application has not loaded all its shards on ${nodes}.`,
  );
  const attachAdvice = "Start the application. If it is running, the node's log says why it was detached.";
  const startAdvice = "Unless it is still warming up, its start has failed. See the application's log.";
  const loadAdvice = "Its onAcquire hook is slow or failing. See the application's log.";
  return [
    ...absent.map((finding) => ({ ...finding, advice: attachAdvice })),
    ...starting.map((finding) => ({ ...finding, advice: startAdvice })),
    ...failing,
    ...loading.map((finding) => ({ ...finding, advice: loadAdvice })),
  ];
}

export function certificateFindings({ certificate, node }: Pick<ClusterFacts, 'certificate' | 'node'>): Finding[] {
  if (certificate === undefined || (!certificate.isOverdue && certificate.leftMs > 0)) return [];
  const hasExpired = certificate.leftMs <= 0;
  const problem = hasExpired ? 'CertificateExpired' : 'CertificateOverdue';
  if (certificate.expiringCa) {
    const state = hasExpired ? 'has expired' : 'expires soon';
    const text = `The certificate for ${node} depends on a CA that ${state}: ${certificate.expiringCa}.`;
    return [{ ...findingFor(problem, text, [node]), advice: 'Renew the CA, and update --ca-file and --cert-file.' }];
  }
  const when = hasExpired
    ? 'has expired, and other nodes reject this node'
    : `expires in ${formatDuration(certificate.leftMs)}`;
  const text = `The certificate for ${node} ${when}. It has not been renewed.`;
  return [findingFor(problem, text, [node])];
}

function drainFindings({ members }: ClusterFacts): Finding[] {
  const nodes = liveNames(members, ({ isDrained }) => isDrained === true);
  if (nodes.length === 0) return [];
  const text = `${list(nodes)} ${are(nodes)} drained: ${nodes.length === 1 ? 'it serves' : 'they serve'} no shards.`;
  return [{ severity: 'notice', text, advice: `To end a drain: funkctl undrain ${shellOperand(nodes[0] ?? '')}` }];
}

function liveNames(members: readonly MemberFacts[], matches: (member: MemberFacts) => boolean): string[] {
  return members.filter((member) => member.status === 'alive' && matches(member)).map(({ name }) => name);
}

function pauseFindings({ pauses = [] }: ClusterFacts): Finding[] {
  return pauses.map(({ holder, reason }) => ({
    severity: 'notice',
    text: `${holder} has paused voluntary shard moves and voter changes: ${reason}.`,
    advice: 'The pause expires automatically. To end it now: funkctl resume --all',
  }));
}

function ownFindings({ node, state, stateForMs, leader, members }: ClusterFacts): Finding[] {
  if (state === 'Draining' && members.some(({ name, isDrained }) => name === node && isDrained)) return [];
  const texts: Readonly<Record<string, string>> = {
    Starting: 'is starting',
    Joining: 'is joining the cluster',
    Draining: 'is drained: it serves no shards',
    Stopping: 'is leaving the cluster',
    ...(leader === '' ? {} : { Voting: 'has no lease yet, so it is not serving shards' }),
  };
  const text = texts[state];
  const advice = state === 'Draining' ? `To let it serve again: funkctl undrain ${shellOperand(node)}` : '';
  return text === undefined ? [] : [{ severity: 'notice', text: `${node} ${text}.`, advice, forMs: stateForMs }];
}

function healthyFinding(facts: ClusterFacts): Finding {
  const { members, shardCount } = facts;
  const voters = members.filter(({ isVoter }) => isVoter).length;
  const spare = spareVoters(facts);
  const shards = shardCount === 0 ? 'there are no shards yet' : 'every shard is served';
  if (voters === 0) return { severity: 'healthy', text: `Operational: ${shards}.`, advice: '' };
  if (spare === 0) {
    const advice = 'With three voters, the cluster can tolerate one failure.';
    return { severity: 'healthy', text: `Operational: ${shards}. ${noToleranceText(voters)}`, advice };
  }
  const tolerance = `The cluster can tolerate ${spare} voter ${spare === 1 ? 'failure' : 'failures'}.`;
  return { severity: 'healthy', text: `Operational: ${shards}. ${tolerance}`, advice: '' };
}

export function noToleranceText(voters: number): string {
  return `The loss of ${voters === 1 ? 'the only voter' : `one of ${voters} voters`} would stop the cluster.`;
}

function are(names: readonly string[]): string {
  return names.length === 1 ? 'is' : 'are';
}

/** Formats a number with commas as thousands separators, regardless of the machine's locale. */
function count(amount: number): string {
  return String(amount).replace(/\B(?=(?:\d{3})+$)/g, ',');
}

/** Turns advice into a sentence. Advice starts in lowercase because other messages embed it. */
export function sentence(text: string): string {
  if (text === '') return '';
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
