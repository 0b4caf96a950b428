/** `funkctl secure`: performs the last step of securing a running cluster. */
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';

export async function finishSecuring(options: GlobalOptions): Promise<void> {
  await withNode(options, (client) => client.finishSecuring());
  if (options.json) return printJson({ secured: true });
  printLine('The cluster is secured: its nodes now reject callers without a credential.');
}
