/** `funkctl check`: queries every node and reports the health of the cluster to a monitoring system. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ManagementClient } from '../../../src/client.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { type CheckResult, runChecks, type Grade, GRADES, type Thresholds, worstGrade } from '../checks.ts';
import { ClusterSurvey, REQUEST_TIMEOUT_MS } from '../cluster-survey.ts';
import { withNode } from '../connection.ts';
import { EXIT_TIMED_OUT, EXIT_UNREACHABLE, ExitError, exitCodeOf } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';
import { abbreviated } from '../../../src/model/text/printed-text.ts';

export type CheckFormat = 'text' | 'json' | 'prometheus';

/** Shard moves and leader elections are routine, so a problem is reported only if it persists after this delay. */
const SETTLING_MS = 2_000;

/** Runs the checks. The exit code is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). */
export async function checkCluster(thresholds: Thresholds, format: CheckFormat, options: GlobalOptions): Promise<void> {
  const findings = await collectFindings(thresholds, options).catch((error: unknown): readonly CheckResult[] => [
    { name: 'cluster', grade: 'unknown', text: abbreviated(errorMessage(error)) },
  ]);
  const grade = worstGrade(findings);
  if (format === 'json') printJson({ grade, findings });
  else for (const line of (format === 'prometheus' ? prometheusLines : plainLines)(grade, findings)) printLine(line);
  if (grade !== 'ok') throw new ExitError(GRADES.indexOf(grade), '');
}

/**
 * Reads the cluster through the first of the listed endpoints that responds. One unreachable node says nothing about
 * the others, so the cluster is reported as down only if several were listed.
 */
async function collectFindings(thresholds: Thresholds, options: GlobalOptions): Promise<readonly CheckResult[]> {
  const check = async (client: ManagementClient): Promise<readonly CheckResult[]> => {
    const survey = new ClusterSurvey(client);
    const first = runChecks(await survey.read({ probe: true }), thresholds);
    if (worstGrade(first) === 'ok') return first;
    await sleep(SETTLING_MS);
    return runChecks(await survey.read({ probe: false }), thresholds);
  };
  const endpoints = options.endpoint?.split(',').map((endpoint) => endpoint.trim()) ?? [];
  if (endpoints.length < 2) return await withNode(options, check);
  const timeoutMs = Math.min(options.timeoutMs, REQUEST_TIMEOUT_MS);
  const reasons: string[] = [];
  for (const endpoint of endpoints)
    try {
      return await withNode({ ...options, endpoint, timeoutMs }, check);
    } catch (error) {
      if (exitCodeOf(error) !== EXIT_UNREACHABLE && exitCodeOf(error) !== EXIT_TIMED_OUT) throw error;
      reasons.push(errorMessage(error));
    }
  const text = abbreviated(`none of the ${endpoints.length} nodes responds: ${reasons.join('; ')}`);
  return [{ name: 'cluster', grade: 'critical', text }];
}

/**
 * Formats a summary line for a monitoring system, with performance data after the `|`, followed by one line per
 * finding.
 */
export function plainLines(grade: Grade, findings: readonly CheckResult[]): readonly string[] {
  const bad = findings.filter((finding) => finding.grade !== 'ok');
  // The `voters` value in the performance data is the number of voter failures that the cluster can tolerate. This is
  // not obvious, so the summary always explains it.
  const voters = findings.find(({ name }) => name === 'voters');
  const healthy = voters === undefined ? 'healthy' : `healthy; ${voters.text}`;
  const summary = bad.length === 0 ? healthy : bad.map(({ name, text }) => `${name}: ${text}`).join('; ');
  const numbers = findings.flatMap(({ name, value }) => (value === undefined ? [] : [`${name}=${value}`]));
  const lines = findings.map((finding) => `${finding.grade.toUpperCase().padEnd(8)} ${finding.name}: ${finding.text}`);
  const data = numbers.length === 0 ? '' : ` | ${numbers.join(' ')}`;
  // Monitoring systems parse everything after a `|` as performance data, so a `|` in a member's name must be escaped.
  const escapeBars = (text: string): string => text.replaceAll('|', '\\x7c');
  return [`FUNKNODE ${grade.toUpperCase()} - ${escapeBars(summary)}${data}`, ...lines.map(escapeBars)];
}

function prometheusLines(grade: Grade, findings: readonly CheckResult[]): readonly string[] {
  const all = [{ name: 'all', grade }, ...findings];
  const values = findings.flatMap(({ name, value }) => (value === undefined ? [] : [{ name, value }]));
  return [
    '# HELP funknode_check Result of the check: 0 OK, 1 warning, 2 critical, 3 unknown.',
    '# TYPE funknode_check gauge',
    ...all.map((finding) => `funknode_check{check="${finding.name}"} ${GRADES.indexOf(finding.grade)}`),
    '# HELP funknode_check_value The value that the check measured: a count, or milliseconds.',
    '# TYPE funknode_check_value gauge',
    ...values.map(({ name, value }) => `funknode_check_value{check="${name}"} ${value}`),
  ];
}
