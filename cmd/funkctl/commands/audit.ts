/** `funkctl audit`: lists the most recent requests that a node has allowed or denied. */
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printTable } from '../output.ts';

export async function showAudit(limit: number | undefined, options: GlobalOptions): Promise<void> {
  const entries = await withNode(options, (client) => client.audit(limit));
  if (options.json) return printJson({ entries });
  const rows = entries.map(({ ageMs, address, user, nodeId, method, outcome, logIndex }) => [
    `${formatDuration(ageMs)} ago`,
    printable(nodeId === '' ? user || '-' : `node ${nodeId}`),
    printable(address),
    printable(method),
    printable(outcome),
    logIndex === 0 ? '-' : String(logIndex),
  ]);
  printTable([['WHEN', 'WHO', 'FROM', 'METHOD', 'OUTCOME', 'LOG INDEX'], ...rows]);
}
