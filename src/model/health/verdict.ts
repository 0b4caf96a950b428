/**
 * Summarizes a cluster's health in one sentence, with advice if it is unhealthy. The console and `funkctl top` display
 * the result.
 */
import { type Finding, list, type Severity } from './finding.ts';
import { isMissing, isReplicating, isRunning, type MemberFacts } from './member-facts.ts';
import { reportedFindings } from './reported-problems.ts';
import { formatDuration } from '../text/durations.ts';
import { shellOperand } from '../text/printed-text.ts';

/** One node's view of its cluster. */
export interface ClusterFacts {
  readonly node: string;
  readonly state: string;
  readonly stateForMs: number;
  /** The leader, or an empty string while none is known. */
  readonly leader: string;
  /** The previous leader, if one was observed. */
  readonly formerLeader?: string;
  /**
   * Whether the node is a non-member. A non-member does not track the leader, so an empty `leader` does not mean that
   * the cluster has none.
   */
  readonly isNonMember?: boolean;
  readonly members: readonly MemberFacts[];
  readonly shardCount: number;
  /** The number of shards whose owner is down or has no lease. */
  readonly unserved: number;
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
  readonly certificate: { readonly leftMs: number; readonly isOverdue: boolean } | undefined;
  /** The active pauses on voluntary moves. The list is absent or empty if there are none. */
  readonly pauses?: readonly { readonly holder: string; readonly reason: string }[];
}

/**
 * How long a member's status is treated as uncertain. Gossip takes several seconds to confirm that a member is dead.
 */
export const FAILURE_CONFIRMATION_MS = 15_000;

const ORDER: readonly Severity[] = ['fault', 'warning', 'notice', 'well'];

