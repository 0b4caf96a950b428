/** `funkctl backup`: saves one node's copy of the replicated state to a checksummed file. */
import { rm } from 'node:fs/promises';
import { type BackupSummary, storeInParts } from '../../../src/io/storage/backup-store.ts';
import { withReplica } from '../any-node.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const NO_LEADER =
  'this node had no leader, so the backup may be missing the latest changes, and a restore would lose them. ' +
  'Take another one when the cluster has a leader, and keep older backups until then.';

export async function takeBackup(file: string, requiresLeader: boolean, options: GlobalOptions): Promise<void> {
  const signal = AbortSignal.timeout(options.timeoutMs);
  const backup = await withReplica(options, (client) => storeInParts(file, client.backup({ signal })));
  if (backup.ledBy === '' && requiresLeader) {
    await rm(file);
    throw new ExitError(
      EXIT_REFUSED,
      `node ${printable(backup.takenBy)} has no leader, so no backup was saved: try another node, or omit --require-leader to save a state that may be outdated`,
    );
  }
  if (backup.ledBy === '') printNotice(`Warning: ${NO_LEADER}`);
  if (options.json) return printJson(summarizeBackup(backup, file));
  const { index, term } = backup.meta.lastLog;
  const size = `${backup.image.length} bytes of state`;
  printLine(
    `${printable(file)}: ${size} from node ${printable(backup.takenBy)}, through index ${index} of term ${term}`,
  );
}

function summarizeBackup(
  { meta, takenBy, takenAt, ledBy, clusterName, mapVersion }: BackupSummary,
  file: string,
): unknown {
  const { clusterId, lastLog } = meta;
  const mayLackChanges = ledBy === '';
  return {
    file,
    nodeId: takenBy,
    takenAt,
    leaderId: ledBy,
    mayLackChanges,
    clusterName,
    clusterId,
    ...lastLog,
    mapVersion,
  };
}
