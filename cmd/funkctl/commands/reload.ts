/** `funkctl reload`: makes a node reload its settings, keys and certificates. */
import { reloadLines } from '../../../src/model/reload-report.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine } from '../output.ts';

/** Exits with code 1 if any setting was rejected. */
export async function reloadNode(node: string | undefined, options: GlobalOptions): Promise<void> {
  const report = await withNode(options, (client) => client.operations.reload(node));
  if (options.json) printJson(report);
  else for (const line of reloadLines(report)) printLine(printable(`${report.nodeId}: ${line}`));
  if (report.refused.length > 0) throw new ExitError(EXIT_REFUSED, 'some settings were rejected');
}
