/** Describes the members that are not taking part. The advice depends on why each one is absent. */
import { type Finding, findingFor, list } from './finding.ts';
import { isMissing, isRunning, locate, type MemberFacts } from './member-facts.ts';
import { shellOperand } from '../text/printed-text.ts';

export interface AbsenceFacts {
  readonly leader: string;
  readonly members: readonly MemberFacts[];
  /** The node that holds the restart permit, if there is one. */
  readonly restarting?: string | undefined;
}

/** `effect` is a sentence about the cluster, which follows each description. */
export function downVoterFindings({ leader, members, restarting }: AbsenceFacts, effect: string): Finding[] {
  const findings: Finding[] = [];
  const add = (nodes: readonly MemberFacts[], text: string, advice: string): void => {
    const names = nodes.map(({ name }) => name);
    if (names.length > 0) findings.push({ ...findingFor('NodeDown', `${text} ${effect}`, names), advice });
  };
  const [failed, stopped]: [MemberFacts[], MemberFacts[]] = [[], []];
  for (const voter of members.filter((member) => member.isVoter && !isRunning(member))) {
    const successor = members.find((member) => replaces(member, voter));
    if (successor !== undefined) {
      const text = `${locate(successor)} is a new node in place of the voter ${voter.name}, as after a reinstall.`;
      add([voter], text, `The leader normally moves the vote to it.${removal(voter, leader, 'To do that now')}`);
    } else if (voter.name === restarting) {
      add([voter], `${locate(voter)} is down for a planned restart.`, 'If it does not return soon, start it.');
    } else (voter.status === 'left' ? stopped : failed).push(voter);
  }
  const lost = `If ${failed.length === 1 ? 'it' : 'one'} will not return, revoke its membership and any certificate`;
  add(failed, `${subjectOf(failed)} down or unreachable.`, `${startAdvice(failed)}${removal(failed[0], leader, lost)}`);
  add(stopped, `${subjectOf(stopped)} down after a graceful stop.`, `Start ${pronounOf(stopped)} again.`);
  // A failure is more urgent than anything that someone has done on purpose.
  return findings.sort((a, b) => Number(isAbout(b, failed)) - Number(isAbout(a, failed)));
}

function isAbout({ subjects = [] }: Finding, nodes: readonly MemberFacts[]): boolean {
  return nodes.some(({ name }) => subjects.includes(shellOperand(name)));
}

/** Two nodes cannot listen at one address. Another host name suggests that the address was reassigned instead. */
function replaces(member: MemberFacts, voter: MemberFacts): boolean {
  const isCandidate = member.status === 'alive' && member.mayVote === true && !member.isVoter;
  const isSameHost = (member.hostName ?? voter.hostName) === (voter.hostName ?? member.hostName);
  const isSame = (key: 'raftAddress' | 'gossipAddress'): boolean =>
    member[key] !== undefined && member[key] === voter[key];
  return isCandidate && isSameHost && (isSame('raftAddress') || isSame('gossipAddress'));
}

/** A removal needs a leader, and without one, a voter that is down may have the only current data. */
function removal(voter: MemberFacts | undefined, leader: string, when: string): string {
  return voter === undefined || leader === '' ? '' : ` ${when}: funkctl node rm ${shellOperand(voter.name)}`;
}

export function failedMemberFindings(members: readonly MemberFacts[]): Finding[] {
  const failed = members.filter(isMissing);
  const names = failed.map(({ name }) => name);
  if (failed.length === 0) return [];
  const advice = `${startAdvice(failed)} To remove a member that will not return: funkctl force-leave ${shellOperand(names[0] ?? '')}`;
  return [{ ...findingFor('MemberDown', `${subjectOf(failed)} not responding.`, names), advice }];
}

/** A node that was removed but is running does no harm, so this is only a notice. */
export function removedFindings(members: readonly MemberFacts[]): Finding[] {
  const removed = members.filter(({ isRemoved }) => isRemoved === true);
  const subjects = removed.map(({ name }) => shellOperand(name));
  if (removed.length === 0) return [];
  const text = `${subjectOf(removed)} running, but ${removed.length === 1 ? 'was' : 'were'} removed from the cluster.`;
  const advice = `Stop ${pronounOf(removed)} if the removal was meant to last, or add ${pronounOf(removed)} back: funkctl node add ${subjects[0]}`;
  return [{ severity: 'notice', text, advice, subjects }];
}

function startAdvice(nodes: readonly MemberFacts[]): string {
  return `Start ${pronounOf(nodes)}, or repair the network.`;
}

function subjectOf(nodes: readonly MemberFacts[]): string {
  return `${list(nodes.map(locate))} ${nodes.length === 1 ? 'is' : 'are'}`;
}

function pronounOf(nodes: readonly MemberFacts[]): string {
  return nodes.length === 1 ? 'it' : 'them';
}
