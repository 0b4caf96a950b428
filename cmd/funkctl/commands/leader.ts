/** `funkctl leader`: prints the ID of the leader, for scripts. */
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printJson, printLine } from '../output.ts';

export async function showLeader(options: GlobalOptions): Promise<void> {
  const { nodeId, leaderId, term } = (await withNode(options, (client) => client.status())).status;
  if (leaderId === '')
    throw new ExitError(
      EXIT_REFUSED,
      `node ${nodeId} reports that there is no leader; run "funkctl status" to see why`,
    );
  if (options.json) printJson({ leaderId, term });
  else printLine(leaderId);
}
