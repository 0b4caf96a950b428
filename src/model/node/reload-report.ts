/** The result of reloading a running node, as messages for the operator. */

export interface ReloadReport {
  /** The changes that have taken effect. */
  readonly changed: readonly string[];
  /** The options whose new value takes effect only after a restart. */
  readonly needsRestart: readonly string[];
  /** The changes that were rejected, with the reasons. The old values remain in effect. */
  readonly refused: readonly string[];
}

/** Settings are validated as a whole, so a single problem leaves all of them unchanged. */
const ALL_OTHERS = 'all other changes (none are applied until every setting is valid)';

/**
 * Adds validation problems from the settings to a report. Each problem identifies where the setting came from. A
 * rejection that duplicates one of the problems is omitted.
 */
export function withProblems(report: ReloadReport, problems: readonly string[]): ReloadReport {
  if (problems.length === 0) return report;
  const others = report.refused.filter((text) => !problems.some((problem) => problem.endsWith(text)));
  return { ...report, refused: [...problems, ALL_OTHERS, ...others] };
}

/** Formats a report, with a line for each non-empty part. */
export function reloadLines({ changed, needsRestart, refused }: ReloadReport): readonly string[] {
  if (changed.length + needsRestart.length + refused.length === 0) return ['nothing has changed'];
  return [
    ...(changed.length === 0 ? [] : [`changed: ${changed.join(', ')}`]),
    ...(needsRestart.length === 0 ? [] : [`needs a restart: ${needsRestart.join(', ')}`]),
    ...refused.map((text) => `rejected, keeping the old value: ${text}`),
  ];
}
