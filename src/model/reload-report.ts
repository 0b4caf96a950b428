/** What a reload of a running node has done, in words for the operator. */

export interface ReloadReport {
  /** In effect now. */
  readonly changed: readonly string[];
  /** Options with another value than the one that the node runs with. */
  readonly needsRestart: readonly string[];
  /** What cannot be used, and why: the old value stays. */
  readonly refused: readonly string[];
}

/** Settings are checked as a whole, so one problem keeps all of them as they were. */
const ALL_OTHERS = 'all other changed settings, until every setting is valid';

/** `problems`: of the settings, which say from where each came. What is refused for the same reason is said once. */
export function withProblems(report: ReloadReport, problems: readonly string[]): ReloadReport {
  if (problems.length === 0) return report;
  const others = report.refused.filter((text) => !problems.some((problem) => problem.endsWith(text)));
  return { ...report, refused: [...problems, ALL_OTHERS, ...others] };
}

/** A line for each part that is not empty. */
export function reloadLines({ changed, needsRestart, refused }: ReloadReport): readonly string[] {
  if (changed.length + needsRestart.length + refused.length === 0) return ['nothing has changed'];
  return [
    ...(changed.length === 0 ? [] : [`changed: ${changed.join(', ')}`]),
    ...(needsRestart.length === 0 ? [] : [`needs a restart: ${needsRestart.join(', ')}`]),
    ...refused.map((text) => `rejected, keeping the old value: ${text}`),
  ];
}