/** Returns at least one finding, with the most severe first. Pauses come last. */
export function diagnoseCluster(facts: ClusterFacts): readonly [Finding, ...Finding[]] {
  const found = [
    ...(isCutOff(facts) ? [] : [...waitFindings(facts), ...leaderFindings(facts)]),
    ...shardFindings(facts),
    ...voterFindings(facts),
    ...memberFindings(facts),
    ...diskFindings(facts.members),
    ...observedFindings(facts.members),
    ...overloadFindings(facts.members),
    ...applicationFindings(facts.members),
    ...certificateFindings(facts),
    ...drainFindings(facts),
    ...ownFindings(facts),
  ].sort((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
  const [worst, ...others] = found;
  // A pause must not hide the finding that the cluster is healthy, because the operator who requested the pause needs
  // to see it.
  const pauses = pauseFindings(facts);
  return worst === undefined ? [healthyFinding(facts), ...pauses] : [worst, ...others, ...pauses];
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

/** Returns the problems that the nodes have observed and gossip alone does not show. */
export function observedFindings(members: readonly MemberFacts[]): Finding[] {
  return [...replicationFindings(members), ...reportedFindings(members)];
}

/** Returns true if this node has no leader although the cluster has one, whose report names this node. */
function isCutOff({ node, leader, members }: ClusterFacts): boolean {
  return leader === '' && members.some(({ name, isStalled }) => name === node && isStalled);
}

export function replicationFindings(members: readonly MemberFacts[]): Finding[] {
  const nodes = liveNames(members, ({ isStalled }) => isStalled === true);
  if (nodes.length === 0) return [];
  const who = nodes.length === 1 ? 'A voter is' : `${nodes.length} voters are`;
  const text = `${who} not replicating the log: ${list(nodes)}. ${toleranceText(spareVoters({ members }))}.`;
  const advice = "Unless it is still catching up, check the voter's disk and its Raft connection to the leader.";
  return [{ severity: 'warning', text, advice }];
}

function toleranceText(spare: number): string {
  return spare <= 0
    ? 'The cluster cannot tolerate another voter failure'
    : `The cluster can tolerate ${spare} more voter ${spare === 1 ? 'failure' : 'failures'}`;
}

function waitFindings({ node, waiting, members }: ClusterFacts): Finding[] {
  if (waiting === undefined) return [];
  const { reason, nodes, forMs, advice } = waiting;
  const toFindings = (severity: Severity, text: string): Finding[] => [
    { severity, text, advice: sentence(advice), forMs },
  ];
  switch (reason) {
    case 'quorum': {
      if (nodes.length === 0) return toFindings('fault', 'etcd is not responding, so no shards are served.');
      const voters = members.filter(({ isVoter }) => isVoter).length;
      const mayBeRunning = nodes.filter((name) => members.find((one) => one.name === name)?.status !== 'left');
      if (2 * mayBeRunning.length <= voters) return toFindings('fault', noQuorumText(nodes, voters));
      const effect = `Either no shards are served, or ${node} is cut off and its view is stale.`;
      const check = `Run funkctl status on ${mayBeRunning[0]}, and repair the network if it has a leader.`;
      return [
        {
          severity: 'fault',
          text: noQuorumText(nodes, voters, effect),
          advice: `${check} Otherwise, ${advice}.`,
          forMs,
        },
      ];
    }
    case 'conflict':
      return toFindings('fault', CONFLICT_TEXT);
    case 'leader':
      return toFindings(
        'fault',
        `No leader${nodes.length === 0 ? '' : `; waiting for ${list(nodes)}`}. ${node} serves no shards, and its view may be stale.`,
      );
    case 'members':
      return toFindings('warning', 'This node is waiting for other members.');
    default:
      // A newer node may report other reasons.
      return toFindings('warning', `This node is waiting for ${reason}.`);
  }
}

export function noQuorumText(
  missing: readonly string[],
  voters: number,
  effect = 'No shards are served, and nothing can be written.',
): string {
  const share = `${missing.length} of ${Math.max(voters, missing.length)} voters ${are(missing)} missing`;
  return `No quorum: ${share}: ${list(missing)}. ${effect}`;
}

export const CONFLICT_TEXT = 'Another cluster has the same name. This requires manual intervention.';
export const NO_LEADER_TEXT = 'No leader: an election is in progress, and shards are not served until it completes.';

function leaderFindings({ node, leader, waiting, state, stateForMs, isNonMember }: ClusterFacts): Finding[] {
  const isStartingOrStopping = state === 'Starting' || state === 'Joining' || state === 'Stopping';
  if (leader !== '' || waiting !== undefined || isStartingOrStopping) return [];
  if (isNonMember === true) {
    const text = `${node} is a non-member, so it does not track the leader or the shard map.`;
    return [{ severity: 'notice', text, advice: 'Connect to a voter to see the health of the cluster.' }];
  }
  const advice =
    'Elections usually take a second or two. If this persists, check that a majority of voters are running.';
  return [{ severity: 'fault', text: NO_LEADER_TEXT, advice, forMs: stateForMs }];
}

function shardFindings({ unserved, shardCount, leader, isMoving, members }: ClusterFacts): Finding[] {
  if (shardCount === 0) return [];
  if (unserved > 0 && leader !== '') {
    const advice = members.some(
      ({ isApplicationAbsent, report }) => isApplicationAbsent === true || (report?.loading ?? 0) > 0,
    )
      ? 'Check the applications on their owners.'
      : 'They are being reassigned, which takes a second or two.';
    return [{ severity: 'fault', text: unservedText(unserved, shardCount), advice }];
  }
  return isMoving ? [{ severity: 'notice', text: 'Shards are moving to other owners.', advice: '' }] : [];
}

export function unservedText(unserved: number, shardCount: number): string {
  return `${count(unserved)} of ${count(shardCount)} shards are not served.`;
}

function voterFindings(facts: ClusterFacts): Finding[] {
  const down = facts.members.filter((member) => member.isVoter && !isRunning(member)).map(({ name }) => name);
  // While there is a leader, no other finding reports these voters.
  const spare = facts.leader === '' ? spareVoters(facts) : Math.max(0, spareVoters(facts));
  return downVoterFindings(down, spare, facts);
}

export function downVoterFindings(
  down: readonly string[],
  spare: number,
  facts: Pick<ClusterFacts, 'leader' | 'formerLeader' | 'members'>,
): Finding[] {
  // Loss of quorum is reported separately.
  if (down.length === 0 || spare < 0) return [];
  const left = toleranceText(spare);
  const [again, they] = down.length === 1 ? ['it', 'it'] : ['them', 'one'];
  const hosts = new Set(facts.members.flatMap(({ name, host }) => (down.includes(name) && host) || []));
  const where = hosts.size === 0 ? '' : ` on ${list([...hosts])}`;
  const successor = facts.leader === '' ? '' : `: ${facts.leader} is now the leader`;
  const who =
    down.length === 1 && down[0] === facts.formerLeader
      ? `The previous leader, ${down[0]}, is down${successor}`
      : `${down.length === 1 ? 'A voter is' : `${down.length} voters are`} down: ${list(down)}`;
  return [
    {
      severity: 'warning',
      text: `${who}. ${left}.`,
      advice: `Restart ${again}${where}. If ${they} will not return: funkctl node rm ${shellOperand(down[0] ?? '')}`,
    },
  ];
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

export function failedMemberFindings(members: readonly MemberFacts[]): Finding[] {
  const failed = members.filter(isMissing).map(({ name }) => name);
  if (failed.length === 0) return [];
  const text = `${failed.length === 1 ? 'A member is' : `${failed.length} members are`} not responding: ${list(failed)}.`;
  const advice =
    `Restart or replace ${failed.length === 1 ? 'it' : 'them'}. To remove a member that will not ` +
    `return: funkctl force-leave ${shellOperand(failed[0] ?? '')}`;
  return [{ severity: 'warning', text, advice }];
}

export function diskFindings(members: readonly MemberFacts[]): Finding[] {
  const found: Finding[] = [];
  // Writes continue as long as a majority of the voters can store them.
  const severity = spareVoters({ members }) < 0 ? 'fault' : 'warning';
  const addRoom = (room: string, level: Severity, text: string): void => {
    const nodes = liveNames(members, (member) => member.room === room);
    if (nodes.length > 0)
      found.push({ severity: level, text: `The disk on ${list(nodes)} ${text}.`, advice: 'Free up disk space.' });
  };
  addRoom('full', severity, 'is full: the node accepts no writes and cannot be the leader');
  addRoom('low', 'warning', 'is nearly full: there is no space for the next log segment');
  const stalled = liveNames(members, ({ ailment }) => ailment === 'disk');
  if (stalled.length > 0) {
    const advice = 'Check the disk. If the leader is affected, another voter takes over when one is available.';
    found.push({
      severity,
      text: `Disk writes are stalling for several seconds on ${list(stalled)}.`,
      advice,
    });
  }
  return found;
}

export function overloadFindings(members: readonly MemberFacts[]): Finding[] {
  const nodes = liveNames(members, ({ ailment }) => ailment === 'loop');
  if (nodes.length === 0) return [];
  const advice = 'Free up CPU capacity. If the leader is affected, another voter takes over when one is available.';
  return [{ severity: 'warning', text: `An overloaded machine is slowing down ${list(nodes)}.`, advice }];
}

export function applicationFindings(members: readonly MemberFacts[]): Finding[] {
  const found: Finding[] = [];
  const absent = liveNames(members, ({ isApplicationAbsent }) => isApplicationAbsent === true);
  const failing = liveNames(members, (member) => member.isApplicationDown === true && !member.isApplicationAbsent);
  if (absent.length > 0)
    found.push({
      severity: 'warning',
      text: `No application is attached to ${list(absent)}, so ${absent.length === 1 ? 'it takes' : 'they take'} no shards.`,
      advice: "Start the application. If it is running, the node's log says why it was detached.",
    });
  if (failing.length > 0)
    found.push({
      severity: 'warning',
      text: `The application check is failing on ${list(failing)}.`,
      advice: "See the node's log for the result of the check, or for the error of its entities.",
    });
  const loading = liveNames(members, ({ report }) => (report?.loading ?? 0) > 0);
  if (loading.length > 0)
    found.push({
      severity: 'warning',
      text: `The application has not loaded all its shards on ${list(loading)}.`,
      advice: "Its onAcquire hook is slow or failing. See the application's log.",
    });
  return found;
}

export function certificateFindings({ certificate, node }: Pick<ClusterFacts, 'certificate' | 'node'>): Finding[] {
  if (certificate === undefined || (!certificate.isOverdue && certificate.leftMs > 0)) return [];
  const hasExpired = certificate.leftMs <= 0;
  const when = hasExpired
    ? 'has expired, and other nodes reject this node'
    : `expires in ${formatDuration(certificate.leftMs)}`;
  const text = `The certificate for ${node} ${when}. It has not been renewed.`;
  return [{ severity: hasExpired ? 'fault' : 'warning', text, advice: "See this node's log for the cause." }];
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
  if (voters === 0) return { severity: 'well', text: `Operational: ${shards}.`, advice: '' };
  if (spare === 0) {
    const advice = 'With three voters, the cluster can tolerate one failure.';
    return { severity: 'well', text: `Operational: ${shards}. ${noToleranceText(voters)}`, advice };
  }
  const tolerance = `The cluster can tolerate ${spare} voter ${spare === 1 ? 'failure' : 'failures'}.`;
  return { severity: 'well', text: `Operational: ${shards}. ${tolerance}`, advice: '' };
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
function sentence(text: string): string {
  if (text === '') return '';
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`;
}
