/** Combines the measurements of `funkctl check` with the diagnosis that the other tools show too. */
import { machineSentences, rootCause, worstFirst } from '../../src/model/health/causes.ts';
import type { Finding } from '../../src/model/health/finding.ts';
import { type ProblemName, PROBLEMS } from '../../src/model/health/problems.ts';
import { type ClusterFacts, findProblems, nodeFindings, present } from '../../src/model/health/verdict.ts';
import { NodeNames } from '../../src/model/text/node-names.ts';

/** The result of a check. The values are listed in the order of the standard monitoring plugin exit codes. */
export type Grade = 'ok' | 'warning' | 'critical' | 'unknown';
export const GRADES: readonly Grade[] = ['ok', 'warning', 'critical', 'unknown'];

export interface CheckResult {
  readonly name: string;
  readonly grade: Grade;
  readonly text: string;
  /** The measured value, or undefined if the finding is not numeric. Durations are in milliseconds. */
  readonly value?: number;
  /** The name of the line's first problem in the catalog, as in the alerts. */
  readonly problem?: ProblemName;
  /** The node, queue or schedule that this problem concerns, or an empty string for the whole cluster. */
  readonly subject?: string;
}

export interface CheckReport {
  /** One result for each line, in a fixed order. */
  readonly findings: readonly CheckResult[];
  /** The lines that are not OK and that no other line explains, worst first. */
  readonly causes: readonly CheckResult[];
  /** The problems that no other one explains, worst first. */
  readonly problems: readonly Finding[];
}

/** What a line has measured. */
export interface Line extends CheckResult {
  /** The nodes to act on, unless the grade is `ok`. */
  readonly about?: readonly string[];
  /** The problems that only a survey of all nodes shows. */
  readonly found?: readonly Finding[];
}

/** Gives each line the text of its causes. A line that has only consequences refers to the line with their cause. */
export function buildReport(lines: readonly Line[], facts: ClusterFacts): CheckReport {
  const { members } = facts;
  const published = nodeFindings(members);
  const grades = new Map(lines.map((line) => [line.name, gradeOf(line, published)]));
  const all = worstFirst([...findProblems(facts), ...lines.flatMap(({ found = [] }) => found)]).filter((finding) =>
    grades.has(lineOf(finding)),
  );
  // `shown` has the same findings as `roots`, in the words for people.
  const roots = all.filter((finding) => rootCause(finding, all) === finding);
  const shown = present(all, facts);
  const names = new NodeNames(members);

  const describe = ({ name, text, about = [] }: Line, first: Finding | undefined): Description => {
    const isOk = grades.get(name) === 'ok';
    const own = shown.filter((finding) => lineOf(finding) === name);
    const measured = names.inPlaceOfIds(text);
    if (own[0] !== undefined) {
      const figure = name === 'loop' ? ` (${measured})` : '';
      return { text: joinSentences(own) + figure, rank: shown.indexOf(own[0]), isCause: !isOk };
    }
    if (first === undefined || isOk) {
      const affected = isOk ? [] : members.filter((member) => about.includes(member.name));
      const sentences = [measured, ...machineSentences(affected, members, names)];
      return { text: sentences.join('. ').replace(/\.$/, ''), rank: shown.length, isCause: !isOk };
    }
    const rank = roots.indexOf(rootCause(first, all));
    const cause = shown[rank] as Finding;
    // A threshold can make the line with the cause OK, and the summary would then not mention it.
    if (grades.get(lineOf(cause)) === 'ok') return { text: joinSentences([cause]), rank, isCause: true };
    return { text: `a consequence of the problem in "${lineOf(cause)}"`, rank, isCause: false };
  };

  const results = lines.map((line) => {
    const { name, value } = line;
    const first = [...roots, ...all].find((finding) => finding.problem !== undefined && lineOf(finding) === name);
    const { text, rank, isCause } = describe(line, first);
    const problem = first?.problem && { problem: first.problem, subject: first.subjects?.[0] ?? '' };
    const grade = grades.get(name) ?? line.grade;
    return { result: { name, grade, text, ...(value !== undefined && { value }), ...problem }, rank, isCause };
  });
  const causes = results
    .filter(({ isCause }) => isCause)
    .sort((a, b) => BY_SEVERITY.indexOf(b.result.grade) - BY_SEVERITY.indexOf(a.result.grade) || a.rank - b.rank);
  return {
    findings: results.map(({ result }) => result),
    causes: causes.map(({ result }) => result),
    problems: shown.filter(({ problem }) => problem !== undefined),
  };
}

interface Description {
  readonly text: string;
  /** The position of the line's first cause in the diagnosis. */
  readonly rank: number;
  /** Whether the line belongs in the summary. */
  readonly isCause: boolean;
}

/** The only notice with a line is the one about removed nodes, which has subjects but no problem. */
function lineOf({ problem, subjects }: Finding): string {
  if (problem !== undefined) return PROBLEMS[problem].check;
  return subjects === undefined ? '' : 'nodes';
}

/** A problem that the members publish raises the grade of its line. The thresholds alone grade the event loop. */
function gradeOf(line: Line, published: readonly Finding[]): Grade {
  const own = line.name === 'loop' ? [] : published.filter((finding) => lineOf(finding) === line.name);
  return worstGrade([line, { grade: gradeFor(own) }]);
}

/** Returns the grade for findings that do not have a configurable threshold. */
export function gradeFor(found: readonly Finding[]): Grade {
  if (found.some(({ severity }) => severity === 'fault')) return 'critical';
  return found.some(({ severity }) => severity === 'warning') ? 'warning' : 'ok';
}

/** Joins the findings and drops the final period, because the summary line separates its parts with semicolons. */
function joinSentences(findings: readonly Finding[]): string {
  return findings
    .map(({ text, advice }) => `${text} ${advice}`.trim())
    .join(' ')
    .replace(/\.$/, '');
}

/** `unknown` ranks below `warning` and `critical`, so that it cannot hide them. */
const BY_SEVERITY: readonly Grade[] = ['ok', 'unknown', 'warning', 'critical'];

export function worstGrade(findings: readonly Pick<CheckResult, 'grade'>[]): Grade {
  return BY_SEVERITY.findLast((grade) => findings.some((finding) => finding.grade === grade)) ?? 'ok';
}
