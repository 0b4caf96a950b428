/** `funkctl check`: queries every node and reports the health of the cluster to a monitoring system. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type ClusterMember, connectManagement, type ManagementClient } from '../../../src/client.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import {
  type ClusterReading,
  type Finding,
  runChecks,
  type Grade,
  GRADES,
  type NodeReading,
  type Thresholds,
  worstGrade,
} from '../checks.ts';
import { withNode } from '../connection.ts';
import { ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';
import { abbreviated } from '../../../src/model/text/printed-text.ts';

export type CheckFormat = 'text' | 'json' | 'prometheus';

/** The number of nodes that are queried concurrently. */
const CONCURRENCY = 32;
const REQUEST_TIMEOUT_MS = 3_000;
/** Shard moves and leader elections are routine, so a problem is reported only if it persists after this delay. */
const SETTLING_MS = 2_000;

/** Runs the checks. The exit code is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). */
export async function checkCluster(thresholds: Thresholds, format: CheckFormat, options: GlobalOptions): Promise<void> {
  const collectFindings = async (client: ManagementClient): Promise<readonly Finding[]> =>
    runChecks(await readCluster(client), thresholds);
  const findings = await withNode(options, async (client) => {
    const first = await collectFindings(client);
    if (worstGrade(first) === 'ok') return first;
    await sleep(SETTLING_MS);
    return await collectFindings(client);
  }).catch((error: unknown): readonly Finding[] => [
    { name: 'cluster', grade: 'unknown', text: abbreviated(errorMessage(error)) },
  ]);
  const grade = worstGrade(findings);
  if (format === 'json') printJson({ grade, findings });
  else for (const line of (format === 'prometheus' ? prometheusLines : plainLines)(grade, findings)) printLine(line);
  if (grade !== 'ok') throw new ExitError(GRADES.indexOf(grade), '');
}

async function readCluster(client: ManagementClient): Promise<ClusterReading> {
  const [{ members }, { map }] = await Promise.all([client.members(), client.shardMap({ ownersOnly: true })]);
  const present = members.filter(
    ({ serfState, managementAddress }) => serfState === 'alive' && managementAddress !== '',
  );
  const nodes = new Map<string, NodeReading>();
  for (let at = 0; at < present.length; at += CONCURRENCY)
    await Promise.all(
      present.slice(at, at + CONCURRENCY).map(async (member) => {
        const reading = await readNode(member, client);
        if (reading !== undefined) nodes.set(member.name, reading);
      }),
    );
  return { members, nodes, owners: map?.owners ?? [] };
}

/** Returns undefined if the node does not respond. */
async function readNode(
  { managementAddress }: ClusterMember,
  { credentials }: ManagementClient,
): Promise<NodeReading | undefined> {
  try {
    const connectOptions = {
      timeoutMs: REQUEST_TIMEOUT_MS,
      connectTimeoutMs: REQUEST_TIMEOUT_MS,
      ...(credentials && { credentials }),
    };
    using node = await connectManagement(managementAddress, connectOptions);
    const requestedAt = Date.now();
    const { status } = await node.status();
    const roundTripMs = Date.now() - requestedAt;
    const nowMs = status.nowMs === 0 ? requestedAt : status.nowMs;
    return { status, roundTripMs, aheadMs: nowMs - requestedAt - roundTripMs / 2 };
  } catch {
    return undefined;
  }
}

/**
 * Formats a summary line for a monitoring system, with performance data after the `|`, followed by one line per
 * finding.
 */
export function plainLines(grade: Grade, findings: readonly Finding[]): readonly string[] {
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

function prometheusLines(grade: Grade, findings: readonly Finding[]): readonly string[] {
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
