/** Adds the first few affected tasks to the lines of `funkctl check`. Their keys are not in gossip, because they are private. */
import type { ManagementClient } from '../../src/client.ts';
import { PROBLEMS } from '../../src/model/health/problems.ts';
import { abbreviated, shellWord } from '../../src/model/text/printed-text.ts';
import type { CheckReport, CheckResult } from './check-report.ts';
import { type ClusterReading, memberFacts } from './checks.ts';
import { REQUEST_TIMEOUT_MS } from './cluster-survey.ts';

const SETS_MAX = 3;
const KEYS_MAX = 3;

export async function withAffectedTasks(
  report: CheckReport,
  reading: ClusterReading,
  client: ManagementClient,
): Promise<CheckReport> {
  const reports = memberFacts(reading).flatMap((member) => member.report ?? []);
  const affected = new Map<string, readonly { readonly set: string }[]>([
    [PROBLEMS.OwnerWithoutTasks.check, reports.flatMap(({ noTasks }) => noTasks)],
    [PROBLEMS.TasksFailing.check, reports.flatMap(({ tasks }) => Object.values(tasks).flat())],
  ]);
  const describe = async (set: string): Promise<string> => {
    const filter = { set, onlyFailing: true, limit: KEYS_MAX + 1 };
    // The caller may not be allowed to read the set, and the finding stands without its keys.
    const list = await client.operations
      .listTasks(filter, { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) })
      .catch(() => undefined);
    const keys = list?.tasks.map(({ key }, at) => (at < KEYS_MAX ? shellWord(abbreviated(key)) : 'and more')) ?? [];
    return keys.length === 0 ? '' : ` (affected in ${set}: ${keys.join(', ')})`;
  };
  const extend = async (line: CheckResult): Promise<readonly [CheckResult, CheckResult]> => {
    const sets = [...new Set(affected.get(line.name)?.map(({ set }) => set))].slice(0, SETS_MAX);
    return [line, { ...line, text: line.text + (await Promise.all(sets.map(describe))).join('') }];
  };
  const extended = new Map(await Promise.all(report.causes.map(extend)));
  return {
    ...report,
    causes: [...extended.values()],
    findings: report.findings.map((line) => extended.get(line) ?? line),
  };
}
