/** Sorts the diagnosis into the lines of `funkctl check`. A line is as severe as its worst condition. */
import { rootCause } from '../../src/model/health/causes.ts';
import type { ClusterFacts } from '../../src/model/health/cluster-facts.ts';
import { type Condition, type Finding, subjectsOf } from '../../src/model/health/finding.ts';
import { GRADE_OF, type ProblemName, PROBLEMS } from '../../src/model/health/problems.ts';
import { describeCauses } from '../../src/model/health/verdict.ts';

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

/** What a line has measured. Its text is shown if it has no condition. */
export interface Line extends Pick<CheckResult, 'name' | 'text' | 'value'> {
  /** Whether the measurement was impossible. */
  readonly isUnknown?: boolean;
  /** A limit of the measurement, which is shown whatever the result is. */
  readonly aside?: string;
}

/** Gives each line the text of its causes. A line that has only consequences refers to the line with their cause. */
export function buildReport(
  lines: readonly Line[],
  conditions: readonly Condition[],
  facts: ClusterFacts,
): CheckReport {
  const all = conditions.filter((condition) => lines.some(({ name }) => name === lineOf(condition)));
  // `shown` has the same entries as `roots`, in words.
  const roots = all.filter((condition) => rootCause(condition, all) === condition);
  const shown = describeCauses(all, facts);
  const gradeOf = (name: string): Grade => GRADE_OF[all.find((one) => lineOf(one) === name)?.severity ?? 'healthy'];

  const results = lines.map(({ name, text: measured, value, isUnknown, aside }) => {
    const first = [...roots, ...all].find((condition) => lineOf(condition) === name);
    const rank = first === undefined ? roots.length : roots.indexOf(rootCause(first, all));
    const causeLine = lineOf(roots[rank]) ?? name;
    const grade = isUnknown && first === undefined ? 'unknown' : gradeOf(name);
    // A threshold can make the line with the cause OK, and the summary would then not mention it.
    const isCause = grade !== 'ok' && (causeLine === name || gradeOf(causeLine) === 'ok');
    const findings = shown.filter((finding) => lineOf(finding) === (isCause ? causeLine : name));
    const otherwise = grade === 'ok' || isCause ? measured : `a consequence of the problem in "${causeLine}"`;
    const verdict =
      findings.length === 0 ? otherwise : joinSentences(findings) + (name === 'loop' ? ` (${measured})` : '');
    const text = aside === undefined ? verdict : `${verdict} (${aside})`;
    const problem = first?.problem && { problem: first.problem, subject: subjectsOf(first)[0] ?? '' };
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

/** The only notice with a line is the one about removed nodes. */
function lineOf(condition: Pick<Condition, 'problem' | 'reason'> | undefined): string | undefined {
  if (condition?.problem !== undefined) return PROBLEMS[condition.problem].check;
  return condition?.reason === 'removed' ? 'nodes' : undefined;
}

/** Joins the findings, with a semicolon after a command. It drops the final period, because the summary line separates its parts with semicolons. */
function joinSentences(findings: readonly Finding[]): string {
  return findings
    .map(({ text, advice, command }) => `${text} ${advice}`.trim() + (command === undefined ? '' : ';'))
    .join(' ')
    .replace(/[.;]$/, '');
}

/** `unknown` ranks below `warning` and `critical`, so that it cannot hide them. */
const BY_SEVERITY: readonly Grade[] = ['ok', 'unknown', 'warning', 'critical'];

export function worstGrade(findings: readonly Pick<CheckResult, 'grade'>[]): Grade {
  return BY_SEVERITY.findLast((grade) => findings.some((finding) => finding.grade === grade)) ?? 'ok';
}
