/** Prepares findings for people: a cause hides its consequences, and machines have names. */
import { type Finding, list, type Severity } from './finding.ts';
import { isRunning, machineOf, type MemberFacts } from './member-facts.ts';
import { type ProblemName, PROBLEMS } from './problems.ts';
import { NodeNames } from '../text/node-names.ts';
import { shellOperand } from '../text/printed-text.ts';

const ORDER: readonly Severity[] = ['fault', 'warning', 'notice', 'healthy'];

/**
 * The causes that count for people, besides the catalog's `localCauses`. The alerts report both problems, because each
 * may go to a different team.
 */
const RESTATED: Readonly<Partial<Record<ProblemName, readonly ProblemName[]>>> = {
  NextLossStopsCluster: ['NodeDown', 'VoterNotReplicating', 'DiskFull', 'DiskStalled'],
  MemberDown: ['NodeDown', 'VoterNotReplicating', 'PortUnreachable'],
};

/** The problems that hide an alert, but that say less than the finding itself about where to look. */
const MORE_SPECIFIC: Readonly<Partial<Record<ProblemName, readonly ProblemName[]>>> = {
  // Only the ports of members that respond are left.
  PortUnreachable: ['NodeDown', 'MemberDown', 'NodeFlapping'],
  ApplicationUnhealthy: ['ApplicationsDown'],
  // It may be another machine than the voter, which `RESTATED` covers.
  MemberDown: ['NextLossStopsCluster'],
};

export function worstFirst(findings: readonly Finding[]): Finding[] {
  return findings.toSorted((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
}

/**
 * Drops the reports of blocked ports on members that respond to nothing. A machine that is off or frozen is no sign of
 * a firewall.
 */
export function withoutSilentPeers(members: readonly MemberFacts[]): MemberFacts[] {
  const running = new Set(members.filter(isRunning).map(({ name }) => name));
  return members.map((member) => {
    const { report } = member;
    if (report === undefined) return member;
    return {
      ...member,
      report: { ...report, unreachable: report.unreachable.filter(({ node }) => running.has(node)) },
    };
  });
}

/** Returns the finding that ultimately explains this one, which is the finding itself if no other does. */
export function rootCause(finding: Finding, all: readonly Finding[]): Finding {
  const cause = directCause(finding, all);
  if (cause === undefined) return finding;
  return rootCause(
    cause,
    all.filter((other) => other !== finding),
  );
}

function directCause({ problem, subjects = [] }: Finding, all: readonly Finding[]): Finding | undefined {
  if (problem === undefined) return undefined;
  const { causes = [], localCauses = [] } = PROBLEMS[problem];
  const having = (problems: readonly ProblemName[]): Finding[] =>
    all.filter(
      (other) =>
        other.problem !== undefined &&
        problems.includes(other.problem) &&
        !MORE_SPECIFIC[problem]?.includes(other.problem),
    );
  const local = having([...localCauses, ...(RESTATED[problem] ?? [])]);
  const bySubject = new Map(
    local.toReversed().flatMap((one) => one.subjects?.map((subject) => [subject, one] as const) ?? []),
  );
  const explained = subjects.every((subject) => bySubject.has(subject)) ? bySubject.get(subjects[0] ?? '') : undefined;
  return having(causes)[0] ?? explained;
}

/**
 * Returns the findings that no other one explains, with host names. `tolerance` is the sentence about the remaining
 * voters, which a cause takes over from the findings that it hides.
 */
export function presentCauses(all: readonly Finding[], members: readonly MemberFacts[], tolerance: string): Finding[] {
  if (all.length === 0) return [];
  const costsVoter = ({ problem }: Finding): boolean =>
    problem === 'NextLossStopsCluster' || problem === 'VoterNotReplicating';
  const heirs = new Set(
    all.filter(costsVoter).flatMap((one) => (rootCause(one, all) === one ? [] : rootCause(one, all))),
  );
  const names = new NodeNames(members);
  return all
    .filter((finding) => rootCause(finding, all) === finding)
    .map((finding) => {
      const inherits = heirs.has(finding) && finding.severity === 'warning' && !finding.text.includes(tolerance);
      return withMachines(inherits ? { ...finding, text: `${finding.text} ${tolerance}` } : finding, members, names);
    });
}

function withMachines(finding: Finding, members: readonly MemberFacts[], names: NodeNames): Finding {
  // The subject is a queue or a schedule, whose name stays as it is even if it equals a node's ID.
  if (finding.problem !== undefined && PROBLEMS[finding.problem].check === 'jobs') return finding;
  const subjects = new Set(finding.subjects);
  const affected = members.filter(({ name, status }) => status === 'alive' && subjects.has(shellOperand(name)));
  const machines = machineSentences(affected, members, names);
  const [prose = '', command] = names.inPlaceOfIds(finding.advice).split(/(?=: (?:funkctl|etcdctl) )(.*)/s);
  // A command stays at the end, where it can be copied.
  const advice = command === undefined ? [prose, ...machines] : [...machines, prose + command];
  return { ...finding, text: names.inPlaceOfIds(finding.text), advice: advice.join(' ').trim() };
}

/** Says where the nodes run, unless their names say so or the whole cluster is on one machine. */
export function machineSentences(
  nodes: readonly MemberFacts[],
  members: readonly MemberFacts[],
  names: NodeNames,
): string[] {
  const located = nodes.filter(({ name, host }) => host !== undefined && names.nameOf(name) === name);
  if (located.length === 0 || new Set(members.flatMap(({ host }) => host ?? [])).size < 2) return [];
  return [`${list(located.map((one) => `${one.name} runs on ${machineOf(one)}`))}.`];
}
